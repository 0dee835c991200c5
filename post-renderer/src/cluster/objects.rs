//! Discovery, GET, LIST and dry runs for objects of any kind.

use std::collections::{BTreeMap, BTreeSet};

use belay_ownership::conflict::ReportedConflict;
use belay_render_rules::{FetchError, is_secret, replicas::ApiKind};
use futures::{StreamExt as _, stream};
use http::{Request, StatusCode, header};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use crate::cluster::{
    Cluster,
    built_in::{self, ApiResource},
    client::ApiResponse,
    error::InvalidResponse,
    path::{base_path, collection_path, encode_segment, rbac_rule},
    status::check_not_found,
};

pub(super) const JSON: &str = "application/json";

/// Limit on concurrent requests.
const MAX_IN_FLIGHT: usize = 16;

/// How many items one page of a list has. This is also the default of `kubectl get`.
const PAGE_SIZE: usize = 500;

/// What a server-side apply does about a field that another manager owns.
#[derive(Clone, Copy)]
enum OnConflict {
    Fail,
    Force,
}

/// Identifies an object of any kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ObjectRef<'o> {
    pub(crate) api_version: &'o str,
    pub(crate) kind: &'o str,
    /// Ignored for cluster-scoped kinds.
    pub(crate) namespace: &'o str,
    pub(crate) name: &'o str,
}

impl<'o> ObjectRef<'o> {
    /// Identifies `object`. `namespace` applies if the object sets none.
    pub(crate) fn from_object(object: &'o Value, namespace: &'o str) -> Self {
        let text = |pointer| object.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        let own_namespace = text("/metadata/namespace");
        Self {
            api_version: text("/apiVersion"),
            kind: text("/kind"),
            namespace: if own_namespace.is_empty() { namespace } else { own_namespace },
            name: text("/metadata/name"),
        }
    }
}

/// A live object and its API path. The path is `None` if the object came from a file.
#[derive(Debug, Clone)]
pub(crate) struct FetchedObject {
    pub(crate) value: Value,
    pub(crate) path: Option<String>,
}

/// One page of a list.
#[derive(Default)]
struct Page {
    items: Vec<Value>,
    continue_token: Option<String>,
}

/// Runs requests concurrently and returns the results in order.
pub(crate) async fn concurrently<T>(
    requests: impl IntoIterator<Item = impl Future<Output = T>>,
) -> Vec<T> {
    stream::iter(requests).buffered(MAX_IN_FLIGHT).collect().await
}

/// Runs the first request alone, so that the others can share its connection.
pub(super) async fn first_then_rest<T>(
    requests: impl IntoIterator<Item = impl Future<Output = T>>,
) -> Vec<T> {
    let mut requests = requests.into_iter();
    let Some(first) = requests.next() else { return Vec::new() };
    let mut results = vec![first.await];
    results.extend(concurrently(requests).await);
    results
}

impl Cluster {
    /// Reads each object with one GET, plus one discovery request per API version that has a custom
    /// kind.
    pub(crate) async fn read_objects(
        &self,
        wanted: &[ObjectRef<'_>],
    ) -> Vec<Result<Option<FetchedObject>, FetchError>> {
        let custom_versions: BTreeSet<_> = wanted
            .iter()
            .filter(|object| built_in::resource(object.api_version, object.kind).is_none())
            .map(|object| object.api_version)
            .collect();
        let requests = custom_versions
            .into_iter()
            .map(async |version| (version, self.discover(version).await));
        let served = BTreeMap::from_iter(concurrently(requests).await);

        let requests = wanted.iter().map(async |object| {
            let mut resource = built_in::resource(object.api_version, object.kind);
            if resource.is_none() {
                let resources = served[object.api_version].as_ref().map_err(FetchError::clone)?;
                resource = find_resource(resources, object.kind);
            }
            match resource {
                Some(resource) if !object.name.is_empty() => {
                    self.read_object(*object, resource).await
                }
                // No live object can exist if its kind is not served or it has no name.
                _ => Ok(None),
            }
        });
        first_then_rest(requests).await
    }

    /// Returns the resources that the API server serves in an API version.
    async fn discover(&self, api_version: &str) -> Result<Vec<Value>, FetchError> {
        let path = base_path(api_version)?;
        let rule = format!("nonResourceURLs: [\"{path}\"], verbs: [\"get\"] in a ClusterRole");
        Ok(self.read_page(&path, "resources", &rule).await?.items)
    }

    async fn read_object(
        &self,
        wanted: ObjectRef<'_>,
        ApiResource { name: resource, is_namespaced }: ApiResource<'_>,
    ) -> Result<Option<FetchedObject>, FetchError> {
        let ObjectRef { api_version, kind, namespace, name } = wanted;
        let namespace = if is_namespaced { Some(namespace) } else { None };
        let path = format!(
            "{}/{}",
            collection_path(api_version, resource, namespace)?,
            encode_segment(name)?
        );

        let ApiResponse { status, body } = self.get(&path, JSON).await?;
        let value: Value = serde_json::from_slice(&body).unwrap_or_default();
        match status {
            StatusCode::OK if value["kind"] == kind && value["metadata"]["name"] == name => {
                Ok(Some(FetchedObject { value, path: Some(path) }))
            }
            StatusCode::OK => Err(self.invalid_response(&path, &InvalidResponse::AnotherObject)),
            StatusCode::NOT_FOUND => check_not_found(resource, name, &body)
                .map(|()| None)
                .map_err(|why| self.invalid_response(&path, &why)),
            _ => Err(self.status_error(
                status,
                &body,
                &rbac_rule(api_version, resource, "get", namespace),
            )),
        }
    }

    /// Lists a kind in a namespace. The list is empty if the API server does not serve the kind.
    pub(crate) async fn list(
        &self,
        ApiKind { api_version, kind, plural: resource }: ApiKind<'_>,
        namespace: &str,
        field_selector: Option<&str>,
    ) -> Result<Vec<Value>, FetchError> {
        let collection = collection_path(api_version, resource, Some(namespace))?;
        let mut first_path = format!("{collection}?limit={PAGE_SIZE}");
        if let Some(selector) = field_selector {
            first_path.push_str("&fieldSelector=");
            first_path.extend(utf8_percent_encode(selector, NON_ALPHANUMERIC));
        }

        let rule = rbac_rule(api_version, resource, "list", Some(namespace));
        let mut all_items = Vec::new();
        let mut next = Some(first_path.clone());
        while let Some(path) = next {
            let page = self.read_page(&path, "items", &rule).await?;
            all_items.extend(page.items);
            next = page.continue_token.map(|token| {
                format!("{first_path}&continue={}", utf8_percent_encode(&token, NON_ALPHANUMERIC))
            });
        }

        // The items of a list lack these two fields.
        for item in all_items.iter_mut().filter(|item| item.is_object()) {
            item["apiVersion"] = api_version.into();
            item["kind"] = kind.into();
        }
        Ok(all_items)
    }

    /// Reads one page, whose items are under `key` in the response.
    async fn read_page(
        &self,
        path: &str,
        key: &'static str,
        rule: &str,
    ) -> Result<Page, FetchError> {
        let ApiResponse { status, body } = self.get(path, JSON).await?;
        let mut list: Value = serde_json::from_slice(&body).unwrap_or_default();
        // The API server reports an unserved kind in one of these two ways. A proxy's 404 matches
        // neither.
        let is_unserved = list["reason"] == "NotFound" || body.starts_with(b"404 page not found");
        match (status, list.get_mut(key).map(Value::take)) {
            (StatusCode::OK, Some(Value::Array(items))) => {
                let token = list["metadata"]["continue"].as_str().filter(|token| !token.is_empty());
                Ok(Page { items, continue_token: token.map(str::to_owned) })
            }
            (StatusCode::OK, _) => Err(self.invalid_response(path, &InvalidResponse::Missing(key))),
            (StatusCode::NOT_FOUND, _) if is_unserved => Ok(Page::default()),
            _ => Err(self.status_error(status, &body, rule)),
        }
    }

    /// Sends a server-side apply as a dry run.
    async fn try_apply(
        &self,
        path: &str,
        object: &Value,
        manager: &str,
        on_conflict: OnConflict,
    ) -> Result<ApiResponse, FetchError> {
        let force = match on_conflict {
            OnConflict::Fail => "",
            OnConflict::Force => "&force=true",
        };
        let manager = utf8_percent_encode(manager, NON_ALPHANUMERIC);
        let request = Request::patch(format!("{path}?dryRun=All&fieldManager={manager}{force}"))
            .header(header::ACCEPT, JSON)
            .header(header::CONTENT_TYPE, "application/apply-patch+yaml");
        self.send(request, object.to_string().into_bytes().into()).await
    }

    /// Whether validation and admission accept `object` in a forced dry run. Fails if the answer
    /// does not tell.
    pub(crate) async fn accepts(
        &self,
        path: &str,
        object: &Value,
        manager: &str,
    ) -> Result<bool, FetchError> {
        let ApiResponse { status, body } =
            self.try_apply(path, object, manager, OnConflict::Force).await?;
        // Authorization and admission both answer 403, and only the message tells them apart.
        let lacks_permission = String::from_utf8_lossy(&body).contains("cannot patch resource");
        match status {
            StatusCode::OK | StatusCode::CREATED => Ok(true),
            StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY => Ok(false),
            StatusCode::FORBIDDEN if !lacks_permission => Ok(false),
            _ => Err(self.status_error(status, &body, &format!("\"patch\" on {path}"))),
        }
    }

    /// Dry-runs a server-side apply of `object` as `manager`, and returns the conflicts.
    pub(crate) async fn dry_run(
        &self,
        path: &str,
        object: &Value,
        manager: &str,
    ) -> Result<Vec<ReportedConflict>, FetchError> {
        let ApiResponse { status, body } =
            self.try_apply(path, object, manager, OnConflict::Fail).await?;
        let response: Value = serde_json::from_slice(&body).unwrap_or_default();
        let conflicts = ReportedConflict::of_status(&response);
        if (status.is_success() && response["kind"] == object["kind"]) || !conflicts.is_empty() {
            return Ok(conflicts);
        }

        // The error response may quote the Secret's data.
        let is_hidden = object["kind"].as_str().is_some_and(is_secret);
        let shown_body = if is_hidden { b"(hidden)" } else { &body[..] };
        Err(self.status_error(status, shown_body, &format!("\"patch\" on {path}")))
    }
}

/// Finds a kind among discovered resources.
fn find_resource<'r>(resources: &'r [Value], kind: &str) -> Option<ApiResource<'r>> {
    resources.iter().filter(|resource| resource["kind"] == kind).find_map(|resource| {
        // A name with a slash is a subresource.
        let name = resource["name"].as_str().filter(|name| !name.contains('/'))?;
        Some(ApiResource { name, is_namespaced: resource["namespaced"] == true })
    })
}
