//! The field managers of the followed images.

use jiff::Timestamp;

use super::Target;
use crate::{
    annotations::{Adopt, ContainerName, DeploymentTools, is_gitops},
    observed::HeldBy,
};

/// Stands for the manager of a field that has none.
pub(crate) const NOBODY: &str = "unknown";

impl<'a> Target<'a> {
    pub(crate) fn owners(&self, container: &ContainerName) -> &'a [HeldBy] {
        self.workload.container(container).map(|one| one.held_by.as_slice()).unwrap_or_default()
    }

    pub(crate) fn is_belay(&self, owner: &HeldBy) -> bool {
        owner.manager == self.settings.field_manager && owner.applies
    }

    /// Whether Belay owns every followed image, alone or with others.
    pub(crate) fn owns_images(&self) -> bool {
        let containers = &self.config.containers;
        !containers.is_empty()
            && containers.iter().all(|name| self.owners(name).iter().any(|one| self.is_belay(one)))
    }

    /// When Belay applied the images that it still owns, by the API server's clock.
    pub(crate) fn applied_at(&self) -> Option<Timestamp> {
        let first = self.config.containers.first().filter(|_| self.owns_images())?;
        self.owners(first).iter().find(|owner| self.is_belay(owner))?.time
    }

    /// The other managers that own a followed image, each once.
    pub(crate) fn other_owners(&self) -> Vec<&'a HeldBy> {
        let mut others: Vec<&HeldBy> = Vec::new();
        for owner in self.config.containers.iter().flat_map(|name| self.owners(name)) {
            let is_listed = others
                .iter()
                .any(|one| one.manager == owner.manager && one.applies == owner.applies);
            if !self.is_belay(owner) && !is_listed {
                others.push(owner);
            }
        }
        others
    }

    /// The manager to name in messages.
    pub(crate) fn owner(&self) -> &'a str {
        if self.owns_images() {
            return &self.settings.field_manager;
        }
        self.other_owners().first().map_or(NOBODY, |owner| &owner.manager)
    }

    /// The GitOps controller that owns an image, if one does.
    pub(crate) fn gitops(&self) -> Option<&'a str> {
        self.other_owners().into_iter().map(|one| &*one.manager).find(|one| is_gitops(one))
    }

    /// Whether a manager is a deployment tool, whose image Belay replaces without asking.
    pub(crate) fn is_tool(&self, owner: &HeldBy) -> bool {
        self.deployment_tools().contains(&owner.manager, owner.applies)
    }

    pub(crate) fn deployment_tools(&self) -> DeploymentTools<'_> {
        DeploymentTools {
            migrate_from: self.settings.migrate_from.as_deref(),
            take_over: &self.config.take_over,
        }
    }

    /// The field managers that the annotation `adopt` lets Belay force against. The annotation names a
    /// manager and an image, and counts only while that manager still owns that image.
    pub(crate) fn adopted_managers(&self) -> Vec<&str> {
        let Some(Adopt::Image { manager, value }) = &self.config.adopt else { return Vec::new() };
        let (others, containers) = (self.other_owners(), &self.config.containers);
        let is_owner = others.iter().any(|one| one.manager == *manager)
            || (others.is_empty() && !self.owns_images() && manager == NOBODY);
        // The annotation can name only one image, so containers of other repositories need not match it.
        let Some(named) = containers.iter().find(|name| self.live(name) == value) else {
            return Vec::new();
        };
        let mut held = (containers.iter())
            .filter(|name| {
                let owners = self.owners(name);
                self.leader(name) == self.leader(named)
                    && (owners.is_empty() || owners.iter().any(|one| one.manager == *manager))
            })
            .peekable();
        let has_value = held.peek().is_some() && held.all(|name| self.live(name) == value);
        if !is_owner || !has_value || is_gitops(manager) {
            return Vec::new();
        }
        // Managers that share the adopted image would cause the same conflict.
        let owners = |has_value: bool| {
            let names = containers.iter().filter(move |one| (self.live(one) == value) == has_value);
            names.flat_map(|name| self.owners(name))
        };
        owners(true)
            .chain(&self.workload.annotation_held_by)
            .filter(|owner| !owners(false).any(|other| other.manager == owner.manager))
            .map(|owner| owner.manager.as_str())
            .chain([manager.as_str()])
            .collect()
    }
}
