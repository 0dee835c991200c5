//! The steps that add the post-renderer to whatever deploys the workload.

use super::{Steps, step::Step};
use crate::facts::{
    helm::command::upgrade_with_belay, outdated::ImageUse, setup::applied::pipe_through_belay,
};

impl Steps<'_> {
    /// One upgrade by hand would let Belay's updates start, although the pipeline cannot keep them.
    pub(super) fn upgrade(&self, release: &str) -> Step {
        let text = "Add the program belay to whatever deploys this release, such as your CI job, \
            and let that upgrade it. Every later upgrade needs belay too, so one by hand is not \
            enough. k3s, RKE2 and werf cannot run belay, so stop here if one of them deploys it. \
            For Helm 4, the job must first run `belay install-plugin`. With its usual chart, values \
            and options, the job's command becomes:";
        let command = upgrade_with_belay(release, &self.used.namespace, &[], self.prefix);
        Step::new(text, [self.cluster.flags.helm(command)])
    }

    pub(super) fn later_applies(&self) -> Option<Step> {
        let ImageUse { namespace, setup, .. } = self.used;
        if !setup.is_applied_by_kubectl || setup.helm_release.is_some() {
            return None;
        }

        let pipe = pipe_through_belay(namespace, self.prefix, &self.cluster.flags);
        Some(Step::new(
            "From now on, pass the workload's file through the program belay. Otherwise `kubectl \
             apply` brings back the file's image:",
            [format!("cat FILE | {pipe}")],
        ))
    }
}
