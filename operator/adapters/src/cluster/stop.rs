//! Stops a running operator, so that the final cleanup does not race with it.

use std::time::Duration;

use k8s_openapi::api::{apps::v1::Deployment, coordination::v1::Lease};
use kube::{
    Client, Resource as _,
    api::{Patch, PatchParams, Request},
};
use serde_json::{Value, json};

use super::{WriteError, send::Sender};
use crate::clock::Clock;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Stops an operator that runs as a Deployment with a Lease of the same name.
#[derive(Debug, Clone)]
pub struct Stopper {
    sender: Sender,
}

impl Stopper {
    pub fn new(client: Client, clock: Clock) -> Self {
        Self { sender: Sender::new(client, clock, REQUEST_TIMEOUT) }
    }

    /// Scales the operator's Deployment to zero, and returns how many pods it still has.
    pub async fn scale_to_zero(&self, namespace: &str, name: &str) -> Result<u64, WriteError> {
        let attempt = format!("scale Deployment {namespace}/{name} to none");
        let path = Request::new(Deployment::url_path(&(), Some(namespace)));
        let patch = Patch::Merge(json!({ "spec": { "replicas": 0 } }));
        let request = path.patch_subresource("scale", name, &PatchParams::default(), &patch);
        let scale = self.sender.send_opt::<Value>(&attempt, request).await?;
        Ok(scale.and_then(|scale| scale["status"]["replicas"].as_u64()).unwrap_or(0))
    }

    /// Whether the operator's Lease has a holder. Releasing it is the last thing that the operator
    /// does.
    pub async fn is_held(&self, namespace: &str, name: &str) -> Result<bool, WriteError> {
        let lease: Option<Lease> = self.sender.get_opt(namespace, name).await?;
        let holder = lease.and_then(|lease| lease.spec?.holder_identity);
        Ok(holder.is_some_and(|holder| !holder.is_empty()))
    }
}
