//! Refuses an upgrade that changes the image to one which `belay` would not deploy.
//!
//! The values of that version would arrive without it, and Helm 3 would run its hooks. But a tag
//! that only records what has run asks for nothing. `kubectl release values` writes such tags, and
//! the operator may have moved on or rolled back before Helm gets them.

use std::collections::BTreeSet;

use belay_api::shell::quote;
use belay_workload::image::{ImageRef, has_same_repository, is_satisfied_by, is_tag_pinned_as};

use super::{Refusal, how_to_name_running};
use crate::{
    Settings,
    chart::Chart,
    chart_tag::ChartTag,
    history::ChartChange,
    kept::{KeptImage, compare, without_needless_digest},
    parse_image,
};

/// What the chart asks for in vain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Request {
    /// The image in another repository, such as a mirror.
    Move,
    /// A higher version that has never been healthy here.
    Higher,
    /// A way back from the running image, or an image that has no order, such as a commit.
    Other,
    /// Anything but the image that a failed upgrade has left behind.
    AfterFailure,
    /// A text that is no image reference, for this reason.
    Invalid(&'static str),
}

impl Chart<'_> {
    /// Returns one refusal for each workload or group. `unapproved` returns the versions of an
    /// image's target that wait for an approval.
    pub fn refuse_ignored_images<'u>(
        self,
        kept: &[KeptImage],
        unapproved: impl Fn(&KeptImage) -> &'u [String],
        settings: &Settings,
    ) -> Vec<Refusal> {
        let mut refused = BTreeSet::new();
        let mut refusals = Vec::new();
        for image in kept {
            let Some(request) = find_request(image) else { continue };
            if !refused.insert(image.step()) {
                continue;
            }

            let how_to_run = self.how_to_run(image, unapproved(image), settings);
            refusals.push(describe(image, request, &how_to_run, settings));
        }
        refusals
    }
}

fn find_request(image: &KeptImage) -> Option<Request> {
    let chart = image.chart.trim();
    let is_changed = image.change == ChartChange::Yes;
    let is_untried = image.chart_tag == ChartTag::Untried;

    if let Err(invalid) = chart.parse::<ImageRef>() {
        // A placeholder was never meant to run. It is one only if the earlier image was too.
        let was_placeholder =
            image.earlier.as_deref().is_some_and(|old| parse_image(old).is_none());
        let is_mistake = is_changed && !was_placeholder && !chart.is_empty();
        return is_mistake.then_some(Request::Invalid(invalid.problem()));
    }
    if is_changed && differs_in(image, |other| !has_same_repository(chart, other)) {
        return Some(Request::Move);
    }
    if is_satisfied_by(chart, &image.live) {
        // Without a digest in the live image, only a Release shows that the chart's is what runs.
        let is_new_digest = is_changed && is_untried && is_tag_pinned_as(&image.live, chart);
        return is_new_digest.then_some(Request::Other);
    }
    // This needs no change, because an earlier upgrade may have left the tag in the values.
    if image.is_new_version() {
        return Some(Request::Higher);
    }
    if image.is_from_failed_upgrade {
        return Some(Request::AfterFailure);
    }
    if !is_changed || image.is_behind_chart() || image.chart_tag == ChartTag::CatchingUp {
        return None;
    }

    let is_revert = image.earlier.as_deref().is_some_and(|old| is_satisfied_by(old, &image.live));
    let is_new_commit = is_untried && compare(&image.order, chart, &image.live).is_none();
    let is_other_variant = differs_in(image, |other| has_other_variant(image, other));
    (is_revert || is_new_commit || is_other_variant).then_some(Request::Other)
}

/// Whether the chart's image differs in some respect from the running one and from its own earlier
/// one. The running one alone does not show a change, because admission may have rewritten it.
fn differs_in(image: &KeptImage, differs_from: impl Fn(&str) -> bool) -> bool {
    let differs_from_earlier = match &image.earlier {
        Some(earlier) => differs_from(earlier),
        None => image.chart_tag == ChartTag::Untried,
    };
    differs_from_earlier && differs_from(&image.live)
}

fn has_other_variant(image: &KeptImage, other: &str) -> bool {
    let Some(chart) = parse_image(&image.chart) else { return false };
    parse_image(other).is_some_and(|other| chart.is_other_variant(&other, &image.order))
}

fn describe(image: &KeptImage, request: Request, how_to_run: &str, settings: &Settings) -> Refusal {
    let source = settings.applier.source();
    let chart = image.chart.trim();
    let running = without_needless_digest(&image.live, chart);
    let origin =
        if image.is_from_failed_upgrade { ", which a failed upgrade has left," } else { "" };
    let problem = format!(
        "{running}{origin} would go on running in place of the {source}'s {chart}, while all other \
         changes arrive"
    );

    let namespace = image.target.is_some().then_some(image.namespace.as_str());
    let how_to_keep =
        format!("To keep what runs, {}", how_to_name_running(running, namespace, settings));
    let fix = match (request, &image.target) {
        (Request::Move, _) => image.how_to_move(settings.applier),
        (Request::Invalid(why), _) => {
            format!("Correct that image, which is no valid reference: {why}. {how_to_keep}")
        }
        // If Helm has deployed that tag before, it has failed and was rolled back.
        (Request::Higher, _) if image.change != ChartChange::No => {
            format!("{how_to_run}. {how_to_keep}")
        }
        (Request::AfterFailure, Some(target)) => format!(
            "To go back to the last healthy version, run `{}`, and {} again. To run the {source}'s \
             image instead, {}",
            settings.cluster_flags.kubectl(format!(
                "release rollback {} --wait -n {}",
                quote(target),
                quote(&image.namespace)
            )),
            settings.applier.command(),
            image.accept_advice(settings),
        ),
        // Whoever has only dropped a `--set` of the tag must not accept an old image.
        _ => format!("{how_to_keep}. {how_to_run}"),
    };
    Refusal { object: image.workload_name(), problem, fix }
}
