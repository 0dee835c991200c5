//! The diagnosis at the top of a target's page, and the remarks below it.

use belay_api::target::Gate;
use belay_engine::advice::{is_command, plugin_verb};

use super::{Badge, PageInputs};
use crate::{
    facts::{
        diagnosis::{CauseOrigin, Diagnosis, Severity},
        obstacle::Reverted,
    },
    print::Icon,
};

/// The diagnosis in words.
pub(super) struct DiagnosisText {
    pub(super) heading: Badge,
    pub(super) sentences: Vec<String>,
    pub(super) steps: Vec<NextStep>,
}

pub(super) struct NextStep {
    pub(super) text: String,
    pub(super) is_command: bool,
}

impl PageInputs<'_> {
    pub(super) fn diagnosis_text(&self, diagnosis: &Diagnosis) -> DiagnosisText {
        // This page already shows what `status` would.
        let steps = diagnosis.next_steps.iter().filter(|step| plugin_verb(step) != Some("status"));
        let steps = steps.map(|step| NextStep { text: step.clone(), is_command: is_command(step) });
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
            return DiagnosisText { heading, sentences: vec![state.sentence()], steps };
        };

        let icon = match cause.severity {
            Severity::Busy => Icon::Busy,
            Severity::Waiting => Icon::Idle,
            Severity::Unclear => Icon::Warn,
            Severity::Broken => Icon::Bad,
        };
        let heading = match &cause.origin {
            CauseOrigin::Candidate { tag, gate: Some(Gate::Approval) } => {
                Badge::new(Icon::Warn, format!("{tag} waits for an approval"))
            }
            CauseOrigin::Candidate { tag, .. } => {
                Badge::new(icon, format!("{tag}: {}", cause.reason))
            }
            CauseOrigin::Rollback => Badge::new(icon, "The last update was rolled back"),
            CauseOrigin::Hold => Badge::new(icon, "Updates are on hold"),
            _ => Badge::new(icon, &cause.reason),
        };

        let mut sentences = Vec::new();
        // The heading and the steps say all about an approval.
        if !matches!(cause.origin, CauseOrigin::Candidate { gate: Some(Gate::Approval), .. }) {
            sentences.push(cause.text());
        }
        if diagnosis.state.progressing.is_some() {
            sentences.push(self.view().describe_progress(self.options));
        } else {
            sentences.extend(cause.upcoming_action.clone());
        }

        // Leave out a sentence that is only the name of the reason.
        sentences.retain(|sentence| *sentence != cause.reason);
        DiagnosisText { heading, sentences, steps }
    }

    /// Returns the warnings and notes that the diagnosis at the top does not already show.
    pub(super) fn remarks(&self, diagnosis: &Diagnosis) -> Vec<Badge> {
        let snapshot = self.snapshot;
        let origin = diagnosis.cause.as_ref().map(|cause| &cause.origin);
        let reverted =
            snapshot.status().and_then(|status| Reverted::from_status(&snapshot.name, status));

        let mut warnings = Vec::new();
        if origin != Some(&CauseOrigin::Rollback) {
            warnings.extend(diagnosis.rollback_reason.clone());
        }
        warnings.extend(reverted.map(|reverted| reverted.line));
        warnings.extend(diagnosis.setup_faults().map(|problem| problem.message.clone()));
        warnings.extend(snapshot.left_behind.iter().map(ToString::to_string));
        warnings.extend(self.view().stale_note());

        let mut remarks: Vec<_> =
            warnings.into_iter().map(|text| Badge::new(Icon::Warn, text)).collect();
        for remark in &diagnosis.remarks {
            let icon = if remark.is_warning { Icon::Warn } else { Icon::Idle };
            remarks.push(Badge::new(icon, remark.sentence()));
        }
        remarks
    }
}
