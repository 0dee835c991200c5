//! Carries out Rollbacks with the drivers `github` and `argocd`.
//!
//! A *driver* asks the system that deploys the target, GitHub or Argo CD, to deploy a Release.
//!
//! Each attempt makes one deployment. The attempt is stored before the driver is called, and the
//! driver marks what it creates, so that calling it again never deploys twice. A driver changes
//! nothing until the Rollback has a `journal` annotation. From then on the Rollback ends only with
//! a known outcome, or after a withdrawal, in which the driver undoes the changes that have not
//! been deployed.
//!
//! If a pipeline records another version during a Rollback, the deployment that ends last counts as
//! the one that runs.

use belay_api::{
    Release, Rollback, annotations::AnnotationKey, limits, reasons::Rejection, rollback::Driver,
};
use jiff::Timestamp;

use super::{Pipeline, annotations::mark_active, route::Route};
use crate::{
    driver::{
        AnsweredCall, DeployState, DriverAnswer, DriverDeployment, DriverRequest, ResolvedRollback,
    },
    history::{
        condition, has_started, is_same, is_system, name, named_destination, rollback_name,
        succeeded_time, tag,
    },
    plan::{
        Lookup, Precondition, RecordKind, Step,
        findings::Findings,
        rollback::status::{MAX_ATTEMPTS, RollbackEnd, status_of, write_rollback},
    },
    stored::journal::{GaveUp, Journal},
    support::time,
};

/// `Ok` has the next write of a Rollback, or `None` while it waits. `Err` ends the Rollback,
/// whether it has succeeded or failed, so that `?` can return any end early.
type NextStep = Result<Option<Step>, RollbackEnd>;

/// Why no request can be made for a Rollback.
pub(super) struct RequestError {
    rejection: Rejection,
    pub(super) message: String,
}

/// A Rollback that is under way.
struct RunningRollback<'r> {
    rollback: &'r Rollback,
    to: &'r Release,
    /// A Release that the pipeline has made active meanwhile.
    newer: Option<&'r Release>,
    request: DriverRequest,
    /// Whether the Rollback's `timeout` has passed.
    is_overdue: bool,
}

impl Pipeline<'_> {
    /// Advances one Rollback. A deployment cannot be pre-empted, so a Rollback that has started
    /// ends before the next begins.
    pub(super) fn roll_back(&self, findings: &mut Findings) -> Option<Step> {
        // A Rollback that has started comes first, and then a person's before an automatic one.
        // `false` sorts before `true`.
        let rollback = self
            .history
            .pending_rollbacks()
            .min_by_key(|rollback| (!has_started(rollback), is_system(rollback)))?;

        let next = match (rollback.spec.driver, self.why_driver_is_off(rollback)) {
            (Driver::Native, _) if has_started(rollback) => {
                Err(RollbackEnd::failed("no workload that Belay follows has this target any more"))
            }
            (Driver::Native, _) => Err(RollbackEnd::rejected(Rejection::NotFollowed)),
            (Driver::Noop, _) => Err(RollbackEnd::recorded()),
            (_, Some(why)) => Err(self.end_without_driver(rollback, Rejection::NotAllowed, &why)),
            _ if has_started(rollback) => self.drive(rollback, findings),
            _ => self.start(rollback, findings),
        };
        next.unwrap_or_else(|end| Some(self.history.end_rollback(rollback, &end, findings)))
    }

    /// Why the Rollback's driver may not be used, if the operator's configuration leaves it off.
    pub(super) fn why_driver_is_off(&self, rollback: &Rollback) -> Option<String> {
        let chart_value = match rollback.spec.driver {
            Driver::Github if self.facts.drivers.github_repos.is_none() => "allowDeployments",
            Driver::Argocd if !self.facts.drivers.has_argocd => "argocd.url",
            Driver::Github | Driver::Argocd => {
                return self.history.settings.why_read_only(self.history.namespace);
            }
            _ => return None,
        };
        Some(format!("Belay's value {chart_value} is not set"))
    }

    /// The end of a Rollback whose driver can no longer be asked. It is rejected if the driver has
    /// changed nothing. Otherwise it fails, and says what remains changed.
    fn end_without_driver(
        &self,
        rollback: &Rollback,
        rejection: Rejection,
        why: &str,
    ) -> RollbackEnd {
        match Journal::from_rollback(rollback, &self.history.settings.prefix) {
            Some(journal) => RollbackEnd::failed(format!("{why}; {}", journal.left_behind)),
            None => RollbackEnd::rejected(rejection).with_detail(why),
        }
    }

    /// Chooses where a Rollback goes, and stores that.
    fn start(&self, rollback: &Rollback, findings: &mut Findings) -> NextStep {
        let named = named_destination(rollback);
        // A policy fires because the active Release is bad, so an automatic Rollback never goes to
        // it.
        let destinations =
            if is_system(rollback) { self.earlier_destinations() } else { self.destinations() };
        let Route { from, to } = self
            .resolve_route(named, rollback.spec.force, &destinations)
            .map_err(RollbackEnd::rejected)?;

        // An automatic Rollback is about one run. If another Release is active by now, it has
        // nothing left to do.
        if is_system(rollback)
            && named.is_none()
            && self.history.system_rollback(from) != Some(rollback)
        {
            return Err(RollbackEnd::superseded(describe_takeover(from)));
        }

        // The request is only validated here. It is sent once the first attempt is stored.
        self.build_request(rollback, Some(from), to)
            .map_err(|error| RollbackEnd::rejected(error.rejection).with_detail(&error.message))?;
        Ok(Some(self.history.begin_rollback(rollback, from, to, findings)))
    }

    pub(super) fn build_request(
        &self,
        rollback: &Rollback,
        from: Option<&Release>,
        to: &Release,
    ) -> Result<DriverRequest, RequestError> {
        let namespace = self.history.namespace;
        let prefix = &self.history.settings.prefix;
        let request = ResolvedRollback { rollback, from, to, namespace, prefix }.build_request();
        let request = request.map_err(|error| RequestError {
            rejection: Rejection::InvalidOptions,
            message: error.to_string(),
        })?;

        let allowed_repos = &self.facts.drivers.github_repos;
        if let DriverDeployment::Github(github) = &request.deployment
            && !allowed_repos.iter().flatten().any(|repo| *repo == github.repo)
        {
            let message =
                format!("Belay's value allowDeployments lacks {namespace}={}", github.repo);
            return Err(RequestError { rejection: Rejection::NotAllowed, message });
        }
        Ok(request)
    }

    /// Takes the next step of a Rollback that has started.
    fn drive(&self, rollback: &Rollback, findings: &mut Findings) -> NextStep {
        let history = &self.history;
        let status = status_of(rollback);
        let journal = Journal::from_rollback(rollback, &self.history.settings.prefix);
        let from = status.from_release_ref.as_ref().and_then(|from| history.release(&from.name));
        let to = status.to_release_ref.as_ref().and_then(|to| history.release(&to.name));

        let Some(to) = to else {
            let left_behind =
                journal.map(|journal| format!("; {}", journal.left_behind)).unwrap_or_default();
            return Err(RollbackEnd::failed(format!("the Release to go to is gone{left_behind}")));
        };

        let newer = history.active.filter(|active| {
            !is_same(active, to) && status.from_release_ref != Some(history.reference(active))
        });
        // Without a journal the driver has changed nothing, so there is nothing to withdraw.
        if let Some(newer) = newer
            && journal.is_none()
        {
            return Err(RollbackEnd::superseded(describe_takeover(newer)));
        }
        if status.attempt_count.is_none() {
            return Ok(Some(history.count_attempt(rollback, 1)));
        }

        let request = self
            .build_request(rollback, from, to)
            .map_err(|error| self.end_without_driver(rollback, error.rejection, &error.message))?;
        let has_given_up = journal.as_ref().is_some_and(|journal| journal.gave_up.is_some());
        let request =
            DriverRequest { journal, withdraw: has_given_up || newer.is_some(), ..request };

        let start = status.start_time.map_or(history.now, |time| time.0);
        let timeout = time::after(start, rollback.spec.timeout);
        let running =
            RunningRollback { rollback, to, newer, request, is_overdue: history.now >= timeout };
        self.call_driver(running, timeout, findings)
    }

    /// Acts on the driver's last answer, and asks again when that is due.
    fn call_driver(
        &self,
        running: RunningRollback<'_>,
        timeout: Timestamp,
        findings: &mut Findings,
    ) -> NextStep {
        let request = &running.request;
        let last_call = self.facts.deployment.as_ref().filter(|call| {
            call.request.rollback_uid == request.rollback_uid
                && call.request.attempt == request.attempt
        });
        // Even an answer to an outdated request has the deployment's ID and URL, so store those.
        if let Some(call) = last_call
            && let Some(step) = store_answer(running.rollback, &call.answer)
        {
            return Ok(Some(step));
        }

        // An answer decides nothing if the journal has changed or the withdrawal has begun since it
        // was asked for.
        let current_call = last_call.filter(|call| {
            call.request.journal == request.journal && call.request.withdraw == request.withdraw
        });
        if let Some(call) = current_call
            && let Some(step) =
                self.act_on_answer(&running, &call.request, &call.answer, findings)?
        {
            return Ok(Some(step));
        }

        if !running.is_overdue {
            findings.wake(timeout);
        } else if !request.withdraw {
            let last_message = status_of(running.rollback).message.unwrap_or_default();
            return give_up(&running, GaveUp::TimedOut(last_message));
        }

        let mut is_second_opinion = false;
        if let Some(AnsweredCall { answer, answered_at, .. }) = current_call {
            // A failed attempt is not asked about again. `act_on_answer` starts the next one.
            if answer.state == DeployState::Failed {
                return Ok(None);
            }

            let next_poll = self.history.after_polls(*answered_at, 1);
            if !findings.is_due_or_wake(next_poll, self.history.now) {
                return Ok(None);
            }

            // A refusal, or an unconfirmed withdrawal after the timeout, ends the Rollback only if
            // the next answer repeats it.
            is_second_opinion = answer.state == DeployState::Refused || running.is_overdue;
        }
        let request = DriverRequest { is_second_opinion, ..running.request };
        findings.look_up(Lookup::Deployment(Box::new(request)));
        Ok(None)
    }

    /// The step that the driver's answer to the request `sent` calls for.
    fn act_on_answer(
        &self,
        running: &RunningRollback<'_>,
        sent: &DriverRequest,
        answer: &DriverAnswer,
        findings: &mut Findings,
    ) -> NextStep {
        let RunningRollback { rollback, to, newer, request, .. } = running;
        if let Some(journal) = &answer.journal
            && answer.journal != request.journal
        {
            return Ok(Some(store_journal(rollback, journal)));
        }

        let message = limits::clip(&answer.message, limits::ITEM_MESSAGE);
        let status = status_of(rollback);
        match answer.state {
            DeployState::Succeeded if self.history.is_active(to) => {
                Err(RollbackEnd::succeeded(format!("{} is deployed; {message}", tag(to))))
            }
            // Of two deployments, the one that ended last is what runs.
            DeployState::Succeeded => match newer {
                Some(newer)
                    if answer.finished.is_some_and(|end| end <= self.deployed_at(newer)) =>
                {
                    Err(RollbackEnd::superseded(describe_takeover(newer)))
                }
                _ => Ok(Some(mark_active(to))),
            },
            // The withdrawal is not confirmed. Belay waits until the timeout, and asks once more.
            DeployState::Pending | DeployState::Refused if request.withdraw => {
                if !(running.is_overdue && sent.is_second_opinion) {
                    return Ok(None);
                }
                let left_behind =
                    request.journal.as_ref().map_or("", |journal| &journal.left_behind);
                Err(end_after_withdrawal(running, &[&message, left_behind]))
            }
            _ if request.withdraw => Err(end_after_withdrawal(running, &[&message])),
            DeployState::Pending => Ok(None),
            // A refusal counts only once the driver has repeated it.
            DeployState::Refused if !sent.is_second_opinion => Ok(None),
            DeployState::Superseded => Err(RollbackEnd::superseded(message)),
            DeployState::Failed if request.attempt < MAX_ATTEMPTS => match status.next_attempt_time
            {
                // After the timeout no further attempt starts, and `call_driver` gives up.
                Some(next) if self.history.now < next.0 || running.is_overdue => {
                    findings.wake(next.0);
                    Ok(None)
                }
                _ => Ok(Some(self.history.count_attempt(rollback, request.attempt + 1))),
            },
            DeployState::Failed | DeployState::Refused | DeployState::Abandoned => {
                give_up(running, GaveUp::Failed(message))
            }
        }
    }

    /// When the deployment of the active Release ended, or else when Belay saw it become active.
    fn deployed_at(&self, active: &Release) -> Timestamp {
        let noticed = condition(active, "Active").map(|condition| condition.last_transition_time.0);
        succeeded_time(active).or(noticed).unwrap_or(self.history.now)
    }
}

/// Copies an answer into the Rollback's status.
fn store_answer(rollback: &Rollback, answer: &DriverAnswer) -> Option<Step> {
    let mut status = status_of(rollback);
    // An answer that lacks the ID or the URL leaves the stored one. The Rollback's schema limits
    // the length of the URL, and a truncated link would be useless, so a longer one is dropped.
    status.deployment_id = answer.id.clone().or(status.deployment_id);
    let url = answer.url.clone().filter(|url| !url.is_empty() && url.len() <= limits::URL);
    status.deployment_url = url.or(status.deployment_url);

    // After an answer with a journal, the driver is called again at once, so this message is not
    // worth storing.
    if answer.journal.is_none() {
        status.message = Some(limits::clip(&answer.message, limits::ITEM_MESSAGE));
    }
    (rollback.status.as_ref() != Some(&status)).then(|| write_rollback(rollback, status))
}

fn store_journal(rollback: &Rollback, journal: &Journal) -> Step {
    Step::Annotate {
        kind: RecordKind::Rollback,
        name: rollback_name(rollback).to_owned(),
        precondition: Precondition::from_metadata(&rollback.metadata),
        key: AnnotationKey::Journal,
        value: journal.to_annotation(),
    }
}

/// Ends the Rollback at once if nothing can have changed. Otherwise it stores in the journal why
/// Belay gives up, which begins the withdrawal.
fn give_up(running: &RunningRollback<'_>, why: GaveUp) -> NextStep {
    match running.request.journal.clone() {
        Some(journal) => {
            Ok(Some(store_journal(running.rollback, &Journal { gave_up: Some(why), ..journal })))
        }
        None => Err(end_after_giving_up(running.rollback, &why, &[])),
    }
}

/// How a Rollback ends after a withdrawal. The message says why Belay gave up, and then gives the
/// `details`.
fn end_after_withdrawal(running: &RunningRollback<'_>, details: &[&str]) -> RollbackEnd {
    match running.request.journal.as_ref().and_then(|journal| journal.gave_up.as_ref()) {
        Some(why) => end_after_giving_up(running.rollback, why, details),
        None => RollbackEnd::superseded(join_sentences(
            &running.newer.map(describe_takeover).unwrap_or_default(),
            details,
        )),
    }
}

fn end_after_giving_up(rollback: &Rollback, why: &GaveUp, details: &[&str]) -> RollbackEnd {
    match why {
        GaveUp::Failed(message) => RollbackEnd::failed(join_sentences(message, details)),
        GaveUp::TimedOut(message) => {
            RollbackEnd::timed_out(rollback).with_detail(&join_sentences(message, details))
        }
    }
}

/// Joins sentences, without repeating one.
fn join_sentences(first: &str, rest: &[&str]) -> String {
    let mut sentences = [&[first], rest].concat();
    sentences.dedup();
    sentences.join(". ")
}

fn describe_takeover(release: &Release) -> String {
    format!("{} became active meanwhile", name(release))
}
