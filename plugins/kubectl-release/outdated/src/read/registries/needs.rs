//! Finds out which of a person's options and logins a registry really needs.
//!
//! The scan cannot tell. It trusts the person's authority whether or not that is needed, tries
//! their login first, and does not ask about commits at all.

use std::path::PathBuf;

use belay_connect::is_unknown_authority;
use belay_plugin_core::Cluster;
use belay_registry::{Image, Registry, RegistryError, belongs_to_registry};

use super::{Obstacle, Registries, logins::Logins};
use crate::facts::{ImageUse, RegistryNeeds};

/// The file of `--registry-ca-file`, and a client that does not trust it.
pub(crate) struct OwnAuthority {
    pub file: PathBuf,
    pub client_without: Registry,
}

impl Registries {
    /// Asks for the running image of `used` without a login. `uses` are all images of its workload.
    pub(crate) async fn find_needs(
        &self,
        cluster: &Cluster,
        used: &ImageUse,
        uses: &[ImageUse],
    ) -> (RegistryNeeds, Option<Obstacle>) {
        let Ok(image) = Image::parse(&used.image) else { return Default::default() };
        let asking = Box::pin(self.client.find_digest(&image, None));
        let Ok(answer) = self.deadline.limit(asking).await else { return Default::default() };

        let mut needs = RegistryNeeds::default();
        let is_denied = match &answer {
            Ok(_) => false,
            Err(RegistryError::Denied { .. }) => true,
            Err(error) => return (needs, Obstacle::from_error(error, &image)),
        };
        needs.is_complete = true;

        // Some registries hide a private image from those without a login.
        if is_denied || matches!(answer, Ok(None)) {
            let logins = Logins::new(cluster, &self.docker, uses);
            needs.pull_secrets = logins.find_pull_secrets(&used.identity, &image).await;
            needs.needs_login = is_denied || !needs.pull_secrets.is_empty();
        }

        if let Some(OwnAuthority { file, client_without }) = &self.authority {
            let asking = Box::pin(client_without.find_digest(&image, None));
            match self.deadline.limit(asking).await {
                Ok(Err(error)) if is_unknown_authority(&error) => {
                    needs.authority = Some(file.clone());
                }
                Ok(_) => {}
                Err(_) => needs.is_complete = false,
            }
        }

        needs.hosts = self.client.used_hosts();
        needs.hosts.retain(|host| !is_of_another_registry(&host.to_string(), &image, uses));
        (needs, None)
    }
}

/// Whether a host was asked only about another image of the workload, such as a sidecar's.
fn is_of_another_registry(host: &str, image: &Image, uses: &[ImageUse]) -> bool {
    let mut images = uses.iter().filter_map(|used| Image::parse(&used.image).ok());
    !belongs_to_registry(host, image.registry())
        && images.any(|other| belongs_to_registry(host, other.registry()))
}
