//! Words the command that undoes an upgrade where a plain `helm rollback` would fail.

use std::collections::BTreeSet;

use belay_api::shell::quote;
use belay_workload::{loan::BORROWER, order::Order};

use crate::{ImageQuestion, Settings, kept::is_higher, record::Record, tag_of};

/// A running image that an accepted one replaces.
#[derive(Debug)]
pub struct ReplacedImage<'a> {
    pub question: ImageQuestion<'a>,
    pub live: &'a str,
    pub target: Option<String>,
    pub group: Option<&'a str>,
    pub order: &'a Order,
}

impl ReplacedImage<'_> {
    /// The arguments of kubectl with which the operator brings the running version back. It does
    /// that only for a lower version.
    fn rollback(&self) -> Option<String> {
        if !is_higher(self.order, self.question.chart_image?, self.live) {
            return None;
        }
        let target = quote(self.target.as_ref()?);
        Some(format!("release rollback {target} --to {} --wait", quote(&tag_of(self.live)?)))
    }

    fn set_image(&self) -> String {
        let ImageQuestion { kind, name, container, .. } = self.question;
        let workload = format!("{}/{name}", kind.to_lowercase());
        format!("set image {} {}", quote(&workload), quote(&format!("{container}={}", self.live)))
    }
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
    if replaced.is_empty() {
        let revision = describe_revision(record, settings);
        return format!("to go back, do not use `helm rollback`: upgrade with belay to {revision}");
    }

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
        let arguments = rollback.unwrap_or_else(|| image.set_image());
        commands
            .push(settings.cluster_flags.kubectl(format!("{arguments} -n {}", quote(namespace))));
    }
    commands.push(helm_rollback(record, settings));
    format!("to go back, run `{}`", commands.join(" && "))
}

/// Says who restores the lent images that accepted ones replace, if Helm undoes the upgrade. The
/// command writes as Helm, so that the operator does not take it for a person's choice.
pub fn how_to_restore(replaced: &[ReplacedImage<'_>], settings: &Settings) -> Option<String> {
    if replaced.is_empty() {
        return None;
    }

    let commands = replaced.iter().map(|image| {
        let namespace = quote(image.question.namespace);
        let arguments = format!("{} --field-manager={BORROWER} -n {namespace}", image.set_image());
        settings.cluster_flags.kubectl(arguments)
    });
    Some(format!(
        "if Helm undoes this upgrade, Belay's operator restores the version that runs now. If the \
         operator is down, or is 0.5.0 or older, then run `{}`",
        commands.collect::<Vec<_>>().join(" && ")
    ))
}

/// Says how to give Helm a revision without stripped fields, to which it can always return.
pub fn how_to_prepare(record: &Record, settings: &Settings) -> String {
    format!(
        "First upgrade once without this change: with Helm 4, belay and \
         `--post-renderer-args=--mode=preserve`, to {}. Then run this upgrade again",
        describe_revision(record, settings)
    )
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
