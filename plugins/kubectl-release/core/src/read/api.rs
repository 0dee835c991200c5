//! Single requests to the API server, with a timeout.

use std::time::Duration;

use belay_connect::{
    not_found::{Missing, Requested},
    redact::one_line,
};
use belay_engine::workload::WorkloadKind;
use futures::{FutureExt as _, future::BoxFuture};
use kube::{
    Api, Resource,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, ObjectList, TypeMeta},
    core::NamespaceResourceScope,
};

use crate::{
    Cluster,
    error::{Error, ErrorClass},
    facts::snapshot::{Fact, NOT_SERVED, not_installed},
};

/// How many objects one request of a paged list asks for.
pub const PAGE_SIZE: u32 = 500;

impl Cluster {
    /// Runs one request with the timeout from `--request-timeout`. `attempt` names it in errors,
    /// such as `get deployments.apps "web"`.
    pub async fn request<T>(
        &self,
        attempt: &str,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, Error> {
        let result = match self.timeout {
            None => request.await,
            Some(limit) => tokio::time::timeout(limit, request)
                .await
                .map_err(|_| self.timeout_error(attempt, limit))?,
        };

        result.map_err(|error| {
            let error = Error::from_kube(attempt, &error);
            if error.class == ErrorClass::Unreachable && error.hints.is_empty() {
                return error.with_hint(format!("the API server is {}", self.server));
            }
            error
        })
    }

    fn timeout_error(&self, attempt: &str, limit: Duration) -> Error {
        let seconds = limit.as_secs_f64();
        let server = &self.server;
        let route = match &self.proxy {
            Some(proxy) => format!(" through the proxy {proxy}"),
            None => String::new(),
        };

        let message = format!("{attempt}: no answer from {server}{route} within {seconds}s");
        Error::new(ErrorClass::Unreachable, message)
            .with_hint("give it longer with --request-timeout")
    }

    /// Gets an untyped object, or `None` if it does not exist. If the kind is not served, the error
    /// has the reason `NotServed`.
    pub async fn get(
        &self,
        kind: &ApiResource,
        namespace: Option<&str>,
        name: &str,
    ) -> Result<Option<DynamicObject>, Error> {
        let attempt = format!("get {} \"{name}\"", resource_name(kind));
        let requested = Requested { namespace, resource: &kind.plural, name: Some(name) };
        let api = self.api(kind, namespace);
        match self.find(&attempt, requested, api.get(name).boxed()).await? {
            Ok(object) => Ok(Some(object)),
            Err(Missing::Object | Missing::Namespace) => Ok(None),
            Err(Missing::Kind) => Err(not_served_error(kind)),
        }
    }

    /// Like [`Self::request`], but tells what a 404 says is missing. One that says nothing, such as
    /// a proxy's page, is an ordinary failure.
    async fn find<T>(
        &self,
        attempt: &str,
        requested: Requested<'_>,
        request: BoxFuture<'_, kube::Result<T>>,
    ) -> Result<Result<T, Missing>, Error> {
        let answer = async {
            match request.await {
                Err(kube::Error::Api(status)) if status.code == 404 => Ok(Err(status)),
                other => other.map(Ok),
            }
        };

        match self.request(attempt, answer).await? {
            Ok(found) => Ok(Ok(found)),
            Err(status) => requested.find_missing(&status).map(Err).ok_or_else(|| {
                let page = one_line(&status.message);
                Error::other(format!("{attempt}: the answer 404 is not about that: {page}"))
            }),
        }
    }

    /// Lists untyped objects. Errors are as for [`Cluster::get`].
    pub async fn list(
        &self,
        kind: &ApiResource,
        namespace: Option<&str>,
        params: &ListParams,
    ) -> Result<Vec<DynamicObject>, Error> {
        Ok(self.list_page(kind, namespace, params).await?.items)
    }

    /// Lists a kind page by page. Errors are as for [`Cluster::get`].
    pub async fn list_all(
        &self,
        kind: &ApiResource,
        namespace: Option<&str>,
    ) -> Result<Vec<DynamicObject>, Error> {
        self.list_as(kind, namespace, ListParams::default(), Some).await
    }

    /// Lists a kind page by page, and keeps only what `convert` makes of each object. As JSON, a
    /// long list takes many times the memory.
    pub async fn list_as<T, I: IntoIterator<Item = T>>(
        &self,
        kind: &ApiResource,
        namespace: Option<&str>,
        mut params: ListParams,
        mut convert: impl FnMut(DynamicObject) -> I,
    ) -> Result<Vec<T>, Error> {
        // The API server's cache has no pages.
        if params.resource_version.is_none() {
            params.limit.get_or_insert(PAGE_SIZE);
        }

        let mut converted = Vec::new();
        loop {
            let page = self.list_page(kind, namespace, &params).await?;
            converted.extend(page.items.into_iter().flat_map(&mut convert));
            match page.metadata.continue_ {
                Some(token) if !token.is_empty() => params = params.continue_token(&token),
                _ => return Ok(converted),
            }
        }
    }

    async fn list_page(
        &self,
        kind: &ApiResource,
        namespace: Option<&str>,
        params: &ListParams,
    ) -> Result<ObjectList<DynamicObject>, Error> {
        let attempt = format!("list {}", resource_name(kind));
        let requested = Requested { namespace, resource: &kind.plural, name: None };
        let api = self.api(kind, namespace);
        match self.find(&attempt, requested, api.list(params).boxed()).await? {
            Ok(page) => Ok(ObjectList { items: with_types(page.items, kind), ..page }),
            Err(_) => Err(not_served_error(kind)),
        }
    }

    /// Returns the API resource of a kind. Built-in workload kinds need no discovery request.
    pub async fn discover_resource(
        &self,
        api_version: &str,
        kind: &str,
    ) -> Result<ApiResource, Error> {
        if let Some(kind) = WorkloadKind::from_type_meta(api_version, kind) {
            return Ok(workload_resource(kind));
        }

        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let gvk = GroupVersionKind::gvk(group, version, kind);
        let attempt = format!("look up the resource of {kind} in {api_version}");
        let discovery = kube::discovery::pinned_kind(&self.client, &gvk);
        let (resource, _) = self.request(&attempt, discovery).await?;
        Ok(resource)
    }

    /// Reads the Kubernetes version.
    pub async fn read_server_version(&self) -> Fact<String> {
        let request = self.client.apiserver_version();
        let version = self.request("get the version of the API server", request).await;
        Fact::from(version).map(|version| version.git_version)
    }

    pub fn namespaced<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(
        &self,
        namespace: &str,
    ) -> Api<K> {
        Api::namespaced(self.client.clone(), namespace)
    }

    /// Returns the untyped API of a kind, in one namespace or in all. Every watch uses it, because
    /// each typed watch would make the compiler build kube's watcher and two parsers again.
    pub fn api(&self, kind: &ApiResource, namespace: Option<&str>) -> Api<DynamicObject> {
        let client = self.client.clone();
        match namespace {
            Some(namespace) => Api::namespaced_with(client, namespace, kind),
            None => Api::all_with(client, kind),
        }
    }
}

/// Selects objects by their labels and their name, as far as these are given.
pub fn selecting(labels: Option<&str>, name: Option<&str>) -> ListParams {
    let field_selector = name.map(|name| format!("metadata.name={name}"));
    ListParams { label_selector: labels.map(str::to_owned), field_selector, ..Default::default() }
}

/// Returns the API resource of a statically known type.
pub fn api_resource<K: Resource<DynamicType = ()>>() -> ApiResource {
    ApiResource::erase::<K>(&())
}

pub fn workload_resource(kind: WorkloadKind) -> ApiResource {
    let gvk = GroupVersionKind::gvk(kind.group(), "v1", kind.as_str());
    ApiResource::from_gvk_with_plural(&gvk, kind.plural())
}

/// Formats a resource as kubectl does: `deployments.apps`.
pub fn resource_name(kind: &ApiResource) -> String {
    match kind.group.as_str() {
        "" => kind.plural.clone(),
        group => format!("{}.{group}", kind.plural),
    }
}

/// Whether the API server has refused a request as malformed, for example for its selector.
pub(super) fn is_bad_request(error: &Error) -> bool {
    error.has_reason("BadRequest")
}

fn not_served_error(kind: &ApiResource) -> Error {
    let message =
        format!("the server does not serve {} in version {}", resource_name(kind), kind.version);
    Error::not_found(message).with_reason(NOT_SERVED)
}

impl Cluster {
    /// Turns a "kind not served" error about one of Belay's kinds into "Belay is not installed".
    pub fn explain_not_installed(&self, error: Error) -> Error {
        match error.reason.as_deref() {
            Some(NOT_SERVED) => not_installed(&error.message, &self.flags),
            _ => error,
        }
    }
}

/// Fills in `apiVersion` and `kind`, which the items of a list lack.
fn with_types(mut items: Vec<DynamicObject>, kind: &ApiResource) -> Vec<DynamicObject> {
    for item in &mut items {
        item.types.get_or_insert_with(|| TypeMeta {
            api_version: kind.api_version.clone(),
            kind: kind.kind.clone(),
        });
    }
    items
}
