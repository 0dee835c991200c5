//! The diagnosis at the top of a target's page, and the remarks below it.

use belay_api::target::{Gate, Note};

use super::{Badge, PageInputs};
use crate::{
    facts::{
        chain::NO_POD_IS_READY,
        diagnosis::{Cause, CauseOrigin, Diagnosis, Severity},
        state::{
            Assessment, FailingMember, State,
            words::{describe_conditions, describe_progress, phrase_of},
        },
    },
    print::Icon,
    verbs::dashboard::words::sentence,
};

/// The diagnosis in words.
pub(super) struct DiagnosisText {
    pub(super) heading: Badge,
    pub(super) sentences: Vec<String>,
    pub(super) steps: Vec<StepText>,
}

pub(super) struct StepText {
    pub(super) text: String,
    pub(super) is_command: bool,
}

impl PageInputs<'_> {
    pub(super) fn diagnosis_text(
        &self,
        diagnosis: &Diagnosis,
        assessment: &Assessment,
    ) -> DiagnosisText {
        // This page already shows what `status` would.
        let steps = diagnosis.next_steps.iter().filter(|step| !step.suggestion.shows_status());
        let steps = steps.map(|step| StepText {
            text: step.text.clone(),
            is_command: step.suggestion.is_command(),
        });
        let steps = steps.collect();

        let state = assessment.state;
        // A target that is well must not say that nobody is needed while its group fails.
        if state == State::Ready
            && let Some(member) = FailingMember::find(self.snapshot, state, self.options.now)
        {
            let heading = Badge::new(Icon::Bad, member.headline());
            let sentences = vec![sentence(&member.assessment.line)];
            return DiagnosisText { heading, sentences, steps };
        }

        let mut sentences = Vec::new();
        if diagnosis.has_no_ready_pod {
            sentences.push(NO_POD_IS_READY.to_owned());
        }

        let cause = self.shown_cause(diagnosis, state);
        let heading = if let Some(cause) = cause.filter(|cause| explains(cause, state)) {
            heading(cause, diagnosis)
        } else {
            // The cause's own message often quotes the pod with which the line begins.
            let line = self.describe_state(diagnosis, assessment);
            let start = line.split("; ").next().unwrap_or_default();
            if cause.is_none_or(|cause| !cause.message.contains(start)) {
                sentences.push(sentence(&line));
            }
            heading_of_state(state).to_owned()
        };
        // The heading and the steps say all about an approval.
        if let Some(cause) = cause
            && !matches!(cause.origin, CauseOrigin::Candidate { gate: Some(Gate::Approval), .. })
        {
            let message = sentence(&cause.message);
            if !sentences.iter().any(|said| said.to_lowercase().contains(&message.to_lowercase())) {
                sentences.push(message);
            }
            sentences.extend(cause.upcoming_action.clone());
        }
        DiagnosisText { heading: Badge::new(state.icon(), heading), sentences, steps }
    }

    /// The cause, unless it is out of date, or only about a pod that the workload does not need.
    fn shown_cause<'d>(&self, diagnosis: &'d Diagnosis, state: State) -> Option<&'d Cause> {
        let is_shown = state != State::Ready && self.snapshot.outage().is_none();
        diagnosis.cause.as_ref().filter(|_| is_shown)
    }

    fn describe_state(&self, diagnosis: &Diagnosis, assessment: &Assessment) -> String {
        let line = &assessment.line;
        if self.snapshot.outage().is_some() {
            return format!(
                "{line}. When it last ran, the target was {}.",
                diagnosis.state.reason_text
            );
        }
        if line.is_empty() { describe_conditions(&diagnosis.state) } else { line.clone() }
    }

    /// Returns the warnings and notes that the diagnosis at the top does not already show.
    pub(super) fn remarks(&self, diagnosis: &Diagnosis, assessment: &Assessment) -> Vec<Badge> {
        let snapshot = self.snapshot;
        let cause = self.shown_cause(diagnosis, assessment.state);
        let origin = cause.map(|cause| &cause.origin);

        let mut warnings = Vec::new();
        if origin != Some(&CauseOrigin::Rollback) {
            warnings.extend(diagnosis.rollback_reason.clone());
        }
        if !matches!(origin, Some(CauseOrigin::Selection | CauseOrigin::Stall)) {
            let unclear = diagnosis.stuck_release.iter().filter(|stuck| stuck.gated.is_none());
            warnings.extend(unclear.map(|stuck| stuck.line.clone()));
        }
        let said = format!("{} {}", cause.map_or("", |cause| &cause.message), assessment.line);
        warnings.extend(diagnosis.pods.fault_missing_from(&said));
        warnings.extend(diagnosis.doubt_about_block.clone());
        warnings.extend(self.view.reverted().map(|reverted| reverted.line));
        warnings.extend(diagnosis.setup_faults().map(|problem| problem.message.clone()));
        warnings.extend(snapshot.left_behind.iter().map(ToString::to_string));
        warnings.extend(self.view.stale_note());

        let member = FailingMember::find(snapshot, assessment.state, self.options.now);
        let mut remarks = Vec::new();
        if let Some(member) = &member
            && assessment.state != State::Ready
        {
            remarks.push(Badge::new(Icon::Bad, member.to_string()));
        }
        remarks.extend(warnings.into_iter().map(|text| Badge::new(Icon::Warn, text)));
        for remark in &diagnosis.remarks {
            if remark.note == Some(Note::MemberFails) && member.is_some() {
                continue;
            }
            let icon = if remark.is_warning { Icon::Warn } else { Icon::Idle };
            remarks.push(Badge::new(icon, sentence(&remark.message)));
        }
        remarks
    }
}

/// Whether the cause is what gives the target its state. A hold, for example, does not explain why
/// pods are missing.
fn explains(cause: &Cause, state: State) -> bool {
    match cause.origin {
        CauseOrigin::Pod | CauseOrigin::State => true,
        CauseOrigin::Stall => state == State::Stalled,
        CauseOrigin::Rollback => state == State::RolledBack,
        _ if state.is_about_pods() => false,
        _ => {
            state != State::NeedsAttention
                || matches!(cause.severity, Severity::Broken | Severity::Unclear)
        }
    }
}

fn heading_of_state(state: State) -> &'static str {
    match state {
        State::Outage => "The workload has an outage",
        State::Failing => "Pods are failing",
        State::PodsMissing => "Pods are missing",
        State::Unknown => "The state is unknown",
        State::Ready => "Nothing needs a person",
        _ => state.label(),
    }
}

fn heading(cause: &Cause, diagnosis: &Diagnosis) -> String {
    let text = match &cause.origin {
        CauseOrigin::Candidate { tag, gate } => return format!("{tag} {}", phrase_of(*gate)),
        CauseOrigin::Progress => return sentence(&describe_progress(cause.reason.parse().ok())),
        CauseOrigin::Stall => "Updates have stopped",
        CauseOrigin::StartingPods => "The pods are not available yet",
        CauseOrigin::State if cause.severity == Severity::Broken => "The workload is failing",
        CauseOrigin::State => "The state is unknown",
        CauseOrigin::Pod if diagnosis.pods.are_missing() => "Pods are missing",
        CauseOrigin::Pod => "A pod is failing",
        CauseOrigin::Hold => "Updates are on hold",
        CauseOrigin::Rollback => "The last update was rolled back",
        CauseOrigin::Selection => "The next version is unclear",
        CauseOrigin::Observing => "Belay only observes this workload",
    };
    text.to_owned()
}
