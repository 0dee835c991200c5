//! Decides whether an action can succeed. A button that can only fail is left out.

use belay_api::Release;
use belay_engine::history::{images, is_same_tag, tag};
use belay_plugin_core::facts::{
    plan::{Members, running_version},
    skipped_hook::SkippedHook,
    snapshot::Snapshot,
};

use super::inputs::PageInputs;
use crate::action::ActionVerb;

impl PageInputs<'_> {
    /// A rollback is left to its own plan, which `rollback_button` asks.
    pub(super) fn can_succeed(&self, verb: ActionVerb, version: Option<&str>) -> bool {
        match (verb, version) {
            (ActionVerb::Approve | ActionVerb::ApproveNow, Some(version)) => {
                self.can_approve(version)
            }
            (ActionVerb::Reject, Some(version)) => self.can_reject(version),
            (ActionVerb::Deploy, _) => self.can_deploy(version),
            _ => true,
        }
    }

    /// Whether Belay deploys nothing, because it only observes the target or a member of its group.
    pub(super) fn only_observes(&self) -> bool {
        let mut workloads = self.members().filter_map(|member| member.live(&self.prefix));
        self.view.summary.is_read_only
            || workloads.any(|live| live.is_in_observe_mode(&self.prefix))
    }

    /// An approval goes into each member's Release of the version. The operator stores such a
    /// Release in advance only if the version will wait for an approval or a window.
    fn can_approve(&self, version: &str) -> bool {
        let is_checked = |release: &Release| tag(release) == version && !images(release).is_empty();
        let are_all_stored = self
            .members()
            .all(|member| runs(member, version) || member.releases.values().any(is_checked));
        are_all_stored && !self.only_observes() && !self.skips_hook(version)
    }

    /// A rejection goes into any Release of each member.
    fn can_reject(&self, version: &str) -> bool {
        self.members().all(|member| !runs(member, version) && !member.releases.items().is_empty())
    }

    /// The operator must answer a request to deploy.
    fn can_deploy(&self, version: Option<&str>) -> bool {
        !self.only_observes()
            && self.snapshot.outage().is_none()
            && !version.is_some_and(|version| self.skips_hook(version) || self.needs_force(version))
    }

    /// A version's button does not pass a hold, a freeze or a block. Only the form that asks for a
    /// version can do that.
    fn needs_force(&self, version: &str) -> bool {
        let members = Members::of(self.snapshot, &self.prefix, self.options.now);
        members
            .foresight()
            .preview(self.snapshot, version)
            .is_ok_and(|choice| !choice.needs_force.is_empty())
    }

    fn skips_hook(&self, version: &str) -> bool {
        SkippedHook::by_version(self.snapshot, version, &self.prefix).is_some()
    }

    fn members(&self) -> impl Iterator<Item = &Snapshot> {
        self.snapshot.known_members().iter()
    }
}

fn runs(member: &Snapshot, version: &str) -> bool {
    is_same_tag(running_version(member), version)
}
