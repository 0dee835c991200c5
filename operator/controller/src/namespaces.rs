//! The annotations of namespaces, which are read when needed and not watched.

use std::{collections::HashMap, sync::Mutex, time::Duration};

use belay_api::{AnnotationPrefix, annotations::NamespaceAnnotation};
use belay_connect::error_chain;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client};
use tokio::time::Instant;

/// How long what a namespace says is used.
const NAMESPACE_KEPT: Duration = Duration::from_mins(5);

/// Answers about namespaces, each used for a while.
#[derive(Default)]
pub(crate) struct Namespaces(Mutex<HashMap<String, (Instant, Option<String>)>>);

impl Namespaces {
    /// What the namespace says about how many Releases are kept. Without the permission to read it, the
    /// default counts. After any other failure the limit is unknown, so all are kept.
    pub(crate) async fn release_limit(
        &self,
        client: &Client,
        prefix: &AnnotationPrefix,
        namespace: &str,
    ) -> Option<String> {
        let known = {
            let known = self.0.lock();
            let known = known.unwrap_or_else(std::sync::PoisonError::into_inner);
            known.get(namespace).cloned()
        };
        if let Some((read, limit)) = known
            && read.elapsed() < NAMESPACE_KEPT
        {
            return limit;
        }
        let api: Api<Namespace> = Api::all(client.clone());
        let limit = match api.get_metadata_opt(namespace).await {
            Ok(found) => {
                let key = prefix.key(NamespaceAnnotation::ReleaseLimit);
                found.and_then(|found| found.metadata.annotations?.remove(&key))
            }
            Err(kube::Error::Api(status)) if status.code == 403 => None,
            Err(error) => {
                tracing::warn!(
                    namespace,
                    error = error_chain(&error),
                    "read the release limit; no Release is deleted for now"
                );
                Some(usize::MAX.to_string())
            }
        };
        let mut known = self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        known.insert(namespace.to_owned(), (Instant::now(), limit.clone()));
        limit
    }
}
