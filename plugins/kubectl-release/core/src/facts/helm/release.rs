//! Finds the Helm release that a workload belongs to.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use k8s_openapi::api::core::v1::Secret;

use super::{
    ParsedRecord,
    record::{self, Record},
};
use crate::facts::{live::LiveWorkload, snapshot::Fact};

/// Helm's annotation for the namespace of the release that an object belongs to.
pub const RELEASE_NAMESPACE: &str = "meta.helm.sh/release-namespace";

/// The Helm release that a workload belongs to.
#[derive(Debug, Clone)]
pub enum HelmRelease {
    /// Helm did not install the workload.
    NotHelm,
    /// The release's newest record.
    Release(Arc<ParsedRecord>),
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

        match record::decode::<Record>(newest) {
            Ok(record) => Self::Release(Arc::new(record.into())),
            Err(why) => unreadable(format!("the newest record of the release {name}: {why}")),
        }
    }
}

/// The Helm releases of many workloads, by the UID of their newest record.
#[derive(Debug, Default)]
pub struct HelmReleases(Mutex<BTreeMap<String, HelmRelease>>);

impl HelmReleases {
    /// Like [`HelmRelease::from_records`], but the workloads of a release share one result.
    pub fn find(&self, live: &LiveWorkload, secrets: &Fact<Vec<Secret>>) -> HelmRelease {
        let decode = || HelmRelease::from_records(live, secrets);
        let uid = secrets.items().first().and_then(|newest| newest.metadata.uid.clone());
        let Some(uid) = uid.filter(|_| live.helm_release().is_some()) else { return decode() };

        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.entry(uid).or_insert_with(decode).clone()
    }
}
