//! Does the work that can wait until no move is being prepared: the status of policies, running
//! migrations, analysis, and deleting old Releases.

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

/// AnalysisRuns start after the verdict, so they never delay a rollout, a newer release or a
/// Rollback.
fn start_analysis(target: &Target<'_>, rollout: &Rollout, findings: &mut Findings) -> Option<Step> {
    if rollout.state != Some(RolloutState::Healthy) {
        return None;
    }
    let facts = target.observed.automation.analysis.as_ref()?;
    target.history.start_analysis(facts, Deployer::Belay, false, findings)
}

/// Deletes one Release or Rollback that is over its limit.
fn cull(target: &Target<'_>, wanted: &[String], findings: &mut Findings) -> Option<Step> {
    let limit = &target.neighbours.release_limit;
    if let ReleaseLimit::Set(text) = limit
        && parse_limit(text).is_none()
    {
        let text = clip(text, 100);
        let message = format!("{text:?} is not a valid release limit; {DEFAULT_RELEASES} is used");
        findings.note(Note::ReleaseLimitInvalid, message);
    }

    // Most plans are below the limit, and never need these values.
    let lineage = LazyCell::new(|| target.lineage());
    let ways_back = LazyCell::new(|| ways_back(target, &lineage));
    let tried_count =
        LazyCell::new(|| target.releases().filter(|release| was_tried(target, release)).count());

    let is_needed = |release: &Release| {
        // Releases that were never tried, such as requests for approval, must not push one that was
        // tried over the limit.
        (was_tried(target, release) && *tried_count <= releases_to_keep(limit))
            || wanted.iter().any(|wanted| wanted == name(release))
            || ways_back.iter().flatten().any(|way_back| is_same(way_back, release))
            || is_in_use(target, release)
    };

    // Releases that were never tried go first. Those that a rollback has skipped go before its
    // destination, because only the destination shows that they were skipped.
    let worth = |release: &Release| {
        (was_tried(target, release), lineage.iter().any(|kept| is_same(kept, release)))
    };
    target.history.cull(limit, is_needed, |left, right| {
        worth(left).cmp(&worth(right)).then_with(|| target.by_age(left, right))
    })
}

/// Whether a Release was ever deployed or migrated.
fn was_tried(target: &Target<'_>, release: &Release) -> bool {
    last_activation(release).is_some() || target.migration(release).is_some()
}

/// The Releases that a rollback may need, now or later.
fn ways_back<'a>(target: &Target<'a>, lineage: &[&'a Release]) -> [Option<&'a Release>; 3] {
    let destination = target.active_or_last().and_then(|from| target.first_destination(from));
    let last_proven = lineage.iter().copied().rfind(|release| is_proven(release));

    // Another member's rollback may rule this Release out, but only until its block ends or that
    // member leaves the group.
    let earlier = lineage.iter().copied().take_while(|release| !target.history.is_active(release));
    let without_group =
        earlier.filter(|release| is_proven(release) && !target.is_blocked(release)).last();

    [destination, last_proven, without_group]
}

/// Whether a rule other than a rollback still reads this Release.
fn is_in_use(target: &Target<'_>, release: &Release) -> bool {
    guards_its_version(target, release)
        || target.version(tag(release)).is_some_and(|version| version.pin.is_some())
        || target.peers.iter().any(|peer| peer.may_be_followed_to(tag(release)))
        || approval::is_needed(target, release)
        || target.migration(release).is_some_and(|record| record.outcome == JobOutcome::Running)
        || target.replaced().is_some_and(|replaced| is_same(replaced.release, release))
}

/// A Release with a block or a migration record must stay until a higher version is active. Digests
/// have no order, so the Release of a digest stays while the tag may still point to it.
fn guards_its_version(target: &Target<'_>, release: &Release) -> bool {
    let has_record = target.block(release).is_some_and(|block| block.counts_at(target.now))
        || target.migration(release).is_some();
    let has_tag_moved_on = version(release).is_digest()
        && target.versions().is_some_and(|versions| versions.get(tag(release)).is_none());

    has_record
        && !has_tag_moved_on
        && target.active.is_none_or(|active| !target.rank(release).is_below(&target.rank(active)))
}
