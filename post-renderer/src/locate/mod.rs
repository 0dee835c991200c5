//! Works out where Helm will apply the manifests: the cluster, user, namespace and release.
//!
//! Reading from the wrong place is the worst failure: the object is not found, the run looks like a
//! first install, and Helm resets the image. So it is an error if a setting contradicts Helm's
//! command line, or if no source says where Helm applies. This module does no I/O.

mod options;
mod resolve;

use std::{fmt, path::PathBuf};

pub use self::options::LocationOptions;
use crate::helm::{Environment, Parent, ParseProblem, Secret};
use resolve::{Sources, ensure_agreement};

/// Where the value of a setting comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// One of belay's options, by its long name.
    BelayOption(&'static str),
    /// The environment variable for that option.
    BelayVariable(&'static str),
    /// One of Helm's environment variables.
    HelmVariable(&'static str),
    HelmCommandLine,
    /// The setting is unset, so Helm's default applies.
    HelmDefault,
    /// All live objects have this value.
    LiveObjects,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BelayOption(flag) => write!(f, "--{flag}"),
            Self::BelayVariable(flag) => {
                write!(f, "BELAY_{}", flag.to_uppercase().replace('-', "_"))
            }
            Self::HelmVariable(name) => f.write_str(name),
            Self::HelmCommandLine => f.write_str("helm's command line"),
            Self::HelmDefault => f.write_str("helm default"),
            Self::LiveObjects => f.write_str("live objects"),
        }
    }
}

/// A value with its source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sourced<T> {
    pub value: T,
    pub source: Source,
}

impl<T> Sourced<T> {
    pub fn new(value: T, source: Source) -> Self {
        Self { value, source }
    }

    /// Whether the value comes from one of belay's own options, and not from Helm.
    fn is_from_belay(&self) -> bool {
        matches!(self.source, Source::BelayOption(_) | Source::BelayVariable(_))
    }
}

/// The settings that select the API server and the user. `None` leaves a setting to the kubeconfig.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Access {
    /// `None` means the files in `KUBECONFIG`, or else the one in the home folder.
    pub kubeconfig: Option<Sourced<PathBuf>>,
    /// `None` means the current context.
    pub context: Option<Sourced<String>>,
    pub server: Option<Sourced<String>>,
    pub token: Option<Sourced<Secret>>,
    pub ca_file: Option<Sourced<PathBuf>>,
    pub as_user: Option<Sourced<String>>,
    pub as_groups: Option<Sourced<Vec<String>>>,
    pub tls_server_name: Option<Sourced<String>>,
    pub insecure_skip_tls_verify: bool,
}

/// Where Helm applies the manifests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    pub access: Access,
    /// Helm's own settings, if one of belay's options overrides a Helm default. Both must resolve
    /// to the same server.
    pub helm_access: Option<Access>,
    /// The namespace for documents that do not set one. `None` means the context's namespace.
    pub namespace: Option<Sourced<String>>,
    /// Set if belay was given a namespace and the parent Helm was not. The namespace must then be
    /// the context's.
    pub namespace_must_be_default: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LocateError {
    /// Two sources disagree about a setting.
    #[error("{setting}: {ours} says {our_value}, but {helms} says {helms_value}")]
    Contradiction {
        /// The setting, as the message names it.
        setting: &'static str,
        ours: Source,
        /// `[redacted]` for a secret.
        our_value: String,
        helms: Source,
        helms_value: String,
    },
    /// No source gives the setting.
    #[error("{setting} is unknown: {why}")]
    Unknown {
        setting: &'static str,
        why: String,
        /// The option that the user should add.
        add: &'static str,
    },
}

/// Works out where Helm applies. If `workloads_set_namespace`, every workload sets its own
/// namespace, so that no default is required.
///
/// # Errors
///
/// Fails if sources disagree, or if none gives a required setting.
pub fn locate(
    options: &LocationOptions,
    environment: &Environment,
    parent: &Parent,
    workloads_set_namespace: bool,
) -> Result<Location, LocateError> {
    let helm = parent.helm();
    let mut access = resolve_access(&Sources { options, environment, helm })?;
    let namespace = resolve_namespace(options, environment, parent)?;

    if let Some(why) = why_defaults_are_unknown(parent) {
        if access.kubeconfig.is_none() && access.context.is_none() && access.server.is_none() {
            let add = "--kube-context NAME";
            return Err(LocateError::Unknown { setting: "the cluster", why, add });
        }
        if namespace.is_none() && !workloads_set_namespace {
            let add = "--namespace NAME";
            return Err(LocateError::Unknown { setting: "the namespace", why, add });
        }
    }

    // `--kube-context ''` selects the current context.
    access.context.take_if(|setting| setting.value.is_empty());
    let helm_access = if helm.is_some() { helm_access(&access) } else { None };

    // If the namespace is belay's, Helm has none. Otherwise the two were already compared.
    let namespace_must_be_default =
        helm.is_some() && namespace.as_ref().is_some_and(Sourced::is_from_belay);
    Ok(Location { access, helm_access, namespace, namespace_must_be_default })
}

/// Returns the namespace from belay's options, the environment or Helm's command line.
pub(crate) fn resolve_namespace(
    options: &LocationOptions,
    environment: &Environment,
    parent: &Parent,
) -> Result<Option<Sourced<String>>, LocateError> {
    let sources = Sources { options, environment, helm: parent.helm() };
    sources
        .resolve("the namespace", "namespace", "HELM_NAMESPACE", |flags| flags.namespace.as_ref())
}

/// Returns the release name from belay's options or Helm's command line.
pub(crate) fn resolve_release(
    options: &LocationOptions,
    parent: &Parent,
) -> Result<Option<Sourced<String>>, LocateError> {
    let helms = parent.helm().and_then(|helm| helm.release.clone());
    let helms = helms.map(|name| Sourced::new(name, Source::HelmCommandLine));
    ensure_agreement("the release", options.sourced("release", options.release.clone()), helms)
}

/// Returns the reason why Helm's defaults cannot be assumed, if there is one.
fn why_defaults_are_unknown(parent: &Parent) -> Option<String> {
    match parent {
        Parent::Helm(helm) => helm.problem.map(ParseProblem::explain),
        Parent::Other { program } => Some(format!(
            "the parent process is {program}, not Helm, so its command line tells nothing"
        )),
        Parent::Hidden { reason } => {
            Some(format!("the parent's command line cannot be read: {reason}"))
        }
    }
}

fn resolve_access(sources: &Sources<'_>) -> Result<Access, LocateError> {
    // Helm's flag overrides the variable, even as `=false`.
    let helms_tls = match sources.helm {
        Some(helm) if helm.given_flags.contains(&"kube-insecure-skip-tls-verify") => &helm.kube,
        _ => &sources.environment.kube,
    };

    Ok(Access {
        kubeconfig: sources.resolve("the kubeconfig", "kubeconfig", "KUBECONFIG", |flags| {
            flags.kubeconfig.as_ref()
        })?,
        context: sources.resolve("the context", "kube-context", "HELM_KUBECONTEXT", |flags| {
            flags.kube_context.as_ref()
        })?,
        server: sources.resolve(
            "the API server",
            "kube-apiserver",
            "HELM_KUBEAPISERVER",
            |flags| flags.kube_apiserver.as_ref(),
        )?,
        token: sources.resolve("the token", "kube-token", "HELM_KUBETOKEN", |flags| {
            flags.kube_token.as_ref()
        })?,
        ca_file: sources.resolve(
            "the certificate authority",
            "kube-ca-file",
            "HELM_KUBECAFILE",
            |flags| flags.kube_ca_file.as_ref(),
        )?,
        as_user: sources.resolve(
            "the user to act as",
            "kube-as-user",
            "HELM_KUBEASUSER",
            |flags| flags.kube_as_user.as_ref(),
        )?,
        as_groups: sources.resolve(
            "the groups to act as",
            "kube-as-group",
            "HELM_KUBEASGROUPS",
            |flags| Some(&flags.kube_as_group).filter(|groups| !groups.is_empty()),
        )?,
        tls_server_name: sources.resolve(
            "the TLS server name",
            "kube-tls-server-name",
            "HELM_KUBETLS_SERVER_NAME",
            |flags| flags.kube_tls_server_name.as_ref(),
        )?,
        insecure_skip_tls_verify: sources.options.kube.kube_insecure_skip_tls_verify
            || helms_tls.kube_insecure_skip_tls_verify,
    })
}

/// Returns the settings that Helm uses, if belay's options could select a different server.
fn helm_access(access: &Access) -> Option<Access> {
    let mut helms = access.clone();
    helms.kubeconfig.take_if(|setting| setting.is_from_belay());
    helms.context.take_if(|setting| setting.is_from_belay());
    helms.server.take_if(|setting| setting.is_from_belay());
    if helms == *access { None } else { Some(helms) }
}

#[cfg(test)]
mod tests;
