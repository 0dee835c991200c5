//! Builds the Kubernetes client from the flags and the kubeconfig.

use std::{
    collections::HashMap,
    env::consts::{ARCH, OS},
    fmt::Display,
    path::PathBuf,
    time::Duration,
};

use belay_api::shell::{ClusterFlags, quote};
use belay_connect::{
    ConfigError, Environment, Overrides, Proxy, error_chain,
    helm_record::{StorageDriver, UnsupportedDriver},
    kubeconfig, nesting,
};
use http::{HeaderValue, Request, header::ACCEPT_ENCODING};
use kube::{Client, client::Body, config::AuthInfo};
use tower::ServiceExt as _;
use tower_http::decompression::Decompression;

use crate::{
    cli::cluster::{ClusterArgs, Redacted},
    error::Error,
};

/// A Kubernetes client for one cluster and user.
#[derive(Clone)]
pub struct Cluster {
    pub client: Client,
    /// From `-n`, then from the context or the pod, then `default`.
    pub namespace: String,
    /// The flags that suggested commands must repeat.
    pub flags: ClusterFlags,
    /// `None` in a pod, or if only `--server` was given.
    pub context: Option<String>,
    /// The API server's URL, without credentials.
    pub server: String,
    /// The proxy's URL, without credentials.
    pub proxy: Option<String>,
    /// The timeout of each request, if any.
    pub timeout: Option<Duration>,
    /// Helm's storage driver from `HELM_DRIVER`, or the reason why it is not supported.
    pub helm_driver: Result<StorageDriver, UnsupportedDriver>,
}

impl Cluster {
    /// Returns the namespace to list in, or `None` for `-A`.
    pub fn scope(&self, all_namespaces: bool) -> Option<&str> {
        if all_namespaces { None } else { Some(&self.namespace) }
    }

    /// Formats a suggested command of kubectl that acts in the same cluster and namespace.
    pub fn kubectl(&self, arguments: impl Display) -> String {
        self.flags.kubectl(format!("{arguments} -n {}", quote(&self.namespace)))
    }

    /// Names the cluster in headings: by its context, or else by its server.
    pub fn describe(&self) -> String {
        match &self.context {
            Some(name) => format!("context {name}"),
            None => self.server.clone(),
        }
    }
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("server", &self.server).finish_non_exhaustive()
    }
}

/// Builds the client, which runs the kubeconfig's credential plugin if it has one. Must be called
/// inside a Tokio runtime.
///
/// # Errors
/// The kubeconfig, the flags or the credentials cannot be used.
pub fn connect(args: &ClusterArgs, environment: &Environment) -> Result<Cluster, Error> {
    let overrides = overrides_from_flags(args)?;
    let endpoint = belay_connect::resolve(&overrides, environment)?;
    let server = endpoint.server();
    let attempt = format!("prepare the connection to {server}");

    let proxy = Proxy::choose(&endpoint.config, &overrides, environment)
        .map_err(|error| Error::other(format!("{attempt}: {error}")).with_hint(error.hint))?;
    let proxy_url = proxy.as_ref().map(Proxy::redacted_url);

    let agent = format!("kubectl-release/{} ({OS}/{ARCH})", env!("CARGO_PKG_VERSION"));
    let timeout = if args.request_timeout.is_zero() { None } else { Some(args.request_timeout) };
    let retry_for = timeout.unwrap_or(Duration::MAX);
    let options =
        belay_connect::TransportOptions { agent: &agent, proxy, retry_for, uses_http2: true };
    let service = belay_connect::build_transport(&endpoint.config, options)
        .map_err(|cause| Error::other(format!("{attempt}: {}", error_chain(cause.as_ref()))))?;
    let service = Decompression::new(service)
        .gzip(args.disable_compression != Some(true))
        .map_request(keep_watch_uncompressed)
        .map_response(nesting::limit);

    // Helm has no `--cluster`, so a suggested command also names that cluster's server.
    let mut repeated = args.clone();
    if args.cluster.is_some() {
        repeated.server = Some(server.clone());
    }

    Ok(Cluster {
        flags: repeated.flags_to_repeat(),
        client: Client::new(service, endpoint.config.default_namespace.clone()),
        namespace: endpoint.config.default_namespace,
        context: endpoint.context,
        server,
        proxy: proxy_url,
        timeout,
        helm_driver: StorageDriver::from_variable(
            environment.get("HELM_DRIVER").map(String::as_str),
        ),
    })
}

/// A proxy that compresses a watch holds its events back.
fn keep_watch_uncompressed(mut request: Request<Body>) -> Request<Body> {
    if request.uri().query().is_some_and(|query| query.contains("watch=true")) {
        request.headers_mut().insert(ACCEPT_ENCODING, HeaderValue::from_static("identity"));
    }
    request
}

/// Groups the values of `--as-user-extra` by their keys.
fn parse_user_extra(pairs: &[String]) -> Result<HashMap<String, Vec<String>>, Error> {
    let mut extra: HashMap<String, Vec<String>> = HashMap::new();
    for pair in pairs {
        let Some((key, value)) = pair.split_once('=').filter(|(key, _)| !key.is_empty()) else {
            return Err(Error::usage(format!("--as-user-extra {pair:?}: expected KEY=VALUE")));
        };
        extra.entry(key.to_owned()).or_default().push(value.to_owned());
    }
    Ok(extra)
}

/// Converts the flags into the settings that take precedence over the kubeconfig.
fn overrides_from_flags(args: &ClusterArgs) -> Result<Overrides, Error> {
    let args = args.clone();
    let extra = parse_user_extra(&args.as_user_extra)?;

    let login = AuthInfo {
        token: secret_flag(args.token).map(Into::into),
        username: non_empty(args.username),
        password: secret_flag(args.password).map(Into::into),
        client_certificate: path_flag(args.client_certificate),
        client_key: path_flag(args.client_key),
        impersonate: non_empty(args.as_user),
        impersonate_uid: non_empty(args.as_uid),
        impersonate_groups: if args.as_group.is_empty() { None } else { Some(args.as_group) },
        impersonate_user_extra: if extra.is_empty() { None } else { Some(extra) },
        ..AuthInfo::default()
    };

    if login.token.is_some() && (login.username.is_some() || login.password.is_some()) {
        return Err(Error::usage("--token cannot be used with --username or --password"));
    }
    if args.certificate_authority.is_some() && args.insecure_skip_tls_verify == Some(true) {
        return Err(Error::usage(
            "--certificate-authority and --insecure-skip-tls-verify exclude each other",
        ));
    }

    Ok(Overrides {
        kubeconfig: args.kubeconfig,
        context: args.context,
        cluster: args.cluster,
        user: args.user,
        namespace: args.namespace,
        server: args.server,
        proxy_url: args.proxy_url,
        certificate_authority: args.certificate_authority,
        tls_server_name: args.tls_server_name,
        insecure_skip_tls_verify: args.insecure_skip_tls_verify,
        login,
    })
}

/// Treats an empty flag as unset, as kubectl does.
fn non_empty(flag: Option<String>) -> Option<String> {
    flag.filter(|text| !text.is_empty())
}

fn secret_flag(flag: Option<Redacted>) -> Option<String> {
    non_empty(flag.map(|secret| secret.expose().to_owned()))
}

fn path_flag(flag: Option<PathBuf>) -> Option<String> {
    flag.map(|path| path.to_string_lossy().into_owned())
}

impl From<ConfigError> for Error {
    fn from(error: ConfigError) -> Self {
        let failed = Self::other(error.to_string());
        match error {
            ConfigError::Usage(why) => Self::usage(why),
            ConfigError::NoCluster => {
                failed.with_hint("name one with --kubeconfig or in KUBECONFIG")
            }
            ConfigError::NoCurrentContext => failed
                .with_hint("name one with --context, or set one with kubectl config use-context"),
            _ => failed,
        }
    }
}

/// A kind of named entry in a kubeconfig.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KubeconfigEntry {
    Context,
    Cluster,
    User,
}

/// Lists the names of the kubeconfig's entries of one kind, for completion.
pub fn kubeconfig_names(
    args: &ClusterArgs,
    environment: &Environment,
    entry: KubeconfigEntry,
) -> Result<Vec<String>, Error> {
    let config = kubeconfig::load(args.kubeconfig.as_deref(), environment)?;
    Ok(match entry {
        KubeconfigEntry::Context => config.contexts.into_iter().map(|named| named.name).collect(),
        KubeconfigEntry::Cluster => config.clusters.into_iter().map(|named| named.name).collect(),
        KubeconfigEntry::User => config.auth_infos.into_iter().map(|named| named.name).collect(),
    })
}

#[cfg(test)]
mod tests;
