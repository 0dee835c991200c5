//! Plans for a target whose namespace is not in `writeNamespaces`.
//!
//! It is treated as in the mode `observe`, but Belay writes only its own records. So it cannot even
//! end what it began while the namespace was listed, and tells a person how to do that.

use belay_api::{
    AnnotationPrefix,
    annotations::AnnotationKey,
    reasons::Rejection,
    target::{Note, PauseStatus},
};

use super::{
    Plan, Rollout, StageOutcome, Step,
    availability::stateful_set,
    common::analysis::Deployer,
    decide,
    findings::{Findings, Stall},
    pause, report,
    rollback::{policy::Readiness, status::RollbackEnd},
    target_view::Target,
};
use crate::{
    advice::in_namespace,
    history::{has_started, is_healthy, is_system, is_written_by_other, open_activation, tag},
    judge::KindFacts,
    observed::PauseKind,
    support::message::Message,
};

/// `why` names the value and the entry that it lacks.
pub(super) fn plan(target: &Target<'_>, why: &str, mut findings: Findings) -> Plan {
    decide::preview(target, &mut findings);
    findings.note(Note::NamespaceNotListed, Message { advice: how_to_leave(target), ..why.into() });
    if let Some(message) = describe_leftovers(target, why, &mut findings) {
        findings.stall(Stall::LeftUnfinished, message);
    }

    let step = reject_rollback(target, why, &mut findings).or_else(|| update_policy(target, why));
    let outcome = step.map_or(StageOutcome::Idle, StageOutcome::Write);
    report::report(target, &Rollout::default(), outcome, findings)
}

/// A person's Rollback would otherwise start whenever somebody lists the namespace.
fn reject_rollback(target: &Target<'_>, why: &str, findings: &mut Findings) -> Option<Step> {
    let mut pending = target.history.pending_rollbacks();
    let rollback = pending.find(|rollback| !has_started(rollback) && !is_system(rollback))?;
    let end = RollbackEnd::rejected(Rejection::NotAllowed).with_detail(why);
    Some(target.history.end_rollback(rollback, &end, findings))
}

/// Keeps a policy's status from promising a rollback.
fn update_policy(target: &Target<'_>, why: &str) -> Option<Step> {
    let steps = target.history.policy_steps(
        &target.observed.automation,
        Deployer::Belay(target.workload),
        |_| None,
        |_| Readiness::Unable(why.to_owned()),
    );
    steps.status
}

/// Advises handing the image back to Helm, if Belay has updated it.
fn how_to_leave(target: &Target<'_>) -> Option<String> {
    target.release_annotation()?;
    Some(format!(
        "until then, an old image that Helm puts back stays; to hand the image over to Helm, write \
         the running version into your values, and run `{}`",
        target.plugin_command("leave")
    ))
}

/// Describes all that is left, with the command for the first of it.
fn describe_leftovers(target: &Target<'_>, why: &str, findings: &mut Findings) -> Option<Message> {
    let stuck = left_stuck_pods(target, findings);
    let rollout = if stuck.is_none() { left_rollout(target) } else { None };
    let leftovers: Vec<_> = [stuck, left_pause(target), rollout].into_iter().flatten().collect();
    let command = leftovers.first()?.command.clone();
    let causes: Vec<_> = leftovers.into_iter().map(|leftover| leftover.cause).collect();
    Some(Message { cause: format!("{}; {why}", causes.join("; ")), advice: None, command })
}

fn left_stuck_pods(target: &Target<'_>, findings: &mut Findings) -> Option<Message> {
    let facts = &target.workload.rollout;
    let is_stateful_set = matches!(facts.kind, KindFacts::StatefulSet(_));
    if !is_stateful_set || !facts.is_unfinished() || !target.has_history() {
        return None;
    }

    findings.watch_pods();
    stateful_set::describe_stuck_pods(target, findings)
}

fn left_pause(target: &Target<'_>) -> Option<Message> {
    let keep_stored = false;
    let pause = pause::status(target, keep_stored)?;
    let command =
        command_to_end_pause(&pause, &target.observed.namespace, &target.operator.prefix)?;
    let cause = format!("the ScaledObject {} is still paused", pause.scaled_object);
    Some(Message::with_command(cause, command))
}

/// The command with which a person ends one of Belay's pauses.
pub fn command_to_end_pause(
    pause: &PauseStatus,
    namespace: &str,
    prefix: &AnnotationPrefix,
) -> Option<String> {
    Some(format!(
        "kubectl annotate scaledobject {} {}- {}- {}-",
        in_namespace(&pause.scaled_object, Some(namespace)),
        PauseKind::from_mode(pause.mode.known()?)?.key(),
        prefix.key(AnnotationKey::PauseOwner),
        prefix.key(AnnotationKey::PauseExpires),
    ))
}

/// A rollout that succeeds ends by itself, and so does this message.
fn left_rollout(target: &Target<'_>) -> Option<Message> {
    let active = target.active.filter(|active| !is_written_by_other(active))?;
    let has_succeeded = open_activation(active).is_some() && is_healthy(active);
    if has_succeeded || !target.owns_images() || !target.workload.rollout.is_unfinished() {
        return None;
    }

    // Undoing a rollback would bring back the version that has failed.
    let (remedy, verb) = match target.history.rollback_to(active) {
        Some(_) => ("Kubernetes goes on with it", "status"),
        None => ("if its pods fail, undo it", "undo"),
    };
    let workload = format!("{}/{}", target.workload.kind.to_lowercase(), target.workload.name);
    Some(Message::with_command(
        format!("the rollout of {} is unfinished, and nobody judges it; {remedy}", tag(active)),
        format!("kubectl rollout {verb} {workload} -n {}", target.observed.namespace),
    ))
}
