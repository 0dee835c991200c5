//! Stops a running operator, so that the final cleanup does not race with it.

use std::time::Duration;

use belay_clock::Clock;
use k8s_openapi::api::{apps::v1::Deployment, coordination::v1::Lease};
use kube::{
    Client,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};

use super::{
    RequestError,
    lease::fields::holder,
    send::{ApiSender, request_builder},
};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Stops an operator that runs as a Deployment with a Lease of the same name.
#[derive(Debug, Clone)]
pub struct OperatorStopper {
    sender: ApiSender,
}

impl OperatorStopper {
    pub fn new(client: Client, clock: Clock) -> Self {
        Self { sender: ApiSender::new(client, clock, REQUEST_TIMEOUT) }
    }

    /// Scales the operator's Deployment to zero, and returns how many pods it still has.
    pub async fn scale_to_zero(&self, namespace: &str, name: &str) -> Result<u64, RequestError> {
        let operation = format!("scale Deployment {namespace}/{name} to zero");
        let patch = Patch::Merge(json!({ "spec": { "replicas": 0 } }));
        let deployments = request_builder::<Deployment>(namespace);
        let request = deployments.patch_subresource("scale", name, &PatchParams::default(), &patch);

        match self.sender.send_opt::<Value>(&operation, request).await? {
            Some(scale) => Ok(scale["status"]["replicas"].as_u64().unwrap_or(0)),
            None => Ok(0),
        }
    }

    /// Whether the operator's Lease has a holder. Releasing it is the last thing that the operator
    /// does.
    pub async fn is_lease_held(&self, namespace: &str, name: &str) -> Result<bool, RequestError> {
        let lease: Option<Lease> = self.sender.get_opt(namespace, name).await?;
        Ok(lease.is_some_and(|lease| holder(&lease).is_some()))
    }
}
