//! Tells the user about images that the chart changes and that `belay` overrides.
//!
//! People do what this message says, so it looks at the whole chart. An approval or a `deploy`
//! starts a version without the chart's hooks, so neither is offered if a hook may migrate data.

use std::collections::BTreeMap;

use crate::{Settings, chart::Chart, kept::KeptImage};

/// The warning that the chart's change of an image is not applied.
#[derive(Debug)]
pub struct Override<'k> {
    pub(super) image: &'k KeptImage,
    pub(super) warning: String,
    /// Whether `--strict` refuses the upgrade.
    pub(super) is_harmful: bool,
    /// The other members of its group, for which the same step works.
    others: Vec<&'k str>,
}

impl Chart<'_> {
    /// Returns one warning for each step that the user has to take. `unapproved` returns the
    /// versions of an image's target that wait for an approval.
    pub fn find_overrides<'k, 'u>(
        self,
        kept: &'k [KeptImage],
        unapproved: impl Fn(&KeptImage) -> &'u [String],
        settings: &Settings,
    ) -> Vec<Override<'k>> {
        let mut overrides: Vec<Override<'_>> = Vec::new();
        let mut first_of_step = BTreeMap::new();
        for image in kept {
            let how_to_run = self.how_to_run(image, unapproved(image), settings);
            let Some(warning) = image.describe_override(&how_to_run, settings.applier) else {
                continue;
            };
            let is_harmful = image.is_new_request();
            let first = *first_of_step.entry(image.step()).or_insert(overrides.len());
            let Some(earlier) = overrides.get_mut(first).filter(|_| image.is_behind_chart()) else {
                overrides.push(Override { image, warning, is_harmful, others: Vec::new() });
                continue;
            };

            earlier.is_harmful |= is_harmful;
            // Another container of the same workload adds nothing to the warning.
            if earlier.image.name != image.name {
                earlier.others.push(&image.name);
            }
        }

        for Override { warning, others, .. } in &mut overrides {
            others.dedup();
            if !others.is_empty() {
                *warning =
                    format!("{warning}. That also covers {} in its group", others.join(", "));
            }
        }
        overrides
    }

    /// Says how to run the chart's image in place of a kept one.
    pub(crate) fn how_to_run(
        self,
        image: &KeptImage,
        unapproved: &[String],
        settings: &Settings,
    ) -> String {
        let workload = self.workloads.find(image.object_name());
        if let Some(version) = workload.and_then(|workload| image.as_new_version(workload))
            && let Some(steps) = self.how_to_migrate_first(&version, settings)
        {
            return steps;
        }
        if workload.is_none_or(|workload| self.find_skipped(workload).is_empty()) {
            return image.how_to_run_chart_image(unapproved, settings);
        }

        // The advice then is only `--accept-image`, which runs the hooks.
        let only_by_helm = KeptImage { can_deploy: false, ..image.clone() };
        let advice = only_by_helm.how_to_run_chart_image(&[], settings);
        if unapproved.is_empty() || !image.is_behind_chart() {
            return advice;
        }
        format!("{advice}. Do not approve that version instead, which skips the chart's hooks")
    }
}

#[cfg(test)]
mod tests {
    use belay_api::AnnotationPrefix;
    use rstest::rstest;

    use super::*;
    use crate::{
        Applier,
        chart::{Runs, tests::workloads},
        history::ChartChange,
    };

    /// All followed containers run 4.2, and 4.5 waits for an approval.
    #[rstest]
    #[case::no_hook("Deployment web FOLLOW app=:4.5", "`kubectl release approve web 4.5")]
    #[case::a_hook("Deployment web FOLLOW app=:4.5; hook schema run=:4.5", "Do not approve")]
    #[case::a_hook_and_a_migration(
        "Deployment web FOLLOW @before=schema app=:4.5; hook schema run=:4.5",
        "`kubectl release approve web 4.5"
    )]
    #[case::a_hook_of_another_member(
        "Deployment jobs @repo=acme/till @group=g app=r.example/jobs:4.5; \
         Deployment web @repo=acme/till @group=g app=:4.5; hook schema run=:4.5",
        "hooks. That also covers web in its group"
    )]
    #[case::an_argument(
        "Deployment api @repo=acme/till @group=g app=r.example/api:4.5; \
         Deployment web @repo=acme/till @group=g app=:4.5 --image=r.example/runner:4.5",
        "in its group\nDeployment shop/api: it runs 4.2, but an argument of Deployment web gets 4.5"
    )]
    fn one_warning_has_the_step_that_runs_the_migration(#[case] chart: &str, #[case] words: &str) {
        let settings = Settings::default();
        let workloads = workloads(chart);
        let long_running = workloads.iter().filter(|workload| workload.runs == Runs::Always);
        let kept = long_running.map(|workload| KeptImage {
            kind: workload.kind.clone(),
            namespace: workload.namespace.clone(),
            name: workload.name.clone(),
            container: "app".to_owned(),
            chart: workload.containers[0].image.clone(),
            live: workload.containers[0].image.replace("4.5", "4.2"),
            target: Some(workload.name.clone()),
            can_deploy: true,
            group: workload.settings.get("group").cloned(),
            change: ChartChange::Yes,
            ..KeptImage::default()
        });
        let prefix = AnnotationPrefix::default();
        let chart =
            Chart { workloads: &workloads, prefix: &prefix, release: None, applier: Applier::Helm };
        let waiting = ["4.5".to_owned()];
        let kept: Vec<_> = kept.collect();

        let overrides = chart.find_overrides(&kept, |_| &waiting, &settings);
        let advice = chart.build_advice(&kept, overrides, || workloads.to_vec());

        assert!(advice[0].is_harmful && advice[1..].iter().all(|other| !other.is_harmful));
        let lines: Vec<_> = advice.into_iter().map(|advice| advice.sentence).collect();
        let line = lines.join("\n");
        assert!(line.contains(words), "{line}");
        assert_ne!(line.contains("release approve"), line.contains("--accept-image"), "{line}");
        assert!(!line.contains("release deploy"), "{line}");
    }
}
