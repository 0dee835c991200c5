//! Finds out from `managedFields` who owns the followed images.
//!
//! The owner decides what Belay may do. It replaces the image of a deployment tool such as Helm
//! without asking, but that of a person only once the annotation `adopt` names it.

use belay_workload::loan::BORROWER;
use jiff::Timestamp;

use super::Target;
use crate::{
    annotations::{Adopt, ContainerName, DeploymentTools, is_gitops},
    observed::FieldOwner,
};

/// Stands for the manager of a field that has none.
pub(crate) const UNKNOWN_MANAGER: &str = "unknown";

impl<'a> Target<'a> {
    pub(crate) fn owners(&self, container: &ContainerName) -> &'a [FieldOwner] {
        self.workload.container(container).map(|state| state.owners.as_slice()).unwrap_or_default()
    }

    /// Whether an entry of `managedFields` comes from a server-side apply by this operator.
    pub(crate) fn is_belay(&self, owner: &FieldOwner) -> bool {
        owner.manager == self.operator.field_manager && owner.applies
    }

    /// Whether Belay owns every followed image, alone or with others.
    pub(crate) fn owns_images(&self) -> bool {
        let containers = &self.settings.containers;
        !containers.is_empty()
            && containers
                .iter()
                .all(|name| self.owners(name).iter().any(|owner| self.is_belay(owner)))
    }

    /// When Belay applied the images that it still owns, by the API server's clock.
    pub(crate) fn applied_at(&self) -> Option<Timestamp> {
        if !self.owns_images() {
            return None;
        }
        // `managedFields` has one entry for all that Belay has applied, so any container will do.
        let first = self.settings.containers.first()?;
        self.owners(first).iter().find(|owner| self.is_belay(owner))?.time
    }

    /// The other managers that own a followed image, each once.
    pub(crate) fn other_owners(&self) -> Vec<&'a FieldOwner> {
        let mut others: Vec<&FieldOwner> = Vec::new();
        for owner in self.settings.containers.iter().flat_map(|name| self.owners(name)) {
            let is_listed = others
                .iter()
                .any(|listed| listed.manager == owner.manager && listed.applies == owner.applies);
            if !self.is_belay(owner) && !is_listed {
                others.push(owner);
            }
        }
        others
    }

    /// The manager to name in messages.
    pub(crate) fn owner_name(&self) -> &'a str {
        if self.owns_images() {
            return &self.operator.field_manager;
        }
        if self.left_to_restore_by_helm().is_some() {
            return BORROWER;
        }
        self.other_owners().first().map_or(UNKNOWN_MANAGER, |owner| &owner.manager)
    }

    /// The GitOps controller that owns an image, if one does.
    pub(crate) fn gitops_owner(&self) -> Option<&'a str> {
        self.other_owners()
            .into_iter()
            .map(|owner| owner.manager.as_str())
            .find(|manager| is_gitops(manager))
    }

    /// Whether a manager is a deployment tool, whose image Belay replaces without asking.
    pub(crate) fn is_tool(&self, owner: &FieldOwner) -> bool {
        self.deployment_tools().contains(&owner.manager, owner.applies)
    }

    pub(crate) fn deployment_tools(&self) -> DeploymentTools<'_> {
        DeploymentTools {
            migrate_from: self.operator.migrate_from.as_deref(),
            take_over: &self.settings.take_over,
        }
    }

    /// The field managers that the annotation `adopt` lets Belay force against. The annotation
    /// names a manager and an image, and counts only while that manager still owns that image.
    pub(crate) fn adopted_managers(&self) -> Vec<&str> {
        let Some(Adopt::Image { manager, value }) = &self.settings.adopt else { return Vec::new() };
        if is_gitops(manager) || !self.still_owns(manager, value) {
            return Vec::new();
        }

        // Managers that share the adopted image, or that own the `release` annotation, would cause
        // a conflict in the same apply. So they are adopted too, unless they own another image.
        let (with_adopted_image, with_other_image): (Vec<_>, Vec<_>) = self
            .settings
            .containers
            .iter()
            .partition(|container| self.live_image_of(container) == value);
        let owns_other_image = |candidate: &str| {
            let mut owners = with_other_image.iter().flat_map(|container| self.owners(container));
            owners.any(|owner| owner.manager == candidate)
        };

        with_adopted_image
            .iter()
            .flat_map(|container| self.owners(container))
            .chain(&self.workload.annotation_owners)
            .map(|owner| owner.manager.as_str())
            .filter(|co_owner| !owns_other_image(co_owner))
            .chain([manager.as_str()])
            .collect()
    }

    /// Whether `manager` owns a followed image, and has set `image` in every container of that
    /// image's repository and variant that it owns.
    fn still_owns(&self, manager: &str, image: &str) -> bool {
        let others = self.other_owners();
        // An image without any owner can be adopted too, under the name that Belay reports for it.
        let is_owner = others.iter().any(|owner| owner.manager == manager)
            || (others.is_empty() && !self.owns_images() && manager == UNKNOWN_MANAGER);
        if !is_owner {
            return false;
        }

        // The annotation can name only one image, so containers of other repositories need not
        // match it.
        let containers = &self.settings.containers;
        let Some(named) =
            containers.iter().find(|container| self.live_image_of(container) == image)
        else {
            return false;
        };

        let mut owned = containers
            .iter()
            .filter(|container| {
                let owners = self.owners(container);
                self.first_with_same_image(container) == self.first_with_same_image(named)
                    && (owners.is_empty() || owners.iter().any(|owner| owner.manager == manager))
            })
            .peekable();
        owned.peek().is_some() && owned.all(|container| self.live_image_of(container) == image)
    }
}
