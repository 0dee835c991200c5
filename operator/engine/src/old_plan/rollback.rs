//! Carrying out Rollbacks with the native driver.

use belay_api::{
    Release, Rollback,
    gates::{Verdict, WaitReason},
    reasons::{BlockedReason, InProgressReason, ProgressingReason, Rejection},
    rollback::{Driver, RollbackStatus},
};

use super::{
    Flow, IntendedImage, Look, Step,
    apply::NotNow,
    failure::is_system,
    fields::{image_for, is_same, last_activation, name, rollback_name, tag},
    pause::Move,
    planner::Planner,
    resolve::{Recheck, Resolved},
    rollback_status::{End, MAX_ATTEMPTS, has_started, status_of, write_rollback},
};
use crate::{judge::RolloutState, time};

impl<'a> Planner<'a> {
    /// Carries the Rollback whose turn it is one step further.
    pub(super) fn roll_back(&mut self) -> Flow {
        let pending: Vec<&Rollback> = self.pending().collect();
        let users = || pending.iter().copied().filter(|one| !is_system(one));
        let started = |one: &&Rollback| has_started(one);
        if let Some(user) = users().next()
            && let Some(system) = pending.iter().copied().find(|one| is_system(one))
        {
            let message = format!("pre-empted by {}", rollback_name(user));
            let step = self.end(system, &End::superseded(message));
            return self.draft.step(step);
        }
        let current = users().find(started).or_else(|| users().next());
        let current = current
            .or_else(|| pending.iter().copied().find(started))
            .or_else(|| pending.first().copied());
        let Some(current) = current else { return Flow::Continue(()) };
        self.draft.awaits_pods = self.workload.rollout.wanted != 0;
        self.drive(current)
    }

    fn drive(&mut self, rollback: &'a Rollback) -> Flow {
        let status = status_of(rollback);
        let Some(started) = status.start_time.as_ref().map(|time| time.0) else {
            return self.start(rollback);
        };
        let timeout = time::after(started, rollback.spec.timeout);
        let to = status.to_release_ref.as_ref().and_then(|to| self.release(&to.name));
        let Some(to) = to else {
            let step = self.end(rollback, &End::failed("the Release to go to is gone"));
            return self.draft.step(step);
        };
        let is_there = self.active.is_some_and(|active| is_same(active, to));
        if is_there && let Some(end) = self.outcome(to) {
            let step = self.end(rollback, &end);
            return self.draft.step(step);
        }
        if self.now >= timeout {
            let step = self.end(rollback, &End::timed_out(rollback));
            return self.draft.step(step);
        }
        let message = format!("to {}", tag(to));
        self.draft.wanted = image_of(to).map(|image| (image, Some(name(to).to_owned())));
        if is_there && self.is_awaiting_resume() {
            // The next pass knows from the status that there is a pause to be seen off.
            self.draft.wake(timeout);
            return self.in_progress(rollback, InProgressReason::DeploymentTriggered);
        }
        self.draft.wait(WaitReason::RollbackTimeout, timeout);
        if self.workload.rollout.paused {
            self.draft.busy(ProgressingReason::TargetPaused, message);
            return self.in_progress(rollback, InProgressReason::TargetPaused);
        }
        self.draft.busy(ProgressingReason::RollingBack, message);
        if is_there {
            return self.in_progress(rollback, InProgressReason::DeploymentTriggered);
        }
        let left_again = last_activation(to).is_some_and(|last| {
            status.attempt_count.is_some()
                && last.start_time.0 >= started
                && last.end_time.is_some()
        });
        if left_again {
            let message = format!("{} changed the image meanwhile", self.holder());
            let step = self.end(rollback, &End::superseded(message));
            return self.draft.step(step);
        }
        self.block_left(rollback, to)?;
        self.attempt(rollback, to, &status)
    }

    fn start(&mut self, rollback: &'a Rollback) -> Flow {
        match rollback.spec.driver {
            Driver::Native => {}
            Driver::Noop => {
                let step = self.end(rollback, &End::recorded());
                return self.draft.step(step);
            }
            Driver::Github | Driver::Argocd => {
                let step = self.end(rollback, &End::rejected(Rejection::Followed));
                return self.draft.step(step);
            }
        }
        if self.gitops().is_some() {
            let step = self.end(rollback, &End::rejected(Rejection::ManagedByGitOps));
            return self.draft.step(step);
        }
        let Some(from) = self.active.or_else(|| self.last_active()) else {
            let step = self.end(rollback, &End::rejected(Rejection::NoReleaseToGoTo));
            return self.draft.step(step);
        };
        let named = Some(rollback.spec.to_release_ref.name.as_str()).filter(|one| !one.is_empty());
        let resolved = if is_system(rollback) && named.is_none() {
            self.resolve_checked(rollback, from)?
        } else {
            self.resolve(from, named, rollback.spec.force)
        };
        let to = match resolved {
            Resolved::To(to) => to,
            Resolved::Nowhere(rejection) => {
                let step = self.end(rollback, &End::rejected(rejection));
                return self.draft.step(step);
            }
        };
        let (step, notice) = self.history().begin_rollback(rollback, from, to);
        self.draft.notices.push(notice);
        self.draft.step(step)
    }

    /// The first Release on the way back whose image is still there.
    fn resolve_checked(
        &mut self,
        rollback: &Rollback,
        from: &'a Release,
    ) -> std::ops::ControlFlow<(), Resolved<'a>> {
        for release in self.ways_back(from) {
            match self.recheck(rollback, release) {
                Recheck::Gone => {}
                Recheck::AsItWas | Recheck::ByDigest(_) => {
                    return std::ops::ControlFlow::Continue(Resolved::To(release));
                }
                Recheck::Ask(image) => {
                    self.draft.look.push(Look::Image(image));
                    self.draft.is_undecided = true;
                    return std::ops::ControlFlow::Break(());
                }
            }
        }
        std::ops::ControlFlow::Continue(Resolved::Nowhere(Rejection::NoReleaseToGoTo))
    }

    /// Before the image is put back: all between is refused.
    fn block_left(&mut self, rollback: &Rollback, to: &Release) -> Flow {
        let from = rollback.status.as_ref().and_then(|status| status.from_release_ref.as_ref());
        let Some(from) = from.and_then(|from| self.release(&from.name)) else {
            return Flow::Continue(());
        };
        if !self.rank(to).is_back_from(&self.rank(from)) {
            return Flow::Continue(());
        }
        let Some(last) = last_activation(from) else { return Flow::Continue(()) };
        let old = self.block(from).filter(|block| block.ordinal == last.ordinal);
        let goes_there =
            |block: &crate::block::Block| block.to.as_ref().is_some_and(|mark| mark.tag == tag(to));
        if old.as_ref().is_some_and(goes_there) {
            return Flow::Continue(());
        }
        let verdict = last.verdict.as_ref().and_then(belay_api::Open::known);
        let reason = match (old, verdict) {
            (Some(old), _) => old.reason,
            (None, Some(Verdict::Healthy)) => BlockedReason::RolledBack,
            (None, Some(Verdict::Failed)) => BlockedReason::RolloutFailed,
            (None, _) => BlockedReason::Superseded,
        };
        let step = self.block_step(from, Some(tag(to)), reason, last.ordinal);
        self.draft.step(step)
    }

    fn attempt(&mut self, rollback: &'a Rollback, to: &'a Release, old: &RollbackStatus) -> Flow {
        let count = old.attempt_count.unwrap_or(0);
        if count == 0 {
            return self.count_attempt(rollback, 1);
        }
        let pinned = match is_system(rollback).then(|| self.recheck(rollback, to)) {
            None | Some(Recheck::AsItWas) => None,
            Some(Recheck::ByDigest(image)) => Some(image),
            Some(Recheck::Ask(image)) => {
                // The answer was lost since, and the tag may name another image by now.
                self.draft.look.push(Look::Image(image));
                self.draft.is_undecided = true;
                return Flow::Break(());
            }
            Some(Recheck::Gone) => {
                let message =
                    format!("the registry does not have the image of {} any more", tag(to));
                let step = self.end(rollback, &End::failed(message));
                return self.draft.step(step);
            }
        };
        let images = self.images_of(to, pinned.as_deref());
        let created = rollback.metadata.creation_timestamp.as_ref().map(|time| time.0);
        let held_then: Vec<String> = self
            .others()
            .iter()
            .filter(|_| !is_system(rollback))
            .filter(|owner| owner.time.zip(created).is_some_and(|(time, created)| time <= created))
            .map(|owner| owner.manager.clone())
            .collect();
        let may = |manager: &str| held_then.iter().any(|one| one == manager);
        match self.apply(name(to), images, Some(count), &may) {
            Ok(step) => {
                self.freeze(&step, Move::Rollback)?;
                self.draft.step(step)
            }
            Err(NotNow::GitOps(_)) => {
                let step = self.end(rollback, &End::rejected(Rejection::ManagedByGitOps));
                self.draft.step(step)
            }
            Err(NotNow::Conflict(managers)) => {
                let message = format!("{} owns the image", managers.join(", "));
                let step = self.end(rollback, &End::failed(message));
                self.draft.step(step)
            }
            Err(NotNow::Repository(message) | NotNow::Denied { message, .. }) => {
                let step = self.end(rollback, &End::failed(message));
                self.draft.step(step)
            }
            Err(NotNow::Failed { message, .. }) => {
                let next = old.next_attempt_time.as_ref().map_or(self.now, |time| time.0);
                if self.now < next {
                    self.draft.wait(WaitReason::RollbackBackoff, next);
                    self.draft.keeps_pause = true;
                    return Flow::Break(());
                }
                if count >= MAX_ATTEMPTS {
                    let step = self.end(rollback, &End::failed(message));
                    return self.draft.step(step);
                }
                self.count_attempt(rollback, count.saturating_add(1))
            }
        }
    }

    fn count_attempt(&mut self, rollback: &Rollback, count: i32) -> Flow {
        self.draft.step(self.history().count_attempt(rollback, count))
    }

    /// The images that put `to` back.
    pub(super) fn images_of(&self, to: &Release, pinned: Option<&str>) -> Vec<IntendedImage> {
        let image = |container| {
            let image =
                pinned.or_else(|| image_for(to, container).map(|one| one.asked.as_str()))?;
            Some(IntendedImage { container: container.clone(), image: image.to_owned() })
        };
        self.wants.containers.iter().filter_map(image).collect()
    }

    fn outcome(&self, to: &Release) -> Option<End> {
        match self.state.as_ref()? {
            RolloutState::Healthy => Some(End::succeeded(format!("{} is healthy", tag(to)))),
            RolloutState::ScaledToZero => {
                Some(End::succeeded(format!("{} is in place; there are no replicas", tag(to))))
            }
            RolloutState::Failed(failure) => Some(End::failed(failure.message.clone())),
            RolloutState::Rolling { .. } | RolloutState::Paused | RolloutState::Baking { .. } => {
                None
            }
        }
    }

    fn in_progress(&mut self, rollback: &Rollback, reason: InProgressReason) -> Flow {
        let old = status_of(rollback);
        let mut status = old.clone();
        self.history().put_progress(&mut status, reason);
        if status == old {
            return Flow::Continue(());
        }
        self.draft.step(write_rollback(rollback, status))
    }

    fn end(&mut self, rollback: &Rollback, end: &End) -> Step {
        self.draft.notices.push(end.notice());
        end.step(rollback, &self.observed.namespace, self.now)
    }
}

pub(super) fn image_of(release: &Release) -> Option<String> {
    super::fields::images(release).first().map(|image| image.asked.clone())
}
