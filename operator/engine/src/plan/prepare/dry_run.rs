//! Asks the API server whether it would accept an update, before anything that cannot be undone.
//!
//! Without that, a migration could run or another member could move, and admission could then
//! refuse this target's image.

use std::ops::ControlFlow::{Break, Continue};

use jiff::SignedDuration;

use super::{ImageChange, check::Check, ownership};
use crate::{
    observed::DryRun,
    plan::{Intent, Lookup, StageOutcome, findings::Findings, target_view::Target},
    support::time,
};

/// How long an accepted dry run is trusted for the next step. An admission policy can change at any
/// time.
const MAX_AGE: SignedDuration = SignedDuration::from_secs(30);

/// The last dry run of this target's own apply that the API server has accepted.
fn own_dry_run<'a>(target: &Target<'a>) -> Option<&'a DryRun> {
    target.observed.automation.dry_runs.get(target.settings.target.as_str()).map(AsRef::as_ref)
}

/// Continues once a dry run of the target's own apply has been accepted, however long ago.
pub(super) fn check_own(
    target: &Target<'_>,
    change: &ImageChange<'_>,
    findings: &mut Findings,
) -> Check {
    if !ownership::needs_dry_run(target) {
        return Continue(());
    }

    // The intent is the server-side apply that would make this change.
    let intent = match ownership::build_intent(target, change) {
        Ok(intent) => intent,
        Err(obstacle) => return Break(ownership::report(target, obstacle, findings)),
    };

    let is_accepted = own_dry_run(target).is_some_and(|accepted| {
        accepted.is_for(target.workload)
            && accepted.intent.release == intent.release
            && accepted.intent.images == intent.images
    });
    if is_accepted {
        return Continue(());
    }

    findings.look_up(dry_run_lookup(target.settings.target.as_str(), intent));
    Break(StageOutcome::Undecided)
}

/// Continues once every member that has yet to move to `tag` has had a dry run accepted within
/// `MAX_AGE`.
pub(super) fn check_all_recent(target: &Target<'_>, tag: &str, findings: &mut Findings) -> Check {
    let own_name = target.settings.target.as_str();
    let own = ownership::needs_dry_run(target).then(|| (own_name, own_dry_run(target)));
    let others = target
        .peers
        .iter()
        .filter(|peer| peer.is_behind(tag))
        .map(|peer| (peer.name, peer.dry_run(target, tag)));

    // The loop does not end early, so that all outdated dry runs are repeated at the same time.
    let mut outcome = Continue(());
    for (name, dry_run) in own.into_iter().chain(others) {
        match dry_run {
            Some(fresh) if target.now < time::after_signed(fresh.at, MAX_AGE) => continue,
            Some(old) => findings.look_up(dry_run_lookup(name, old.intent.clone())),
            // That member is about to send its dry run, or to report that it was refused. Both wake
            // this target.
            None => {}
        }
        outcome = Break(StageOutcome::Undecided);
    }
    outcome
}

fn dry_run_lookup(target: &str, intent: Intent) -> Lookup {
    Lookup::DryRun { target: target.to_owned(), intent: Box::new(intent.into_dry_run()) }
}
