//! The inputs that all sections of the page share.

use belay_api::{AnnotationPrefix, target::StalledReason};
use belay_engine::annotations::Source;
use belay_plugin_core::{
    facts::{
        explanation::{can_roll_back, lacks_driver},
        live::LiveContainer,
        plan::Destination,
        snapshot::{NamespacedName, Snapshot},
    },
    verbs::{display::DisplayOptions, status::TargetView},
};

use crate::{
    action::{Action, ActionVerb, Button},
    permissions::Permissions,
};

/// What the parts of the page are made from.
pub(super) struct PageInputs<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) prefix: AnnotationPrefix,
    /// What `status` derives from the same snapshot.
    pub(super) view: TargetView<'a>,
    pub(super) permissions: Permissions,
    pub(super) options: &'a DisplayOptions,
}

impl PageInputs<'_> {
    pub(super) fn target_id(&self) -> NamespacedName {
        NamespacedName {
            namespace: self.snapshot.namespace.clone(),
            name: self.snapshot.name.clone(),
        }
    }

    pub(super) fn source(&self) -> Option<Source> {
        self.view.live.as_ref()?.source(&self.prefix)
    }

    /// Returns the first of the containers that Belay follows.
    pub(super) fn first_container(&self) -> Option<&LiveContainer> {
        let names = &self.snapshot.status()?.containers;
        self.view.live.as_ref()?.followed(names, &self.prefix).into_iter().next()
    }

    pub(super) fn button(&self, verb: ActionVerb, version: Option<&str>) -> Option<Button> {
        if !self.permissions.allow(verb) || !self.can_succeed(verb, version) {
            return None;
        }
        // Belay cannot hold a target that a pipeline deploys.
        let offers_hold = self.permissions.allow(ActionVerb::Hold)
            && self.snapshot.target().is_some()
            && self.view.live.as_ref().is_some_and(|live| !live.is_held(&self.prefix));
        let version = version.map(str::to_owned);
        let target = self.target_id();
        Some(
            Action { verb, target, version, offers_hold, force: false, reason: String::new() }
                .button(),
        )
    }

    pub(super) fn rollback_button(&self, version: Option<&str>) -> Option<Button> {
        // The page has no way to ask for a driver, so the button could only fail.
        if lacks_driver(self.snapshot, &self.prefix) {
            return None;
        }

        let button = self.button(ActionVerb::Rollback, version)?;
        let destination = match version {
            Some(version) => Destination::Named(version.to_owned()),
            None => Destination::LastHealthy,
        };
        can_roll_back(self.snapshot, &self.prefix, &destination, self.options.now).then_some(button)
    }

    pub(super) fn buttons(&self) -> Vec<Button> {
        let mut buttons = Vec::new();
        if let Some(live) = &self.view.live
            && self.snapshot.target().is_some()
        {
            let is_held = live.is_held(&self.prefix);
            let stall = self.view.summary.stalled.as_ref().and_then(|stall| stall.reason);
            // `resume` also takes the image back after a person has changed it.
            if is_held || stall == Some(StalledReason::ChangedByPerson) {
                buttons.extend(self.button(ActionVerb::Resume, None));
            }
            if !is_held {
                buttons.extend(self.button(ActionVerb::Hold, None));
            }
            buttons.extend(self.button(ActionVerb::Deploy, None));
        }
        buttons.extend(self.rollback_button(None));
        buttons
    }

    pub(super) fn notices(&self) -> Vec<String> {
        let snapshot = self.snapshot;
        let parts = [
            ("The workload", snapshot.workload.unknown_reason()),
            ("Releases", snapshot.releases.unknown_reason()),
            ("Rollbacks", snapshot.rollbacks.unknown_reason()),
            ("Policies", snapshot.policies.unknown_reason()),
            ("Pods", snapshot.pods.unknown_reason()),
            ("ReplicaSets", snapshot.replica_sets.unknown_reason()),
        ];

        let mut notices: Vec<_> = snapshot.lease.notes_on_failed_reads().collect();
        for (part, why) in parts {
            if let Some(why) = why
                && why.should_report()
            {
                notices.push(format!("{part} could not be read: {}", why.describe()));
            }
        }
        for why in &snapshot.parse_errors {
            notices.push(format!("An object cannot be parsed: {why}"));
        }
        notices
    }
}
