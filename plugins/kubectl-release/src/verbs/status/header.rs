//! The first line of `status` for one target: its state, and how far a rollout has come.

use belay_api::{
    Duration,
    annotations::AnnotationKey,
    gates::WaitReason,
    reasons::{HealthyReason, TargetReadyReason},
    target::ProgressingReason,
};
use belay_engine::history::reason;
use jiff::SignedDuration;

use super::view::TargetView;
use crate::{
    facts::age,
    print::{Icon, Line, Paint},
    verbs::display::{DisplayOptions, rfc3339},
};

/// Kubernetes' default for `progressDeadlineSeconds`.
const DEFAULT_DEADLINE_SECONDS: i64 = 600;

impl TargetView<'_> {
    pub(super) fn header(&self, options: &DisplayOptions) -> Line {
        let summary = &self.summary;
        let name = format!("{}/{}", self.snapshot.namespace, self.snapshot.name);
        if self.snapshot.outage().is_some() {
            let state = Line::styled(Paint::Warn, "Unknown ⚠");
            let state = state.plain(format!("  it was {}", summary.word));
            return options.field_with_detail("Target", name, state);
        }

        let reverted = self.reverted();
        let icon =
            if reverted.is_some() && summary.is_ready() { Icon::Warn } else { summary.icon() };
        let detail = match reverted {
            Some(reverted) if summary.is_ready() => reverted.line,
            Some(reverted) => format!("{}  {}", self.state_detail(options), reverted.line),
            None => self.state_detail(options),
        };

        let mut state = Line::styled(icon.paint(), format!("{} {}", summary.word, icon.as_str()));
        if !detail.is_empty() {
            state = state.plain(format!("  {detail}"));
        }
        options.field_with_detail("Target", name, state)
    }

    fn state_detail(&self, options: &DisplayOptions) -> String {
        let summary = &self.summary;
        match summary.reason {
            Some(TargetReadyReason::Ready) => match summary.since {
                Some(time) => format!("(since {})", options.age(time)),
                None => String::new(),
            },
            Some(TargetReadyReason::Progressing) => self.progress(options),
            Some(TargetReadyReason::Stalled) => {
                let reason = summary.stalled.as_ref().map_or("", |cause| &cause.word);
                self.with_age(&format!("{reason}  "), options)
            }
            Some(TargetReadyReason::Held) => {
                let hold = match self.status.hold.as_deref() {
                    None | Some("true") => self.with_age("", options),
                    Some(tag) => self.with_age(&format!("at {tag}  "), options),
                };
                if summary.progressing.is_none() {
                    return hold;
                }
                format!("{hold}, {}", self.progress(options))
            }
            _ => self.with_age("", options),
        }
    }

    /// Appends for how long the target has been in its state.
    fn with_age(&self, text: &str, options: &DisplayOptions) -> String {
        match self.summary.since {
            Some(since) if options.absolute_time => format!("{text}(since {})", options.age(since)),
            Some(since) => format!("{text}({})", options.age(since)),
            None => text.trim_end().to_owned(),
        }
    }

    /// Describes a rollout's progress: `2 of 4 updated, 41s of 10m`.
    pub(crate) fn progress(&self, options: &DisplayOptions) -> String {
        let updated = self.live.as_ref().map(|live| {
            let replicas = live.replicas;
            let updated = if replicas.is_observed { replicas.updated } else { 0 };
            format!("{updated} of {} updated", replicas.wanted)
        });

        let cause = self.summary.progressing.as_ref();
        let word = cause.map(|cause| cause.word.clone());
        let stage = match cause.and_then(|cause| cause.reason) {
            Some(ProgressingReason::Rolling) => updated.or(word),
            Some(ProgressingReason::FirstSight) => Some("new to Belay".to_owned()),
            // The Rollback's timeout would look like the time that is left to bake.
            Some(ProgressingReason::RollingBack) if self.is_baking() => {
                return "RollingBack, baking".to_owned();
            }
            Some(
                ProgressingReason::ImagePullFailed
                | ProgressingReason::Unschedulable
                | ProgressingReason::QuotaExceeded
                | ProgressingReason::AdmissionDenied
                | ProgressingReason::RollingBack,
            ) => {
                let parts: Vec<String> = word.into_iter().chain(updated).collect();
                Some(parts.join(", "))
            }
            _ => word,
        };

        let parts: Vec<String> = stage.into_iter().chain(self.remaining_time(options)).collect();
        parts.join(", ")
    }

    /// Whether the wanted Release runs, and only its bake is left.
    fn is_baking(&self) -> bool {
        let wanted = self.status.wanted.as_ref().and_then(|wanted| wanted.release.as_ref());
        let healthy = self.snapshot.active_release().and_then(|active| reason(active, "Healthy"));
        wanted == self.status.active.as_ref() && healthy == Some(HealthyReason::Baking)
    }

    fn remaining_time(&self, options: &DisplayOptions) -> Option<String> {
        let waiting = self.status.waiting.as_ref()?;
        let until = waiting.until.as_ref()?.0;
        if options.absolute_time {
            return Some(format!("{} until {}", waiting.reason, rfc3339(until)));
        }

        let left = age::human(until.duration_since(options.now).max(SignedDuration::ZERO));
        Some(match waiting.reason.known() {
            Some(WaitReason::Deadline) => {
                let deadline = self.deadline();
                let started = until.saturating_sub(deadline).unwrap_or(until);
                let elapsed = options.now.duration_since(started).max(SignedDuration::ZERO);
                format!("{} of {}", age::human(elapsed), age::human(deadline))
            }
            Some(WaitReason::RollbackTimeout) => format!("times out in {left}"),
            _ => format!("{left} left"),
        })
    }

    /// Returns the progress deadline, by the same rule as the operator.
    fn deadline(&self) -> SignedDuration {
        if let Some(text) = self.annotation(AnnotationKey::Deadline)
            && let Ok(duration) = text.parse::<Duration>()
            && let Ok(seconds) = i64::try_from(duration.as_secs())
        {
            return SignedDuration::from_secs(seconds);
        }

        // Kubernetes uses the highest `i32` to say that a Deployment has no deadline.
        match self.live.as_ref().and_then(|live| live.progress_deadline) {
            Some(seconds) if seconds < i32::MAX.into() => SignedDuration::from_secs(seconds),
            _ => SignedDuration::from_secs(DEFAULT_DEADLINE_SECONDS),
        }
    }
}
