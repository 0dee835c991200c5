//! Finds out how the chart has changed the image of a container.

use belay_render_rules::{
    chart_tag::{ChartTag, TagFacts},
    history::ChartChange,
    versions,
};
use belay_workload::{image::is_satisfied_by, order::Order};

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
            live.is_some_and(|live| versions::is_higher(&related.order_of(workload), chart, live));
        return if is_higher { ChartChange::Yes } else { ChartChange::No };
    }

    let change_of = |name| {
        workload.change_of(name, chart).unwrap_or_else(|why| ChartChange::Unknown(why.to_string()))
    };

    // A container that is new, or new to Belay, has no earlier version. It counts as unchanged if a
    // followed one in its pod had its image.
    let is_new = !workload.followed_now.contains(&container.full_name());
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
pub(crate) fn is_from_failed_upgrade(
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
    let order = related.order_of(workload);
    tag_facts(related, workload, container, live, &order)
        .map(TagFacts::classify)
        .unwrap_or_default()
}

/// Returns `None` if the chart sets no image, or Belay will not follow the workload.
pub(super) fn tag_facts<'a>(
    related: &'a RelatedObjects<'_>,
    workload: &'a Workload<'_>,
    container: &'a Container,
    live: &'a str,
    order: &'a Order,
) -> Option<TagFacts<'a>> {
    let chart = container.image.as_deref()?.trim();
    workload.target_key()?;

    let earlier = workload.earlier_chart_image(container);
    Some(TagFacts { chart, earlier, live, releases: related.releases_of(workload), order })
}
