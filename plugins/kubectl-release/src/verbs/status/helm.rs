//! The line about Helm: which release the workload is part of, and whether the next `helm upgrade`
//! leaves the image alone.

use super::view::{Options, Seen, unknown};
use crate::{
    facts::{
        helm::{ChartImage, Forecast, Outcome, Record, Source, chart::Container},
        live::{Live, LiveContainer, tag},
    },
    print::{Icon, Line, Paint},
    read::{Fact, Why},
};

/// `None` where the workload is not part of a release of Helm, or nobody asked.
pub(super) fn line(seen: &Seen<'_>, options: &Options) -> Option<Line> {
    let live = seen.live.as_ref()?;
    // A watch reads Helm's records for its last frame alone.
    if matches!(seen.snapshot.helm, Fact::Unknown(Why::NotAsked)) {
        return None;
    }
    let source = Source::of(live, &seen.snapshot.helm);
    let (first, second) = match &source {
        Source::NotHelm => return None,
        Source::Unread { name, why } => (name.clone(), unknown(why)),
        Source::Release(record) => (
            format!("{}, revision {}", record.chart_name(), record.revision),
            prospect(seen, &source, record).unwrap_or_default(),
        ),
    };
    Some(options.line("Helm", first.into(), second))
}

fn prospect(seen: &Seen<'_>, source: &Source, record: &Record) -> Option<Line> {
    let (live, container) = (seen.live.as_ref()?, seen.first_followed()?);
    let forecast = Forecast::of(source, live, container, &seen.prefix)?;
    let (three, four) = (&forecast.three, &forecast.four);
    if three.is_good() && four.is_good() {
        let icon = Icon::Good;
        let good = format!("compatible {}", icon.as_str());
        return Some(Line::new().with(icon.paint(), good).plain(why(record, live, container)));
    }
    if let Outcome::Unknown(why) = three {
        return Some(unknown(why));
    }
    let words = |outcome: &Outcome| match outcome {
        Outcome::Resets(Some(image)) => format!("resets it to {}", tag(image)),
        _ => outcome.words(&tag(&container.image)),
    };
    // The two Helms write in two ways, hence do not always do the same.
    let words = match (words(three), words(four)) {
        (three, four) if three == four => format!("helm upgrade {three}"),
        (three, four) => format!("Helm 3 {three}, Helm 4 {four}"),
    };
    let warning = Line::new().with(Paint::Warn, format!("{} {words}", Icon::Warn.as_str()));
    Some(warning.plain("  (use --post-renderer belay)"))
}

/// Why the next upgrade leaves the image alone.
fn why(record: &Record, live: &Live, container: &LiveContainer) -> String {
    let field = format!("{}.image", container.name);
    match ChartImage::of(record, Container::of(live, container)) {
        ChartImage::Absent => format!("  (chart does not set {field})"),
        ChartImage::FollowsLive => format!("  (chart looks {field} up)"),
        ChartImage::Sets(_) => format!("  (chart sets {field} to the same)"),
        ChartImage::Hidden | ChartImage::Stripped => String::new(),
    }
}
