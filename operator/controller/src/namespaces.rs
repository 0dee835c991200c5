//! Reads the annotations of namespaces, such as a freeze.
//!
//! The operator may only `get` a namespace, so it polls them. A failed read must not end a freeze,
//! so the last known freeze stays until a read succeeds.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_connect::error_chain;
use belay_engine::{
    annotations::stops_updates, observed::ReleaseLimit, stored::held_by::HoldRecord,
};
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client, api::ObjectMeta};
use tokio::time::{Instant, interval};

use crate::{queue::Queue, stores::Stores};

/// How long a namespace stays cached. This matters only for namespaces that are not polled, because
/// all of their targets are deployed by pipelines.
const CACHE_TTL: Duration = Duration::from_mins(5);
/// How often the namespaces are polled. A poll only keeps the status current, because Belay reads
/// the namespace again before each update.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The delay between two requests. With many namespaces, polling all of them takes longer than
/// `POLL_INTERVAL`.
const REQUEST_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NamespaceSettings {
    pub(crate) release_limit: ReleaseLimit,
    /// Whether updates are held. While the namespace cannot be read, this is the last known value.
    pub(crate) is_frozen: bool,
    pub(crate) frozen_by: Option<HoldRecord>,
    /// Whether the last read was answered with 403.
    pub(crate) is_forbidden: bool,
}

impl NamespaceSettings {
    fn from_metadata(metadata: ObjectMeta, prefix: &AnnotationPrefix) -> Self {
        let frozen_by = HoldRecord::from_namespace(&metadata, prefix);
        let mut annotations = metadata.annotations.unwrap_or_default();
        let release_limit = annotations.remove(&prefix.key(AnnotationKey::ReleaseLimit));
        let hold = annotations.remove(&prefix.key(AnnotationKey::Hold));

        Self {
            release_limit: release_limit.map_or(ReleaseLimit::Unset, ReleaseLimit::Set),
            // Any value but `false` is a freeze, because someone who misspells `true` still wants
            // one.
            is_frozen: hold.as_deref().is_some_and(stops_updates),
            frozen_by,
            is_forbidden: false,
        }
    }

    /// Whether the last read has failed, other than with 403. Only `release_limit` records that,
    /// because the freeze keeps its last known value.
    pub(crate) fn is_unknown(&self) -> bool {
        matches!(self.release_limit, ReleaseLimit::Unknown { .. })
    }
}

struct CachedSettings {
    read_at: Instant,
    settings: NamespaceSettings,
}

pub(crate) struct Namespaces {
    api: Api<Namespace>,
    prefix: AnnotationPrefix,
    stores: Arc<Stores>,
    queue: Queue,
    cache: Mutex<HashMap<String, CachedSettings>>,
}

impl Namespaces {
    pub(crate) fn new(
        client: Client,
        prefix: AnnotationPrefix,
        stores: Arc<Stores>,
        queue: Queue,
    ) -> Self {
        Self { api: Api::all(client), prefix, stores, queue, cache: Mutex::default() }
    }

    fn cache(&self) -> MutexGuard<'_, HashMap<String, CachedSettings>> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn cached(&self, namespace: &str) -> Option<NamespaceSettings> {
        let cache = self.cache();
        let cached = cache.get(namespace)?;
        if cached.read_at.elapsed() >= CACHE_TTL {
            return None;
        }
        Some(cached.settings.clone())
    }

    /// Asks the API server, and queues the namespace's targets if a freeze has begun or ended.
    /// Without permission to read the namespace, its last known settings apply, or else the
    /// defaults.
    pub(crate) async fn read(&self, namespace: &str) -> NamespaceSettings {
        let answer = self.api.get_metadata_opt(namespace).await;

        let mut cache = self.cache();
        let last = cache.get(namespace).map(|cached| &cached.settings);
        let was_frozen = last.is_some_and(|last| last.is_frozen);
        let was_frozen_by = last.and_then(|last| last.frozen_by.clone());

        let settings = match answer {
            Ok(object) => {
                let metadata = object.map(|object| object.metadata).unwrap_or_default();
                NamespaceSettings::from_metadata(metadata, &self.prefix)
            }
            Err(kube::Error::Api(status)) if status.code == 403 => {
                settings_after_403(namespace, last)
            }
            Err(error) => {
                let reason = error_chain(&error);
                tracing::warn!(
                    namespace,
                    error = reason,
                    "could not read the namespace; until that works, no update starts and no \
                     Release is deleted"
                );
                NamespaceSettings {
                    release_limit: ReleaseLimit::Unknown { reason },
                    is_frozen: was_frozen,
                    frozen_by: was_frozen_by.clone(),
                    is_forbidden: false,
                }
            }
        };

        let cached = CachedSettings { read_at: Instant::now(), settings: settings.clone() };
        cache.insert(namespace.to_owned(), cached);
        drop(cache);

        if settings.is_frozen != was_frozen || settings.frozen_by != was_frozen_by {
            for key in self.stores.keys_in(namespace) {
                self.queue.enqueue(&key);
            }
        }
        settings
    }

    /// Polls the namespaces that have followed workloads. Never returns.
    pub(crate) async fn poll(&self) {
        let mut rounds = interval(POLL_INTERVAL);
        let mut requests = interval(REQUEST_INTERVAL);
        for timer in [&mut rounds, &mut requests] {
            timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            // The first tick comes at once, so skip it.
            timer.tick().await;
        }

        loop {
            rounds.tick().await;
            for namespace in self.stores.namespaces() {
                requests.tick().await;
                // A request that hangs must not stop the polls of the others.
                let _ = tokio::time::timeout(POLL_INTERVAL, self.read(&namespace)).await;
            }
        }
    }
}

/// Returns the settings of a namespace whose read was answered with 403. An API server that is
/// starting may do that, which must not end a freeze. The log says once what the missing permission
/// means, and not at every poll.
fn settings_after_403(namespace: &str, last: Option<&NamespaceSettings>) -> NamespaceSettings {
    let mut settings = last.cloned().unwrap_or_default();
    if !settings.is_forbidden {
        let effect = if settings.is_frozen { "its freeze stays" } else { "a freeze is ignored" };
        tracing::warn!(
            namespace,
            "may not read the namespace, so {effect}; grant the operator `get` on it, as the chart \
             does"
        );
    }
    settings.is_forbidden = true;

    // Updates wait while the settings are unknown. In an installation that has no permission to
    // read namespaces, they would wait forever.
    if settings.is_unknown() {
        settings.release_limit = ReleaseLimit::Unset;
    }
    settings
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, pipe};

    use super::*;

    #[test]
    fn a_403_keeps_a_freeze_and_ends_the_wait_for_an_answer() {
        let frozen = |release_limit, is_forbidden| NamespaceSettings {
            release_limit,
            is_frozen: true,
            frozen_by: None,
            is_forbidden,
        };
        let limit = ReleaseLimit::Set("5".to_owned());
        let known = frozen(limit.clone(), false);
        let unknown = frozen(ReleaseLimit::Unknown { reason: "no answer".to_owned() }, false);
        assert_eq!(settings_after_403("shop", Some(&known)), frozen(limit, true));
        assert_eq!(settings_after_403("shop", Some(&unknown)), frozen(ReleaseLimit::Unset, true));
    }

    #[test]
    fn a_namespace_that_was_never_readable_is_logged_once() {
        let (mut reader, writer) = pipe().unwrap();
        let subscriber = tracing_subscriber::fmt().with_writer(Mutex::new(writer)).finish();
        let settings = tracing::subscriber::with_default(subscriber, || {
            settings_after_403("shop", Some(&settings_after_403("shop", None)))
        });

        let mut log = String::new();
        reader.read_to_string(&mut log).unwrap();
        assert_eq!(log.matches("so a freeze is ignored").count(), 1, "{log}");
        assert!(!settings.is_frozen && !settings.is_unknown());
    }
}
