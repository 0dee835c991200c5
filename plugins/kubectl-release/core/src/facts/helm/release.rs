//! Finds the Helm release that a workload belongs to.

use k8s_openapi::api::core::v1::Secret;

use super::record::{self, Record};
use crate::facts::{live::LiveWorkload, snapshot::Fact};

/// Helm's annotation for the namespace of the release that an object belongs to.
pub const RELEASE_NAMESPACE: &str = "meta.helm.sh/release-namespace";

/// The Helm release that a workload belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HelmRelease {
    /// Helm did not install the workload.
    NotHelm,
    /// The release's newest record.
    Release(Box<Record>),
    /// The release's records could not be read.
    Unreadable { name: String, why: String },
}

impl HelmRelease {
    /// Finds the workload's release. `secrets` are Helm's release Secrets, newest first.
    pub fn from_records(live: &LiveWorkload, secrets: &Fact<Vec<Secret>>) -> Self {
        let Some(name) = live.helm_release() else { return Self::NotHelm };
        let unreadable = |why: String| Self::Unreadable { name: name.to_owned(), why };

        let secrets = match secrets {
            Fact::Known(secrets) => secrets,
            Fact::Unknown(why) => return unreadable(why.describe().to_owned()),
        };
        let Some(newest) = secrets.first() else {
            return unreadable(format!("the release {name} has no record"));
        };

        match record::decode(newest) {
            Ok(record) => Self::Release(Box::new(record)),
            Err(why) => unreadable(format!("the newest record of the release {name}: {why}")),
        }
    }
}
