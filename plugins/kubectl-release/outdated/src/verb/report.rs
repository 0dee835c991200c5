//! Prints the findings as a table, or as an object for programs.

use belay_api::AnnotationPrefix;
use belay_plugin_core::{
    Console, Error,
    cli::output::Format,
    facts::live::shorten_digest,
    print::{
        Line, Paint, Table,
        object::{self, REPORT_VERSION},
    },
};
use serde_json::{Map, Value, json};

use super::OutdatedArgs;
use crate::facts::{Advice, Finding, ImageUse, Status, Support, UncheckedPods};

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

/// A row's text for each of the `COLUMNS`.
pub(super) struct Cells {
    pub namespace: String,
    pub workload: String,
    pub container: String,
    pub image: String,
    pub running: String,
    pub in_major: String,
    pub newest: String,
    pub belay: String,
    pub status: Line,
}

pub(super) struct Row<'a> {
    pub used: &'a ImageUse,
    pub finding: Finding,
    pub advice: Advice,
}

impl Row<'_> {
    /// Like the image's `support`, but with what the registry's tags have shown.
    pub(super) fn support(&self) -> Support {
        match &self.used.support {
            Support::Possible if self.advice.settings.is_empty() => Support::NeedsOtherTag,
            other => other.clone(),
        }
    }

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

    pub(super) fn status_word(&self) -> Line {
        match self.finding.status {
            Status::UpToDate => Line::styled(Paint::Good, "up to date"),
            Status::Outdated => Line::styled(Paint::Warn, "outdated"),
            Status::Unknown => Line::styled(Paint::Bad, "unknown"),
        }
    }

    pub(super) fn cells(&self, is_wide: bool) -> Cells {
        let Self { used, finding, .. } = self;
        let repository = self.repository();
        let short_name = repository.rsplit('/').next().unwrap_or(repository);
        let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
        let status = match &finding.message {
            Some(message) => self.status_word().plain(format!(": {message}")),
            None => self.status_word(),
        };

        Cells {
            namespace: used.namespace.clone(),
            workload: used.workload(),
            container: used.container.to_string(),
            image: if is_wide { repository } else { short_name }.to_owned(),
            running: or_dash(self.running()),
            in_major: or_dash(finding.newest_in_major.clone()),
            newest: or_dash(finding.newest.clone()),
            belay: self.support().to_string(),
            status,
        }
    }

    fn to_json(&self, prefix: &AnnotationPrefix) -> Value {
        let Self { used, finding, advice } = self;
        let (belay, obstacle) = match self.support() {
            Support::Possible | Support::Manual => ("CanFollow", None),
            need @ (Support::NeedsGroup | Support::NeedsOtherTag) => {
                ("CannotUpdate", Some(need.to_string()))
            }
            Support::Observed => ("Observes", None),
            Support::Followed => ("Follows", None),
            Support::Impossible(why) => ("CannotUpdate", Some(why.to_string())),
        };
        let mut settings = Map::new();
        if obstacle.is_none() {
            for (key, value) in &advice.settings {
                settings.insert(prefix.key(*key), value.as_str().into());
            }
        }

        json!({
            "namespace": used.namespace,
            "kind": used.kind.as_str(),
            "name": used.name,
            "container": used.container.to_string(),
            "image": used.image,
            "running": self.running(),
            "newestInMajor": finding.newest_in_major,
            "newest": finding.newest,
            "newerInOtherForm": finding.newer_in_other_form,
            "dateUnchecked": finding.doubts.is_date_unchecked,
            "digestUnchecked": finding.doubts.is_digest_unchecked,
            "status": finding.status,
            "message": finding.message,
            "belay": belay,
            "obstacle": obstacle,
            "settings": settings,
        })
    }
}

/// The table for a pipe, in which nothing is shortened.
pub(super) fn table(rows: &[Row<'_>], args: &OutdatedArgs) -> Table {
    let has_whole_commits = true;
    table_of(rows.iter().map(|row| row.cells(args.output.is_wide())), args, has_whole_commits)
}

pub(super) fn table_of(
    rows: impl Iterator<Item = Cells>,
    args: &OutdatedArgs,
    has_whole_commits: bool,
) -> Table {
    let is_shown = |column: &str| match column {
        "NAMESPACE" => args.all_namespaces,
        "CONTAINER" => args.output.is_wide(),
        _ => true,
    };

    let columns: Vec<_> = COLUMNS.into_iter().filter(|column| is_shown(column)).collect();
    let mut table =
        Table::new(&columns).with_headers(!args.no_headers).with_whole_commits(has_whole_commits);
    for row in rows {
        let Cells {
            namespace,
            workload,
            container,
            image,
            running,
            in_major,
            newest,
            belay,
            status,
        } = row;
        let texts = [namespace, workload, container, image, running, in_major, newest, belay];
        let cells = texts.into_iter().map(Line::from).chain([status]);
        let shown = COLUMNS.into_iter().zip(cells).filter(|(column, _)| is_shown(column));
        table.push_row(shown.map(|(_, cell)| cell));
    }
    table
}

pub(super) fn print_object(
    rows: &[Row<'_>],
    unchecked_pods: &UncheckedPods,
    prefix: &AnnotationPrefix,
    format: &Format,
    out: &mut Console,
) -> Result<(), Error> {
    let mut workloads: Vec<_> = rows.iter().map(|row| row.used).collect();
    workloads.dedup_by_key(|used| (&used.namespace, used.kind, &used.name));
    let names: Vec<_> = workloads
        .iter()
        .map(|used| object::format_name(used.kind.api_version(), used.kind.as_str(), &used.name))
        .collect();

    let items: Vec<_> = rows.iter().map(|row| row.to_json(prefix)).collect();
    let report = json!({
        "apiVersion": REPORT_VERSION,
        "kind": "OutdatedReport",
        "items": items,
        "uncheckedPods": unchecked_pods.as_ref().ok(),
    });
    object::print(&report, &names, format, out)
}
