//! The choices for a hook or a Job that runs the image. Belay's updates would skip it, and it may
//! migrate.

use std::collections::BTreeMap;

use std::collections::BTreeSet;

use belay_api::{
    AnnotationPrefix, NamedValue as _,
    annotations::{AnnotationKey, Hooks},
};
use belay_engine::annotations::LiveContainer;
use belay_render_rules::{
    Applier,
    chart::{Chart, ChartWorkload, Runs, Workloads},
};

use super::step::{Step, name_all};
use crate::facts::outdated::{Advice, ImageUse, Support};

/// A CronJob's name has at most 52 characters. This leaves room for `-migration`.
const MAX_NAME_CHARS: usize = 42;

/// The step with the choices, and the name of the CronJob that the first choice adds.
pub(super) struct HookChoice {
    pub step: Step,
    pub migration: String,
}

/// Asks the rules of `belay` whether the `members` would skip a hook or a Job once they
/// have the advised settings. Returns `None` if not, or if their settings show a choice already.
pub(super) fn find(
    members: &[&ImageUse],
    advice: &Advice,
    in_chart: &[ChartWorkload],
    prefix: &AnnotationPrefix,
) -> Option<HookChoice> {
    let used = members.first()?;
    let workload = as_followed(used, members, advice);
    // For a commit, the steps choose the mode manual themselves, so that is no answer yet.
    let is_advised = advice.is_manual() && used.support != Support::Followed;
    if workload.leaves_migrations_to_a_person() && !is_advised {
        return None;
    }

    // The first update also waits for a Job of which `belay` cannot tell whether it runs again.
    let mut jobs = in_chart.to_vec();
    jobs.retain(|job| job.runs != Runs::Always);
    for job in jobs.iter_mut().filter(|job| job.runs == Runs::AsJob) {
        job.runs = Runs::AsNewJob;
    }

    let jobs = Workloads::from(jobs);
    let chart = Chart { workloads: &jobs, prefix, release: None, applier: Applier::Helm };
    let skipped = chart.skipped_hooks(&workload);
    if skipped.is_empty() {
        return None;
    }

    let name = advice.setting(AnnotationKey::Group).unwrap_or(&used.name);
    let name = format!("{name:.MAX_NAME_CHARS$}");
    let migration = format!("{}-migration", name.trim_end_matches(['-', '.']));
    let before = prefix.key(AnnotationKey::Before);
    let is_hook =
        jobs.iter().any(|job| job.runs == Runs::AtUpgrades && workload.shares_image_with(job));
    let (all, noun) = if is_hook { ("Helm hooks", "hook") } else { ("Jobs of the chart", "Job") };
    let text = format!(
        "Belay's updates run no {all}, so choose what becomes of {}. The steps below let Belay \
         run it as a migration before each update. For that, keep the {noun} only for the first \
         install, and add this template to the chart. Complete it with the spec of that Job, \
         without Belay's annotations:",
        name_all(skipped)
    );
    let template = [
        "apiVersion: batch/v1",
        "kind: CronJob",
        &format!("metadata: {{name: {migration}}}"),
        "spec:",
        "  suspend: true",
        "  schedule: \"@yearly\"",
        "  jobTemplate:",
        "    spec:",
    ]
    .map(str::to_owned);

    let other_choices = vec![
        format!("If Helm should run the {noun}, {}.", chart.how_to_deploy_with_helm(&workload)),
        format!(
            "If no version needs the {noun}, add `{}: {}`.",
            prefix.key(AnnotationKey::Hooks),
            Hooks::Skip.as_str()
        ),
    ];
    let step = Step::new(text, template)
        .then(
            format!("Or leave the {noun} as it is, and leave out {before} and migrations below:"),
            [],
        )
        .with_list(other_choices);
    Some(HookChoice { step, migration })
}

/// One workload that stands for all members after the steps.
fn as_followed(used: &ImageUse, members: &[&ImageUse], advice: &Advice) -> ChartWorkload {
    let choices = [AnnotationKey::Before, AnnotationKey::Hooks, AnnotationKey::Approval];
    let present = members.iter().flat_map(|member| &member.setup.settings);
    let settings: BTreeMap<_, _> = present
        .filter(|(key, _)| choices.contains(key))
        .chain(advice.settings.iter().filter(|(key, _)| *key != AnnotationKey::Container))
        .map(|(key, value)| (key.to_string(), value.clone()))
        .collect();

    ChartWorkload {
        kind: used.kind.as_str().to_owned(),
        namespace: used.namespace.clone(),
        name: used.name.clone(),
        runs: Runs::Always,
        settings,
        containers: vec![LiveContainer { name: used.container.clone(), image: used.image.clone() }],
        argument_images: Vec::new(),
        is_updated: false,
        is_suspended: false,
        set_by_hand: BTreeSet::new(),
    }
}
