//! The steps that add the post-renderer to whatever deploys the workload.
//!
//! The cluster does not know where a chart, its values or a manifest came from. So these steps
//! print only what a team adds to the command that it runs already.

use belay_plugin_core::facts::{
    helm::command::post_renderer_options, setup::applied::pipe_through_belay,
};

use super::{Steps, step::Step};
use crate::facts::ImageUse;

/// One upgrade by hand would let Belay's updates start, although the pipeline cannot keep them.
const UPGRADE_REMARKS: [&str; 2] = [
    "Every later upgrade needs the post-renderer too, so one upgrade by hand is not enough.",
    "For Helm 4, the job must first run `belay install-plugin`.",
];

impl Steps<'_> {
    pub(super) fn upgrade(&self, release: &str) -> Step {
        let text = format!(
            "Add the post-renderer to whatever deploys this release, such as your CI job. k3s, \
             RKE2 and werf cannot run one, so stop here if one of them deploys {release}. \
             Otherwise add this to the job's `helm upgrade`, and run the job:"
        );
        let remarks = UPGRADE_REMARKS.map(str::to_owned);
        Step::new(text, [post_renderer_options(self.prefix)]).with_list(remarks.into())
    }

    pub(super) fn later_applies(&self) -> Option<Step> {
        let ImageUse { namespace, setup, .. } = self.used;
        if !setup.is_applied_by_kubectl || setup.helm_release.is_some() {
            return None;
        }

        let text = "From now on, a plain `kubectl apply` would bring back the image of the \
            workload's file. So wherever you apply that file, pipe it into this command instead:";
        Some(Step::new(text, [pipe_through_belay(namespace, self.prefix, &self.cluster.flags)]))
    }
}
