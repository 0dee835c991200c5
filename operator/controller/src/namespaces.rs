//! Reads the annotations of namespaces on demand, without a watch.

use std::{
    collections::HashMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_connect::error_chain;
use belay_engine::observed::ReleaseLimit;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client};
use tokio::time::Instant;

/// How long a namespace's release limit is cached.
const CACHE_TTL: Duration = Duration::from_mins(5);

/// The cached release limit of each namespace.
#[derive(Default)]
pub(crate) struct Namespaces(Mutex<HashMap<String, (Instant, ReleaseLimit)>>);

impl Namespaces {
    /// Returns how many Releases the namespace keeps. Without permission to read it, the default
    /// applies.
    pub(crate) async fn release_limit(
        &self,
        client: &Client,
        prefix: &AnnotationPrefix,
        namespace: &str,
    ) -> ReleaseLimit {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner).get(namespace).cloned();
        if let Some((read, limit)) = known
            && read.elapsed() < CACHE_TTL
        {
            return limit;
        }
        self.read_release_limit(client, prefix, namespace).await
    }

    /// Like `release_limit`, but bypasses the cache.
    pub(crate) async fn read_release_limit(
        &self,
        client: &Client,
        prefix: &AnnotationPrefix,
        namespace: &str,
    ) -> ReleaseLimit {
        let api: Api<Namespace> = Api::all(client.clone());
        let limit = match api.get_metadata_opt(namespace).await {
            Ok(found) => {
                let key = prefix.key(AnnotationKey::ReleaseLimit);
                found
                    .and_then(|found| found.metadata.annotations?.remove(&key))
                    .map_or(ReleaseLimit::Unset, ReleaseLimit::Set)
            }
            Err(kube::Error::Api(status)) if status.code == 403 => ReleaseLimit::Unset,
            Err(error) => {
                let why = error_chain(&error);
                tracing::warn!(
                    namespace,
                    error = why,
                    "read the release limit; no Release is deleted for now"
                );
                ReleaseLimit::Unknown { why }
            }
        };
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.insert(namespace.to_owned(), (Instant::now(), limit.clone()));
        limit
    }
}
