//! Refuses settings under which the operator would deploy the wrong image, or skip a migration.

use std::collections::BTreeSet;

use belay_api::{annotations::AnnotationKey, shell::quote};

use super::Refusal;
use crate::{
    Settings,
    chart::{Chart, ChartWorkload, Runs},
    review::Hint,
};

impl<'a> Chart<'a> {
    /// Refuses an unknown annotation, and settings that reach the image of another product.
    pub fn refuse_settings(self) -> Vec<Refusal> {
        let hints = self.find_hints().into_iter().filter(|hint| hint.is_refused);
        hints.map(Refusal::from).collect()
    }

    /// Returns one refusal for each workload or group whose updates would skip a hook. `exists`
    /// says whether a workload is in the cluster.
    pub fn refuse_skipped_hooks(
        self,
        exists: impl Fn(&ChartWorkload) -> bool,
        settings: &Settings,
    ) -> Vec<Refusal> {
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
    ) -> Option<Refusal> {
        let mut refusal = Refusal::from(self.skipped_hook_hint(workload)?);
        if workload.followed().is_empty() || self.migrator(workload).is_some() {
            return None;
        }
        let has_job = self.find_skipped(workload).iter().any(|job| job.runs == Runs::AsNewJob);
        if settings.no_hooks && !has_job {
            return None;
        }

        if self.members(workload).all(exists) {
            let command = self.command_to_require_approval(workload, settings);
            refusal.fix = format!("To stop that at once, run `{command}`. {}", refusal.fix);
        }
        if settings.has_earlier_hooks && !has_job {
            refusal.fix += ". Helm 3 shows belay only the hooks of the last revision, so an \
                            upgrade that removes the hook needs `--no-hooks`";
        }
        Some(refusal)
    }

    fn command_to_require_approval(
        self,
        workload: &'a ChartWorkload,
        settings: &Settings,
    ) -> String {
        let names = self.members(workload).map(|member| {
            quote(&format!("{}/{}", member.kind.to_lowercase(), member.name)).into_owned()
        });
        settings.cluster_flags.kubectl(format!(
            "annotate --overwrite {} {}={} -n {}",
            names.collect::<Vec<_>>().join(" "),
            self.prefix.key(AnnotationKey::Approval),
            workload.approval_for_migrations(),
            quote(&workload.namespace),
        ))
    }
}

impl From<Hint> for Refusal {
    fn from(Hint { workload, problem, fix, .. }: Hint) -> Self {
        Self { object: workload, problem, fix }
    }
}
