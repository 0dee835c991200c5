//! The settings of the operator that a forecast runs with.
//!
//! The operator publishes them on its Lease. Not everybody may read that, and the operator may be
//! down or too old. No default then stands in for them. A forecast runs with both extremes, and has
//! an answer only if the two agree.

use std::collections::BTreeSet;

use belay_api::{
    Duration,
    names::IMAGE_FIELD_MANAGER,
    target::{Note, StalledReason},
};
use belay_workload::loan::BORROWER;

use super::StoredTarget;
use crate::{
    annotations::{is_gitops, is_helm, is_kubectl},
    settings::{Settings, Timings},
    workload::WorkloadKind,
};

/// A revert window that has not ended for any Release.
const ENDLESS: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

impl StoredTarget {
    /// The settings of the target's operator. If they are unknown, these allow the most, so that a
    /// preview refuses only what every operator would refuse.
    pub fn settings(&self) -> Settings {
        let shown = self.settings_in_objects();
        match &self.published {
            Ok(published) => shown.with_published(published),
            Err(_) => Settings {
                migrations: true,
                migrate_from: self.possible_predecessor(&shown.field_manager),
                revert_window: ENDLESS,
                ..shown
            },
        }
    }

    /// The opposite of what [`Self::settings`] returns while the settings are unknown.
    pub(super) fn strictest_settings(&self) -> Settings {
        Settings {
            migrations: false,
            migrate_from: None,
            revert_window: Duration::from_secs(0),
            ..self.settings_in_objects()
        }
    }

    /// The settings that the target's own objects show, as far as they concern this target.
    fn settings_in_objects(&self) -> Settings {
        let defaults = Settings::default();
        let instance = self.own.status().and_then(|status| status.instance.clone());
        // Only the operator applies the annotation `release`. Helm may borrow it with an image.
        // Until the operator has applied anything, the name of its manager changes no answer.
        let mut owners = self.members().flat_map(|member| &member.workload.annotation_owners);
        let applier = owners.find(|owner| owner.applies && owner.manager != BORROWER);

        Settings {
            prefix: self.prefix.clone(),
            instance: instance.unwrap_or(defaults.instance),
            field_manager: applier.map_or(IMAGE_FIELD_MANAGER, |owner| &owner.manager).to_owned(),
            // An operator that forbids it has stalled the target, which the forecast reports.
            image_check_skip: true,
            // Only a workload of a followed kind is a target.
            kinds: WorkloadKind::FOLLOWABLE.into(),
            // The Lease names no namespace, but the status says whether this one is listed.
            write_namespaces: self.own.has_note(Note::NamespaceNotListed).then(BTreeSet::new),
            // A forecast asks no registry.
            timings: Timings { image_recheck_interval: None, ..defaults.timings },
            ..Settings::default()
        }
    }

    /// An owner of an image that `migrateFrom` may name. The operator stalls for any other.
    fn possible_predecessor(&self, own_manager: &str) -> Option<String> {
        let containers = self
            .members()
            .filter(|member| member.stall() != Some(StalledReason::ChangedByPerson))
            .flat_map(|member| &member.workload.containers);
        let mut managers = containers.flat_map(|state| &state.owners).map(|owner| &owner.manager);

        let is_known = |manager: &str| {
            manager == own_manager || is_helm(manager) || is_kubectl(manager) || is_gitops(manager)
        };
        managers.find(|manager| !is_known(manager)).cloned()
    }
}
