//! Work that can wait, and so runs only while no move is being prepared.

use std::cell::LazyCell;

use belay_api::{Release, limits::clip, target::Note};

use super::{
    Outcome, Step, approval,
    common::{
        analysis::Deployer,
        cull::{DEFAULT_RELEASES, parse_limit, releases_to_keep},
    },
    decide::policy_steps,
    findings::Findings,
    migration,
    rollout::Rollout,
    source::moved,
    target::Target,
};
use crate::{
    history::{is_proven, is_same, last_activation, name, tag, version},
    judge::RolloutState,
    migration::Outcome as JobOutcome,
    observed::ReleaseLimit,
};

/// `wanted` names the Releases that the target is waiting to move to, or offers.
pub(super) fn maintain(
    target: &Target<'_>,
    rollout: &Rollout,
    wanted: &[String],
    findings: &mut Findings,
) -> Outcome {
    if let Some(step) = policy_steps(target).status {
        return Outcome::Write(step);
    }
    if let busy @ (Outcome::Write(_) | Outcome::Undecided) = migration::follow(target, findings) {
        return busy;
    }
    start_analysis(target, rollout, findings)
        .or_else(|| moved::adopt_copies(target, findings))
        .or_else(|| cull(target, wanted, findings))
        .map_or(Outcome::Idle, Outcome::Write)
}

/// AnalysisRuns start after the verdict, so they never delay a rollout, a newer release or a Rollback.
fn start_analysis(target: &Target<'_>, rollout: &Rollout, findings: &mut Findings) -> Option<Step> {
    let facts = target.observed.automation.analysis.as_ref();
    let facts = facts.filter(|_| rollout.state == Some(RolloutState::Healthy))?;
    target.history.start_analysis(facts, Deployer::Belay, false, findings)
}

fn cull(target: &Target<'_>, wanted: &[String], findings: &mut Findings) -> Option<Step> {
    let limit = &target.neighbours.release_limit;
    if let ReleaseLimit::Set(text) = limit
        && parse_limit(text).is_none()
    {
        let text = clip(text, 100);
        let message = format!("{text:?} is not a valid release limit; {DEFAULT_RELEASES} is used");
        findings.note(Note::ReleaseLimitInvalid, message);
    }
    // A Release with a block or a migration record must stay until a higher version is active. Digests
    // have no order, so the Release of a digest stays while the tag may still point to it.
    let is_blocking = |release: &Release| {
        let is_left = version(release).is_digest()
            && target.versions().is_some_and(|all| all.get(tag(release)).is_none());
        (target.block(release).is_some_and(|block| block.counts_at(target.now))
            || target.migration(release).is_some())
            && !is_left
            && target.active.is_none_or(|one| !target.rank(release).is_below(&target.rank(one)))
    };
    let way_back = LazyCell::new(|| target.destinations(target.active_or_last()?).first().copied());
    // Releases that were never deployed or migrated, such as requests for approval, are deleted first.
    // They never push a Release that was tried over the limit.
    let was_tried =
        |one: &Release| last_activation(one).is_some() || target.migration(one).is_some();
    let tried =
        LazyCell::new(|| target.history.releases.iter().filter(|one| was_tried(one)).count());
    let line = LazyCell::new(|| target.line());
    // Another member's rollback may hide this way back, but only until its block ends or it leaves.
    let own_way_back = LazyCell::new(|| {
        let earlier = line.iter().copied().take_while(|release| !target.history.is_active(release));
        earlier.filter(|release| is_proven(release) && !target.is_blocked(release)).last()
    });
    let is_needed = |release: &Release| {
        (was_tried(release) && *tried <= releases_to_keep(limit))
            || wanted.iter().any(|one| one == name(release))
            || way_back.is_some_and(|way_back| is_same(way_back, release))
            || line
                .iter()
                .rfind(|ran| is_proven(ran))
                .is_some_and(|proven| is_same(proven, release))
            || own_way_back.is_some_and(|way_back| is_same(way_back, release))
            || is_blocking(release)
            || target.version(tag(release)).is_some_and(|named| named.pin.is_some())
            || target.peers.iter().any(|peer| peer.may_be_followed_to(tag(release)))
            || approval::is_needed(target, release)
            || target.migration(release).is_some_and(|one| one.outcome == JobOutcome::Running)
            || target.replaced().is_some_and(|replaced| is_same(replaced.release, release))
    };
    // Releases that a rollback has skipped go before its destination, which alone shows that they were skipped.
    let worth = |one: &Release| (was_tried(one), line.iter().any(|other| is_same(one, other)));
    target.history.cull(limit, is_needed, |one, other| {
        worth(one).cmp(&worth(other)).then_with(|| target.by_age(one, other))
    })
}
