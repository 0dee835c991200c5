//! Resolves the cluster to read from, and checks that Helm applies to the same one.

use belay_connect::Overrides;
use http::Uri;
use kube::{Config, config::AuthInfo};

use crate::{
    cluster::ConfigError,
    locate::{Access, Location, Source, Sourced},
};

/// The resolved cluster, with the source of each setting.
#[derive(Debug)]
pub struct Destination {
    pub config: Config,
    /// The API server's URL, without credentials.
    pub server: Sourced<String>,
    /// The context's name, or `in-cluster`. `None` if only a URL was given.
    pub context: Option<Sourced<String>>,
    /// The namespace for documents that do not set one.
    pub namespace: Sourced<String>,
}

/// Resolves the cluster. `expected` is the value of `--expect-server`.
///
/// # Errors
///
/// Fails if the configuration is unusable, or points to a different server than `expected` or than
/// Helm uses.
pub fn resolve(location: &Location, expected: Option<&str>) -> Result<Destination, ConfigError> {
    let mut destination = load(&location.access)?;
    let mut default_namespace = destination.namespace.value.clone();
    if let Some(helm) = &location.helm_access {
        let helms_destination = load(helm)?;
        ensure_same("the API server", &destination.server.value, &helms_destination.server.value)?;
        if location.namespace.is_none() {
            ensure_same("the namespace", &default_namespace, &helms_destination.namespace.value)?;
        }
        default_namespace = helms_destination.namespace.value;
    }

    if let Some(namespace) = &location.namespace {
        if location.namespace_must_be_default {
            ensure_same("the namespace", &namespace.value, &default_namespace)?;
        }
        destination.namespace = namespace.clone();
    }

    if let Some(expected) = expected {
        let server = &destination.server.value;
        if normalize_url(server) != normalize_url(expected) {
            return Err(ConfigError::UnexpectedServer {
                server: server.clone(),
                expected: expected.to_owned(),
            });
        }
    }
    Ok(destination)
}

/// Fails if `belay` and Helm differ in a server or a namespace. A namespace is not a URL, so
/// `normalize_url` leaves it as it is.
fn ensure_same(setting: &'static str, ours: &str, helms: &str) -> Result<(), ConfigError> {
    if normalize_url(ours) == normalize_url(helms) {
        return Ok(());
    }
    Err(ConfigError::DiffersFromHelm { setting, ours: ours.to_owned(), helms: helms.to_owned() })
}

/// Normalizes a URL for comparison, so that `https://Host:443/` equals `https://host`.
fn normalize_url(url: &str) -> String {
    let Ok(uri) = url.trim().parse::<Uri>() else { return url.trim().to_owned() };
    let (Some(scheme), Some(host)) = (uri.scheme_str(), uri.host()) else {
        return url.trim().trim_end_matches('/').to_owned();
    };

    let default_port = if scheme == "http" { 80 } else { 443 };
    let port = uri.port_u16().unwrap_or(default_port);
    let host = host.to_ascii_lowercase();
    format!("{scheme}://{host}:{port}{}", uri.path().trim_end_matches('/'))
}

fn load(access: &Access) -> Result<Destination, ConfigError> {
    fn value<T>(setting: Option<Sourced<T>>) -> Option<T> {
        setting.map(|setting| setting.value)
    }

    let access = access.clone();
    let context_source = match (&access.context, &access.kubeconfig) {
        (Some(context), _) => context.source,
        (None, Some(kubeconfig)) => kubeconfig.source,
        (None, None) => Source::HelmDefault,
    };
    let server_source = access.server.as_ref().map_or(context_source, |server| server.source);

    let overrides = Overrides {
        kubeconfig: value(access.kubeconfig),
        context: value(access.context),
        server: value(access.server),
        certificate_authority: value(access.ca_file),
        tls_server_name: value(access.tls_server_name),
        // Without the flag, the kubeconfig decides.
        insecure_skip_tls_verify: access.insecure_skip_tls_verify.then_some(true),
        login: AuthInfo {
            token: value(access.token).map(|token| token.expose().into()),
            impersonate: value(access.as_user),
            impersonate_groups: value(access.as_groups),
            ..AuthInfo::default()
        },
        ..Overrides::default()
    };

    let endpoint = belay_connect::resolve(&overrides, &belay_connect::read_environment())
        .map_err(ConfigError::Resolve)?;
    let server = Sourced::new(endpoint.server(), server_source);
    let context =
        if endpoint.is_in_cluster { Some("in-cluster".to_owned()) } else { endpoint.context };
    Ok(Destination {
        server,
        context: context.map(|name| Sourced::new(name, context_source)),
        namespace: Sourced::new(endpoint.config.default_namespace.clone(), Source::HelmDefault),
        config: endpoint.config,
    })
}

#[cfg(test)]
mod tests;
