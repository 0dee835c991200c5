//! Refuses settings under which the operator would deploy the wrong image, or skip a migration.

use std::collections::BTreeSet;

use crate::{
    chart::{Chart, ChartWorkload, Runs},
    problem::{Problem, Subject, Way},
    settings::Settings,
};

impl<'a> Chart<'a> {
    /// Refuses an unknown annotation, and settings that reach the image of another product.
    pub fn refuse_settings(self) -> Vec<Problem> {
        let hints = self.find_hints().into_iter().filter(|hint| hint.is_refused);
        hints.map(|hint| hint.problem).collect()
    }

    /// Returns one refusal for each workload or group whose updates would skip a hook. `exists`
    /// says whether a workload is in the cluster.
    pub fn refuse_skipped_hooks(
        self,
        exists: impl Fn(&ChartWorkload) -> bool,
        settings: &Settings,
    ) -> Vec<Problem> {
        let mut refused = BTreeSet::new();
        let mut refusals = Vec::new();
        for workload in self.workloads.iter() {
            if workload.group_key().is_some_and(|group| refused.contains(&group)) {
                continue;
            }
            if let Some(refusal) = self.refuse_skipped_hook(workload, &exists, settings) {
                refusals.push(refusal);
                refused.extend(workload.group_key());
            }
        }
        refusals
    }

    /// Refuses a hook that runs a followed image, until the workload says who migrates.
    pub fn refuse_skipped_hook(
        self,
        workload: &'a ChartWorkload,
        exists: impl Fn(&ChartWorkload) -> bool,
        settings: &Settings,
    ) -> Option<Problem> {
        let mut refusal = self.skipped_hook_hint(workload)?.problem;
        if workload.followed().is_empty() || self.migrator(workload).is_some() {
            return None;
        }
        let has_job = self.find_skipped(workload).iter().any(|job| job.runs == Runs::AsNewJob);
        if settings.no_hooks && !has_job {
            return None;
        }

        let members: Vec<_> = self.members(workload).collect();
        if members.iter().copied().all(exists) {
            let names = members.iter().map(|member| member.object_name().for_kubectl());
            let at_once = Way::RequireApproval {
                approval: workload.approval_for_migrations(),
                namespace: workload.namespace.clone(),
                workloads: names.collect(),
            };
            refusal.ways.insert(0, at_once);
        }
        if settings.has_earlier_hooks && !has_job {
            refusal.ways.push(Way::UpgradeWithoutHooks);
        }

        let others = members.iter().skip(1).map(|member| Subject::from(*member));
        refusal.others.extend(others);
        Some(refusal)
    }
}
