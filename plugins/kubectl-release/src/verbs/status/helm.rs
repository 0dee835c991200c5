//! The `Helm:` line of `status`: the workload's Helm release, and whether the next `helm upgrade`
//! keeps the image.

use super::view::{Options, TargetView, unknown};
use crate::{
    facts::{
        helm::{
            ApplyMethod, ChartImage, Declared, Forecast, Outcome, Record, Source,
            chart::{ContainerId, used_belay},
        },
        live::{LiveContainer, tag},
    },
    print::{Icon, Line, Paint},
    read::{Fact, Why},
};

/// Returns `None` if the workload is not in a Helm release, or its records were not requested.
/// Unless the target is idle, only a failed or pending revision is shown.
pub(super) fn line(view: &TargetView<'_>, is_at_rest: bool, options: &Options) -> Option<Line> {
    let live = view.live.as_ref()?;
    // A watch reads Helm's records only for its last frame.
    if matches!(view.snapshot.helm, Fact::Unknown(Why::NotAsked)) {
        return None;
    }

    let source = Source::of(live, &view.snapshot.helm);
    let (first, second) = match &source {
        Source::Release(record)
            if record.status == "failed" || record.status.starts_with("pending") =>
        {
            let Record { name, namespace, revision, status, .. } = &**record;
            let line = warning(&format!("revision {revision} {status}"));
            (record.chart_name(), line.plain(format!("  (see helm history {name} -n {namespace})")))
        }
        _ if !is_at_rest => return None,
        Source::NotHelm => return None,
        Source::Unread { name, why } => (name.clone(), unknown(why)),
        Source::Release(record) => (
            format!("{}, revision {}", record.chart_name(), record.revision),
            next_upgrade(view, &source, record).unwrap_or_default(),
        ),
    };
    Some(options.line("Helm", first.into(), second))
}

/// The image that a new install of the chart would start.
pub(super) fn chart(view: &TargetView<'_>, options: &Options) -> Option<Line> {
    let image = match view.declared()?.image {
        Ok(image) => image.into(),
        Err(why) => unknown(&why),
    };
    Some(options.line("Chart", image, Line::new()))
}

impl TargetView<'_> {
    pub(super) fn declared(&self) -> Option<Declared> {
        if matches!(self.snapshot.helm, Fact::Unknown(Why::NotAsked)) {
            return None;
        }
        let live = self.live.as_ref()?;
        let source = Source::of(live, &self.snapshot.helm);
        Declared::of(&source, live, self.first_followed()?, &self.prefix)
    }
}

fn next_upgrade(view: &TargetView<'_>, source: &Source, record: &Record) -> Option<Line> {
    let live = view.live.as_ref()?;
    let container = view.first_followed()?;
    let forecast = Forecast::of(source, live, container, &view.prefix)?;
    // Only Helm 4 records how it applied a revision.
    let (helm, plain, rendered) = match record.method {
        ApplyMethod::Unspecified => ("Helm 3", &forecast.three, &forecast.three_rendered),
        ApplyMethod::ClientSide | ApplyMethod::ServerSide => {
            ("Helm 4", &forecast.four, &forecast.four_rendered)
        }
    };

    if view.reverted().is_some_and(|reverted| reverted.by_helm) {
        let line = warning(&format!("{helm} put the older image back"));
        return Some(line.plain("  (unless that was meant, use --post-renderer belay)"));
    }

    let chart = ChartImage::of(record, ContainerId::of(live, container));
    if plain.is_good() {
        let icon = Icon::Good;
        let good = format!("compatible {}", icon.as_str());
        return Some(Line::new().with(icon.paint(), good).plain(why_kept(&chart, container)));
    }

    let is_edited = matches!(chart, ChartImage::Hidden | ChartImage::Stripped);
    if rendered.is_good() && (is_edited || used_belay(record)) {
        return Some(Line::from(format!("{helm} keeps the image with --post-renderer belay")));
    }

    let words = match plain {
        Outcome::Unknown(why) => return Some(unknown(why)),
        Outcome::Resets(Some(image)) => format!("resets it to {}", tag(image)),
        _ => plain.describe(&tag(&container.image)),
    };
    Some(warning(&format!("helm upgrade {words}")).plain("  (use --post-renderer belay)"))
}

fn warning(text: &str) -> Line {
    Line::new().with(Paint::Warn, format!("{} {text}", Icon::Warn.as_str()))
}

/// Explains why the next upgrade keeps the image.
fn why_kept(chart: &ChartImage, container: &LiveContainer) -> String {
    let field = format!("{}.image", container.name);
    match chart {
        ChartImage::Absent => format!("  (chart does not set {field})"),
        ChartImage::FollowsLive => format!("  (chart looks {field} up)"),
        ChartImage::Sets(_) => format!("  (chart sets {field} to the same)"),
        ChartImage::Hidden | ChartImage::Stripped => String::new(),
    }
}
