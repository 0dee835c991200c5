//! Checks who owns a followed image.
//!
//! The operator takes an image from some field managers, such as Helm, but not from a person or a
//! GitOps controller. Users should learn that before an update stalls on it.

use belay_api::{NextStep, annotations::AnnotationKey};
use belay_engine::annotations::{DeploymentTools, is_gitops, is_helm, is_kubectl};
use belay_ownership::{BEFORE_FIRST_APPLY, FieldPath, Identity, Operation, Ownership};
use belay_plugin_core::facts::{
    live::{LiveContainer, LiveWorkload},
    setup::operator_of,
};
use belay_render_rules::loan::Loan;
use kube::{ResourceExt as _, api::DynamicObject};

use super::{
    check::Check,
    finding::{Finding, Level},
    target_inputs::{TargetInputs, USE_POST_RENDERER},
};

/// Checks whether the image's owners will conflict with the operator's next update.
pub(super) fn check_owners(
    target: &TargetInputs<'_>,
    live: &LiveWorkload,
    container: &LiveContainer,
) -> Option<Finding> {
    // The owners are then unknown, which another check reports.
    if !live.has_managed_fields {
        return None;
    }

    let field = format!("{}.image", container.name);
    let operator = live.operator_manager.as_str();
    let others: Vec<_> =
        container.owners.iter().filter(|owner| owner.manager() != operator).collect();

    if let Some(gitops) = others.iter().find(|owner| is_gitops(owner.manager())) {
        let message = format!("{} owns {field}, so Belay does not update it", gitops.manager());
        let finding = target.finding(Check::GitOps, Level::Error, message);
        return Some(finding.with_fix(target.snapshot.command(NextStep::Why)));
    }

    if let Some(owner) = others.iter().find(|owner| !may_take_from(target, live, container, owner))
    {
        let manager = owner.manager();
        let mut message = format!("{manager} owns {field}, so Belay will not update it");
        let mut level = Level::Error;
        // The values of the operator's chart may be unknown. `migrateFrom` is for the manager of a
        // previous operator, so the doubt does not extend to kubectl.
        if operator_of(target.snapshot).is_none() && !is_kubectl(manager) {
            message += ", unless the operator's migrateFrom names that manager";
            level = Level::Warning;
        }
        return Some(
            target
                .finding(Check::Owner, level, message)
                .with_fix(target.snapshot.command(NextStep::Adopt)),
        );
    }

    let owners = container.managers().join(", ");
    let message = if container.is_lent {
        format!(
            "Helm owns {field} for now, so that Helm can undo its last upgrade; the next update or \
             upgrade returns it to {operator}"
        )
    } else if !others.is_empty() {
        format!("{field} is owned by {owners}, and the next update takes it over")
    } else if owners.is_empty() {
        format!("nobody owns {field}, so the next update has no conflict")
    } else {
        format!("{field} is owned by {owners}, so the next update has no conflict")
    };
    Some(target.finding(Check::Owner, Level::Ok, message))
}

/// Whether the operator takes the image from this owner at the next update.
fn may_take_from(
    target: &TargetInputs<'_>,
    live: &LiveWorkload,
    container: &LiveContainer,
    owner: &Identity,
) -> bool {
    let setting = |key| live.annotation(target.prefix, key).unwrap_or_default();
    let take_over = setting(AnnotationKey::TakeOver).split(',');
    let take_over: Vec<_> = take_over.map(|manager| manager.trim().to_owned()).collect();
    let migrate_from =
        operator_of(target.snapshot).and_then(|operator| operator.values.migrate_from);
    let tools = DeploymentTools { migrate_from: migrate_from.as_deref(), take_over: &take_over };

    // The API server gives every field to `before-first-apply` after `managedFields` were cleared,
    // so that manager stands for nobody's choice of an image.
    let manager = owner.manager();
    if tools.may_take_image_from(manager, owner.operation() == Operation::Apply)
        || manager == BEFORE_FIRST_APPLY
    {
        return true;
    }

    // With `adopt`, a person lets Belay overwrite exactly this image of this manager.
    setting(AnnotationKey::Adopt) == format!("{manager}={}", container.image)
}

/// Detects that another manager took the image: the operator's entry owns the container, but not
/// its image, and has not lent that to Helm either.
pub(super) fn check_overwritten(
    target: &TargetInputs<'_>,
    live: &LiveWorkload,
    workload: &DynamicObject,
    container: &LiveContainer,
) -> Option<Finding> {
    let ownership = Ownership::decode(workload.managed_fields());
    let container_path = live.workload_kind().container_path(&container.name);
    let image_path = live.workload_kind().image_path(&container.name);
    let is_lost = has_applied(&ownership, &live.operator_manager, &container_path)
        && !has_applied(&ownership, &live.operator_manager, &image_path)
        && Loan::find(&ownership, &image_path, &container.image).is_none();
    if !is_lost {
        return None;
    }

    let owners = container.managers();
    let writer = if owners.is_empty() { "somebody".to_owned() } else { owners.join(", ") };
    let message =
        format!("{writer} has overwritten {}.image, now {}", container.name, container.image);
    let fix = if owners.iter().any(|manager| is_helm(manager)) {
        USE_POST_RENDERER.to_owned()
    } else {
        target.snapshot.command(NextStep::Why)
    };
    Some(target.finding(Check::Overwritten, Level::Warning, message).with_fix(fix))
}

/// Whether `manager` owns the field through server-side apply.
fn has_applied(ownership: &Ownership, manager: &str, path: &FieldPath) -> bool {
    ownership.at(path).owners.iter().any(|owner| {
        owner.entry.manager() == manager && owner.entry.operation() == Operation::Apply
    })
}
