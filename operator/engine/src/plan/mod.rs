//! Plans one reconcile of a target: at most one step, the status, and when to reconcile again.
//!
//! [`plan`] does no I/O and cannot fail. A step carries the uid and resourceVersion that it was
//! decided from, so the API server rejects a stale one.
//!
//! Belay stores every intent before it acts. It creates a Release before it applies the image,
//! counts an attempt before it makes it, and records that a tool reverted the image before it
//! repairs that. After a crash, the stored objects therefore lead to the same plan.

mod admit;
mod approval;
mod availability;
mod common;
mod decide;
mod deploy;
mod failure_log;
mod findings;
mod foresee;
mod group;
mod healthy_template;
mod hold_log;
mod maintain;
mod migration;
mod new_release;
mod outage;
mod output;
mod pause;
mod pipeline;
mod prepare;
mod read_only;
mod record;
mod report;
mod retention;
mod saved_file;
mod saved_settings;
mod source;
mod stateful_set;
mod step;
mod target_view;
mod way_back;

use std::ops::ControlFlow::{Break, Continue};

use belay_api::annotations::Mode;
use jiff::Timestamp;

pub(crate) use self::healthy_template::with_described_change;
pub use self::{
    admit::unfollow,
    common::{
        analysis::pipeline_label,
        backup::{drop_saved_status, refuse_saved_status},
    },
    deploy::Choice,
    findings::ClosedGate,
    foresee::{
        DeployForecast, HelmForecast, RollbackForecast, UpdateForecast, foresee_block,
        foresee_deploy, foresee_helm_deploy, foresee_next_update, foresee_rollback, foresee_update,
        why_request_is_closed,
    },
    output::{Lookup, Plan, PlannedEvent, SharedLimitDemand, Slot, StatusMessages},
    pause::end_unfollowed_claim,
    pipeline::{foresee_pipeline_rollback, is_from_pipeline, plan_pipeline},
    read_only::command_to_end_pause,
    step::{PauseIntent, RecordKind, Step},
    target_view::NoTarget,
};
use self::{
    availability::Assessment,
    findings::{Findings, Stall},
    output::{PodHealth, Rollout, StageOutcome},
    source::rebuild,
    target_view::Target,
};
pub use crate::{
    history::analysis_failure,
    intent::{ApplyReason, IntendedImage, Intent, Precondition},
};
use crate::{observed::Observed, settings::Settings, time::whole_second};

/// Decides what to do about one target at `now`.
pub fn plan(observed: &Observed, settings: &Settings, now: Timestamp) -> Plan {
    let plan = plan_target(observed, settings, now);
    // A log may hold secrets, so no other write that can wait comes before its deletion.
    match failure_log::delete(observed, settings) {
        Some(step) if plan.step.is_none() => Plan { idle_step: Some(step), ..plan },
        _ => plan,
    }
}

fn plan_target(observed: &Observed, settings: &Settings, now: Timestamp) -> Plan {
    let mut target = match admit::admit(observed, settings, whole_second(now)) {
        Continue(target) => target,
        Break(plan) => return plan,
    };

    // If the fixed tag points to a rebuild of a known image, all stages treat it as that image.
    let rebuild = rebuild::find(&target);
    target.rebuild = rebuild.as_ref();

    // An outage must get its all-clear even if none of the stages may run any more.
    let mut findings = Findings::default();
    let assessment = availability::assess(&target, &mut findings);
    if let Some(plan) = outage::note_first(&target, &assessment.availability) {
        return plan;
    }
    outage::note(&assessment.availability, &mut findings);
    if let Some(step) = record::record_recovery(&target, &assessment.availability) {
        return report::report(&target, &Rollout::default(), StageOutcome::Write(step), findings);
    }

    if let Some(why) = target.why_read_only() {
        return read_only::plan(&target, &why, findings);
    }

    let (rollout, outcome) = run_stages(&target, &assessment, &mut findings);
    let outcome = match outcome {
        StageOutcome::Idle => pause::drop_unused(&target, &rollout, &mut findings),
        outcome => outcome,
    };
    let delete_pod = stateful_set::check(&target, &rollout, &mut findings);
    let save_template = healthy_template::save(&target, &rollout, &mut findings);

    let plan = report::report(&target, &rollout, outcome, findings);
    let plan = failure_log::read(&target, &rollout, plan);
    // An idle step is a write that can wait, and is made only if there is no other write. Without a
    // status, the plan is still waiting for a lookup, or rests on an inexact count of the other
    // targets' rollouts and failures.
    if plan.step.is_some() || plan.status.is_none() {
        return plan;
    }

    // A copy of a status waits until the target has its turn. The template must not wait behind it,
    // because whichever template is there when it is first saved counts as the healthy one.
    let yields_to_template =
        save_template.is_some() && matches!(plan.idle_step, Some(Step::SaveStatus { .. }));

    // These are idle steps, so that their failure delays neither the status nor a Rollback.
    let idle_step = delete_pod
        .or_else(|| deploy::end_earlier_hold(&target))
        .or_else(|| update_annotations(&target, &plan))
        .or(plan.idle_step.filter(|_| !yields_to_template))
        .or_else(|| hold_log::next_write(&target))
        .or(save_template)
        .or_else(|| saved_file::next_write(&target));
    Plan { idle_step, ..plan }
}

/// The next write that brings Belay's copies of the workload's settings up to date.
fn update_annotations(target: &Target<'_>, plan: &Plan) -> Option<Step> {
    // The times at which tags were first seen are stored first. Otherwise, while the API server
    // refuses to annotate the workload, no new tag would start to age towards `min-age`.
    if matches!(plan.idle_step, Some(Step::RecordSightings { .. })) {
        return None;
    }

    let save = target.saved_settings.save(target.active_or_last());
    save.or_else(|| admit::forget_lost_copies(target))
}

/// Runs `record`, `decide`, `prepare` and `maintain`, until one of them asks for a write. Returns
/// the state of the active Release as `record` has found it, and how the last stage ended.
fn run_stages(
    target: &Target<'_>,
    assessment: &Assessment,
    findings: &mut Findings,
) -> (Rollout, StageOutcome) {
    if let Some(message) = admit::describe_shared_scaled_object(target) {
        findings.stall(Stall::ScaledObjectShared, message);
        return (Rollout::default(), StageOutcome::Idle);
    }
    if target.settings.mode == Mode::Observe {
        decide::preview(target, findings);
        return (Rollout::default(), StageOutcome::Idle);
    }

    // This reads the pods, so it comes before `record`, whose verdict ends the watch of the pods.
    if let Some(step) = way_back::record(target, findings) {
        return (Rollout::default(), StageOutcome::Write(step));
    }
    let (rollout, step) = record::record(target, assessment, findings);
    if let Some(step) = step {
        return (rollout, StageOutcome::Write(step));
    }

    let decision = decide::decide(target, &rollout, findings);
    let upcoming_releases = decision.release_names(target);
    let outcome = match prepare::prepare(target, decision, findings) {
        StageOutcome::Idle => maintain::maintain(target, &rollout, &upcoming_releases, findings),
        outcome => outcome,
    };
    (rollout, outcome)
}
