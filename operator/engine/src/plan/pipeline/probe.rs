//! Checks that a policy's Rollback would work before it is needed.
//!
//! Otherwise a wrong token or a missing permission would show only during an incident.

use belay_api::{Rollback, rollback::Driver};

use super::Pipeline;
use crate::{
    driver::{AnsweredCall, DeployState},
    plan::{Lookup, findings::Findings, rollback::policy::Readiness},
};

/// The time between two probes, counted in the intervals at which a driver is polled. By default
/// that is one minute after a problem, and ten minutes after a success.
const POLLS_AFTER_PROBLEM: i32 = 4;
const POLLS_AFTER_SUCCESS: i32 = 40;

impl Pipeline<'_> {
    /// Applies the checks of a real start, then makes the driver's first call, which only reads.
    pub(super) fn check_readiness(
        &self,
        rollback: &Rollback,
        findings: &mut Findings,
    ) -> Readiness {
        match rollback.spec.driver {
            Driver::Noop => return Readiness::Ready,
            Driver::Native => {
                return Readiness::Unable(
                    "no workload that Belay follows has this target; for a pipeline, set \
                     rollbackTemplate.spec.driver to github or argocd"
                        .to_owned(),
                );
            }
            Driver::Github | Driver::Argocd => {}
        }
        if let Some(why) = self.why_driver_is_off(rollback) {
            return Readiness::Unable(why);
        }

        // If there is no Release to go back to yet, probe with the current one, which will be the
        // destination after the next deployment.
        let (from, to) = match (self.active_or_last(), self.earlier_destinations().first()) {
            (from, Some(to)) => (from, *to),
            (Some(current), None) => (None, current),
            (None, None) => return Readiness::Ready,
        };
        let request = match self.build_request(rollback, from, to) {
            Ok(request) => request,
            Err(error) => return Readiness::Unable(error.message),
        };

        let last_probe = self.facts.drivers.probe.as_ref().filter(|call| call.request == request);
        let (readiness, next_probe) = match last_probe {
            None => (Readiness::Probing, self.history.now),
            // The journal is the state of a Rollback that must survive a crash. A driver asks to
            // have it stored just before its first change, so its checks have passed.
            Some(AnsweredCall { answer, answered_at, .. }) if answer.journal.is_some() => {
                (Readiness::Ready, self.history.after_polls(*answered_at, POLLS_AFTER_SUCCESS))
            }
            Some(AnsweredCall { answer, answered_at, .. }) => {
                let why = answer.message.clone();
                let readiness = match answer.state {
                    DeployState::Refused | DeployState::Abandoned => Readiness::Unable(why),
                    _ => Readiness::Unreachable(why),
                };
                (readiness, self.history.after_polls(*answered_at, POLLS_AFTER_PROBLEM))
            }
        };

        if findings.is_due_or_wake(next_probe, self.history.now) {
            findings.look_up(Lookup::Deployment(Box::new(request)));
        }
        readiness
    }
}
