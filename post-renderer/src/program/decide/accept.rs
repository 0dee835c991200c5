//! Applies `--accept-image` to the verdicts about images.

use std::collections::BTreeSet;

use belay_render_rules::{
    accept::{self, Candidate},
    accept_image::{AcceptImage, names_workload},
    chart_tag::TagFacts,
    history::ChartChange,
    versions::is_higher,
};

use super::{
    PodVerdicts,
    change::{change_in_chart, is_from_failed_upgrade, tag_facts},
};
use crate::{
    program::{
        process::error::RunError,
        read::{RelatedObjects, Run, Workload},
    },
    report::Report,
    scan::Container,
};

pub(super) fn apply(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    pods: &mut [PodVerdicts<'_>],
    report: &mut Report,
) -> Result<(), RunError> {
    check_accepted_names(run)?;

    let mut candidates = Vec::new();
    for workload in run.non_hook_workloads() {
        for container in workload.followed_containers() {
            let live = workload.live_image(container);
            candidates.extend(live.map(|live| candidate(run, related, workload, container, live)));
        }
    }

    let changed = candidates.iter().filter(|candidate| candidate.is_changed);
    let changed: BTreeSet<_> = changed.map(|candidate| candidate.chart).collect();
    let others = Candidate::representatives(&candidates);

    let mut skipped = Vec::new();
    for pod in pods {
        let workload = pod.workload;
        for (container, verdict) in pod.containers_mut() {
            let question = workload.question(container);
            let following = workload.following(container);
            let is_meant = |live: &str| {
                let mut candidate = candidate(run, related, workload, container, live);
                // A new member has no earlier image, and goes where the same image goes elsewhere.
                candidate.is_changed |= workload.is_missing() && changed.contains(candidate.chart);
                candidate.is_meant(&others, &run.settings)
            };
            let problem = accept::decide(&question, verdict, following, is_meant, &run.settings);
            skipped.extend(problem.map(|problem| problem.in_group(workload.group())));
        }
    }
    report.add_problems(skipped, run.wording());
    Ok(())
}

fn candidate<'a>(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    workload: &Workload<'_>,
    container: &'a Container,
    live: &str,
) -> Candidate<'a> {
    let chart = container.image.as_deref().unwrap_or_default().trim();
    // Any change of the chart counts here, even one to the live image.
    let is_changed = change_in_chart(run, related, workload, container, None) == ChartChange::Yes;
    let order = related.order_of(workload);
    let facts = tag_facts(related, workload, container, live, &order);
    Candidate {
        chart,
        is_higher: is_higher(&order, chart, live),
        // To undo a failed upgrade is no step back.
        goes_back: facts.is_some_and(TagFacts::goes_back)
            && !is_from_failed_upgrade(workload, container, live),
        is_changed,
        tag: facts.map(TagFacts::classify).unwrap_or_default(),
    }
}

/// Fails if `--accept-image` names a workload that the chart lacks. With a misspelt name, Helm
/// would apply the new settings without the version that needs them.
fn check_accepted_names(run: &Run<'_>) -> Result<(), RunError> {
    let AcceptImage::Named(values) = &run.settings.accept_image else { return Ok(()) };
    for value in values {
        let is_in_chart = run
            .non_hook_workloads()
            .any(|workload| names_workload(value, workload.scanned.kind.as_str(), workload.name()));
        if !is_in_chart {
            let workloads =
                run.non_hook_workloads().map(|workload| workload.name().to_owned()).collect();
            return Err(RunError::NoSuchWorkload { name: value.clone(), workloads });
        }
    }
    Ok(())
}
