//! `version`: shows the versions of the plugin, the operator and Kubernetes, and warns about skew.

use clap::Args;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use crate::{
    Cluster, Error, Exit, Session,
    cli::output::OutputArgs,
    facts::version::{Build, Skew, operator_version, skew},
    print::object::{self, REPORT_VERSION},
    read::{Fact, slim::Deployment},
};

pub const PLUGIN: &str = env!("CARGO_PKG_VERSION");

#[derive(Debug, Clone, Args)]
pub struct VersionArgs {
    /// Show only the plugin's version, without contacting the cluster
    #[arg(long)]
    pub client: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// A version that cannot be read is printed as unknown, and is not an error.
pub async fn run(args: &VersionArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let (operators, server) = if args.client {
        (Fact::default(), Fact::default())
    } else {
        let cluster = session.cluster()?;
        futures::join!(cluster.operators(), cluster.server_version())
    };
    let mut builds = Vec::new();
    for operator in operators.items() {
        builds.push((operator, operator_build(&session.cluster()?, operator).await));
    }

    if let Some(format) = args.output.machine_format() {
        let report = report(operators.value().map(|_| builds.as_slice()), &server);
        object::print(&report, &[format!("version/{PLUGIN}")], format, session.out)?;
        return Ok(Exit::Done);
    }

    session.out.line(format!("Plugin:      v{PLUGIN}"))?;
    print_commit(&plugin_build(), session)?;
    if args.client {
        return Ok(Exit::Done);
    }

    match &operators {
        Fact::Known(deployments) if deployments.is_empty() => {
            session.out.line("Operator:    not found")?;
        }
        Fact::Known(_) => {
            for (operator, build) in &builds {
                print_operator(operator, build.as_ref(), session)?;
            }
        }
        Fact::Unknown(why) => {
            session.out.line(format!("Operator:    unknown: {}", why.describe()))?;
        }
    }
    let server = match &server {
        Fact::Known(version) => version.clone(),
        Fact::Unknown(why) => format!("unknown: {}", why.describe()),
    };
    session.out.line(format!("Kubernetes:  {server}"))?;
    Ok(Exit::Done)
}

/// Builds the JSON and YAML output. `builds` is `None` if the operators could not be listed.
fn report(builds: Option<&[(&Deployment, Option<Build>)]>, server: &Fact<String>) -> Value {
    let mut operators = Vec::new();
    for (operator, build) in builds.unwrap_or_default() {
        operators.push(json!({
            "namespace": operator.namespace(),
            "name": operator.name_any(),
            "version": build.as_ref().map(|build| &build.version),
            "commit": build.as_ref().and_then(|build| build.commit.as_ref()),
        }));
    }
    let operators = if builds.is_some() { Some(operators) } else { None };

    json!({
        "apiVersion": REPORT_VERSION,
        "kind": "Version",
        "plugin": PLUGIN,
        "pluginCommit": plugin_build().commit,
        "operators": operators,
        "kubernetes": server.value(),
    })
}

pub(crate) fn plugin_build() -> Build {
    Build { version: PLUGIN.to_owned(), commit: belay_connect::build::commit().map(str::to_owned) }
}

pub(crate) async fn operator_build(cluster: &Cluster, operator: &Deployment) -> Option<Build> {
    let version = operator_version(operator)?;
    Some(Build::of_operator(version, cluster.build_of(operator).await.as_deref()))
}

/// Prints the commit on a line of its own, because scripts parse the line with the version.
fn print_commit(build: &Build, session: &mut Session<'_>) -> Result<(), Error> {
    if let Some(commit) = &build.commit {
        session.out.line(format!("  commit:    {commit}"))?;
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
        return Ok(session.out.line(format!("Operator:    of an unknown version ({name})"))?);
    };
    session.out.line(format!("Operator:    v{} ({name})", build.version))?;
    print_commit(build, session)?;

    let plugin = plugin_build();
    if skew(PLUGIN, &build.version) == Skew::None && plugin.differs_from(build) {
        session.out.note(format!(
            "warning: the plugin ({plugin}) and the operator ({build}) are different builds; \
             upgrade the older one"
        ))?;
    }
    warn_of_skew(&build.version, session)
}

/// Warns on standard error if the plugin and the operator have different minor versions.
pub(super) fn warn_of_skew(operator: &str, session: &mut Session<'_>) -> Result<(), Error> {
    let comparison = match skew(PLUGIN, operator) {
        Skew::None => return Ok(()),
        Skew::PluginIsOlder => "older: it may not understand all that the operator writes",
        Skew::PluginIsNewer => "newer: it may ask for what the operator does not know yet",
    };
    session.out.note(format!(
        "warning: the plugin (v{PLUGIN}) has a different minor version than the operator \
         (v{operator}), and {comparison}"
    ))?;
    Ok(())
}
