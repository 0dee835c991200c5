//! Finds the events in a write, by comparing the stored object before and after it.
//!
//! Nothing is remembered, so a restart repeats nothing: a change that is already stored is no difference.

use belay_api::{
    AnnotationPrefix, AutomatedRollbackPolicy, NamedValue, Release, Rollback,
    annotations::{BackupAnnotation, ReleaseAnnotation},
    conditions::{AVAILABLE, find},
    limits,
    reasons::{
        ActiveReason, BlockedReason, HealthyReason, RollbackRequiredReason, SucceededReason,
    },
    rollback::Driver,
    shell,
    target::TargetStatus,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};

use super::{Event, Kind};
use crate::{
    history::{
        activations, condition, from_release, has_ended, is_system, last_activation, name,
        open_activation, tag, to_release,
    },
    text,
};

const CAUSE_CHARS: usize = 500;

/// The target that a write belongs to.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    pub namespace: &'a str,
    pub target: &'a str,
    pub releases: &'a [&'a Release],
    pub rollbacks: &'a [&'a Rollback],
    pub prefix: &'a AnnotationPrefix,
    pub now: Timestamp,
}

impl Subject<'_> {
    pub fn release_written(&self, before: &Release, after: &Release) -> Vec<Event> {
        if before.status.is_none() && self.has_backup(&before.metadata) {
            return Vec::new();
        }
        let event = |kind, cause: &Condition| {
            self.event(kind, self.predecessor(after), Some(tag(after)), cause)
        };
        let mut events = Vec::new();
        let outcome = |release: &Release| {
            let (kind, _) = self.outcome(release)?;
            Some((kind, last_activation(release)?.ordinal))
        };
        if let Some((kind, cause)) = self.outcome(after)
            && outcome(before) != outcome(after)
            && (kind == Kind::Failed || self.is_update(after))
        {
            events.push(event(kind, cause));
        }
        let turned = |type_: &str, status: &str| {
            let had = condition(before, type_).is_some_and(|one| one.status == status);
            condition(after, type_).filter(|one| one.status == status && !had)
        };
        // A migration that fails again changes only the message, which names its new Job.
        let failed_again = condition(after, "Blocked").filter(|now| {
            let had = condition(before, "Blocked").is_some_and(|one| one.message == now.message);
            last_activation(after).is_none()
                && now.status == "True"
                && !now.message.is_empty()
                && !had
        });
        if let Some(blocked) = turned("Blocked", "True").or(failed_again) {
            let mut event = event(Kind::Blocked, blocked);
            // A Release that never ran has no other event, and its message says what failed.
            if last_activation(after).is_some() || event.cause.is_none() {
                let meaning =
                    blocked.reason.parse::<BlockedReason>().ok().map(NamedValue::describe);
                let meaning = meaning.and_then(|text| text.split_once(": "));
                event.cause = meaning.map(|(_, text)| text.trim_end_matches('.').to_owned());
            }
            events.push(event);
        }
        events.extend(turned(AVAILABLE, "False").map(|lost| event(Kind::Unavailable, lost)));
        events
    }

    pub fn rollback_written(&self, before: &Rollback, after: &Rollback) -> Option<Event> {
        if has_ended(before) || before.status.is_none() && self.has_backup(&before.metadata) {
            return None;
        }
        let result = find(&after.status.as_ref()?.conditions, "Succeeded")?;
        let is_automatic = is_system(after);
        let kind = match result.reason.parse::<SucceededReason>().ok()? {
            // The driver `noop` deploys nothing.
            SucceededReason::DeploymentSucceeded if after.spec.driver != Driver::Noop => {
                Kind::RolledBack
            }
            SucceededReason::DeploymentFailed | SucceededReason::DeadlineExceeded => {
                Kind::RollbackFailed
            }
            // A user sees the rejection in the terminal.
            SucceededReason::Rejected if is_automatic => Kind::RollbackFailed,
            _ => return None,
        };
        let [from, to] = [from_release(after), to_release(after)].map(|wanted| {
            let wanted = wanted?;
            Some(self.releases.iter().copied().find(|one| name(one) == wanted).map_or(wanted, tag))
        });
        let mut event = self.event(kind, from, to, result);
        if kind == Kind::RolledBack {
            let (principal, reason) = (&after.spec.initiated_by.principal, &after.spec.reason);
            let cause =
                if is_automatic { reason.clone() } else { format!("{principal}: {reason}") };
            event.cause = text::one_line(&cause, CAUSE_CHARS);
        }
        Some(event)
    }

    pub fn target_written(
        &self,
        before: Option<&TargetStatus>,
        after: &TargetStatus,
    ) -> Option<Event> {
        let before = before.map_or(&[][..], |status| &status.conditions);
        let stalled = newly_true("Stalled", before, &after.conditions)?;
        let from = after.current.as_ref().and_then(|current| current.tag.as_deref());
        let to = after.wanted.as_ref().and_then(|wanted| wanted.tag.as_deref());
        Some(self.event(Kind::Stalled, from, to, stalled))
    }

    /// A policy that should roll back and cannot. This is how a pipeline's target stalls: it has no
    /// ReleaseTarget.
    pub fn policy_written(
        &self,
        before: &AutomatedRollbackPolicy,
        after: &AutomatedRollbackPolicy,
    ) -> Option<Event> {
        let before = before.status.as_ref().map_or(&[][..], |status| &status.conditions);
        let blocked = newly_true("RollbackBlocked", before, &after.status.as_ref()?.conditions)?;
        Some(self.event(Kind::Stalled, self.active(), None, blocked))
    }

    fn event(&self, kind: Kind, from: Option<&str>, to: Option<&str>, cause: &Condition) -> Event {
        let command = |verb| {
            let (target, namespace) = (shell::quote(self.target), shell::quote(self.namespace));
            format!("kubectl release {verb} {target} -n {namespace}")
        };
        let [from, to] = [from, to].map(|tag| tag.map(|tag| limits::clip(tag, limits::TAG)));
        let next = match (kind, &to) {
            (Kind::Blocked, Some(tag)) => {
                format!("{} --allow {}", command("resume"), shell::quote(tag))
            }
            (Kind::Succeeded | Kind::RolledBack, _) => command("history"),
            (Kind::Failed | Kind::RollbackFailed | Kind::Unavailable, _) => command("status"),
            (Kind::Stalled | Kind::Blocked, _) => command("why"),
        };
        Event {
            kind,
            timestamp: self.now,
            namespace: self.namespace.to_owned(),
            target: self.target.to_owned(),
            from,
            to,
            reason: cause.reason.clone(),
            cause: text::one_line(&cause.message, CAUSE_CHARS).filter(|_| kind != Kind::Succeeded),
            next,
        }
    }

    /// Whether the active Release has failed or succeeded, and the condition that says so.
    fn outcome<'r>(&self, release: &'r Release) -> Option<(Kind, &'r Condition)> {
        open_activation(release)?;
        let (healthy, required) =
            (condition(release, "Healthy")?, condition(release, "RollbackRequired"));
        if healthy.status == "False" {
            return Some((Kind::Failed, healthy));
        }
        if let Some(required) = required.filter(|one| one.status == "True") {
            return Some((Kind::Failed, required));
        }
        // Without an analysis, a pipeline's deployment has succeeded once it has ended.
        let is_good = healthy.status == "True" || is(healthy, HealthyReason::AnalysisMissing);
        let is_pending = self.is_deploying(release)
            || required.is_some_and(|one| is(one, RollbackRequiredReason::AnalysisInProgress));
        (is_good && !is_pending).then_some((Kind::Succeeded, healthy))
    }

    /// The end is read from the status: its annotation is already there before the write that copies it.
    fn is_deploying(&self, release: &Release) -> bool {
        let start = self.prefix.key(ReleaseAnnotation::DeploymentStartTime);
        let progress = release.status.as_ref().and_then(|status| status.progress.as_ref());
        has_annotation(&release.metadata, &start)
            && progress.is_none_or(|progress| progress.succeeded_time.is_none())
    }

    /// False for what already ran when Belay came, and for the way back, which its Rollback reports.
    fn is_update(&self, release: &Release) -> bool {
        let is_way_back = self
            .rollbacks
            .iter()
            .any(|one| !has_ended(one) && to_release(one) == Some(name(release)));
        !is_way_back
            && !condition(release, "Active").is_some_and(|one| is(one, ActiveReason::Baseline))
    }

    fn active(&self) -> Option<&str> {
        self.releases.iter().copied().find(|one| open_activation(one).is_some()).map(tag)
    }

    /// The tag that ran before the last activation. `previousRelease` only covers the first one.
    fn predecessor(&self, release: &Release) -> Option<&str> {
        let Some(last) = last_activation(release) else { return self.active() };
        let others = self.releases.iter().copied().filter(|other| name(other) != name(release));
        others
            .flat_map(|other| activations(other).iter().map(move |ran| (other, ran)))
            .filter(|(_, ran)| ran.start_time <= last.start_time && ran.end_time.is_some())
            .max_by_key(|(_, ran)| (&ran.start_time, &ran.end_time))
            .map(|(other, _)| tag(other))
    }

    /// The first status of such an object is restored from a backup, and so is old news.
    fn has_backup(&self, metadata: &ObjectMeta) -> bool {
        has_annotation(metadata, &self.prefix.key(BackupAnnotation::SavedStatus))
    }
}

fn has_annotation(metadata: &ObjectMeta, key: &str) -> bool {
    metadata.annotations.as_ref().is_some_and(|all| all.contains_key(key))
}

fn is(condition: &Condition, reason: impl NamedValue) -> bool {
    condition.reason == reason.as_str()
}

/// A condition that turned true, or stays true for another reason.
fn newly_true<'a>(
    type_: &str,
    before: &[Condition],
    after: &'a [Condition],
) -> Option<&'a Condition> {
    let now = find(after, type_).filter(|one| one.status == "True")?;
    let is_old =
        find(before, type_).is_some_and(|old| old.status == "True" && old.reason == now.reason);
    (!is_old).then_some(now)
}
