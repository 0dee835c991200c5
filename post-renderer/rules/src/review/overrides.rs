//! Tells the user about images that the chart changes and that `belay` overrides.
//!
//! People do what this message says, so it looks at the whole chart. An approval or a `deploy`
//! starts a version without the chart's hooks, so neither is offered if a hook may migrate data.

use crate::{
    Settings,
    chart::{Chart, ChartWorkload, Runs},
    history::ChartChange,
    kept::KeptImage,
    tag_of,
};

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
        for image in kept {
            let Some(warning) = self.warning_for(image, unapproved(image), settings) else {
                continue;
            };
            let is_harmful = image.is_new_request();
            let Some(earlier) =
                overrides.iter_mut().find(|earlier| moves_with(image, earlier.image))
            else {
                overrides.push(Override { image, warning, is_harmful, others: Vec::new() });
                continue;
            };

            earlier.is_harmful |= is_harmful;
            // Another container of the same workload adds nothing to the warning.
            if earlier.image.name != image.name {
                earlier.others.push(&image.name);
            }
        }

        for Override { image, warning, others, .. } in &mut overrides {
            others.dedup();
            if !others.is_empty() {
                *warning =
                    format!("{warning}. That also covers {} in its group", others.join(", "));
            }
            // With an unchanged chart, `skew` names the hook.
            if settings.helm_hides_hooks
                && image.is_behind_chart()
                && image.change != ChartChange::No
            {
                let hooks = self.describe_hooks(image, kept);
                *warning = format!(
                    "{warning}. Helm 3 hides hooks from post-renderers, so the chart's version \
                     still runs in {hooks}"
                );
            }
        }
        overrides
    }

    /// Names the hooks that run this image, or an image that moves with it. Under Helm 3, only the
    /// hooks of the deployed revision are known.
    fn describe_hooks(self, image: &KeptImage, kept: &[KeptImage]) -> String {
        let moving: Vec<_> = kept.iter().filter(|other| moves_with(other, image)).collect();
        let names: Vec<_> = self
            .workloads
            .iter()
            .filter(|hook| hook.runs == Runs::AtUpgrades)
            .filter(|hook| moving.iter().any(|other| hook.runs_a_version_of(&other.chart)))
            .map(ChartWorkload::short_name)
            .collect();
        if names.is_empty() {
            return "any hook of this image".to_owned();
        }
        format!("the hook {}", names.join(" and the hook "))
    }

    fn warning_for(
        self,
        image: &KeptImage,
        unapproved: &[String],
        settings: &Settings,
    ) -> Option<String> {
        if !self.update_skips_a_hook(image) {
            return image.describe_override(unapproved, settings);
        }

        // The warning then advises only `--accept-image`, which runs the hooks.
        let only_by_helm = KeptImage { can_deploy: false, ..image.clone() };
        let warning = only_by_helm.describe_override(&[], settings)?;
        if unapproved.is_empty() || !image.is_behind_chart() {
            return Some(warning);
        }
        Some(format!(
            "{warning}. Do not approve that version instead, which skips the chart's hooks"
        ))
    }

    fn update_skips_a_hook(self, image: &KeptImage) -> bool {
        let workload = self.workloads.iter().find(|workload| workload.has_kept_image(image));
        workload.is_some_and(|workload| self.skipped_hook_hint(workload).is_some())
    }
}

/// Whether one step, such as an approval, takes both images up to the chart's version.
fn moves_with(image: &KeptImage, other: &KeptImage) -> bool {
    let is_same_workload = image.kind == other.kind && image.name == other.name;
    let is_same_group = image.group.is_some() && image.group == other.group;
    image.namespace == other.namespace
        && (is_same_workload || is_same_group)
        && image.is_behind_chart()
        && tag_of(&image.chart) == tag_of(&other.chart)
        && tag_of(&image.live) == tag_of(&other.live)
}

#[cfg(test)]
mod tests {
    use belay_api::AnnotationPrefix;
    use belay_workload::order::Order;
    use rstest::rstest;

    use super::*;
    use crate::Applier;
    use crate::{chart::tests::workloads, chart_tag::ChartTag, review::skew::Advice};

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
    #[case::a_hook_under_helm_3(
        "Deployment web FOLLOW app=:4.5; hook hidden run=:4.2",
        "the chart's version still runs in the hook Job hidden"
    )]
    #[case::an_argument(
        "Deployment api @repo=acme/till @group=g app=r.example/api:4.5; \
         Deployment web @repo=acme/till @group=g app=:4.5 --image=r.example/runner:4.5",
        "in its group. Deployment shop/api: it runs 4.2, but an argument of Deployment web gets 4.5"
    )]
    fn one_warning_has_the_step_that_runs_the_migration(#[case] chart: &str, #[case] words: &str) {
        let settings =
            Settings { helm_hides_hooks: chart.contains("hidden"), ..Settings::default() };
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
            chart_tag: ChartTag::Untried,
            order: Order::default(),
        });
        let prefix = AnnotationPrefix::default();
        let chart =
            Chart { workloads: &workloads, prefix: &prefix, release: None, applier: Applier::Helm };
        let waiting = ["4.5".to_owned()];
        let kept: Vec<_> = kept.collect();

        let overrides = chart.find_overrides(&kept, |_| &waiting, &settings);
        let advice = chart.build_advice(&kept, overrides, || workloads.clone());

        let [Advice { sentence: line, is_harmful: true }] = &advice[..] else {
            panic!("{advice:#?}")
        };
        assert!(line.contains(words), "{line}");
        assert_ne!(line.contains("release approve"), line.contains("--accept-image"), "{line}");
        assert!(!line.contains("release deploy"), "{line}");
    }
}
