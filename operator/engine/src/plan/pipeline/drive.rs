//! Carrying out Rollbacks with the drivers `github` and `argocd`.
//!
//! An attempt is a deployment that was made. It is stored before the driver is called, and the driver
//! marks what it makes, so that calling it again never deploys twice.

use belay_api::{Release, Rollback, limits, reasons::Rejection, rollback::Driver};

use super::{Pipeline, mirror::mark_active};
use crate::{
    driver::{Answer, Deployment, Request, State, Wish},
    plan::{
        Look, Step,
        failure::is_system,
        fields::{is_same, name, tag},
        planner::Draft,
        rollback_status::{End, MAX_ATTEMPTS, has_started, status_of, write_rollback},
    },
    time,
};

/// The next step of a Rollback, or how it ends.
type Next = Result<Option<Step>, End>;

impl Pipeline<'_, '_> {
    /// A deployment cannot be called back, so a Rollback that has started ends before the next begins.
    pub(super) fn roll_back(&self, draft: &mut Draft) -> Option<Step> {
        let rollback =
            self.history.pending().min_by_key(|one| (!has_started(one), is_system(one)))?;
        let drivers = &self.facts.drivers;
        let not_allowed = |value| {
            Err(End::rejected(Rejection::NotAllowed)
                .because(&format!("the chart's {value} is not set")))
        };
        let next = match rollback.spec.driver {
            Driver::Native if has_started(rollback) => {
                Err(End::failed("no workload that Belay follows has this target any more"))
            }
            Driver::Native => Err(End::rejected(Rejection::NotFollowed)),
            Driver::Noop => Err(End::recorded()),
            Driver::Github if drivers.github.is_none() => not_allowed("allowDeployments"),
            Driver::Argocd if !drivers.argocd => not_allowed("argocd.url"),
            _ if has_started(rollback) => self.drive(rollback, draft),
            _ => self.start(rollback, draft),
        };
        next.unwrap_or_else(|end| {
            draft.notices.push(end.notice());
            Some(end.step(rollback, self.history.namespace, self.history.now))
        })
    }

    fn start(&self, rollback: &Rollback, draft: &mut Draft) -> Next {
        let named = Some(&*rollback.spec.to_release_ref.name).filter(|name| !name.is_empty());
        let (from, to) = self.resolve(named, rollback.spec.force).map_err(End::rejected)?;
        if is_system(rollback)
            && named.is_none()
            && self.history.system_rollback(from) != Some(rollback)
        {
            return Err(End::superseded(format!("{} became active meanwhile", name(from))));
        }
        self.request(rollback, to)?;
        let (step, notice) = self.history.begin_rollback(rollback, from, to);
        draft.notices.push(notice);
        Ok(Some(step))
    }

    fn request(&self, rollback: &Rollback, to: &Release) -> Result<Request, End> {
        let (namespace, prefix) = (self.history.namespace, &self.history.settings.prefix);
        let request = Wish { rollback, to, namespace, prefix }.request();
        let request =
            request.map_err(|why| End::rejected(Rejection::InvalidOptions).because(&why))?;
        if let Deployment::Github(github) = &request.deployment
            && !self.facts.drivers.github.iter().flatten().any(|repo| *repo == github.repo)
        {
            let rule = format!("the chart's allowDeployments lacks {namespace}={}", github.repo);
            return Err(End::rejected(Rejection::NotAllowed).because(&rule));
        }
        Ok(request)
    }

    fn drive(&self, rollback: &Rollback, draft: &mut Draft) -> Next {
        let (history, status) = (&self.history, status_of(rollback));
        let to = status.to_release_ref.as_ref().and_then(|to| history.release(&to.name));
        let to = to.ok_or_else(|| End::failed("the Release to go to is gone"))?;
        if let Some(active) = history.active
            && !is_same(active, to)
            && status.from_release_ref != Some(history.reference(active))
        {
            return Err(End::superseded(format!("{} became active meanwhile", name(active))));
        }
        if status.attempt_count.is_none() {
            return Ok(Some(history.count_attempt(rollback, 1)));
        }
        let request = self.request(rollback, to)?;
        let last = self.facts.deployment.as_ref().filter(|(asked, ..)| {
            (&asked.rollback, asked.attempt) == (&request.rollback, request.attempt)
        });
        if let Some((_, answer, _)) = last
            && let Some(step) = self.follow(rollback, to, answer, draft)?
        {
            return Ok(Some(step));
        }
        let timeout = time::after(
            status.start_time.map_or(history.now, |time| time.0),
            rollback.spec.timeout,
        );
        // After a restart, a deployment that was made is asked about once more.
        if history.now < timeout {
            draft.wake(timeout);
        } else if last.is_some() || request.id.is_none() {
            return Err(End::timed_out(rollback).because(&status.message.unwrap_or_default()));
        }
        match last.map(|(_, answer, read)| {
            (answer.state, time::after(*read, history.settings.windows.attempt))
        }) {
            Some((State::Failed, _)) => {}
            Some((_, again)) if history.now < again => draft.wake(again),
            _ => draft.look.push(Look::Deployment(Box::new(request))),
        }
        Ok(None)
    }

    /// What follows from the driver's answer.
    fn follow(
        &self,
        rollback: &Rollback,
        to: &Release,
        answer: &Answer,
        draft: &mut Draft,
    ) -> Next {
        let (mut status, message) =
            (status_of(rollback), limits::clip(&answer.message, limits::ITEM_MESSAGE));
        status.deployment_id = answer.id.clone().or(status.deployment_id);
        status.deployment_url = answer
            .url
            .clone()
            .filter(|url| (1..=limits::URL).contains(&url.len()))
            .or(status.deployment_url);
        status.message = Some(message.clone());
        if rollback.status.as_ref() != Some(&status) {
            return Ok(Some(write_rollback(rollback, status)));
        }
        let attempts = status.attempt_count.unwrap_or_default();
        match answer.state {
            State::Pending => Ok(None),
            State::Succeeded if self.history.is_active(to) => {
                Err(End::succeeded(format!("{} is deployed", tag(to))))
            }
            State::Succeeded => Ok(Some(mark_active(to, true))),
            State::Superseded => Err(End::superseded(message)),
            State::Failed if attempts < MAX_ATTEMPTS => match status.next_attempt_time {
                Some(next) if self.history.now < next.0 => {
                    draft.wake(next.0);
                    Ok(None)
                }
                _ => Ok(Some(self.history.count_attempt(rollback, attempts + 1))),
            },
            State::Failed | State::Refused => Err(End::failed(message)),
        }
    }
}
