//! The `Helm:` line of `status`: the workload's Helm release, and whether the next `helm upgrade`
//! keeps the image.

use super::view::TargetView;
use crate::{
    facts::{
        helm::{
            ApplyMethod, ChartImage, DeclaredImage, Forecast, HelmRelease, Record, UpgradeOutcome,
            chart::{ContainerId, used_belay},
        },
        live::{LiveContainer, tag},
    },
    print::{Icon, Line, Paint},
    read::{Fact, UnknownReason},
    verbs::display::{DisplayOptions, field, unknown},
};

impl TargetView<'_> {
    /// Returns `None` if the workload is not in a Helm release, or its records were not requested.
    /// Unless the target is idle, only a failed or pending revision is shown.
    pub(super) fn helm_line(&self, options: &DisplayOptions) -> Option<Line> {
        let live = self.live.as_ref()?;
        // A watch reads Helm's records only for its last frame.
        if matches!(self.snapshot.helm, Fact::Unknown(UnknownReason::NotAsked)) {
            return None;
        }

        let source = HelmRelease::of(live, &self.snapshot.helm);
        let (release, detail) = match &source {
            HelmRelease::Release(record)
                if record.status == "failed" || record.status.starts_with("pending") =>
            {
                let Record { name, namespace, revision, status, .. } = &**record;
                let detail = warning(&format!("revision {revision} {status}"))
                    .plain(format!("  (see helm history {name} -n {namespace})"));
                (record.chart_name(), detail)
            }
            _ if !self.is_idle() => return None,
            HelmRelease::NotHelm => return None,
            HelmRelease::Unread { name, why } => (name.clone(), unknown(why)),
            HelmRelease::Release(record) => (
                format!("{}, revision {}", record.chart_name(), record.revision),
                next_upgrade(self, &source, record).unwrap_or_default(),
            ),
        };
        Some(options.field_with_detail("Helm", release, detail))
    }

    /// Shows the image that a new install of the chart would start.
    pub(super) fn chart_line(&self) -> Option<Line> {
        Some(match self.declared()?.image {
            Ok(image) => field("Chart", image),
            Err(why) => field("Chart", unknown(&why)),
        })
    }

    pub(super) fn declared(&self) -> Option<DeclaredImage> {
        if matches!(self.snapshot.helm, Fact::Unknown(UnknownReason::NotAsked)) {
            return None;
        }
        let live = self.live.as_ref()?;
        let source = HelmRelease::of(live, &self.snapshot.helm);
        DeclaredImage::of(&source, live, self.first_followed()?, &self.prefix)
    }
}

/// Says whether the next `helm upgrade` keeps the image.
fn next_upgrade(view: &TargetView<'_>, source: &HelmRelease, record: &Record) -> Option<Line> {
    let live = view.live.as_ref()?;
    let container = view.first_followed()?;
    let forecast = Forecast::of(source, live, container, &view.prefix)?;
    // Only Helm 4 records how it applied a revision.
    let (helm, without_belay, with_belay) = match record.method {
        ApplyMethod::Unspecified => ("Helm 3", &forecast.three, &forecast.helm3_with_belay),
        ApplyMethod::ClientSide | ApplyMethod::ServerSide => {
            ("Helm 4", &forecast.four, &forecast.helm4_with_belay)
        }
    };

    if view.reverted().is_some_and(|reverted| reverted.by_helm) {
        let line = warning(&format!("{helm} put the older image back"));
        return Some(line.plain("  (unless that was meant, use --post-renderer belay)"));
    }

    let chart = ChartImage::of(record, ContainerId::of(live, container));
    if without_belay.is_good() {
        let icon = Icon::Good;
        let good = format!("compatible {}", icon.as_str());
        return Some(Line::styled(icon.paint(), good).plain(why_kept(&chart, container)));
    }

    let is_edited = matches!(chart, ChartImage::Hidden | ChartImage::Stripped);
    if with_belay.is_good() && (is_edited || used_belay(record)) {
        return Some(Line::from(format!("{helm} keeps the image with --post-renderer belay")));
    }

    let words = match without_belay {
        UpgradeOutcome::Unknown(why) => return Some(unknown(why)),
        UpgradeOutcome::Resets(Some(image)) => format!("resets it to {}", tag(image)),
        _ => without_belay.describe(&tag(&container.image)),
    };
    Some(warning(&format!("helm upgrade {words}")).plain("  (use --post-renderer belay)"))
}

fn warning(text: &str) -> Line {
    Line::styled(Paint::Warn, format!("{} {text}", Icon::Warn.as_str()))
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
