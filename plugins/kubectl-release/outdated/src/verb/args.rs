//! The options of `outdated`, and the registry client that they describe.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use belay_api::shell::quote;
use belay_connect::{Environment, duration, error_chain, file};
use belay_plugin_core::{Cluster, Console, Error, cli::output::OutputArgs};
use belay_registry::{
    AllowedHost, HostPolicy, Patience, Registry, RegistrySettings, support::egress::Proxy,
};
use clap::Args;

use crate::read::registries::{Deadline, OwnAuthority};

/// How long a person waits for a table, or for `--check`.
const DEFAULT_TIMEOUT: Duration = Duration::from_mins(1);

const EXAMPLES: &str = "\
Examples:
  kubectl release outdated       list the images of this namespace
  kubectl release outdated -A    list those of all namespaces
  kubectl release outdated web   also print the steps with which Belay follows web

Private registries get your Docker login, or else the pods' pull secrets if you may read them.";

#[derive(Debug, Clone, Args)]
#[command(after_help = EXAMPLES)]
pub struct OutdatedArgs {
    /// A workload, as NAME or KIND/NAME, or a Helm release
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
    /// Print what is known after this time; 0 for no limit. Default: 1m for a table in a terminal
    /// and for --check, and otherwise no limit
    #[arg(long, value_parser = duration::parse, value_name = "DURATION")]
    pub timeout: Option<Duration>,
    /// Only check that Belay follows the workload, and say why if it does not
    #[arg(long, requires = "workload", conflicts_with = "output")]
    pub check: bool,
    /// Do not print headers
    #[arg(long)]
    pub no_headers: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

impl OutdatedArgs {
    /// A script gets no limit by default, because it needs the whole answer more than a quick one.
    pub(super) fn time_limit(&self, out: &Console) -> Duration {
        let is_for_person = out.terminal.stdout_is_tty && self.output.machine_format().is_none();
        let default = if is_for_person || self.check { DEFAULT_TIMEOUT } else { Duration::ZERO };
        self.timeout.unwrap_or(default)
    }

    pub(super) fn registry_client(
        &self,
        proxy: Option<&Proxy>,
        deadline: Deadline,
    ) -> Result<Registry, Error> {
        self.client_trusting(self.registry_ca_file.as_deref(), proxy, deadline)
    }

    /// Only the steps for one workload need this.
    pub(super) fn own_authority(
        &self,
        proxy: Option<&Proxy>,
        deadline: Deadline,
    ) -> Result<Option<OwnAuthority>, Error> {
        let (Some(file), Some(_)) = (&self.registry_ca_file, &self.name) else { return Ok(None) };
        let client_without = self.client_trusting(None, proxy, deadline)?;
        Ok(Some(OwnAuthority { file: file.clone(), client_without }))
    }

    fn client_trusting(
        &self,
        ca_file: Option<&Path>,
        proxy: Option<&Proxy>,
        deadline: Deadline,
    ) -> Result<Registry, Error> {
        let allowed: Result<Vec<AllowedHost>, _> =
            self.allow_host.iter().map(|host| host.parse()).collect();
        let allowed = allowed.map_err(|error| Error::usage(format!("--allow-host: {error}")))?;

        let mut settings = RegistrySettings::new(HostPolicy::new(allowed));
        if let Some(proxy) = proxy {
            settings.hosts = settings.hosts.trusting(proxy);
        }
        settings.proxy = proxy.cloned();
        settings.patience = Some(Patience { deadline: deadline.0 });
        if let Some(path) = ca_file {
            settings.ca = file::read_certificates(path).map_err(|error| {
                Error::other(format!("read --registry-ca-file {}: {error}", path.display()))
            })?;
        }
        Registry::new(settings).map_err(|error| {
            Error::other(format!("prepare to ask the registries: {}", error_chain(&error)))
        })
    }

    /// This command again, with these hosts allowed too.
    pub(super) fn command_allowing(&self, hosts: &[&str], cluster: &Cluster) -> String {
        let mut words = vec!["release outdated".to_owned()];
        words.extend(self.name.iter().map(|name| quote(name).into_owned()));
        words.extend(self.selector.iter().map(|labels| format!("-l {}", quote(labels))));
        words.extend(self.registry_options());
        words.extend(hosts.iter().map(|host| format!("--allow-host={}", quote(host))));

        if self.all_namespaces {
            cluster.flags.kubectl(format!("{} -A", words.join(" ")))
        } else {
            cluster.kubectl(words.join(" "))
        }
    }

    /// This command for another workload of the namespace.
    pub(super) fn command_for(&self, workload: &str, cluster: &Cluster) -> String {
        let mut words = vec![format!("release outdated {workload}")];
        words.extend(self.registry_options());
        cluster.kubectl(words.join(" "))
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

pub(super) fn read_proxy(environment: &Environment) -> Result<Option<Proxy>, Error> {
    Proxy::from_environment(environment).map_err(|error| Error::usage(error.to_string()))
}
