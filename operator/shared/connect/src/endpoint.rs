//! Resolves the API server, namespace and user: from flags, then the kubeconfig's context, then the
//! in-cluster configuration.

use kube::{
    Config,
    config::{AuthInfo, Cluster, Context, Kubeconfig, NamedCluster, NamedContext},
};
use tower::BoxError;

use crate::{
    ConfigError, Environment, Overrides, error_chain, kubeconfig, nonempty, pod, redact,
    uri::PLACEHOLDER_PROXY,
};

/// An API server and the configuration for connecting to it.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// The configuration for kube, including the default namespace.
    pub config: Config,
    /// The kubeconfig context, if one is used.
    pub context: Option<String>,
    /// Whether the server and credentials come from the pod's service account.
    pub is_in_cluster: bool,
}

impl Endpoint {
    /// The API server's URL, without credentials.
    pub fn server(&self) -> String {
        redact::url(&self.config.cluster_url)
    }
}

/// Finds the API server that Helm and kubectl would use. Sends no request and runs no plugin.
///
/// # Errors
///
/// Fails if the configuration cannot be read or names no server.
pub fn resolve(overrides: &Overrides, environment: &Environment) -> Result<Endpoint, ConfigError> {
    let file = kubeconfig::load(overrides.kubeconfig.as_deref(), environment)?;
    let context_name = nonempty(overrides.context.as_ref()).or(file.current_context.as_deref());
    let context = match context_name {
        Some(name) => find_context(&file, name)?,
        None => Context::default(),
    };

    // A cluster or user named by a flag must exist. One named by the context may be missing.
    let mut cluster = match nonempty(overrides.cluster.as_ref()) {
        Some(name) => find_cluster(&file, name)?,
        None => find_cluster(&file, &context.cluster).unwrap_or_default(),
    };
    let user = match nonempty(overrides.user.as_ref()) {
        Some(name) => find_user(&file, name)?,
        None => find_user(&file, context.user.as_deref().unwrap_or_default()).unwrap_or_default(),
    };

    overrides.apply_to_cluster(&mut cluster)?;

    let pod_namespace = pod::read_namespace(environment);
    // If neither the flags nor the kubeconfig name a server, only the pod's account is left.
    let is_in_cluster = cluster.server.is_none();
    let mut config = if !is_in_cluster {
        build_config(cluster, user)
            .map_err(|error| unusable_context(context_name, error_chain(error.as_ref())))?
    } else if pod_namespace.is_some() {
        Config::incluster().map_err(|error| ConfigError::Unusable {
            origin: "the pod's account".to_owned(),
            reason: error_chain(&error),
        })?
    } else {
        return Err(explain_missing_server(&file, context_name));
    };
    overrides.apply_to_config(&mut config)?;

    // The pod's namespace applies even if the kubeconfig points to another cluster.
    let namespace = nonempty(overrides.namespace.as_ref())
        .or(context.namespace.as_deref())
        .or(pod_namespace.as_deref())
        .unwrap_or("default");
    namespace.clone_into(&mut config.default_namespace);

    Ok(Endpoint { config, context: context_name.map(str::to_owned), is_in_cluster })
}

fn explain_missing_server(file: &Kubeconfig, context_name: Option<&str>) -> ConfigError {
    if context_name.is_some() {
        unusable_context(context_name, "it names no cluster that has a server".to_owned())
    } else if file.contexts.is_empty() {
        ConfigError::NoCluster
    } else {
        ConfigError::NoCurrentContext
    }
}

fn unusable_context(name: Option<&str>, reason: String) -> ConfigError {
    let name = name.unwrap_or_default();
    ConfigError::Unusable { origin: format!("context {name:?} of the kubeconfig"), reason }
}

fn find_context(file: &Kubeconfig, name: &str) -> Result<Context, ConfigError> {
    find("context", name, file.contexts.iter().map(|named| (&named.name, &named.context)))
}

fn find_cluster(file: &Kubeconfig, name: &str) -> Result<Cluster, ConfigError> {
    find("cluster", name, file.clusters.iter().map(|named| (&named.name, &named.cluster)))
}

fn find_user(file: &Kubeconfig, name: &str) -> Result<AuthInfo, ConfigError> {
    find("user", name, file.auth_infos.iter().map(|named| (&named.name, &named.auth_info)))
}

/// Finds an entry by name. The error lists the names that exist.
fn find<'k, T: Clone + Default + 'k>(
    kind: &'static str,
    wanted: &str,
    entries: impl Iterator<Item = (&'k String, &'k Option<T>)>,
) -> Result<T, ConfigError> {
    let mut known = Vec::new();
    for (name, entry) in entries {
        if name == wanted {
            return Ok(entry.clone().unwrap_or_default());
        }
        known.push(name.as_str());
    }

    let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
    Err(ConfigError::Missing { kind, name: wanted.to_owned(), known })
}

fn build_config(mut cluster: Cluster, mut user: AuthInfo) -> Result<Config, BoxError> {
    // A credential plugin may ask to be told which cluster it logs in to.
    if let Some(plugin) = &mut user.exec
        && plugin.provide_cluster_info
    {
        plugin.cluster = Some((&cluster).try_into()?);
    }

    // Without a placeholder, kube would use HTTPS_PROXY regardless of the host and NO_PROXY.
    let has_proxy = cluster.proxy_url.is_some();
    if !has_proxy {
        cluster.proxy_url = Some(PLACEHOLDER_PROXY.to_owned());
    }

    // kube converts only whole kubeconfigs, so this one has just the cluster. All names are empty.
    let kubeconfig = Kubeconfig {
        current_context: Some(String::new()),
        contexts: vec![NamedContext {
            context: Some(Context::default()),
            ..NamedContext::default()
        }],
        clusters: vec![NamedCluster { cluster: Some(cluster), ..NamedCluster::default() }],
        ..Kubeconfig::default()
    };
    let mut config = Config::try_from(kubeconfig)?;

    if !has_proxy {
        config.proxy_url = None;
    }
    config.auth_info = user;
    Ok(config)
}
