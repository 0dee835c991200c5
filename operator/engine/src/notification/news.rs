//! Finds the events to announce by comparing an object before and after a write.
//!
//! This needs no memory of what was sent. A restart repeats no notification, because a change that is
//! already stored does not show up as a difference again.

use belay_api::{
    AnnotationPrefix, AutomatedRollbackPolicy, NamedValue, Release, Rollback,
    annotations::AnnotationKey,
    conditions::{APPROVAL_REQUESTED, AVAILABLE, find},
    gates::Verdict,
    limits,
    reasons::{
        ActiveReason, BlockedReason, HealthyReason, RollbackRequiredReason, SucceededReason,
    },
    rollback::Driver,
    shell,
    target::{Note, StalledReason, TargetStatus},
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};

use super::{Event, Kind};
use crate::{
    annotations::{annotation, is_helm},
    approval::pinned_images,
    history::{
        self, Began, activations, analysis_failure, began, changed_by, condition, excuse,
        from_release, has_ended, has_failed, is_system, is_unavailable, label, last_activation,
        name, open_activation, tag, to_release, verdict,
    },
    message::Message,
    migration::{has_succeeded, newer_schema},
    plan::Messages,
    text,
    version::{Rank, TagPattern},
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
        let is_temporary = |blocked: &&Condition| is(blocked, BlockedReason::BlockedTemporarily);
        let shortened = match condition(before, "Blocked") {
            Some(old) if !is_temporary(&old) => condition(after, "Blocked").filter(is_temporary),
            _ => None,
        };
        if let Some(blocked) = turned("Blocked", "True").or(failed_again).or(shortened) {
            let cause = self.cause_of_block(after, blocked);
            events.push(Event { cause, ..event(Kind::Blocked, blocked) });
        }
        // An approval covers only the images that were shown, so announce the request again if they have
        // changed.
        let is_new = condition(before, APPROVAL_REQUESTED).is_none()
            || pinned_images(before, self.prefix) != pinned_images(after, self.prefix);
        if let Some(request) = condition(after, APPROVAL_REQUESTED).filter(|_| is_new) {
            let mut event = self.event(Kind::Offered, self.active(), Some(tag(after)), request);
            event.next = format!("{} {}", self.command("approve"), shell::quote(tag(after)));
            events.push(Event { cause: cause(&request.message), ..event });
        }
        events.extend(self.restored(before, after));
        events.extend(turned(AVAILABLE, "False").map(|lost| event(Kind::Unavailable, lost)));
        let was_lost = is_unavailable(before);
        let is_back = turned(AVAILABLE, "True").filter(|_| was_lost);
        events.extend(is_back.map(|back| event(Kind::Available, back)));
        events
    }

    /// Announces that Belay has put a version back after Helm replaced it. Whoever ran Helm may
    /// have meant to go back, and must learn how to do that.
    fn restored(&self, before: &Release, after: &Release) -> Option<Event> {
        let [.., replaced, run] = activations(after) else { return None };
        let manager = changed_by(after, replaced).filter(|manager| is_helm(manager))?;
        let is_new = last_activation(before).is_none_or(|last| last.ordinal != run.ordinal);
        let is_put_back = matches!(began(after, run), Began::Repair | Began::Restore);
        if !is_new || !is_put_back {
            return None;
        }

        let event = self.event(Kind::Restored, None, Some(tag(after)), condition(after, "Active")?);
        let why =
            format!("{manager} replaced the image; to go back on purpose, use the next command");
        Some(Event { cause: cause(&why), ..event })
    }

    fn cause_of_block(&self, release: &Release, blocked: &Condition) -> Option<String> {
        // A Release that never ran has failed its migration, and the condition has the error.
        let Some(last) = last_activation(release) else { return cause(&blocked.message) };
        let put_back = |who: &str| {
            let earlier = self.active().unwrap_or("an earlier image");
            cause(&format!("{who} put {earlier} back{}", self.schema(Some(release), earlier)))
        };
        match blocked.reason.parse().ok()? {
            BlockedReason::RolledBackByHelm => put_back("Helm"),
            BlockedReason::RolledBackByPerson => put_back(last.changed_by().unwrap_or("a person")),
            BlockedReason::BlockedTemporarily if excuse(release).is_some() => {
                cause(&excuse(release)?.message)
            }
            _ if has_failed(release) => {
                let healthy = condition(release, "Healthy").map(|one| &*one.message);
                cause(healthy.filter(|text| !text.is_empty()).or(last.message.as_deref())?)
            }
            _ => analysis_failure(release).and_then(cause).or_else(|| {
                let mut all =
                    self.rollbacks.iter().filter(|one| from_release(one) == Some(name(release)));
                cause(&reason_for(all.find(|one| !has_ended(one))?))
            }),
        }
    }

    /// Returns a warning to append to a cause, if the abandoned version has already migrated the database.
    /// Otherwise returns an empty string.
    fn schema(&self, left: Option<&Release>, running: &str) -> String {
        let rank = |tag| Rank::of(tag, &TagPattern::default(), None);
        left.filter(|left| {
            has_succeeded(left, self.prefix) && !rank(running).is_above(&rank(tag(left)))
        })
        .map(|left| format!("; {}", newer_schema(running, tag(left))))
        .unwrap_or_default()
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
        let release = |wanted: &str| self.releases.iter().copied().find(|one| name(one) == wanted);
        let [from, to] = [from_release(after), to_release(after)]
            .map(|wanted| wanted.map(|wanted| release(wanted).map_or(wanted, tag)));
        let mut event = self.event(kind, from, to, result);
        if kind == Kind::RolledBack {
            // Append the warning after truncating the reason, so that a long error cannot push it out.
            let schema = self.schema(from_release(after).and_then(release), to.unwrap_or_default());
            event.cause =
                text::one_line(&reason_for(after), CAUSE_CHARS).map(|text| text + &schema);
        }
        Some(event)
    }

    pub fn target_written(
        &self,
        before: Option<&TargetStatus>,
        after: &TargetStatus,
        messages: &Messages,
    ) -> Vec<Event> {
        let observed = self.observed(before, after);
        let hold = before.and_then(|before| self.hold(before, after));
        let before = before.map_or(&[][..], |status| &status.conditions);
        let from = after.current.as_ref().and_then(|current| current.tag.as_deref());
        let to = after.wanted.as_ref().and_then(|wanted| wanted.tag.as_deref());
        let stall = stall("Stalled", before, &after.conditions);
        let stall = stall.map(|(kind, stalled)| {
            with_message(self.event(kind, from, to, stalled), messages.stall.as_ref())
        });
        let withdrawn = |all| find(all, Note::Withdrawn.as_str());
        let withdrawn = withdrawn(&after.conditions).filter(|_| withdrawn(before).is_none());
        let running = self.active().or(from);
        let withdrawn = withdrawn.map(|note| {
            with_message(
                self.event(Kind::Withdrawn, running, None, note),
                messages.withdrawn.as_ref(),
            )
        });
        let crashing = self.crashing(before, &after.conditions);
        stall.into_iter().chain(withdrawn).chain(crashing).chain(hold).chain(observed).collect()
    }

    /// Announces a crash loop during a rollout, whose verdict may be a whole deadline away.
    fn crashing(&self, before: &[Condition], after: &[Condition]) -> Option<Event> {
        let note = find(after, Note::CrashLoop.as_str())?;
        let is_unjudged =
            |release: &&Release| open_activation(release).is_some_and(|run| run.verdict.is_none());
        let release = self.releases.iter().copied().find(is_unjudged)?;
        let is_new = find(before, Note::CrashLoop.as_str()).is_none();
        is_new.then(|| {
            self.event(Kind::Crashing, self.predecessor(release), Some(tag(release)), note)
        })
    }

    /// Announces that a hold or a freeze has begun or ended.
    fn hold(&self, before: &TargetStatus, after: &TargetStatus) -> Option<Event> {
        // Invalid annotations drop the condition, although the hold goes on.
        let is_invalid = |status: &TargetStatus| {
            find(&status.conditions, "Stalled")
                .is_some_and(|stalled| is(stalled, StalledReason::InvalidConfig))
        };
        if is_invalid(before) || is_invalid(after) {
            return None;
        }
        let running = after.current.as_ref().and_then(|current| current.tag.as_deref());
        match (find(&before.conditions, "Held"), find(&after.conditions, "Held")) {
            (None, Some(held)) => {
                let event = self.event(Kind::Held, running, None, held);
                Some(Event { cause: cause(&held.message), ..event })
            }
            (Some(held), None) => Some(self.event(Kind::Unheld, running, None, held)),
            _ => None,
        }
    }

    /// Announces that a policy should roll back but cannot, or can again. A pipeline's target has no
    /// ReleaseTarget, so this is how it reports a stall.
    pub fn policy_written(
        &self,
        before: &AutomatedRollbackPolicy,
        after: &AutomatedRollbackPolicy,
    ) -> Option<Event> {
        let before = before.status.as_ref().map_or(&[][..], |status| &status.conditions);
        let (kind, blocked) = stall("RollbackBlocked", before, &after.status.as_ref()?.conditions)?;
        Some(self.event(kind, self.active(), None, blocked))
    }

    fn event(&self, kind: Kind, from: Option<&str>, to: Option<&str>, why: &Condition) -> Event {
        let verb = match kind {
            Kind::Succeeded | Kind::RolledBack | Kind::Blocked => "history",
            Kind::Restored => "rollback",
            Kind::Stalled | Kind::Offered => "why",
            Kind::Failed
            | Kind::Crashing
            | Kind::Withdrawn
            | Kind::RollbackFailed
            | Kind::Unavailable
            | Kind::Held
            | Kind::Unheld
            | Kind::Resumed
            | Kind::Available => "status",
        };
        let [from_label, to_label] = [from, to].map(|version| {
            label(self.releases.iter().find(|release| Some(tag(release)) == version)?)
        });
        let [from, to] = [from, to].map(|tag| tag.map(|tag| limits::clip(tag, limits::TAG)));
        let event = Event {
            kind,
            timestamp: self.now,
            namespace: self.namespace.to_owned(),
            target: self.target.to_owned(),
            from,
            to,
            from_label,
            to_label,
            reason: why.reason.clone(),
            cause: None,
            next: self.command(verb),
        };
        Event { cause: cause(&why.message).filter(|_| !event.is_good_news()), ..event }
    }

    fn command(&self, verb: &str) -> String {
        let (target, namespace) = (shell::quote(self.target), shell::quote(self.namespace));
        format!("kubectl release {verb} {target} -n {namespace}")
    }

    /// Announces a new version that a target in `observe` mode would deploy. Only in that mode does the
    /// wanted version have no Release.
    fn observed(&self, before: Option<&TargetStatus>, after: &TargetStatus) -> Option<Event> {
        let wanted = after.wanted.as_ref().filter(|wanted| wanted.release.is_none())?;
        if before.and_then(|it| it.wanted.as_ref()).is_some_and(|old| old.image == wanted.image) {
            return None;
        }
        let from = after.current.as_ref().and_then(|current| current.tag.as_deref());
        let event =
            self.event(Kind::Offered, from, wanted.tag.as_deref(), after.conditions.first()?);
        Some(Event { reason: "Observed".to_owned(), ..event })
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

    /// Whether a pipeline is still deploying the Release. The end time is read from the status, not from its
    /// annotation: the annotation is set before the status write, so it would look the same before and
    /// after.
    fn is_deploying(&self, release: &Release) -> bool {
        let progress = release.status.as_ref().and_then(|status| status.progress.as_ref());
        annotation(&release.metadata, self.prefix, AnnotationKey::DeploymentStartTime).is_some()
            && progress.is_none_or(|progress| progress.succeeded_time.is_none())
    }

    /// Whether the Release's success is announced as an update. It is not for the baseline, for a
    /// repair, nor for the destination of a Rollback, which has its own notification.
    fn is_update(&self, release: &Release) -> bool {
        let initiator = last_activation(release).and_then(|run| run.initiator.as_ref());
        let is_way_back = self.rollbacks.iter().any(|rollback| {
            // A way back that recovers is judged after its Rollback has ended.
            let began_it = rollback.spec.driver == Driver::Native
                && initiator == Some(&rollback.spec.initiated_by.principal);
            to_release(rollback) == Some(name(release)) && (!has_ended(rollback) || began_it)
        });
        let is_baseline =
            condition(release, "Active").is_some_and(|active| is(active, ActiveReason::Baseline));
        !is_way_back && !is_baseline && !self.is_repeat(release)
    }

    /// Whether a version that was healthy merely runs again: Helm, a person or Belay has put it
    /// back, or it now comes from another registry. A pipeline's deployments have no workload.
    fn is_repeat(&self, release: &Release) -> bool {
        let Some((last, earlier)) = activations(release).split_last() else { return false };
        let Some(healthy) = earlier.iter().rfind(|run| verdict(run) == Some(Verdict::Healthy))
        else {
            return false;
        };
        if last.workload.is_none() {
            return false;
        }

        let others = self.releases.iter().filter(|other| name(other) != name(release));
        let mut runs = others.flat_map(|other| activations(other));
        !history::is_update(release, last) || !runs.any(|run| run.start_time >= healthy.start_time)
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

    /// Whether the object has a backup of its status. Its first status is then a restored one, whose events
    /// were announced long ago.
    fn has_backup(&self, metadata: &ObjectMeta) -> bool {
        annotation(metadata, self.prefix, AnnotationKey::SavedStatus).is_some()
    }
}

fn is(condition: &Condition, reason: impl NamedValue) -> bool {
    condition.reason == reason.as_str()
}

fn cause(message: &str) -> Option<String> {
    text::one_line(message, CAUSE_CHARS)
}

/// Takes the cause and the next command from the plan's message, which the condition has as one
/// text.
fn with_message(event: Event, message: Option<&Message>) -> Event {
    let Some(message) = message else { return event };
    let next = message.command.clone().unwrap_or(event.next);
    Event { cause: cause(&message.cause), next, ..event }
}

fn reason_for(rollback: &Rollback) -> String {
    let (principal, reason) = (&rollback.spec.initiated_by.principal, &rollback.spec.reason);
    if is_system(rollback) { reason.clone() } else { format!("{principal}: {reason}") }
}

/// A stall that began, changed its reason or ended, with its condition.
fn stall<'a>(
    type_: &str,
    before: &'a [Condition],
    after: &'a [Condition],
) -> Option<(Kind, &'a Condition)> {
    match [before, after].map(|all| find(all, type_).filter(|one| one.status == "True")) {
        [Some(old), Some(new)] if old.reason == new.reason => None,
        [_, Some(new)] => Some((Kind::Stalled, new)),
        [old, None] => Some((Kind::Resumed, old?)),
    }
}
