//! `version`: shows the versions of the plugin, the operator and Kubernetes, and warns about skew.

use clap::Args;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use crate::{
    Cluster, Error, Exit, Session,
    cli::output::OutputArgs,
    facts::{
        snapshot::{Fact, slim::Deployment},
        version::{Build, Skew, operator_version, skew},
    },
    print::object::{self, REPORT_VERSION},
};

pub const PLUGIN_VERSION: &str = env!("CARGO_PKG_VERSION");

#[derive(Debug, Clone, Args)]
pub struct VersionArgs {
    /// Show only the plugin's version, without contacting the cluster
    #[arg(long)]
    pub client: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// A Deployment of the operator, and its build if that is known.
struct InstalledOperator<'a> {
    deployment: &'a Deployment,
    build: Option<Build>,
}

/// Prints the versions. One that cannot be read is printed as unknown, and is not an error.
pub(crate) async fn run(args: &VersionArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let (operators, server) = if args.client {
        // A default `Fact` is one that was not asked for.
        (Fact::default(), Fact::default())
    } else {
        let cluster = session.cluster()?;
        futures::join!(cluster.list_operators(), cluster.read_server_version())
    };
    let mut installed = Vec::new();
    for deployment in operators.items() {
        let build = read_operator_build(&session.cluster()?, deployment).await;
        installed.push(InstalledOperator { deployment, build });
    }

    if let Some(format) = args.output.machine_format() {
        let listed = if operators.value().is_some() { Some(installed.as_slice()) } else { None };
        let report = build_report(listed, &server);
        object::print(&report, &[format!("version/{PLUGIN_VERSION}")], format, session.out)?;
        return Ok(Exit::Done);
    }

    session.out.print_line(format!("Plugin:      v{PLUGIN_VERSION}"))?;
    print_commit(&plugin_build(), session)?;
    if args.client {
        return Ok(Exit::Done);
    }

    match &operators {
        Fact::Known(deployments) if deployments.is_empty() => {
            session.out.print_line("Operator:    not found")?;
        }
        Fact::Known(_) => {
            for InstalledOperator { deployment, build } in &installed {
                print_operator(deployment, build.as_ref(), session)?;
            }
        }
        Fact::Unknown(why) => {
            session.out.print_line(format!("Operator:    unknown: {}", why.describe()))?;
        }
    }
    let server = match &server {
        Fact::Known(version) => version.clone(),
        Fact::Unknown(why) => format!("unknown: {}", why.describe()),
    };
    session.out.print_line(format!("Kubernetes:  {server}"))?;
    Ok(Exit::Done)
}

/// Builds the JSON and YAML output. `installed` is `None` if the operators could not be listed.
fn build_report(installed: Option<&[InstalledOperator<'_>]>, server: &Fact<String>) -> Value {
    let mut operators = Vec::new();
    for InstalledOperator { deployment, build } in installed.unwrap_or_default() {
        operators.push(json!({
            "namespace": deployment.namespace(),
            "name": deployment.name_any(),
            "version": build.as_ref().map(|build| &build.version),
            "commit": build.as_ref().and_then(|build| build.commit.as_ref()),
        }));
    }
    let operators = if installed.is_some() { Some(operators) } else { None };

    json!({
        "apiVersion": REPORT_VERSION,
        "kind": "Version",
        "plugin": PLUGIN_VERSION,
        "pluginCommit": plugin_build().commit,
        "operators": operators,
        "kubernetes": server.value(),
    })
}

pub fn plugin_build() -> Build {
    Build {
        version: PLUGIN_VERSION.to_owned(),
        commit: belay_connect::build::commit().map(str::to_owned),
    }
}

pub async fn read_operator_build(cluster: &Cluster, operator: &Deployment) -> Option<Build> {
    let version = operator_version(operator)?;
    Some(Build::for_operator(version, cluster.read_build(operator).await.as_deref()))
}

/// Prints the commit on a line of its own, because scripts parse the line with the version.
fn print_commit(build: &Build, session: &mut Session<'_>) -> Result<(), Error> {
    if let Some(commit) = &build.commit {
        session.out.print_line(format!("  commit:    {commit}"))?;
    }
    Ok(())
}

fn print_operator(
    operator: &Deployment,
    build: Option<&Build>,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let name = format!("{}/{}", operator.namespace().unwrap_or_default(), operator.name_any());
    let Some(build) = build else {
        return Ok(session
            .out
            .print_line(format!("Operator:    of an unknown version ({name})"))?);
    };
    session.out.print_line(format!("Operator:    v{} ({name})", build.version))?;
    print_commit(build, session)?;

    let plugin = plugin_build();
    if skew(PLUGIN_VERSION, &build.version) == Skew::None && plugin.differs_from(build) {
        session.out.print_note(format!(
            "warning: the plugin ({plugin}) and the operator ({build}) are different builds; \
             upgrade the older one"
        ))?;
    }
    warn_of_skew(&build.version, session)
}

/// Warns on standard error if the plugin and the operator have different minor versions.
pub(super) fn warn_of_skew(operator: &str, session: &mut Session<'_>) -> Result<(), Error> {
    let comparison = match skew(PLUGIN_VERSION, operator) {
        Skew::None => return Ok(()),
        Skew::PluginIsOlder => "older: it may not understand all that the operator writes",
        Skew::PluginIsNewer => "newer: it may ask for what the operator does not know yet",
    };
    session.out.print_note(format!(
        "warning: the plugin (v{PLUGIN_VERSION}) has a different minor version than the operator \
         (v{operator}), and {comparison}"
    ))?;
    Ok(())
}
