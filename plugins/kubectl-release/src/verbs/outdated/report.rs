//! Prints the findings as a table, or as an object for programs.

use serde_json::{Map, Value, json};

use super::OutdatedArgs;
use crate::{
    Console, Error,
    cli::output::Format,
    facts::{
        live::shorten_digest,
        outdated::{Finding, ImageUse, Question, Status, Support},
    },
    print::{
        Line, Paint, Table,
        object::{self, REPORT_VERSION},
    },
};

pub(super) struct Row<'a> {
    pub used: &'a ImageUse,
    pub finding: Finding,
}

impl Row<'_> {
    fn repository(&self) -> &str {
        self.used
            .question
            .as_ref()
            .map_or(&self.used.image, |question| question.image.repository().spelled())
    }

    fn running(&self) -> Option<String> {
        let question = self.used.question.as_ref()?;
        Some(match (question.image.tag(), question.image.digest()) {
            (None, Some(digest)) => shorten_digest(digest),
            _ => question.tag().to_owned(),
        })
    }

    fn status(&self) -> Line {
        let word = match self.finding.status {
            Status::UpToDate => Line::styled(Paint::Good, "up to date"),
            Status::Outdated => Line::styled(Paint::Warn, "outdated"),
            Status::Unknown => Line::styled(Paint::Bad, "unknown"),
        };
        match &self.finding.message {
            Some(message) => word.plain(format!(": {message}")),
            None => word,
        }
    }

    fn to_json(&self) -> Value {
        let Self { used, finding } = self;
        let (belay, obstacle) = match &used.support {
            Support::Possible => ("CanFollow", None),
            Support::Observed => ("Observes", None),
            Support::Followed => ("Follows", None),
            Support::Impossible(why) => ("CannotUpdate", Some(why)),
        };
        let settings: Map<_, _> = used
            .question
            .iter()
            .filter(|_| obstacle.is_none())
            .flat_map(Question::suggested_settings)
            .map(|(key, value)| (key, value.into()))
            .collect();

        json!({
            "namespace": used.namespace,
            "kind": used.kind.as_str(),
            "name": used.name,
            "container": used.container.to_string(),
            "image": used.image,
            "running": self.running(),
            "newestInMajor": finding.newest_in_major,
            "newest": finding.newest,
            "status": finding.status,
            "message": finding.message,
            "belay": belay,
            "obstacle": obstacle,
            "settings": settings,
        })
    }
}

pub(super) fn table(rows: &[Row<'_>], args: &OutdatedArgs) -> Table {
    const COLUMNS: [&str; 9] = [
        "NAMESPACE",
        "WORKLOAD",
        "CONTAINER",
        "IMAGE",
        "RUNNING",
        "SAME MAJOR",
        "NEWEST",
        "BELAY",
        "STATUS",
    ];
    let is_wide = args.output.is_wide();
    let is_shown = |column: &str| match column {
        "NAMESPACE" => args.all_namespaces,
        "CONTAINER" => is_wide,
        _ => true,
    };
    let or_dash = |text: Option<String>| Line::from(text.unwrap_or_else(|| "-".to_owned()));

    let columns: Vec<_> = COLUMNS.into_iter().filter(|column| is_shown(column)).collect();
    let mut table = Table::new(&columns).with_headers(!args.no_headers);
    for row in rows {
        let repository = row.repository();
        let short_name = repository.rsplit('/').next().unwrap_or(repository);
        let cells = [
            row.used.namespace.as_str().into(),
            row.used.workload().into(),
            row.used.container.to_string().into(),
            if is_wide { repository } else { short_name }.into(),
            or_dash(row.running()),
            or_dash(row.finding.newest_in_major.clone()),
            or_dash(row.finding.newest.clone()),
            row.used.support.to_string().into(),
            row.status(),
        ];
        let shown = COLUMNS.into_iter().zip(cells).filter(|(column, _)| is_shown(column));
        table.push_row(shown.map(|(_, cell)| cell));
    }
    table
}

pub(super) fn print_object(
    rows: &[Row<'_>],
    format: &Format,
    out: &mut Console,
) -> Result<(), Error> {
    let mut workloads: Vec<_> = rows.iter().map(|row| row.used).collect();
    workloads.dedup_by_key(|used| (&used.namespace, used.kind, &used.name));
    let names: Vec<_> = workloads
        .iter()
        .map(|used| object::format_name(used.kind.api_version(), used.kind.as_str(), &used.name))
        .collect();

    let items: Vec<_> = rows.iter().map(Row::to_json).collect();
    let report = json!({ "apiVersion": REPORT_VERSION, "kind": "OutdatedReport", "items": items });
    object::print(&report, &names, format, out)
}
