//! Resolves the API server, namespace and user: from flags, then the kubeconfig's context, then the
//! in-cluster configuration.

use kube::{
    Config,
    config::{AuthInfo, Cluster, Context, Kubeconfig, NamedCluster, NamedContext},
};

use crate::{ConfigError, Environment, Overrides, error_chain, kubeconfig, nonempty, pod, redact};

/// An API server and the configuration for connecting to it.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// Includes the default namespace.
    pub config: Config,
    /// The kubeconfig context, if one is used.
    pub context: Option<String>,
    /// Whether the server and credentials come from the pod's service account.
    pub in_cluster: bool,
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
    let contexts =
        |name| find("context", name, file.contexts.iter().map(|one| (&one.name, &one.context)));
    let clusters =
        |name| find("cluster", name, file.clusters.iter().map(|one| (&one.name, &one.cluster)));
    let users =
        |name| find("user", name, file.auth_infos.iter().map(|one| (&one.name, &one.auth_info)));
    let name = nonempty(overrides.context.as_ref()).or(file.current_context.as_deref());
    let context = name.map(contexts).transpose()?.unwrap_or_default();
    // A cluster or user named by a flag must exist. One named by the context may be missing.
    let mut cluster = match nonempty(overrides.cluster.as_ref()) {
        Some(name) => clusters(name)?,
        None => clusters(&context.cluster).unwrap_or_default(),
    };
    let user = match nonempty(overrides.user.as_ref()) {
        Some(name) => users(name)?,
        None => users(context.user.as_deref().unwrap_or_default()).unwrap_or_default(),
    };
    if let Some(server) = overrides.server_url()? {
        (cluster.server, cluster.tls_server_name) = (Some(server.to_string()), None);
    }
    if overrides.replaces_trust() {
        (cluster.certificate_authority, cluster.certificate_authority_data) = (None, None);
    }
    let (pod, in_cluster) = (pod::namespace(environment), cluster.server.is_none());
    let unusable = |why| {
        ConfigError::Unusable(
            format!("context {:?} of the kubeconfig", name.unwrap_or_default()),
            why,
        )
    };
    let mut config = match (in_cluster, &pod) {
        (false, _) => config(cluster, user).map_err(unusable)?,
        (true, Some(_)) => Config::incluster().map_err(|error| {
            ConfigError::Unusable("the pod's account".to_owned(), error_chain(&error))
        })?,
        (true, None) if name.is_some() => {
            return Err(unusable("it names no cluster that has a server".to_owned()));
        }
        (true, None) if file.contexts.is_empty() => return Err(ConfigError::NoCluster),
        (true, None) => return Err(ConfigError::NoCurrentContext),
    };
    overrides.apply(&mut config)?;
    // The pod's namespace applies even if the kubeconfig points to another cluster.
    let namespace =
        nonempty(overrides.namespace.as_ref()).or(context.namespace.as_deref()).or(pod.as_deref());
    namespace.unwrap_or("default").clone_into(&mut config.default_namespace);
    Ok(Endpoint { config, context: name.map(str::to_owned), in_cluster })
}

fn find<'k, T: Clone + Default + 'k>(
    kind: &'static str,
    name: &str,
    entries: impl Iterator<Item = (&'k String, &'k Option<T>)>,
) -> Result<T, ConfigError> {
    let mut known = Vec::new();
    for (own, entry) in entries {
        if own == name {
            return Ok(entry.clone().unwrap_or_default());
        }
        known.push(own.as_str());
    }
    let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
    Err(ConfigError::Missing { kind, name: name.to_owned(), known })
}

fn config(mut cluster: Cluster, mut user: AuthInfo) -> Result<Config, String> {
    if let Some(plugin) = user.exec.as_mut().filter(|plugin| plugin.provide_cluster_info) {
        plugin.cluster = Some((&cluster).try_into().map_err(|error| error_chain(&error))?);
    }
    // Without a placeholder, kube would use HTTPS_PROXY regardless of the host and NO_PROXY.
    let has_proxy = cluster.proxy_url.is_some();
    cluster.proxy_url.get_or_insert_with(|| "http://unset.invalid".to_owned());
    let only = Kubeconfig {
        current_context: Some(String::new()),
        contexts: vec![NamedContext {
            context: Some(Context::default()),
            ..NamedContext::default()
        }],
        clusters: vec![NamedCluster { cluster: Some(cluster), ..NamedCluster::default() }],
        ..Kubeconfig::default()
    };
    let mut config = Config::try_from(only).map_err(|error| error_chain(&error))?;
    config.proxy_url.take_if(|_| !has_proxy);
    config.auth_info = user;
    Ok(config)
}
