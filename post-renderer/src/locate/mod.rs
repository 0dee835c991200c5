//! Where Helm is about to apply the manifests: which cluster, as whom, which namespace, which
//! release.
//!
//! Looking in the wrong place is the worst that can happen: the object is not found, that looks like
//! a first install, and Helm resets the image. So whatever contradicts Helm's own command line is an
//! error, and where nothing tells the place, it is one too. Pure: what the options, the environment
//! and the parent process say comes in as values.

mod options;
mod resolve;

use std::{fmt, path::PathBuf};

pub use self::options::Options;
use crate::helm::{Environment, Parent, Secret};
use resolve::{Sources, agreed};

/// Where a value comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// An option of belay's, by its long name.
    Belay(&'static str),
    /// The variable that stands for such an option.
    BelayVariable(&'static str),
    /// A variable that Helm reads.
    HelmVariable(&'static str),
    /// Helm's own command line.
    HelmCommandLine,
    /// Nothing was said, so Helm's own default holds.
    HelmDefault,
    /// The live objects agree on it.
    LiveObjects,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Belay(flag) => write!(f, "--{flag}"),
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

/// A value, and where it comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sourced<T> {
    /// The value.
    pub value: T,
    /// Where it comes from.
    pub from: Source,
}

impl<T> Sourced<T> {
    /// A value of that source.
    pub fn new(value: T, from: Source) -> Self {
        Self { value, from }
    }

    fn is_belays(&self) -> bool {
        matches!(self.from, Source::Belay(_) | Source::BelayVariable(_))
    }
}

/// What decides which API server is asked, and as whom. `None`: as the kubeconfig says.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Access {
    /// The one kubeconfig file; `None`: those of `KUBECONFIG`, else the one in the home folder.
    pub kubeconfig: Option<Sourced<PathBuf>>,
    /// The context; `None`: the current one.
    pub context: Option<Sourced<String>>,
    /// The API server's URL.
    pub server: Option<Sourced<String>>,
    /// A bearer token.
    pub token: Option<Sourced<Secret>>,
    /// The file with the server's certificate authority.
    pub ca_file: Option<Sourced<PathBuf>>,
    /// The user to act as.
    pub as_user: Option<Sourced<String>>,
    /// The groups to act as.
    pub as_groups: Option<Sourced<Vec<String>>>,
    /// The name that the server's certificate must carry.
    pub tls_server_name: Option<Sourced<String>>,
    /// Whether the server's certificate is not looked at.
    pub insecure_skip_tls_verify: bool,
}

/// The place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// How the API server is reached.
    pub access: Access,
    /// How Helm reaches it, where an option of belay's stands in for a default of Helm's: both must
    /// lead to one server.
    pub helm_access: Option<Access>,
    /// The namespace for documents that name none; `None`: that of the context.
    pub namespace: Option<Sourced<String>>,
    /// Whether a Helm that says nothing of the namespace is our parent: then an option that names
    /// another one than the context's is a contradiction.
    pub namespace_must_be_default: bool,
}

/// Why the place is not known.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LocateError {
    /// Two sources differ.
    #[error(
        "{what}: {one} says {one_value}, but {other} says {other_value}; belay must look where \
         Helm applies, so make them agree or leave {one} out"
    )]
    Contradiction {
        /// The setting, in words.
        what: &'static str,
        /// Whose value was refused.
        one: Source,
        /// Its value; `[redacted]` for a secret.
        one_value: String,
        /// What it contradicts.
        other: Source,
        /// The other value.
        other_value: String,
    },
    /// Nothing tells the setting.
    #[error("{what} is unknown: {why}; add `{add}` to belay's arguments")]
    Unknown {
        /// The setting, in words.
        what: &'static str,
        /// Why nothing tells it.
        why: String,
        /// The option to add.
        add: &'static str,
    },
}

/// Finds the place. `named_by_documents` says that every target names its own namespace.
///
/// # Errors
/// Sources contradict each other, or none tells.
pub fn locate(
    given: &Options,
    environment: &Environment,
    parent: &Parent,
    named_by_documents: bool,
) -> Result<Place, LocateError> {
    let helm = parent.helm();
    let mut access = access(&Sources { given, environment, helm })?;
    let namespace = namespace(given, environment, parent)?;
    if let Some(why) = silence(parent) {
        if access.kubeconfig.is_none() && access.context.is_none() && access.server.is_none() {
            let add = "--kube-context NAME";
            return Err(LocateError::Unknown { what: "the cluster", why, add });
        }
        if namespace.is_none() && !named_by_documents {
            let add = "--namespace NAME";
            return Err(LocateError::Unknown { what: "the namespace", why, add });
        }
    }
    // `--kube-context ''` says that the current one is meant.
    access.context.take_if(|told| told.value.is_empty());
    let helm_access = helm.and_then(|_| helm_access(&access));
    // Then Helm says nothing of it, or the two would have been compared.
    let ours = namespace.as_ref().is_some_and(Sourced::is_belays);
    Ok(Place { access, helm_access, namespace_must_be_default: helm.is_some() && ours, namespace })
}

/// The namespace that an option, a variable or Helm's command line names.
pub(crate) fn namespace(
    given: &Options,
    environment: &Environment,
    parent: &Parent,
) -> Result<Option<Sourced<String>>, LocateError> {
    let sources = Sources { given, environment, helm: parent.helm() };
    sources.get("the namespace", "namespace", "HELM_NAMESPACE", |it| it.namespace.as_ref())
}

/// The release that an option or Helm's command line names.
pub(crate) fn release(
    given: &Options,
    parent: &Parent,
) -> Result<Option<Sourced<String>>, LocateError> {
    let helms = parent.helm().and_then(|helm| helm.release.clone());
    let helms = helms.map(|name| Sourced::new(name, Source::HelmCommandLine));
    agreed("the release", given.sourced("release", given.release.clone()), helms)
}

/// Why Helm's defaults cannot be assumed, if they cannot.
fn silence(parent: &Parent) -> Option<String> {
    Some(match parent {
        Parent::Helm(helm) => {
            format!("Helm's command line could not be understood in full: {}", helm.doubt?)
        }
        Parent::Other { program } => {
            format!("the parent process is {program}, not Helm, so its command line tells nothing")
        }
        Parent::Hidden { why } => format!("the parent's command line cannot be read: {why}"),
    })
}

fn access(from: &Sources<'_>) -> Result<Access, LocateError> {
    // Helm's flag counts, also as `=false`, before the variable.
    let tls_flag = from.helm.filter(|helm| helm.given.contains(&"kube-insecure-skip-tls-verify"));
    let helms_tls = tls_flag.map_or(&from.environment.kube, |helm| &helm.kube);
    Ok(Access {
        kubeconfig: from
            .get("the kubeconfig", "kubeconfig", "KUBECONFIG", |it| it.kubeconfig.as_ref())?,
        context: from.get("the context", "kube-context", "HELM_KUBECONTEXT", |it| {
            it.kube_context.as_ref()
        })?,
        server: from.get("the API server", "kube-apiserver", "HELM_KUBEAPISERVER", |it| {
            it.kube_apiserver.as_ref()
        })?,
        token: from
            .get("the token", "kube-token", "HELM_KUBETOKEN", |it| it.kube_token.as_ref())?,
        ca_file: from.get(
            "the certificate authority",
            "kube-ca-file",
            "HELM_KUBECAFILE",
            |it| it.kube_ca_file.as_ref(),
        )?,
        as_user: from.get("the user to act as", "kube-as-user", "HELM_KUBEASUSER", |it| {
            it.kube_as_user.as_ref()
        })?,
        as_groups: from.get(
            "the groups to act as",
            "kube-as-group",
            "HELM_KUBEASGROUPS",
            |it| Some(&it.kube_as_group).filter(|groups| !groups.is_empty()),
        )?,
        tls_server_name: from.get(
            "the TLS server name",
            "kube-tls-server-name",
            "HELM_KUBETLS_SERVER_NAME",
            |it| it.kube_tls_server_name.as_ref(),
        )?,
        insecure_skip_tls_verify: from.given.kube.kube_insecure_skip_tls_verify
            || helms_tls.kube_insecure_skip_tls_verify,
    })
}

/// What Helm uses, where options of belay's replace a default of Helm's and may lead elsewhere.
fn helm_access(access: &Access) -> Option<Access> {
    let mut helms = access.clone();
    helms.kubeconfig.take_if(|told| told.is_belays());
    helms.context.take_if(|told| told.is_belays());
    helms.server.take_if(|told| told.is_belays());
    (helms != *access).then_some(helms)
}

#[cfg(test)]
mod tests;
