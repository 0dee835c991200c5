//! Says in which cloud the operator has an identity.

use std::fmt;

use belay_connect::Environment;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cloud {
    /// ECR, through IRSA or EKS Pod Identity.
    Aws,
    /// Artifact Registry, through the metadata server.
    Google,
    /// Azure Container Registry, through workload identity.
    Azure,
}

/// The operator's cloud identity.
#[derive(Clone)]
pub struct CloudIdentity {
    pub cloud: Cloud,
    /// The pod's environment variables.
    pub environment: Environment,
}

impl fmt::Debug for CloudIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cloud.fmt(f)
    }
}
