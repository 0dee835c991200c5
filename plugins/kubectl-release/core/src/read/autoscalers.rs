//! Finds the autoscaler of a workload.

use std::{collections::BTreeMap, sync::Arc};

use belay_render_rules::{
    FetchError,
    replicas::{self, AUTOSCALERS, ApiKind, AutoscalerSearch},
};
use kube::{
    api::{ApiResource, ListParams},
    core::GroupVersion,
};
use serde_json::{Value, json};
use tokio::sync::{Mutex, OnceCell};

use crate::{Cluster, facts::snapshot::UnknownReason};

/// The autoscalers of one kind in a namespace.
type AutoscalerList = Result<Vec<Value>, FetchError>;

/// A cache of each namespace's autoscalers, filled when the first workload needs them. Each
/// namespace has a cell of its own, so that the map is not locked during a request.
#[derive(Debug, Default)]
pub struct AutoscalerCache(Mutex<BTreeMap<String, Arc<OnceCell<Vec<AutoscalerList>>>>>);

impl Cluster {
    /// Searches a namespace for the autoscalers of an `apps` workload.
    pub async fn find_autoscaler(
        &self,
        namespace: &str,
        kind: &str,
        name: &str,
        cache: &AutoscalerCache,
    ) -> Option<AutoscalerSearch> {
        let cell = cache.0.lock().await.entry(namespace.to_owned()).or_default().clone();
        let lists = cell.get_or_init(|| self.list_autoscalers(namespace)).await;

        let searches = lists.iter().map(|listed| match listed {
            Ok(autoscalers) => Ok(replicas::find_autoscaler(autoscalers, kind, name)),
            Err(error) => Err(error.clone()),
        });
        searches.reduce(replicas::combine_searches)
    }

    async fn list_autoscalers(&self, namespace: &str) -> Vec<AutoscalerList> {
        let mut lists = Vec::new();
        for ApiKind { api_version, kind, plural } in AUTOSCALERS {
            let (group, version) = api_version.split_once('/').unwrap_or_default();
            let kind = GroupVersion::gv(group, version).with_kind(kind);
            let resource = ApiResource::from_gvk_with_plural(&kind, plural);

            let listed = self.list(&resource, Some(namespace), &ListParams::default()).await;
            lists.push(match listed.map_err(UnknownReason::from) {
                Ok(objects) => Ok(objects.iter().map(|object| json!(object)).collect()),
                // A kind that is not served, such as KEDA's without KEDA, has no objects.
                Err(UnknownReason::NotServed(_)) => Ok(Vec::new()),
                Err(UnknownReason::Forbidden(why)) => Err(FetchError::Forbidden(why)),
                Err(why) => Err(FetchError::Failed(why.describe().to_owned())),
            });
        }
        lists
    }
}
