//! The lines of `status` that present the diagnosis: the cause, the next steps, and notes.

use belay_api::{
    NextStep,
    target::{Gate, Note, UpdateStep},
};
use belay_engine::advice::Suggestion;

use super::view::TargetView;
use crate::{
    facts::{
        age,
        arrival::{UNTRIED, has_only_cron_jobs},
        diagnosis::{Cause, CauseOrigin, Diagnosis, Severity},
        obstacle::{next_try, outside_range, versions_at_gates, why_read_only},
        short_tag::describe_missed_patches,
    },
    print::{Line, Paint},
    verbs::display::{DisplayOptions, field, unknown_value},
};

/// The most next steps that `status` shows. `why` shows them all.
const MAX_NEXT_STEPS: usize = 3;

/// What separates two commands on one line.
const COMMAND_GAP: &str = "        ";

impl TargetView<'_> {
    pub(super) fn diagnosis(&self, options: &DisplayOptions) -> Diagnosis {
        Diagnosis::new(self.snapshot, &self.prefix, options.now)
    }

    /// The text of the line with the cause, if the page has that line.
    pub(super) fn shown_cause(&self, diagnosis: &Diagnosis) -> Option<String> {
        diagnosis.cause.as_ref().filter(|cause| self.cause_label(cause).is_some()).map(Cause::text)
    }

    pub(super) fn advice_lines(
        &self,
        diagnosis: &Diagnosis,
        options: &DisplayOptions,
    ) -> Vec<Line> {
        let mut lines = Vec::new();
        if let Some(cause) = &diagnosis.cause
            && let Some(label) = self.cause_label(cause)
        {
            lines.extend(optional_field(label, &cause.text()));
        }
        for problem in diagnosis.setup_faults() {
            lines.extend(optional_field("Setup", &problem.message));
        }
        for text in self.describe_newer_versions(diagnosis) {
            lines.extend(optional_field("Newer", &text));
        }
        if let Some(stuck) = diagnosis.stuck_release.as_ref().and_then(|stuck| stuck.gated.as_ref())
            && let Some(time) = next_try(&self.status, &stuck.tag)
        {
            lines.push(field("Next try", format!("in {}", age::format_between(options.now, time))));
        }

        // The first lines of the page have said what to do about an operator that is down.
        if self.snapshot.outage().is_none() {
            lines.extend(self.step_lines(diagnosis));
        }
        lines
    }

    fn step_lines(&self, diagnosis: &Diagnosis) -> Vec<Line> {
        // Do not suggest the command that the user has just run.
        let steps = diagnosis.next_steps.iter().filter(|step| !step.suggestion.shows_status());
        let steps: Vec<_> = steps.collect();

        // The steps that correct a setup work only together, and so do a condition and its step.
        let is_setup = diagnosis.state.is_read_only || diagnosis.setup_faults().next().is_some();
        let last = steps.get(MAX_NEXT_STEPS - 1).map(|step| &step.suggestion);
        let ends_with_condition = matches!(last, Some(Suggestion::Warning(_)));
        let count =
            if is_setup { steps.len() } else { MAX_NEXT_STEPS + usize::from(ends_with_condition) };
        let steps: Vec<_> = steps.iter().take(count).map(|step| step.text.clone()).collect();

        let mut lines = Vec::new();
        for (index, step) in steps.iter().enumerate() {
            let label = if index == 0 { step_label(diagnosis) } else { "" };
            lines.extend(optional_field(label, step));
        }
        if let Some(retry) = &diagnosis.retry {
            lines.extend(optional_field("To retry", &retry.command));
        }
        if diagnosis.state.is_bad() {
            let mut commands = self.commands_for_details(diagnosis);
            commands.retain(|command| !steps.contains(command));
            lines.extend(optional_field("See", &commands.join(COMMAND_GAP)));
        }
        lines
    }

    /// Returns the label of the line that shows the cause. It is `None` if another line already
    /// shows it.
    fn cause_label(&self, cause: &Cause) -> Option<&'static str> {
        match cause.origin {
            CauseOrigin::Observing if why_read_only(&self.status).is_some() => Some("Cause"),
            CauseOrigin::Candidate { .. } | CauseOrigin::Selection | CauseOrigin::Observing => None,
            CauseOrigin::Progress if self.summary.migrating().is_some() => Some("Migration"),
            // The table of pods shows how a rollout goes.
            CauseOrigin::Progress if cause.severity == Severity::Busy => {
                let has_table = self.snapshot.pods.value().is_some();
                if has_table || cause.message.is_empty() { None } else { Some("Cause") }
            }
            _ => Some("Cause"),
        }
    }

    /// Returns a line for each newer version that does not run.
    fn describe_newer_versions(&self, diagnosis: &Diagnosis) -> Vec<String> {
        let mut lines = Vec::new();
        // A stall is the greater problem, so a stuck release is not mentioned beside it.
        if self.summary.stalled.is_none() {
            lines.extend(diagnosis.stuck_release.as_ref().map(|stuck| stuck.line.clone()));
        }

        // A group's table shows this for every member. During a migration, the line `Migration`
        // says what the version waits for.
        if !self.has_group_table() && self.summary.migrating().is_none() {
            lines.extend(versions_at_gates(&self.status).map(|version| version.line));
        }

        let outside = outside_range(&self.status, &self.order());
        lines.extend(outside.map(|version| version.line));
        lines
    }

    /// Returns the commands that show more about a problem. If the image could not be applied, its
    /// owners matter more than the history.
    fn commands_for_details(&self, diagnosis: &Diagnosis) -> Vec<String> {
        let first = match diagnosis.cause.as_ref().map(|cause| cause.step) {
            Some(UpdateStep::Apply) => NextStep::Owners,
            _ => NextStep::History,
        };
        vec![self.snapshot.command(first), self.snapshot.command(NextStep::Why)]
    }

    pub(super) fn note_lines(&self, diagnosis: &Diagnosis) -> Vec<Line> {
        let mut notes = Vec::new();
        for remark in &diagnosis.remarks {
            if remark.note == Some(Note::MemberFails) && self.has_group_table() {
                continue;
            }
            let paint = if remark.is_warning { Paint::Warn } else { Paint::Plain };
            notes.push(Line::styled(paint, remark.sentence()));
        }
        if let Some(live) = &self.live {
            notes.extend(describe_missed_patches(&self.status, live, &self.prefix).map(Line::from));
        }
        if self.summary.is_ready() && has_only_cron_jobs(self.snapshot) {
            notes.push(Line::from(format!("the version {UNTRIED}")));
        }
        // These workloads ran the same image as this one, and now run another version.
        for workload in &self.snapshot.left_behind {
            notes.push(Line::styled(Paint::Warn, format!("LeftBehind: {workload}")));
        }
        notes.extend(self.stale_note().map(|text| Line::styled(Paint::Warn, text)));

        for (part, why) in [
            ("Releases", self.snapshot.releases.unknown_reason()),
            ("pods", self.snapshot.pods.unknown_reason()),
            ("ReplicaSets", self.snapshot.replica_sets.unknown_reason()),
        ] {
            if let Some(why) = why.filter(|why| why.should_report()) {
                notes.push(Line::from(format!("{part}: ")).append(unknown_value(why.describe())));
            }
        }
        notes.into_iter().map(|note| field("Note", note)).collect()
    }

    /// Returns a note if the operator has not processed the live image yet. Its status is stale
    /// until then.
    pub fn stale_note(&self) -> Option<String> {
        let reported = self.status.current.as_ref()?.image.as_deref()?;
        let live = &self.first_followed_container()?.image;
        if live == reported {
            return None;
        }
        Some(format!("the operator last saw {reported}; it has not processed {live} yet"))
    }
}

fn optional_field(label: &str, text: &str) -> Option<Line> {
    if text.is_empty() { None } else { Some(field(label, text)) }
}

/// Returns the label of the next steps. They are called a fix only if something is wrong.
fn step_label(diagnosis: &Diagnosis) -> &'static str {
    let Some(cause) = &diagnosis.cause else { return "Fix" };

    let is_wrong = matches!(cause.severity, Severity::Broken | Severity::Unclear)
        || diagnosis.setup_faults().next().is_some()
        || (cause.origin == CauseOrigin::Progress && diagnosis.stuck_release.is_some());
    if is_wrong {
        return "Fix";
    }

    match cause.origin {
        // The version will start by itself when its window opens. The step only starts it sooner.
        CauseOrigin::Candidate { gate: Some(Gate::Window), .. } => "Or now",
        _ => "Next",
    }
}
