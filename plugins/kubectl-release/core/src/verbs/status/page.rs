//! Assembles the lines of `status` for one target.

use belay_api::annotations::AnnotationKey;
use belay_engine::{
    annotations::Source,
    history::{has_ended, is_system, last_activation},
};

use super::{
    tree,
    view::{TargetView, recorded_workload},
};
use crate::{
    facts::{
        age,
        diagnosis::{CauseOrigin, Diagnosis},
        history,
        live::MANUAL_SOURCE,
        pause,
    },
    print::{Line, Paint},
    verbs::display::{DisplayOptions, field, format_rfc3339, outage_lines, unknown_value},
};

impl TargetView<'_> {
    pub(super) fn lines(&self, options: &DisplayOptions) -> Vec<Line> {
        let mut lines = outage_lines(&self.snapshot.lease);
        lines.extend([self.header_line(options), self.workload_line(options)]);
        lines.extend(self.image_lines(options));
        lines.extend(self.autoscaler_line(options));
        lines.extend(self.pause_line(options));

        if self.is_idle() {
            lines.extend(self.source_line());
        }
        lines.extend(self.helm_line(options));
        if options.is_wide {
            lines.extend(self.chart_line());
        }

        let diagnosis = self.diagnosis(options);
        let cause = self.shown_cause(&diagnosis).unwrap_or_default();
        lines.extend(self.group_lines(&cause, options));
        lines.extend(self.rollback_line(&diagnosis));
        lines.extend(self.advice_lines(&diagnosis, options));
        lines.extend(self.note_lines(&diagnosis));

        let pods = &diagnosis.pods;
        let is_explained = pods.fault_missing_from(&cause).is_none();
        let explained = if is_explained { pods.troubled.as_ref() } else { None };
        let tree = tree::lines(self, explained.map(|pod| &pod.line), options);
        if !tree.is_empty() {
            lines.push(Line::new());
            lines.extend(tree);
        } else if let Some(last_change) = self.last_change_line(options) {
            lines.extend([Line::new(), last_change]);
        }
        lines
    }

    fn workload_line(&self, options: &DisplayOptions) -> Line {
        let Some(live) = &self.live else {
            let state = match self.snapshot.workload.unknown_reason() {
                Some(why) => unknown_value(why.describe()),
                None => Line::styled(Paint::Bad, "does not exist"),
            };
            return options.field_with_detail("Workload", recorded_workload(&self.status), state);
        };
        if !live.has_replicas() {
            return field("Workload", live.resource.clone());
        }

        let available = format!("{}/{} available", live.replicas.available, live.replicas.wanted);
        let detail = match &live.revision {
            Some(revision) => format!("{available}, revision {revision}"),
            None => available,
        };
        options.field_with_detail("Workload", live.resource.clone(), detail.into())
    }

    fn autoscaler_line(&self, options: &DisplayOptions) -> Option<Line> {
        let autoscaler = self.snapshot.autoscaler_at_maximum.as_ref()?;
        let name = format!("hpa/{}", autoscaler.name);
        let state = format!("at its maximum of {}, and wants more", autoscaler.replicas);
        Some(options.field_with_detail("Autoscaler", name, Line::styled(Paint::Warn, state)))
    }

    /// Returns the line about the KEDA pause, if there is one.
    fn pause_line(&self, options: &DisplayOptions) -> Option<Line> {
        let pause_status = self.status.pause.as_ref()?;
        let end = pause::describe_expiry(pause_status, options.now);
        let detail = if pause::is_overdue(pause_status, options.now) {
            Line::styled(Paint::Bad, end)
        } else if options.uses_absolute_time {
            format!("expires at {}", format_rfc3339(pause_status.expires.0)).into()
        } else {
            end.into()
        };
        Some(options.field_with_detail(
            "Pause",
            pause::describe(pause_status, self.snapshot),
            detail,
        ))
    }

    fn source_line(&self) -> Option<Line> {
        let live = self.live.as_ref()?;
        let repo = live.annotation(&self.prefix, AnnotationKey::Repo);
        let text = match (repo, live.annotation(&self.prefix, AnnotationKey::Range)) {
            (Some(_), _) if live.is_in_manual_mode(&self.prefix) => MANUAL_SOURCE.to_owned(),
            (Some(repo), Some(range)) => format!("{}, range {range}", Source::describe(repo)),
            (Some(repo), None) if repo.starts_with("oci://") => Source::describe(repo),
            (Some(repo), None) => format!("GitHub {repo}, latest release"),
            (None, _) => format!("none: the annotation {}/repo is gone", self.prefix),
        };
        let mode =
            if live.is_in_observe_mode(&self.prefix) { " (observe mode: no updates)" } else { "" };
        Some(field("Source", text + mode))
    }

    /// Says who asked for the Rollback that is under way or brought the active Release back, and
    /// why.
    fn rollback_line(&self, diagnosis: &Diagnosis) -> Option<Line> {
        // The line with the cause usually says why the target was rolled back. If it names
        // something else, such as a newer version that waits, this line says so instead.
        let origin = diagnosis.cause.as_ref().map(|cause| &cause.origin);
        if let Some(why) = &diagnosis.rollback_reason
            && origin != Some(&CauseOrigin::Rollback)
        {
            return Some(field("Rollback", why.as_str()));
        }

        let rollbacks = &self.snapshot.rollbacks;
        let pending = rollbacks.values().find(|rollback| !has_ended(rollback));
        let rollback = pending.or_else(|| {
            let active = self.snapshot.active_release()?;
            history::find_activating_rollback(
                active,
                last_activation(active)?,
                rollbacks.values().rev(),
            )
        })?;

        let requester = history::describe_requester(rollback);
        // Leave the line out if the line with the cause already says the same.
        if let Some(cause) = &diagnosis.rollback_reason
            && (is_system(rollback) || cause.ends_with(&requester))
        {
            return None;
        }
        Some(field("Rollback", requester))
    }

    fn last_change_line(&self, options: &DisplayOptions) -> Option<Line> {
        let active = self.snapshot.active_release()?;
        let started = last_activation(active)?.start_time.0;
        let entry = history::HistoryEntry::without_rollbacks(active);
        let tag_before = history::previous_release(&self.releases(), active)
            .map(|before| history::HistoryEntry::without_rollbacks(before).tag);

        let change = match tag_before {
            Some(before) if before != entry.tag => format!("{before} → {}", entry.tag),
            _ => format!("Belay found {} running", entry.tag),
        };
        let when = options.format_ago(started);
        let took = entry
            .rollout_duration
            .map(|took| format!("   took {}", age::format_duration(took)))
            .unwrap_or_default();
        Some(field("Last change", format!("{change}   {when}{took}")))
    }
}
