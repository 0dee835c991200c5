//! The words for a later rollback, and for the ways back where a plain one would fail.

use belay_api::shell::quote;
use belay_workload::loan::BORROWER;

use super::{WayOut, Wording, name_few, way::save_versions};
use crate::problem::{HelmRelease, ImageReturn, Revision, RollbackHarm, RollbackWay, SetImage};

impl RollbackHarm {
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Unknown => "whether a rollback of this upgrade would work is unknown".to_owned(),
            Self::Unchecked => {
                "belay could not check whether a rollback would work, as this account lacks a \
                 permission"
                    .to_owned()
            }
            Self::FirstStrip => {
                "this revision lacks the fields that belay strips, so a rollback to it fails with \
                 --force-replace or with Helm 3"
                    .to_owned()
            }
            Self::StillPreserving => {
                "belay goes on writing running images into Helm's revisions, so undoing an upgrade \
                 may briefly start an older one"
                    .to_owned()
            }
            Self::EarlyHook { hook } => format!(
                "{hook} runs before a rollback, and if it deletes an object, Helm cannot create \
                 that again"
            ),
            Self::DeletedByHook => {
                "it is gone after a failed upgrade, and is created again".to_owned()
            }

            Self::MayFail { revision } => format!("a rollback to revision {revision} may fail"),
            Self::LosesCount { revision, live, is_certain } => {
                let verb = if *is_certain { "would" } else { "may" };
                let now = live.map(|count| format!(", from {count} now")).unwrap_or_default();
                format!(
                    "a rollback to revision {revision} {verb} leave it with 1 replica{now}, as \
                     belay stripped the count"
                )
            }
            Self::OperatorRestores => {
                "if Helm undoes this upgrade, Belay's operator restores the version that runs now"
                    .to_owned()
            }
            Self::KeptWorkloads { workloads } => format!(
                "helm.sh/resource-policy=keep leaves {} running, without the ConfigMaps that Helm \
                 removes",
                name_few(workloads)
            ),
            Self::FieldsStay => {
                "Helm will fail, because a field that the chart drops stays, and does not fit its \
                 new fields"
                    .to_owned()
            }

            Self::StaleCount { revision, stored, live } => format!(
                "a rollback to revision {revision} would conflict on the replicas, and force sets \
                 them to {stored}, from {live} now"
            ),
            Self::StaleFields { revision, paths } => {
                let paths: Vec<_> = paths.iter().map(ToString::to_string).collect();
                format!("a rollback to revision {revision} would conflict on {}", name_few(&paths))
            }
            Self::AutomaticRollbackStops => {
                "that conflict would stop Helm's automatic rollback, and leave the new values live"
                    .to_owned()
            }
            Self::OutdatedImage { revision } => format!(
                "revision {revision} has an older image than the running one, so a plain \
                 `helm rollback` would fail"
            ),
            Self::AutomaticConflict { revision } => format!(
                "Helm's automatic rollback to revision {revision} would fail on the image, and \
                 leave the new values live"
            ),
            Self::AutomaticReset { revision } => format!(
                "Helm's automatic rollback to revision {revision} would reset the running image, \
                 or fail on it"
            ),
            Self::AutomaticRefusal { revision } => format!(
                "an admission policy would refuse the image in Helm's automatic rollback to \
                 revision {revision}"
            ),
        }
    }
}

impl Wording<'_> {
    pub(super) fn describe_rollback_way(self, way: &RollbackWay) -> Vec<WayOut> {
        let line = match way {
            RollbackWay::RollBack { first, to } => {
                let mut commands = self.return_images(first);
                commands.push(self.helm_rollback(to));
                WayOut::command("to go back, run", commands.join(" && "))
            }
            RollbackWay::Upgrade { first, to } => return self.go_back_by_upgrade(first, to),
            RollbackWay::UndoByForce { to } => {
                WayOut::command("if you need to undo this upgrade, run", self.helm_rollback(to))
            }
            RollbackWay::RestoreByHand { images } => return self.restore_by_hand(images),
            RollbackWay::UpgradeToValues => WayOut::advice(
                "in those cases, and after a forced rollback to an older revision, upgrade to its \
                 values instead",
            ),
            RollbackWay::Preserve => WayOut::command(
                "to keep those fields in each revision, add",
                self.option("--mode=preserve"),
            ),
            RollbackWay::PreserveForHook { hook } => WayOut::command(
                format!("if {hook} deletes objects, add to every upgrade"),
                self.option("--mode=preserve"),
            ),
            RollbackWay::StripOnce => self.run_once_with("to end that", "--mode=strip"),
            RollbackWay::ForceAutomaticRollback => WayOut::command(
                "unless its writeNamespaces leaves this namespace out, the operator puts the image \
                 right, so add",
                "--force-conflicts",
            ),
            RollbackWay::LeaveOutAutomaticRollback => {
                WayOut::advice("make this upgrade without --rollback-on-failure (--atomic)")
            }
            RollbackWay::DeleteAfterUpgrade { workloads } => WayOut::command(
                "as soon as the upgrade has succeeded, run",
                self.kubectl_for_each(workloads, "delete", ""),
            ),
            RollbackWay::RemoveFields { paths, namespace, object, patch } => {
                let paths: Vec<_> = paths.iter().map(ToString::to_string).collect();
                WayOut::command(
                    format!("to remove {}, run this, and upgrade again", paths.join(" and ")),
                    self.patch(object, namespace, "json", patch),
                )
            }
        };
        vec![line]
    }

    fn go_back_by_upgrade(self, first: &[ImageReturn], to: &Revision) -> Vec<WayOut> {
        let mut start = "to go back, do not use `helm rollback`, but";
        let mut lines = Vec::new();
        if !first.is_empty() {
            let commands = self.return_images(first).join(" && ");
            lines.push(WayOut::command(format!("{start} first run"), commands));
            start = "then";
        }

        lines.push(WayOut::command(
            format!("{start} upgrade with belay to the chart {} and the values from", to.chart),
            self.get_values(to),
        ));
        // The old values alone may lower the chart's tag from the running one, which is refused.
        if self.settings.is_any_followed {
            let HelmRelease { name, namespace } = &to.release;
            lines.push(WayOut::command(
                "after those values, add -f versions.yaml from",
                save_versions(name, namespace, self.settings),
            ));
        }
        lines
    }

    /// The commands write as Helm, so that the operator does not take them for a person's choice.
    fn restore_by_hand(self, images: &[SetImage]) -> Vec<WayOut> {
        let as_helm = format!(" --field-manager={BORROWER}");
        let commands: Vec<_> = images.iter().map(|image| self.set_image(image, &as_helm)).collect();

        let mut lines = Vec::new();
        if !commands.is_empty() {
            lines.push(WayOut::command(
                "if the operator is down, or its writeNamespaces leaves this namespace out, then \
                 run",
                commands.join(" && "),
            ));
        }
        lines.push(WayOut::advice(
            "if Helm's rollback fails at a Deployment's progress deadline, the version still \
             returns, so do not roll back again",
        ));
        lines
            .push(WayOut::advice("to avoid that error, give Helm a --timeout below that deadline"));
        lines
    }

    fn return_images(self, images: &[ImageReturn]) -> Vec<String> {
        let commands = images.iter().map(|image| match image {
            ImageReturn::ByOperator { namespace, target, tag } => {
                let to =
                    tag.as_ref().map(|tag| format!(" --to {}", quote(tag))).unwrap_or_default();
                self.kubectl(&format!("release rollback {}{to} --wait", quote(target)), namespace)
            }
            ImageReturn::ByHand(image) => self.set_image(image, ""),
        });
        commands.collect()
    }

    fn set_image(self, image: &SetImage, options: &str) -> String {
        let SetImage { namespace, workload, container, image } = image;
        let assignment = format!("{container}={image}");
        let arguments = format!("set image {} {}{options}", quote(workload), quote(&assignment));
        self.kubectl(&arguments, namespace)
    }

    fn helm_rollback(self, Revision { release, number, .. }: &Revision) -> String {
        let (name, namespace) = (quote(&release.name), quote(&release.namespace));
        let arguments = format!("rollback {name} {number} -n {namespace}");
        format!("{} --force-conflicts", self.settings.cluster_flags.helm(arguments))
    }

    pub(super) fn get_values(self, Revision { release, number, .. }: &Revision) -> String {
        let (name, namespace) = (quote(&release.name), quote(&release.namespace));
        let arguments = format!("get values {name} -n {namespace} --revision {number} -o yaml");
        self.settings.cluster_flags.helm(arguments)
    }
}
