//! Finds what a chart migrates its data with.
//!
//! Belay's updates change only the image. They skip whatever an upgrade runs with the application's
//! image, be it a hook or a Job that each upgrade creates anew. The operator cannot see a chart, so
//! `belay` tells it in the annotation `checked`, and the first update waits for that.

use std::{cmp::Ordering, collections::BTreeMap};

use belay_api::annotations::{AnnotationKey, Checked};
use belay_workload::{
    annotations::Migrator,
    image::{ImageRef, is_satisfied_by},
    order::Order,
};

use super::{are_siblings, release_numbers};
use crate::{
    chart::{Chart, ChartWorkload, Runs},
    object::versions::{parse_image, rank},
    problem::{Condition, Harm, Problem, Way, WhyWaiting},
};

/// What a chart runs with the image of a workload or its group, with the most certain last.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Found {
    #[default]
    Nothing,
    /// A Job of which nothing shows whether upgrades create it anew.
    Job,
    /// An upgrade hook, or a Job that upgrades create anew.
    Hook,
}

impl Found {
    /// Returns the value of the annotation `checked`. `earlier` is its live value.
    pub fn to_checked(self, are_hooks_known: bool, earlier: Option<Checked>) -> Checked {
        match self {
            Self::Hook => Checked::Hook,
            // An earlier upgrade has created that Job, even if this one changes nothing.
            Self::Job if earlier == Some(Checked::Hook) => Checked::Hook,
            Self::Job => Checked::NotSeen,
            Self::Nothing if are_hooks_known => Checked::NoHook,
            Self::Nothing => earlier.unwrap_or(Checked::NotSeen),
        }
    }
}

impl ChartWorkload {
    /// Whether `job` runs this workload's application: any version of a followed image, or an image
    /// of the same folder and tag, such as `web-migrate:1.0.0` beside `web:1.0.0`.
    pub fn shares_image_with(&self, job: &Self) -> bool {
        // The mode and the list of containers may change without an upgrade. So the mode does not
        // count, and every container does while the settings choose none.
        let mut containers = self.followed_in_any_mode();
        if containers.is_empty() {
            containers.extend(&self.containers);
        }

        containers.into_iter().any(|container| {
            job.runs_a_version_of(&container.image) || job.runs_a_sibling_of(&container.image)
        })
    }

    fn runs_a_sibling_of(&self, image: &str) -> bool {
        // Unrelated images often share a tag such as `latest`.
        let Some(image) = parse_image(image).filter(ImageRef::has_version) else {
            return false;
        };
        self.containers.iter().any(|container| are_siblings(&image, &container.image))
    }

    /// The settings that say who migrates, if the chart may do that with a hook, or else a Job.
    pub(crate) fn ways_to_say_who_migrates(&self, is_hook: bool) -> Vec<Way> {
        let condition = if is_hook { Condition::HookMigrates } else { Condition::JobMigrates };
        vec![
            self.way_to_deploy_with_helm(condition),
            Way::MigrateWithOperator { is_hook },
            Way::SkipHooks { is_hook },
        ]
    }

    fn found_in(job: &Self) -> Found {
        match job.runs {
            Runs::AtUpgrades | Runs::AsNewJob => Found::Hook,
            Runs::AsJob => Found::Job,
            Runs::Always | Runs::Once => Found::Nothing,
        }
    }

    /// Whether it has the annotation `repo`, in any mode.
    pub fn is_annotated(&self) -> bool {
        self.runs == Runs::Always && self.setting(AnnotationKey::Repo).is_some()
    }

    pub(crate) fn group_key(&self) -> Option<(&str, &str)> {
        Some((&self.namespace, self.setting(AnnotationKey::Group)?))
    }
}

impl<'a> Chart<'a> {
    /// Who runs the migration of a workload or its group, if a setting says so.
    pub fn migrator(self, workload: &'a ChartWorkload) -> Option<Migrator> {
        let members = self.workloads.deciding_migration(workload);
        members.filter_map(|member| Migrator::from_annotations(|key| member.setting(key))).min()
    }

    /// Returns each annotated workload, with what the chart runs with its image or its group's.
    pub fn find_for_each(self) -> Vec<(&'a ChartWorkload, Found)> {
        let mut all = Vec::new();
        let mut of_groups = BTreeMap::<_, Found>::new();
        for workload in self.workloads.iter().filter(|workload| workload.is_annotated()) {
            let own = self.workloads.jobs().filter(|job| workload.shares_image_with(job));
            let found = own.map(ChartWorkload::found_in).max().unwrap_or_default();
            if let Some(group) = workload.group_key() {
                let of_group = of_groups.entry(group).or_default();
                *of_group = found.max(*of_group);
            }
            all.push((workload, found));
        }

        for (workload, found) in &mut all {
            if let Some(of_group) = workload.group_key().and_then(|group| of_groups.get(&group)) {
                *found = *of_group;
            }
        }
        all
    }

    /// The hooks and Jobs of this certainty that run the image of a workload or its group.
    fn find_jobs(self, workload: &'a ChartWorkload, found: Found) -> Vec<&'a ChartWorkload> {
        let mut jobs = self.workloads.jobs_of(workload);
        jobs.retain(|job| ChartWorkload::found_in(job) == found);
        jobs
    }

    /// The hooks and Jobs that Belay's updates would skip. There are none if the workload or its
    /// group has a migration, or skips hooks on purpose.
    pub(crate) fn find_skipped(self, workload: &'a ChartWorkload) -> Vec<&'a ChartWorkload> {
        let hooks = self.find_jobs(workload, Found::Hook);
        if hooks.is_empty() || self.migration(workload).is_some() || self.skips_hooks(workload) {
            return Vec::new();
        }
        hooks
    }

    /// Names the hooks and Jobs that Belay's updates would skip.
    pub fn skipped_hooks(self, workload: &'a ChartWorkload) -> Vec<String> {
        self.find_skipped(workload).into_iter().map(ChartWorkload::short_name).collect()
    }

    /// Whether this upgrade runs a hook or a Job with the workload's new version.
    pub(crate) fn migrates_in_upgrade(self, workload: &'a ChartWorkload, runs_hooks: bool) -> bool {
        let jobs = self.find_jobs(workload, Found::Hook);
        jobs.iter().any(|job| runs_hooks || job.runs == Runs::AsNewJob)
    }

    /// Finds why the first update of a workload will wait although `belay` refuses nothing.
    /// `why_unseen` says why `belay` has not seen the chart's hooks, if it has not.
    pub fn find_wait(
        self,
        workload: &'a ChartWorkload,
        why_unseen: Option<&str>,
    ) -> Option<Problem> {
        if workload.is_updated
            || workload.followed().is_empty()
            || self.migrator(workload).is_some()
        {
            return None;
        }

        let job = self.find_jobs(workload, Found::Job).into_iter().next();
        let why = match job {
            Some(job) => WhyWaiting::Job(job.short_name()),
            None => WhyWaiting::HiddenHooks(why_unseen?.to_owned()),
        };
        let is_hook = job.is_none();
        let ways = workload.ways_to_say_who_migrates(is_hook);
        Some(Problem::of_workload(workload, Harm::FirstUpdateWaits { why }, ways))
    }
}

/// Whether the operator would run a migration before it replaces `running` with `image`. It runs
/// none on the way back, and none for the same version from another registry or in another variant.
pub fn needs_migration(order: &Order, image: &str, running: &str) -> bool {
    let Some(new) = parse_image(image) else { return false };
    let is_other_variant = parse_image(running).is_some_and(|old| {
        new.is_other_variant(&old, order) && release_numbers(&new) == release_numbers(&old)
    });
    if is_other_variant || is_satisfied_by(image, running) {
        return false;
    }

    // An image without an order, such as a commit, counts as a new one.
    rank(order, image).compare(&rank(order, running)).is_none_or(Ordering::is_gt)
}

#[cfg(test)]
mod tests {
    use belay_api::{
        AnnotationPrefix,
        annotations::Checked::{Hook, NoHook, NotSeen},
    };
    use rstest::rstest;

    use super::*;
    use crate::{Applier, chart::tests::workloads};

    /// `expected` is for each annotated workload, in the chart's order.
    #[rstest]
    #[case::nothing("Deployment web FOLLOW app=:4.0; CronJob tidy run=:4.0", &[Found::Nothing])]
    #[case::a_hook("Deployment web FOLLOW app=:4.0; hook schema run=:3.9", &[Found::Hook])]
    #[case::observed("Deployment web FOLLOW @mode=observe app=:4.0; hook schema run=:4.0", &[Found::Hook])]
    #[case::skipped("Deployment web FOLLOW @hooks=skip app=:4.0; hook schema run=:4.0", &[Found::Hook])]
    #[case::a_sibling("Deployment web FOLLOW app=:4.0; hook schema run=r.example/schema:4.0", &[Found::Hook])]
    #[case::a_neighbour("Deployment web FOLLOW app=:4.0; hook wait run=r.example/wait:1.2", &[Found::Nothing])]
    #[case::latest("Deployment web FOLLOW app=:latest; hook wait run=r.example/wait:latest", &[Found::Nothing])]
    #[case::a_sidecar("Deployment web FOLLOW app=:4.0 p=proxy:1.0; hook wait p=proxy:1.0", &[Found::Nothing])]
    #[case::no_choice("Deployment web @repo=acme/till p=proxy:1.0 app=:4.0; hook schema run=:4.0", &[Found::Hook])]
    #[case::a_job("Deployment web FOLLOW app=:4.0; Job schema-1 run=:4.0", &[Found::Job])]
    #[case::named_after_its_tag("Deployment web FOLLOW app=:4.0; Job schema-4-0 run=:4.0", &[Found::Hook])]
    #[case::a_group(
        "Deployment ui @repo=acme/till @group=g c=ui:4.0; Deployment web @repo=acme/till @group=g \
         app=:4.0; Deployment find @repo=acme/find c=find:2.0; hook schema run=:4.0",
        &[Found::Hook, Found::Hook, Found::Nothing],
    )]
    fn what_an_upgrade_runs_with_the_image_is_found_whatever_the_settings_say(
        #[case] chart: &str,
        #[case] expected: &[Found],
    ) {
        let workloads = &workloads(chart);
        let prefix = &AnnotationPrefix::default();
        let chart = Chart { workloads, prefix, release: None, applier: Applier::Helm };

        let found: Vec<_> = chart.find_for_each().into_iter().map(|(_, found)| found).collect();

        assert_eq!(found, expected);
    }

    #[rstest]
    #[case::a_new_hook(Found::Hook, true, Some(NoHook), Hook)]
    #[case::a_removed_hook(Found::Nothing, true, Some(Hook), NoHook)]
    #[case::an_install_without_a_look(Found::Nothing, false, None, NotSeen)]
    #[case::an_upgrade_without_a_look(Found::Nothing, false, Some(Hook), Hook)]
    #[case::a_job_at_the_install(Found::Job, true, None, NotSeen)]
    #[case::a_job_without_a_look(Found::Job, false, Some(NoHook), NotSeen)]
    #[case::a_job_that_an_upgrade_has_created(Found::Job, true, Some(Hook), Hook)]
    fn no_hook_is_said_only_after_a_look(
        #[case] found: Found,
        #[case] are_hooks_known: bool,
        #[case] earlier: Option<Checked>,
        #[case] expected: Checked,
    ) {
        assert_eq!(found.to_checked(are_hooks_known, earlier), expected);
    }

    #[rstest]
    #[case::higher("a.example/till:4.2.1", "a.example/till:4.2.0", true)]
    #[case::higher_elsewhere("b.example/till:4.3.0", "a.example/till:4.2.0", true)]
    #[case::higher_in_another_variant("till:4.3.0-slim", "till:4.2.0-alpine", true)]
    #[case::a_commit("till:9be01fa", "till:07c3d1e", true)]
    #[case::after_a_prerelease("till:4.2.0", "till:4.2.0-rc.1", true)]
    #[case::lower("till:4.1.0", "till:4.2.0", false)]
    #[case::a_move("b.example/till:4.2.0", "a.example/till:4.2.0", false)]
    #[case::a_moved_commit("b.example/till:9be01fa", "a.example/till:9be01fa", false)]
    #[case::another_variant("till:4.2.0-slim", "till:4.2.0-alpine", false)]
    #[case::a_placeholder("TO BE SET", "till:4.2.0", false)]
    fn only_a_new_version_needs_a_migration(
        #[case] image: &str,
        #[case] running: &str,
        #[case] expected: bool,
    ) {
        assert_eq!(needs_migration(&Order::default(), image, running), expected);
    }
}
