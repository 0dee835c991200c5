//! Under server-side apply, lets Helm remove the containers that the chart has dropped, and write
//! the images that a person has accepted.

use belay_api::shell::quote;
use belay_render_rules::{
    Apply, Owner, Settings,
    handover::{self, Part},
};
use belay_workload::ContainerName;
use serde_json::{Value, json};

use crate::{
    cluster::{Found, ObjectKey},
    program::{Context, decide::Decisions},
    report::Report,
    scan::{Container, Manifest, Target},
};

/// The live containers that the chart does not have.
pub(super) fn unrendered<'f>(
    target: &Target,
    found: &'f Found,
) -> impl Iterator<Item = &'f ContainerName> {
    let rendered: Vec<_> = target.containers.iter().map(Container::full_name).collect();
    found.containers().iter().map(|live| &live.name).filter(move |name| !rendered.contains(name))
}

/// The error names a command that does the same, if `belay` cannot or may not.
pub(super) fn run(
    context: &Context,
    manifest: &Manifest<'_>,
    decided: &Decisions,
    is_helm_4: bool,
    report: &mut Report,
) -> Result<(), String> {
    let Decisions { observed, settings, followed, .. } = decided;
    let is_operator = |owner: &Owner| settings.owners.contains(&owner.manager);
    let is_helms = |owner: &Owner| settings.is_helm_manager(&owner.manager);
    for pod in decided.images.chunk_by(|(place, _), (next, _)| place.0 == next.0) {
        let Some(&((index, _), _)) = pod.first() else { continue };
        let target = &manifest.targets[index];
        let Some((key, found)) = observed.key(target).zip(observed.found(target)) else { continue };
        let mut parts = Vec::new();
        for name in unrendered(target, found).filter(|_| !target.hook) {
            let owners = found.container_owners(name);
            if !owners.is_empty() && owners.iter().all(is_operator) {
                report.hint([leftover(&key, name, settings)]);
            } else if owners.iter().any(is_helms)
                && (owners.iter().any(is_operator) || followed[index].now.contains(name))
            {
                parts.push(Part::Container(name));
            }
        }
        let accepted = pod.iter().filter(|(_, verdict)| verdict.is_accepted);
        let accepted: Vec<_> =
            accepted.map(|((_, at), _)| target.containers[*at].full_name()).collect();
        if settings.accept_image && !settings.force_conflicts {
            parts.extend(accepted.iter().map(Part::Image));
        }
        if parts.is_empty() || settings.apply == Apply::ClientSide {
            continue;
        }
        let Some((live, (cluster, runtime))) = found.whole().zip(observed.connection.as_ref())
        else {
            continue;
        };
        let operations = handover::patch(&live.value, key.kind, &parts, settings);
        if operations.is_empty() {
            continue;
        }
        let patch = Value::from(operations);
        let written = match context.parent.helm() {
            Some(helm) if helm.is_dry_run() || !context.is_deploying() => continue,
            None if !is_helm_4 => continue,
            None if !context.is_deploying() => {
                Err("belay sees no Helm, and so changes nothing".to_owned())
            }
            _ => runtime
                .block_on(cluster.json_patch(&key, &patch))
                .map_err(|error| error.to_string()),
        };
        let what: Vec<_> = parts.iter().map(|part| describe(*part)).collect();
        let what = what.join(" and ");
        written.map_err(|why| {
            format!(
                "{key}: Helm cannot {what} while another field manager owns it, and handing it over \
                 failed: {why}. Run `{}`, which restarts no pod, and upgrade again",
                command(&key, "json", &patch, settings)
            )
        })?;
        report.notes.push(format!("{key}: the other field managers have let Helm {what}"));
    }
    Ok(())
}

fn describe(part: Part<'_>) -> String {
    match part {
        Part::Container(name) => format!("remove the container {name}"),
        Part::Image(name) => format!("change the image of {name}"),
    }
}

/// An upgrade without this hand-over has left a container that Helm no longer knows.
fn leftover(workload: &ObjectKey, container: &ContainerName, settings: &Settings) -> String {
    let pod = json!({ container.list(): [{ "name": container.name, "$patch": "delete" }] });
    let patch = workload.kind.with_pod_spec(pod);
    format!(
        "{workload}: the container {container} is not in the chart, and only the operator keeps it. \
         To remove it, run `{}`",
        command(workload, "strategic", &patch, settings)
    )
}

fn command(workload: &ObjectKey, patch_type: &str, patch: &Value, settings: &Settings) -> String {
    format!(
        "kubectl patch {} -n {}{} --type={patch_type} -p {}",
        quote(&format!("{}/{}", workload.kind.singular(), workload.name)),
        quote(&workload.namespace),
        settings.cluster_flags,
        quote(&patch.to_string()),
    )
}
