//! `doctor`: checks the installation, every target and every Helm release.

pub mod args;
mod fleet;
mod install;
mod notifications;
mod releases;
mod text;

use std::collections::BTreeSet;

use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use kube::api::ListParams;
use serde_json::Value;

use self::{args::DoctorArgs, text::Detail};
use super::version::PLUGIN;
use crate::{
    Cluster, Error, Exit, Session,
    facts::{
        doctor::{Check, Finding, Guards, Level},
        version::of_operator,
    },
    print::{Line, object},
    read::{api::kind_of, helm_release::Autoscalers},
};

pub async fn run(args: &DoctorArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let prefix = session.global.annotation_prefix.clone();
    let or_default = prefix.clone().unwrap_or_default();
    let guards = guards(&cluster).await;
    if let Some(name) = &args.release {
        let (namespace, none) = (&cluster.namespace, BTreeSet::new());
        let autoscalers = Autoscalers::default();
        let findings = releases::of_release(
            &cluster,
            namespace,
            name,
            &none,
            &or_default,
            &guards,
            &autoscalers,
        )
        .await?;
        return conclude(findings, &format!("Helm release {namespace}/{name}"), args, session);
    }
    let now = session.out.now();
    let namespace = cluster.scope(args.all_namespaces);
    let installation = install::findings(&cluster, or_default.clone(), namespace).await;
    let operators = &installation.operators;
    let fleet = fleet::findings(&cluster, args, prefix.as_ref(), &guards, operators, now).await;
    let mut findings = installation.findings;
    let is_served =
        !findings.iter().any(|one| one.check == Check::Served && one.level == Level::Error);
    let mut seen = fleet::Fleet::default();
    match fleet {
        Ok(fleet) => seen = fleet,
        // Without the CRDs there are no targets, which a finding has reported. A name can then only
        // be a Helm release.
        Err(_) if !is_served => {
            seen.releases.extend(args.name.clone().map(|name| (cluster.namespace.clone(), name)));
        }
        Err(error) if args.name.is_some() || error.exit() == Exit::Usage => return Err(error),
        Err(error) => {
            let message = format!("targets: unknown: {}", error.message);
            findings.push(Finding::new(Check::Summary, Level::Error, "", message));
        }
    }
    findings.append(&mut seen.findings);
    findings.extend(releases::findings(&cluster, args, &seen, &or_default, &guards).await);
    let operator = operators.value().and_then(|all| all.first());
    let operator = operator
        .and_then(of_operator)
        .map_or_else(|| "operator not found".to_owned(), |version| format!("operator v{version}"));
    let place = cluster.place();
    let server = installation.server.value().map_or("version unknown", String::as_str);
    let heading = format!("{place}, {operator} (plugin v{PLUGIN}), Kubernetes {server}");
    conclude(findings, &heading, args, session)
}

async fn guards(cluster: &Cluster) -> Guards {
    let ours = ListParams::default().labels("app.kubernetes.io/name=belay");
    let list = async |kind| cluster.list(&kind, None, &ours).await.into();
    let (policies, bindings) = futures::join!(
        list(kind_of::<ValidatingAdmissionPolicy>()),
        list(kind_of::<ValidatingAdmissionPolicyBinding>()),
    );
    Guards { policies, bindings }
}

fn conclude(
    mut findings: Vec<Finding>,
    heading: &str,
    args: &DoctorArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    findings.retain(|finding| !args.skip.contains(&finding.check));
    let count = |level| findings.iter().filter(|finding| finding.level == level).count();
    let errors = count(Level::Error);
    let warnings = count(Level::Warning);

    if let Some(format) = args.output.machine_format() {
        let value = findings.iter().map(Finding::report).collect::<Value>();
        let names: Vec<String> =
            findings.iter().map(|one| format!("{} {}", one.check.id(), one.object)).collect();
        object::print(&value, &names, format, session.out)?;
    } else {
        session.out.line(Line::from(heading).hanging(0))?;
        let detail = if args.output.is_wide() || args.release.is_some() {
            Detail::Full
        } else if args.name.is_some() {
            Detail::Forecast
        } else {
            Detail::Brief
        };
        text::print(&findings, detail, session)?;

        let plural = |count: usize, word: &str| match count {
            1 => format!("1 {word}"),
            _ => format!("{count} {word}s"),
        };
        let (errors, warnings) = (plural(errors, "error"), plural(warnings, "warning"));
        session.out.line(format!("{errors}, {warnings}."))?;
    }
    Ok(if errors > 0 { Exit::Bad } else { Exit::Done })
}
