//! The diagnosis at the top of a target's page, and the remarks below it.

use belay_api::target::Gate;

use super::{Badge, PageInputs};
use crate::{
    facts::{
        chain::NO_POD_IS_READY,
        diagnosis::{Cause, CauseOrigin, Diagnosis, Severity},
    },
    print::Icon,
    verbs::dashboard::words::{describe_gate, describe_progress, describe_state, sentence},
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
    pub(super) fn diagnosis_text(&self, diagnosis: &Diagnosis) -> DiagnosisText {
        // This page already shows what `status` would.
        let steps = diagnosis.next_steps.iter().filter(|step| !step.suggestion.shows_status());
        let steps = steps.map(|step| StepText {
            text: step.text.clone(),
            is_command: step.suggestion.is_command(),
        });
        let steps = steps.collect();

        if self.snapshot.outage().is_some() {
            let heading = Badge::new(Icon::Warn, "The state is unknown");
            let sentence =
                format!("When an operator last ran, it was {}.", diagnosis.state.reason_text);
            return DiagnosisText { heading, sentences: vec![sentence], steps };
        }
        let Some(cause) = &diagnosis.cause else {
            let state = &diagnosis.state;
            let heading =
                if state.is_ready() { "Nothing needs a person" } else { &state.reason_text };
            let heading = Badge::new(state.icon(), heading);
            return DiagnosisText {
                heading,
                sentences: vec![sentence(&describe_state(state))],
                steps,
            };
        };

        let asks_for_approval =
            matches!(cause.origin, CauseOrigin::Candidate { gate: Some(Gate::Approval), .. });
        let icon = if asks_for_approval { Icon::Warn } else { cause.severity.icon() };
        let heading = Badge::new(icon, heading(cause, diagnosis));

        let mut sentences = Vec::new();
        if diagnosis.has_no_ready_pod {
            sentences.push(NO_POD_IS_READY.to_owned());
        }
        // The heading and the steps say all about an approval.
        if !asks_for_approval {
            sentences.push(sentence(&cause.message));
        }
        sentences.extend(cause.upcoming_action.clone());
        DiagnosisText { heading, sentences, steps }
    }

    /// Returns the warnings and notes that the diagnosis at the top does not already show.
    pub(super) fn remarks(&self, diagnosis: &Diagnosis) -> Vec<Badge> {
        let snapshot = self.snapshot;
        let origin = diagnosis.cause.as_ref().map(|cause| &cause.origin);

        let mut warnings = Vec::new();
        if origin != Some(&CauseOrigin::Rollback) {
            warnings.extend(diagnosis.rollback_reason.clone());
        }
        if !matches!(origin, Some(CauseOrigin::Selection | CauseOrigin::Stall)) {
            let unclear = diagnosis.stuck_release.iter().filter(|stuck| stuck.gated.is_none());
            warnings.extend(unclear.map(|stuck| stuck.line.clone()));
        }
        let message = diagnosis.cause.as_ref().map_or("", |cause| &cause.message);
        warnings.extend(diagnosis.pods.fault_missing_from(message));
        warnings.extend(diagnosis.doubt_about_block.clone());
        warnings.extend(self.view.reverted().map(|reverted| reverted.line));
        warnings.extend(diagnosis.setup_faults().map(|problem| problem.message.clone()));
        warnings.extend(snapshot.left_behind.iter().map(ToString::to_string));
        warnings.extend(self.view.stale_note());

        let mut remarks: Vec<_> =
            warnings.into_iter().map(|text| Badge::new(Icon::Warn, text)).collect();
        for remark in &diagnosis.remarks {
            let icon = if remark.is_warning { Icon::Warn } else { Icon::Idle };
            remarks.push(Badge::new(icon, sentence(&remark.message)));
        }
        remarks
    }
}

fn heading(cause: &Cause, diagnosis: &Diagnosis) -> String {
    let text = match &cause.origin {
        CauseOrigin::Candidate { tag, gate } => return format!("{tag} {}", describe_gate(*gate)),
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
