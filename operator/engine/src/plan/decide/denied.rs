//! Lets a lower version deploy while admission denies a higher one.
//!
//! Say that a policy demands signed images, and 1.2.0 has no signature. That must not keep the fix
//! 1.1.1 away. So between its retries of 1.2.0, Belay tries the next lower version.
//!
//! The members of a group must choose alike, but each knows only its own denials. So they follow
//! the member that has gone furthest down.

use belay_api::Release;
use jiff::Timestamp;

use crate::{
    history::name,
    plan::{findings::Findings, group, target_view::Target},
    selection::{Candidate, Selected, Selection},
};

/// Returns `best`, or the lower version to try in its place.
pub(super) fn pass_over(
    target: &Target<'_>,
    selection: &Selection,
    best: Selected,
    findings: &mut Findings,
) -> Selected {
    // A member of a group may have to follow the others although nothing of its own was denied.
    if target.peers.is_empty() && target.observed.automation.denied_updates.is_empty() {
        return best;
    }

    // An update that other members have begun is completed first, or the group would stay split.
    let begun =
        selection.fallbacks().find(|lower| group::is_rolling_out(target, lower.candidate()));
    if let Some(begun) = begun {
        return begun;
    }

    // If admission has denied every version, the status shows why `best` waits.
    let mut versions: Vec<_> = selection.selected().into_iter().collect();
    versions.extend(selection.fallbacks());
    let Some(position) = first_to_try(target, &versions, findings) else { return best };

    for higher in &versions[..position] {
        keep_refusal(target, higher.candidate(), findings);
    }
    versions.swap_remove(position)
}

/// The position of the first version whose retry is due, or that no member has passed over.
fn first_to_try(
    target: &Target<'_>,
    versions: &[Selected],
    findings: &mut Findings,
) -> Option<usize> {
    let furthest_of_peers = versions
        .iter()
        .rposition(|version| group::has_fallen_back_to(target, version.candidate()))
        .unwrap_or(0);

    for (position, version) in versions.iter().enumerate() {
        match retry_time(target, &target.release_name(&version.candidate().tag)) {
            // Admission has denied it, and its retry is not due yet.
            Some(retry) if target.now < retry => findings.wake(retry),
            // Another member has passed over it.
            None if position < furthest_of_peers => {}
            Some(_) | None => return Some(position),
        }
    }
    None
}

/// Keeps showing that the API server has refused a candidate, although this plan does not try it
/// again.
pub(super) fn keep_refusal(target: &Target<'_>, candidate: &Candidate, findings: &mut Findings) {
    show_refusal(target, &target.release_name(&candidate.tag), findings);
}

/// Whether admission has denied a Release, and its retry is not due yet. The target then stalls.
pub(super) fn awaits_retry(
    target: &Target<'_>,
    release: &Release,
    findings: &mut Findings,
) -> bool {
    let Some(retry) = retry_time(target, name(release)) else { return false };
    show_refusal(target, name(release), findings);
    !findings.is_due_or_wake(retry, target.now)
}

fn show_refusal(target: &Target<'_>, release: &str, findings: &mut Findings) {
    if let Some((stall, message)) = target.refusal_stall(release) {
        findings.stall(stall, message);
    }
}

/// When the Release of this name is tried again, if admission has denied it.
fn retry_time(target: &Target<'_>, release: &str) -> Option<Timestamp> {
    let mut denied_updates = target.observed.automation.denied_updates.iter();
    let denied = denied_updates.find(|denied| denied.release == release)?;
    Some(denied.retry_time(&target.operator.timings))
}
