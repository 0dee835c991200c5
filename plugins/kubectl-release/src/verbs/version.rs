//! `version`: shows the versions of the plugin, the operator and Kubernetes, and warns about skew.

use clap::Args;
use kube::ResourceExt as _;
use serde_json::json;

use crate::{
    Error, Exit, Session,
    cli::output::OutputArgs,
    facts::version::{Skew, of_operator, skew},
    print::object,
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
    if let Some(format) = args.output.machine_format() {
        let report = json!({
            "apiVersion": "cli.belay.dev/v1",
            "kind": "Version",
            "plugin": PLUGIN,
            "operators": operators.value().map(|all| all.iter().map(|one| json!({
                "namespace": one.namespace(),
                "name": one.name_any(),
                "version": of_operator(one),
            })).collect::<Vec<_>>()),
            "kubernetes": server.value(),
        });
        object::print(&report, &[format!("version/{PLUGIN}")], format, session.out)?;
        return Ok(Exit::Done);
    }
    session.out.line(format!("Plugin:      v{PLUGIN}"))?;
    if args.client {
        return Ok(Exit::Done);
    }
    match &operators {
        Fact::Known(all) if all.is_empty() => session.out.line("Operator:    not found")?,
        Fact::Known(all) => print(all, session)?,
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

fn print(all: &[Deployment], session: &mut Session<'_>) -> Result<(), Error> {
    for one in all {
        let version = of_operator(one);
        let shown =
            version.as_deref().map_or("of an unknown version".to_owned(), |it| format!("v{it}"));
        let place = format!("{}/{}", one.namespace().unwrap_or_default(), one.name_any());
        session.out.line(format!("Operator:    {shown} ({place})"))?;
        warn(version.as_deref(), session)?;
    }
    Ok(())
}

/// Warns on standard error if the plugin and the operator have different minor versions.
pub fn warn(operator: Option<&str>, session: &mut Session<'_>) -> Result<(), Error> {
    let Some(operator) = operator else { return Ok(()) };
    let words = match skew(PLUGIN, operator) {
        Skew::None => return Ok(()),
        Skew::PluginIsOlder => "older: it may not understand all that the operator writes",
        Skew::PluginIsNewer => "newer: it may ask for what the operator does not know yet",
    };
    session.out.note(format!(
        "warning: the plugin (v{PLUGIN}) has a different minor version than the operator \
         (v{operator}), and {words}"
    ))?;
    Ok(())
}
