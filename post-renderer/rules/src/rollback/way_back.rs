//! Words the command that undoes an upgrade where a plain `helm rollback` would fail.

use std::collections::BTreeSet;

use belay_api::{
    AnnotationPrefix, Open, Release,
    annotations::AnnotationKey,
    release::{Activation, Verdict},
    shell::quote,
};
use belay_workload::{
    ContainerName,
    annotations::annotation,
    loan::BORROWER,
    order::Order,
    release::{activations, images, tag},
};
use serde_json::Value;

use super::RemovedWorkload;
use crate::{
    ImageQuestion, Settings, message::save_versions, record::Record, tag_of, versions::is_higher,
};

/// A running image that an accepted one replaces, or has replaced in a failed upgrade.
#[derive(Debug)]
pub struct ReplacedImage<'a> {
    pub question: ImageQuestion<'a>,
    /// The image to return to. After a failed upgrade, only the Releases show it.
    pub earlier: Option<&'a str>,
    /// The image that runs after this upgrade.
    pub next: &'a str,
    pub target: Option<String>,
    pub group: Option<&'a str>,
    pub order: &'a Order,
}

impl ReplacedImage<'_> {
    /// The arguments of kubectl with which the operator brings the earlier version back. It does
    /// that only for a lower version.
    fn rollback(&self) -> Option<String> {
        let target = quote(self.target.as_ref()?);
        let Some(earlier) = self.earlier else {
            // The operator then chooses the last healthy version itself.
            return Some(format!("release rollback {target} --wait"));
        };

        if !is_higher(self.order, self.next, earlier) {
            return None;
        }
        Some(format!("release rollback {target} --to {} --wait", quote(&tag_of(earlier)?)))
    }

    fn set_image(&self) -> Option<String> {
        let ImageQuestion { kind, name, container, .. } = self.question;
        let workload = format!("{}/{name}", kind.to_lowercase());
        let assignment = format!("{container}={}", self.earlier?);
        Some(format!("set image {} {}", quote(&workload), quote(&assignment)))
    }
}

/// The container's image in the Release that was last healthy, and is not blocked.
pub fn last_healthy_image<'r>(
    releases: &'r [Release],
    container: &ContainerName,
    order: &Order,
    prefix: &AnnotationPrefix,
) -> Option<&'r str> {
    let (release, _) = releases
        .iter()
        .flat_map(|release| activations(release).iter().map(move |run| (release, run)))
        .filter(|(_, run)| run.verdict.as_ref().and_then(Open::known) == Some(Verdict::Healthy))
        .filter(|(release, run)| {
            annotation(&release.metadata, prefix, AnnotationKey::Blocked).is_none()
                && !releases.iter().any(|left| was_skipped(release, run, left, order, prefix))
        })
        .max_by_key(|(_, run)| run.start_time.0)?;

    let image = images(release).iter().find(|image| image.container == container.to_string())?;
    Some(&image.asked)
}

/// Whether a rollback from the Release `left` has passed over `release` since its `run`. That
/// blocks both, but only `left` has the annotation.
fn was_skipped(
    release: &Release,
    run: &Activation,
    left: &Release,
    order: &Order,
    prefix: &AnnotationPrefix,
) -> bool {
    let Some(text) = annotation(&left.metadata, prefix, AnnotationKey::Blocked) else {
        return false;
    };
    let block: Value = serde_json::from_str(text).unwrap_or_default();
    let Some(destination) = block["to"]["tag"].as_str() else { return false };

    let published = None;
    let rank = order.rank(tag(release), published);
    activations(left).last().is_some_and(|last| last.start_time >= run.start_time)
        && rank.is_above(&order.rank(destination, published))
        && rank.is_below(&order.rank(tag(left), published))
}

/// Says how to return to a revision from which fields were stripped.
///
/// An upgrade to its values would keep an accepted image, and `helm rollback` would remove that
/// image while Helm owns it. So somebody else writes the earlier image first.
pub fn how_to_go_back(
    record: &Record,
    replaced: &[ReplacedImage<'_>],
    settings: &Settings,
) -> String {
    let mut commands = commands_to_return(replaced, settings);
    if commands.is_empty() {
        return how_to_go_back_by_upgrade(record, replaced, settings);
    }

    commands.push(helm_rollback(record, settings));
    format!("to go back, run `{}`", commands.join(" && "))
}

/// Like [`how_to_go_back`], where Helm would have to create a container without an image.
pub fn how_to_go_back_by_upgrade(
    record: &Record,
    replaced: &[ReplacedImage<'_>],
    settings: &Settings,
) -> String {
    let commands = commands_to_return(replaced, settings).join(" && ");
    let first = if commands.is_empty() { String::new() } else { format!("run `{commands}`, and ") };
    let revision = describe_revision(record, settings);
    // The old values alone may lower the chart's tag from the running one, which `belay` refuses.
    let versions = if settings.is_any_followed {
        let command = save_versions(&record.name, &record.namespace, settings);
        format!(", followed by the file from `{command}`")
    } else {
        String::new()
    };
    format!(
        "to go back, do not use `helm rollback`: {first}upgrade with belay to {revision}{versions}"
    )
}

/// The commands that bring the earlier images back.
fn commands_to_return(replaced: &[ReplacedImage<'_>], settings: &Settings) -> Vec<String> {
    let mut commands = Vec::new();
    let mut rolled_back = BTreeSet::new();
    for image in replaced {
        let namespace = image.question.namespace;
        let rollback = image.rollback();
        // One rollback covers all containers of a target, and all members of a group.
        let covered = (namespace, image.group.ok_or(&image.target));
        if rollback.is_some() && !rolled_back.insert(covered) {
            continue;
        }
        let Some(arguments) = rollback.or_else(|| image.set_image()) else { continue };
        commands
            .push(settings.cluster_flags.kubectl(format!("{arguments} -n {}", quote(namespace))));
    }
    commands
}

/// Says who restores the lent images that accepted ones replace, if Helm undoes the upgrade. The
/// command writes as Helm, so that the operator does not take it for a person's choice.
pub fn how_to_restore(replaced: &[ReplacedImage<'_>], settings: &Settings) -> Option<String> {
    if replaced.is_empty() {
        return None;
    }

    let commands = replaced.iter().filter_map(|image| {
        let namespace = quote(image.question.namespace);
        let arguments = format!("{} --field-manager={BORROWER} -n {namespace}", image.set_image()?);
        Some(settings.cluster_flags.kubectl(arguments))
    });
    Some(format!(
        "if Helm undoes this upgrade, Belay's operator restores the version that runs now. If the \
         operator is down, or its writeNamespaces leaves this namespace out, then run `{}`. \
         If a Deployment's progress deadline comes before Helm's --timeout, Helm \
         may report that its rollback has failed although the version returns. Do not roll back \
         again in that case. A shorter --timeout avoids that error",
        commands.collect::<Vec<_>>().join(" && ")
    ))
}

/// Says how to remove workloads that Helm leaves in place although the chart has dropped them.
pub fn how_to_delete(workloads: &[RemovedWorkload], way_back: &str, settings: &Settings) -> String {
    format!(
        "Helm keeps a workload that has helm.sh/resource-policy=keep. To remove it, run `{}` as \
         soon as the upgrade has succeeded. Until then it goes on running, without the ConfigMaps \
         that Helm removes. Afterwards, {way_back}",
        commands_to_delete(workloads, settings)
    )
}

fn commands_to_delete(workloads: &[RemovedWorkload], settings: &Settings) -> String {
    let commands = workloads.iter().map(|RemovedWorkload { resource, namespace }| {
        let arguments = format!("delete {} -n {}", quote(resource), quote(namespace));
        settings.cluster_flags.kubectl(arguments)
    });
    commands.collect::<Vec<_>>().join(" && ")
}

fn describe_revision(record: &Record, settings: &Settings) -> String {
    format!(
        "the chart {} and the values from `helm get values {} -n {} --revision {} -o yaml{}`",
        record.chart_and_version(),
        quote(&record.name),
        quote(&record.namespace),
        record.revision,
        settings.cluster_flags.for_helm(),
    )
}

/// Says how to return to a revision that has an older image than the one that the operator owns.
pub fn how_to_undo_despite_conflict(record: &Record, settings: &Settings) -> String {
    format!(
        "if you need to undo this upgrade, run `{}`. Without that flag, the older image in revision \
         {} conflicts with the running one",
        helm_rollback(record, settings),
        record.revision,
    )
}

pub(super) fn helm_rollback(record: &Record, settings: &Settings) -> String {
    let Record { name, revision, namespace, .. } = record;
    let arguments = format!("rollback {} {revision} -n {}", quote(name), quote(namespace));
    format!("{} --force-conflicts", settings.cluster_flags.helm(arguments))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    /// A Release that was healthy in this minute. `back_to` is the destination of its block.
    fn release(tag: &str, minute: usize, back_to: Option<&str>) -> Release {
        let mut annotations = json!({});
        if let Some(destination) = back_to {
            let block = json!({ "from": { "tag": tag }, "to": { "tag": destination } });
            annotations["belay.dev/blocked"] = block.to_string().into();
        }
        let time = format!("2026-03-01T10:{minute:02}:00Z");
        let release = json!({
            "apiVersion": "belay.dev/v1alpha1", "kind": "Release",
            "metadata": { "name": format!("till-{minute}"), "annotations": annotations },
            "config": { "targetName": "till", "revisions": [{ "name": "application", "id": tag }] },
            "status": {
                "images": [{ "container": "app", "asked": format!("till:{tag}") }],
                "activations": [{ "ordinal": 1, "startTime": time, "verdict": "Healthy" }],
            },
        });
        serde_json::from_value(release).unwrap()
    }

    #[rstest]
    #[case::no_block(&[("4.0.0", None), ("4.1.0", None)], Some("till:4.1.0"))]
    #[case::blocked(&[("4.0.0", None), ("4.1.0", Some("4.0.0"))], Some("till:4.0.0"))]
    #[case::skipped(&[("4.0.0", None), ("4.1.0", None), ("4.2.0", Some("4.0.0"))], Some("till:4.0.0"))]
    #[case::a_later_hotfix(&[("4.0.0", None), ("4.1.0", Some("4.0.0")), ("4.0.1", None)], Some("till:4.0.1"))]
    #[case::none_is_left(&[("4.1.0", Some("4.0.0"))], None)]
    fn the_way_back_leads_to_no_blocked_version(
        #[case] history: &[(&str, Option<&str>)],
        #[case] expected: Option<&str>,
    ) {
        let releases: Vec<_> = history
            .iter()
            .enumerate()
            .map(|(minute, (tag, back_to))| release(tag, minute, *back_to))
            .collect();
        let container = "app".parse().unwrap();
        let prefix = AnnotationPrefix::default();

        let image = last_healthy_image(&releases, &container, &Order::default(), &prefix);

        assert_eq!(image, expected);
    }
}
