//! Reads from the Releases which versions are approved, rejected or already under way.

use std::collections::BTreeMap;

use belay_api::{
    Release, annotations::AnnotationKey, conditions::APPROVAL_REQUESTED, limits, target::Gate,
};

use super::{group, target::Target};
use crate::{
    history::{activations, condition, created, is_update, open_activation, tag},
    migration::Outcome,
    review::{Approved, Rejected},
    selection::Consent,
    text,
    version::VersionId,
};

/// By release tag.
pub(super) fn of(target: &Target<'_>) -> BTreeMap<String, Consent> {
    let mut all = BTreeMap::<_, Consent>::new();
    if target.config.has_waiting_releases() {
        all.extend(target.releases().map(|one| (tag(one).to_owned(), of_release(target, one))));
    }
    for one in target.releases().flat_map(|one| Rejected::all(one, &target.settings.prefix)) {
        let by = text::one_line(one.by, limits::PRINCIPAL).unwrap_or_default();
        all.entry(one.tag.to_owned()).or_default().rejected_by = Some(by);
    }
    all
}

fn of_release(target: &Target<'_>, release: &Release) -> Consent {
    let prefix = &target.settings.prefix;
    let mut consent = Consent {
        is_requested: is_requested(release),
        has_begun: has_begun(target, release),
        ..Consent::default()
    };
    let key = prefix.key(AnnotationKey::Approved);
    match Approved::of(release, prefix) {
        Some(approved) if approved.is_valid_for(release) => {
            (consent.approved_by, consent.starts_now) = (Some(approved.by), approved.now);
        }
        Some(Approved { by, ordinal, .. }) => {
            let is_used = activations(release).iter().any(|one| one.ordinal >= ordinal);
            consent.void = Some(if is_used {
                format!("the approval by {by} was for an earlier attempt")
            } else {
                format!("the approval by {by} was for other images")
            });
        }
        None if release.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(&key)) => {
            consent.void = Some(format!("its Release's {key} cannot be read"));
        }
        None => {}
    }
    consent
}

pub(super) fn is_requested(release: &Release) -> bool {
    condition(release, APPROVAL_REQUESTED).is_some()
}

/// Whether the update to this Release has begun, with its migration or on another member, since the
/// Release was stored and last ran. A member that joins later waits as any target does.
pub(super) fn has_begun(target: &Target<'_>, release: &Release) -> bool {
    let peers = target.peers.iter().filter_map(|peer| peer.active);
    let moves = peers.filter(|theirs| tag(theirs) == tag(release)).filter_map(|theirs| {
        Some(open_activation(theirs).filter(|open| is_update(theirs, open))?.start_time.0)
    });
    let records = group::releases(target, tag(release)).filter_map(|one| target.migration(one));
    let migrations =
        records.filter(|one| matches!(one.outcome, Outcome::Running | Outcome::Succeeded));
    moves.chain(migrations.map(|record| record.since)).any(|began| {
        created(&release.metadata).is_some_and(|created| created <= began)
            && activations(release).iter().all(|one| one.start_time.0 < began)
    })
}

/// Whether a Release holds a request, an approval or a rejection that may still decide something.
pub(super) fn is_needed(target: &Target<'_>, release: &Release) -> bool {
    let prefix = &target.settings.prefix;
    let is_ahead = |tag: &str| {
        if VersionId::of(tag).is_digest() {
            return target.versions().is_none_or(|all| all.get(tag).is_some());
        }
        target.active.is_none_or(|active| !target.rank_of_tag(tag).is_below(&target.rank(active)))
    };
    let mut candidates = target.stored.into_iter().flat_map(|stored| &stored.candidates);
    let waits = candidates.any(|one| {
        one.tag == tag(release)
            && !matches!(one.known_gate(), Some(Gate::Lower | Gate::Outranked | Gate::Blocked))
    });
    let is_approved = Approved::of(release, prefix).is_some_and(|one| one.is_valid_for(release));
    (waits && target.config.has_waiting_releases())
        || (is_approved && is_ahead(tag(release)))
        || Rejected::all(release, prefix).any(|one| is_ahead(one.tag))
}
