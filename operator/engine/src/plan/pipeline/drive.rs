//! Carries out Rollbacks with the drivers `github` and `argocd`.
//!
//! Each attempt makes one deployment. The attempt is stored before the driver is called, and the driver
//! marks what it creates, so that calling it again never deploys twice. A driver changes nothing until
//! the Rollback has a `journal` annotation. From then on the Rollback ends only with a known outcome, or
//! after a withdrawal, in which the driver undoes the changes that have not been deployed.

use belay_api::{
    Release, Rollback, annotations::AnnotationKey, limits, reasons::Rejection, release::ReleaseRef,
    rollback::Driver,
};
use jiff::Timestamp;
use serde_json::json;

use super::{Pipeline, mirror::mark_active};
use crate::{
    annotations::annotation,
    driver::{Answer, Deployment, GaveUp, Journal, Request, ResolvedRollback, State},
    history::{condition, has_started, is_same, is_system, name, rollback_name, tag},
    plan::{
        Lookup, Precondition, RecordKind, Step,
        common::rollback_status::{End, MAX_ATTEMPTS, status_of, write_rollback},
        findings::Findings,
    },
    time,
};

/// The next step of a Rollback, or how it ends.
type Next = Result<Option<Step>, End>;

/// A Rollback that is under way.
struct Running<'r> {
    rollback: &'r Rollback,
    to: &'r Release,
    /// A Release that the pipeline has made active meanwhile.
    newer: Option<&'r Release>,
    request: Request,
    is_overdue: bool,
}

impl Pipeline<'_> {
    /// A deployment cannot be pre-empted, so a Rollback that has started ends before the next begins.
    pub(super) fn roll_back(&self, findings: &mut Findings) -> Option<Step> {
        let rollback =
            self.history.pending().min_by_key(|one| (!has_started(one), is_system(one)))?;
        let next = match (rollback.spec.driver, self.driver_is_off(rollback)) {
            (Driver::Native, _) if has_started(rollback) => {
                Err(End::failed("no workload that Belay follows has this target any more"))
            }
            (Driver::Native, _) => Err(End::rejected(Rejection::NotFollowed)),
            (Driver::Noop, _) => Err(End::recorded()),
            (_, Some(why)) => Err(self.cut_short(rollback, Rejection::NotAllowed, &why)),
            _ if has_started(rollback) => self.drive(rollback, findings),
            _ => self.start(rollback, findings),
        };
        next.unwrap_or_else(|end| Some(self.history.end_rollback(rollback, &end, findings)))
    }

    pub(super) fn driver_is_off(&self, rollback: &Rollback) -> Option<String> {
        let value = match rollback.spec.driver {
            Driver::Github if self.facts.drivers.github.is_none() => "allowDeployments",
            Driver::Argocd if !self.facts.drivers.argocd => "argocd.url",
            _ => return None,
        };
        Some(format!("the chart's {value} is not set"))
    }

    /// The end of a Rollback whose driver can no longer be asked.
    fn cut_short(&self, rollback: &Rollback, rejection: Rejection, why: &str) -> End {
        match self.journal(rollback) {
            Some(journal) => End::failed(format!("{why}; {}", journal.left_behind)),
            None => End::rejected(rejection).because(why),
        }
    }

    fn start(&self, rollback: &Rollback, findings: &mut Findings) -> Next {
        let named = Some(&*rollback.spec.to_release_ref.name).filter(|name| !name.is_empty());
        let (from, to) =
            self.resolve(named, rollback.spec.force, is_system(rollback)).map_err(End::rejected)?;
        if is_system(rollback)
            && named.is_none()
            && self.history.system_rollback(from) != Some(rollback)
        {
            return Err(End::superseded(became_active(from)));
        }
        self.request(rollback, Some(from), to)
            .map_err(|(rejection, why)| End::rejected(rejection).because(&why))?;
        Ok(Some(self.history.begin_rollback(rollback, from, to, findings)))
    }

    pub(super) fn request(
        &self,
        rollback: &Rollback,
        from: Option<&Release>,
        to: &Release,
    ) -> Result<Request, (Rejection, String)> {
        let (namespace, prefix) = (self.history.namespace, &self.history.settings.prefix);
        let request = ResolvedRollback { rollback, from, to, namespace, prefix }.request();
        let request = request.map_err(|why| (Rejection::InvalidOptions, why))?;
        if let Deployment::Github(github) = &request.deployment
            && !self.facts.drivers.github.iter().flatten().any(|repo| *repo == github.repo)
        {
            let rule = format!("the chart's allowDeployments lacks {namespace}={}", github.repo);
            return Err((Rejection::NotAllowed, rule));
        }
        Ok(request)
    }

    fn journal(&self, rollback: &Rollback) -> Option<Journal> {
        let prefix = &self.history.settings.prefix;
        let text = annotation(&rollback.metadata, prefix, AnnotationKey::Journal);
        let uid = rollback.metadata.uid.clone().unwrap_or_default();
        let stored = text.and_then(|text| serde_json::from_str::<Journal>(text).ok());
        stored.filter(|journal| journal.rollback == uid).or_else(|| {
            // Earlier versions of Belay kept no journal.
            let id = rollback.status.as_ref()?.deployment_id.as_ref()?;
            let left_behind = format!("the deployment {id} may go on");
            Some(Journal { rollback: uid, left_behind, ..Journal::default() })
        })
    }

    fn drive(&self, rollback: &Rollback, findings: &mut Findings) -> Next {
        let (history, status, journal) =
            (&self.history, status_of(rollback), self.journal(rollback));
        let release = |one: &Option<ReleaseRef>| history.release(&one.as_ref()?.name);
        let Some(to) = release(&status.to_release_ref) else {
            let left =
                journal.map(|journal| format!("; {}", journal.left_behind)).unwrap_or_default();
            return Err(End::failed(format!("the Release to go to is gone{left}")));
        };
        let newer = history.active.filter(|active| {
            !is_same(active, to) && status.from_release_ref != Some(history.reference(active))
        });
        if let (Some(newer), None) = (newer, &journal) {
            return Err(End::superseded(became_active(newer)));
        }
        if status.attempt_count.is_none() {
            return Ok(Some(history.count_attempt(rollback, 1)));
        }
        let request = self
            .request(rollback, release(&status.from_release_ref), to)
            .map_err(|(rejection, why)| self.cut_short(rollback, rejection, &why))?;
        let has_given_up = journal.as_ref().is_some_and(|journal| journal.gave_up.is_some());
        let request = Request { journal, withdraw: has_given_up || newer.is_some(), ..request };
        let start = status.start_time.map_or(history.now, |time| time.0);
        let timeout = time::after(start, rollback.spec.timeout);
        let running = Running { rollback, to, newer, request, is_overdue: history.now >= timeout };
        let last = self.facts.deployment.as_ref().filter(|(asked, ..)| {
            (&asked.rollback, asked.attempt) == (&running.request.rollback, running.request.attempt)
        });
        // Even an answer to an outdated request has the deployment's ID and URL, so store those.
        if let Some(step) = last.and_then(|(_, answer, _)| note(rollback, answer)) {
            return Ok(Some(step));
        }
        let last = last.filter(|(asked, ..)| {
            (&asked.journal, asked.withdraw) == (&running.request.journal, running.request.withdraw)
        });
        if let Some((asked, answer, _)) = last
            && let Some(step) = self.follow(&running, asked, answer, findings)?
        {
            return Ok(Some(step));
        }
        if !running.is_overdue {
            findings.wake(timeout);
        } else if !running.request.withdraw {
            return give_up(&running, GaveUp::TimedOut(status.message.unwrap_or_default()));
        }
        let doubts = |answer: &Answer| answer.state == State::Refused || running.is_overdue;
        match last.map(|(_, answer, read)| (answer, history.after_polls(*read, 1))) {
            Some((answer, _)) if answer.state == State::Failed => {}
            Some((_, again)) if history.now < again => findings.wake(again),
            last => {
                let is_second_opinion = last.is_some_and(|(answer, _)| doubts(answer));
                let request = Request { is_second_opinion, ..running.request };
                findings.look_up(Lookup::Deployment(Box::new(request)));
            }
        }
        Ok(None)
    }

    /// The step that the driver's answer calls for.
    fn follow(
        &self,
        running: &Running<'_>,
        asked: &Request,
        answer: &Answer,
        findings: &mut Findings,
    ) -> Next {
        let Running { rollback, to, newer, request, .. } = running;
        if let Some(journal) = answer.journal.as_ref().filter(|_| answer.journal != request.journal)
        {
            return Ok(Some(store(rollback, journal)));
        }
        let message = limits::clip(&answer.message, limits::ITEM_MESSAGE);
        let status = status_of(rollback);
        match answer.state {
            State::Succeeded if self.history.is_active(to) => {
                Err(End::succeeded(format!("{} is deployed; {message}", tag(to))))
            }
            // Of two deployments, the one that ended last is what runs.
            State::Succeeded => match newer.filter(|newer| {
                answer.finished.is_some() && answer.finished <= self.deployed(newer)
            }) {
                Some(newer) => Err(End::superseded(became_active(newer))),
                None => Ok(Some(mark_active(to, true))),
            },
            State::Pending | State::Refused if request.withdraw => {
                if !(running.is_overdue && asked.is_second_opinion) {
                    return Ok(None);
                }
                let left = request.journal.as_ref().map_or("", |journal| &journal.left_behind);
                Err(withdrawn(running, &[&message, left]))
            }
            _ if request.withdraw => Err(withdrawn(running, &[&message])),
            State::Pending => Ok(None),
            State::Refused if !asked.is_second_opinion => Ok(None),
            State::Superseded => Err(End::superseded(message)),
            State::Failed if request.attempt < MAX_ATTEMPTS => match status.next_attempt_time {
                Some(next) if self.history.now < next.0 || running.is_overdue => {
                    findings.wake(next.0);
                    Ok(None)
                }
                _ => Ok(Some(self.history.count_attempt(rollback, request.attempt + 1))),
            },
            State::Failed | State::Refused | State::Abandoned => {
                give_up(running, GaveUp::Failed(message))
            }
        }
    }

    /// When the deployment of the active Release ended, or else when Belay saw it become active.
    fn deployed(&self, active: &Release) -> Option<Timestamp> {
        let progress = active.status.as_ref()?.progress.as_ref();
        let ended = progress.and_then(|progress| progress.succeeded_time.as_ref());
        let heard = condition(active, "Active").map(|one| &one.last_transition_time);
        Some(ended.or(heard).map_or(self.history.now, |time| time.0))
    }
}

/// Copies an answer into the Rollback's status.
fn note(rollback: &Rollback, answer: &Answer) -> Option<Step> {
    let mut status = status_of(rollback);
    status.deployment_id = answer.id.clone().or(status.deployment_id);
    let url = answer.url.clone().filter(|url| (1..=limits::URL).contains(&url.len()));
    status.deployment_url = url.or(status.deployment_url);
    // After an answer with a journal, the driver is called again at once, so this message is not worth
    // storing.
    if answer.journal.is_none() {
        status.message = Some(limits::clip(&answer.message, limits::ITEM_MESSAGE));
    }
    (rollback.status.as_ref() != Some(&status)).then(|| write_rollback(rollback, status))
}

fn store(rollback: &Rollback, journal: &Journal) -> Step {
    Step::Annotate {
        kind: RecordKind::Rollback,
        name: rollback_name(rollback).to_owned(),
        from: Precondition::of(&rollback.metadata),
        key: AnnotationKey::Journal,
        value: json!(journal).to_string(),
    }
}

/// Ends at once if nothing can have changed, and otherwise begins the withdrawal.
fn give_up(running: &Running<'_>, why: GaveUp) -> Next {
    match running.request.journal.clone() {
        Some(journal) => {
            Ok(Some(store(running.rollback, &Journal { gave_up: Some(why), ..journal })))
        }
        None => Err(end(running.rollback, &why, &[])),
    }
}

/// How a Rollback ends after a withdrawal. The message says why Belay gave up, followed by `state`.
fn withdrawn(running: &Running<'_>, state: &[&str]) -> End {
    match running.request.journal.as_ref().and_then(|journal| journal.gave_up.as_ref()) {
        Some(why) => end(running.rollback, why, state),
        None => {
            End::superseded(joined(&running.newer.map(became_active).unwrap_or_default(), state))
        }
    }
}

fn end(rollback: &Rollback, why: &GaveUp, state: &[&str]) -> End {
    match why {
        GaveUp::Failed(message) => End::failed(joined(message, state)),
        GaveUp::TimedOut(message) => End::timed_out(rollback).because(&joined(message, state)),
    }
}

fn joined(first: &str, more: &[&str]) -> String {
    let mut all = [&[first], more].concat();
    all.dedup();
    all.join(". ")
}

fn became_active(release: &Release) -> String {
    format!("{} became active meanwhile", name(release))
}
