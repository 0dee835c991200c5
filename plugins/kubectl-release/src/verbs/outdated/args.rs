//! The options of `outdated`, and the registry client that they describe.

use std::path::PathBuf;

use belay_api::shell::quote;
use belay_connect::{Environment, error_chain, file};
use belay_registry::{AllowedHost, HostPolicy, Registry, RegistrySettings, support::egress::Proxy};
use clap::Args;

use crate::{Error, cli::output::OutputArgs};

const EXAMPLES: &str = "\
Examples:
  kubectl release outdated       list the images of this namespace
  kubectl release outdated -A    list those of all namespaces
  kubectl release outdated web   also print the settings with which Belay follows web

Private registries get your Docker login, or else the pods' pull secrets if you may read them.";

#[derive(Debug, Clone, Args)]
#[command(after_help = EXAMPLES)]
pub struct OutdatedArgs {
    /// A workload, as NAME or KIND/NAME
    #[arg(value_name = "WORKLOAD", id = "workload", conflicts_with_all = ["all_namespaces", "selector"])]
    pub name: Option<String>,
    /// List all namespaces
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    /// Only the workloads with these labels
    #[arg(short = 'l', long, value_name = "LABELS")]
    pub selector: Option<String>,
    /// Allow a registry or its token server to have a private address. The prefix http:// allows
    /// plain HTTP. You can repeat this option
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', env = "BELAY_ALLOW_HOST")]
    pub allow_host: Vec<String>,
    /// CA certificates (PEM) to trust for registries, in addition to the system's
    #[arg(long, value_name = "FILE", env = "BELAY_REGISTRY_CA_FILE")]
    pub registry_ca_file: Option<PathBuf>,
    /// Do not print headers
    #[arg(long)]
    pub no_headers: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

impl OutdatedArgs {
    pub(super) fn registry_client(&self, environment: &Environment) -> Result<Registry, Error> {
        let allowed: Result<Vec<AllowedHost>, _> =
            self.allow_host.iter().map(|host| host.parse()).collect();
        let allowed = allowed.map_err(|error| Error::usage(format!("--allow-host: {error}")))?;

        let mut settings = RegistrySettings::new(HostPolicy::new(allowed));
        settings.proxy = proxy(environment)?;
        // A proxy resolves names itself, so their addresses cannot be checked.
        if settings.proxy.is_some() {
            settings.hosts = settings.hosts.closed(Vec::new());
        }
        if let Some(path) = &self.registry_ca_file {
            settings.ca = file::read_certificates(path).map_err(|error| {
                Error::other(format!("read --registry-ca-file {}: {error}", path.display()))
            })?;
        }
        Registry::new(settings).map_err(|error| {
            Error::other(format!("prepare to ask the registries: {}", error_chain(&error)))
        })
    }

    /// The options that another `outdated` needs to reach the same registries.
    pub(super) fn registry_options(&self) -> impl Iterator<Item = String> {
        let hosts = self.allow_host.iter().map(|host| format!("--allow-host={}", quote(host)));
        let file = self
            .registry_ca_file
            .iter()
            .map(|path| format!("--registry-ca-file={}", quote(&path.to_string_lossy())));
        hosts.chain(file)
    }
}

fn proxy(environment: &Environment) -> Result<Option<Proxy>, Error> {
    let variable = |name: &str| {
        let value = environment.get(name).or(environment.get(&name.to_lowercase()));
        value.filter(|value| !value.is_empty())
    };
    let Some(address) = variable("HTTPS_PROXY") else { return Ok(None) };

    let scheme = if address.contains("://") { "" } else { "http://" };
    let url = format!("{scheme}{address}")
        .parse()
        .map_err(|error| Error::usage(format!("read HTTPS_PROXY: {error}")))?;
    // A login is a part of the URL.
    let login = None;
    Ok(Some(Proxy::new(&url, variable("NO_PROXY").cloned().as_slice(), login)))
}
