//! Finds out how the chart has changed the image of a container.

use belay_render_rules::{
    chart_tag::{ChartTag, TagFacts},
    history::ChartChange,
    kept,
};
use belay_workload::image::is_satisfied_by;

use crate::{
    program::read::{RelatedObjects, Run, Workload},
    scan::Container,
};

/// Whether the chart has changed a container's image since the deployed revision, or the file since
/// the last pipe. A change to `live`, if that is given, does not count.
pub(crate) fn change_in_chart(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    workload: &Workload<'_>,
    container: &Container,
    live: Option<&str>,
) -> ChartChange {
    let Some(chart) = container.image.as_deref() else { return ChartChange::No };
    if Some(chart) == live {
        return ChartChange::No;
    }
    let has_history = run.observed.newest_record().is_ok() || workload.earlier_file().is_some();
    if !run.context.is_deploying() && !has_history {
        // Without Helm, there may never be a revision to compare with. Only a higher version is
        // certainly a change.
        let is_higher =
            live.is_some_and(|live| kept::is_higher(&related.order_of(workload), chart, live));
        return if is_higher { ChartChange::Yes } else { ChartChange::No };
    }

    let change_of = |name| {
        workload.change_of(name, chart).unwrap_or_else(|why| ChartChange::Unknown(why.to_string()))
    };

    // A new container has no earlier image. It counts as unchanged if another one in its pod is.
    let is_new = workload.live_image(container).is_none();
    if is_new && workload.followed_now.iter().any(|name| change_of(name) == ChartChange::No) {
        return ChartChange::No;
    }
    change_of(&container.full_name())
}

/// The chart's image in the deployed revision. Of a long image, a comment has only a digest, which
/// still shows whether that was the `live` one.
pub(super) fn earlier_image<'a>(
    workload: &'a Workload<'_>,
    container: &Container,
    live: &'a str,
) -> Option<&'a str> {
    if let Some(earlier) = workload.earlier_chart_image(container) {
        return Some(earlier);
    }

    let path = workload.scanned.kind.image_path(&container.full_name());
    let previous = workload.previous.as_ref().ok()?;
    previous.has_rendered(&path, &live.into()).then_some(live)
}

/// Whether the last upgrade has failed, and has left its own image running.
pub(super) fn is_from_failed_upgrade(
    workload: &Workload<'_>,
    container: &Container,
    live: &str,
) -> bool {
    let path = workload.scanned.kind.image_path(&container.full_name());
    let newest = workload.revisions.last().and_then(|newest| newest.rendered_text(&path));
    let names_live = |image: &str| is_satisfied_by(image, live);

    workload.may_run_failed_upgrade(container)
        && newest.is_some_and(names_live)
        && !workload.earlier_chart_image(container).is_some_and(names_live)
}

/// Whether the chart's image has been healthy on this workload, which now runs `live`.
pub(crate) fn classify_tag(
    related: &RelatedObjects<'_>,
    workload: &Workload<'_>,
    container: &Container,
    live: &str,
) -> ChartTag {
    let Some(chart) = container.image.as_deref() else { return ChartTag::Untried };
    if workload.target_key().is_none() {
        return ChartTag::Untried;
    }

    let earlier = workload.earlier_chart_image(container);
    let releases = related.releases_of(workload);
    let order = &related.order_of(workload);
    TagFacts { chart: chart.trim(), earlier, live, releases, order }.classify()
}
