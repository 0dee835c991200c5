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
        snapshot::{Fact, UnknownReason},
    },
    print::{Icon, Line, Paint},
    verbs::display::{DisplayOptions, field, unknown_value},
};

impl TargetView<'_> {
    /// Returns the `Helm:` line, unless the workload is not in a Helm release or its records were
    /// not requested. During a rollout, or while something is wrong with the target, only a failed
    /// or pending revision is shown.
    pub(super) fn helm_line(&self, options: &DisplayOptions) -> Option<Line> {
        let live = self.live.as_ref()?;
        // A watch reads Helm's records only for its last frame.
        if matches!(self.snapshot.helm_records, Fact::Unknown(UnknownReason::NotAsked)) {
            return None;
        }

        let helm_release = HelmRelease::from_records(live, &self.snapshot.helm_records);
        let (release, detail) = match &helm_release {
            HelmRelease::Release(record) if record.has_failed() || record.is_pending() => {
                let Record { name, namespace, revision, status, .. } = &***record;
                let history =
                    self.snapshot.cluster_flags.helm(format!("history {name} -n {namespace}"));
                let detail = warning(&format!("revision {revision} {status}"))
                    .plain(format!("  (see {history})"));
                (record.chart_and_version(), detail)
            }
            _ if !self.is_idle() => return None,
            HelmRelease::NotHelm => return None,
            HelmRelease::Unreadable { name, why } => (name.clone(), unknown_value(why)),
            HelmRelease::Release(record) => (
                format!("{}, revision {}", record.chart_and_version(), record.revision),
                describe_next_upgrade(self, &helm_release, record).unwrap_or_default(),
            ),
        };
        Some(options.field_with_detail("Helm", release, detail))
    }

    /// Shows the image that a new install of the chart would start.
    pub(super) fn chart_line(&self) -> Option<Line> {
        Some(match self.declared_image()?.image {
            Ok(image) => field("Chart", image),
            Err(why) => field("Chart", unknown_value(&why.to_string())),
        })
    }

    pub(super) fn declared_image(&self) -> Option<DeclaredImage> {
        if matches!(self.snapshot.helm_records, Fact::Unknown(UnknownReason::NotAsked)) {
            return None;
        }
        let live = self.live.as_ref()?;
        let helm_release = HelmRelease::from_records(live, &self.snapshot.helm_records);
        DeclaredImage::find(&helm_release, live, self.first_followed_container()?, &self.prefix)
    }
}

/// Says whether the next `helm upgrade` keeps the image.
fn describe_next_upgrade(
    view: &TargetView<'_>,
    helm_release: &HelmRelease,
    record: &Record,
) -> Option<Line> {
    let live = view.live.as_ref()?;
    let container = view.first_followed_container()?;
    let forecast = Forecast::new(helm_release, live, container, &view.prefix)?;
    // Only Helm 4 records how it applied a revision.
    let (helm_version, without_belay, with_belay) = match record.method {
        ApplyMethod::Unspecified => ("Helm 3", &forecast.helm3, &forecast.helm3_with_belay),
        ApplyMethod::ClientSide | ApplyMethod::ServerSide => {
            ("Helm 4", &forecast.helm4, &forecast.helm4_with_belay)
        }
    };

    if view.reverted().is_some_and(|reverted| reverted.is_by_helm) {
        let line = warning(&format!("{helm_version} put the older image back"));
        if used_belay(record) {
            return Some(line);
        }
        return Some(line.plain("  (unless that was meant, use --post-renderer belay)"));
    }

    let chart = ChartImage::infer(record, ContainerId::new(live, container));
    if without_belay.keeps_image() {
        let icon = Icon::Good;
        let good = format!("compatible {}", icon.as_str());
        return Some(Line::styled(icon.paint(), good).plain(explain_why_kept(&chart, container)));
    }

    // Do not warn somebody who already uses the post-renderer. An image that it has replaced or
    // removed in Helm's record shows that too.
    let is_edited_by_belay = matches!(chart, ChartImage::Hidden | ChartImage::Stripped);
    if with_belay.keeps_image() && (is_edited_by_belay || used_belay(record)) {
        return Some(Line::from(format!(
            "{helm_version} keeps the image with --post-renderer belay"
        )));
    }

    let outcome = match without_belay {
        UpgradeOutcome::Unknown(why) => return Some(unknown_value(why)),
        UpgradeOutcome::Resets(Some(image)) => format!("resets it to {}", tag(image)),
        _ => without_belay.describe(&tag(&container.image)),
    };
    Some(warning(&format!("helm upgrade {outcome}")).plain("  (use --post-renderer belay)"))
}

fn warning(text: &str) -> Line {
    Line::styled(Paint::Warn, format!("{} {text}", Icon::Warn.as_str()))
}

/// Explains why the next upgrade keeps the image.
fn explain_why_kept(chart: &ChartImage, container: &LiveContainer) -> String {
    let field = format!("{}.image", container.name);
    match chart {
        ChartImage::Absent => format!("  (chart does not set {field})"),
        ChartImage::FollowsLive => format!("  (chart looks {field} up)"),
        ChartImage::Sets(_) => format!("  (chart sets {field} to the same)"),
        ChartImage::Hidden | ChartImage::Stripped => String::new(),
    }
}
