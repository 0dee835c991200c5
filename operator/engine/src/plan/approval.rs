//! Reads from the Releases which versions are approved, rejected or already under way.

use std::collections::BTreeMap;

use belay_api::{
    Release, annotations::AnnotationKey, conditions::APPROVAL_REQUESTED, limits, target::Gate,
};

use super::target::Target;
use crate::{
    annotations::annotation,
    approval::{Approved, Rejected, Standing},
    history::{activations, condition, created, is_same, last_activation, open_activation, tag},
    migration::Outcome,
    selection::Versions,
    text,
    version::VersionId,
};

/// What is known about each version's approval, keyed by release tag.
pub(super) fn of(target: &Target<'_>) -> BTreeMap<String, Standing> {
    let mut all = BTreeMap::<_, Standing>::new();
    if target.config.has_waiting_releases() || target.config.is_frozen {
        let named = target.versions().and_then(Versions::pinned).map(|(named, _)| &*named.tag);
        let approved = target.group.approvals.keys().map(String::as_str);
        let without_release = approved.chain(named).map(|version| (version, None));
        for (version, release) in
            without_release.chain(target.releases().map(|one| (tag(one), Some(one))))
        {
            all.insert(version.to_owned(), of_version(target, version, release));
        }
    }
    let own = target.releases().flat_map(|one| Rejected::all(one, &target.settings.prefix));
    let shared = target.group.rejections.iter().map(|(tag, by)| Rejected { tag, by });
    for one in shared.chain(own) {
        let by = text::one_line(one.by, limits::PRINCIPAL).unwrap_or_default();
        all.entry(one.tag.to_owned()).or_default().rejected_by = Some(by);
    }
    all
}

fn of_version(target: &Target<'_>, version: &str, release: Option<&Release>) -> Standing {
    let (prefix, member) = (&target.settings.prefix, target.config.target.as_str());
    let mut shared = target.group.approvals.get(version).into_iter().flatten();
    let approved = (release.and_then(|release| Approved::valid(release, prefix)))
        .or_else(|| shared.find(|one| one.covers(member, release, prefix)).cloned());
    Standing {
        is_requested: release.is_some_and(is_requested),
        has_begun: release.is_some_and(|release| has_begun(target, release)),
        starts_now: approved.as_ref().is_some_and(|one| one.now),
        void: if approved.is_some() { None } else { void(target, version, release) },
        approved_by: approved.map(|one| one.by),
        rejected_by: None,
    }
}

/// Why an approval that somebody has given does not count for a version.
fn void(target: &Target<'_>, version: &str, release: Option<&Release>) -> Option<String> {
    let prefix = &target.settings.prefix;
    if target.version(version).is_some()
        && let Some((left, Approved { by, .. })) = overtaken(target)
    {
        return Some(format!(
            "the approval by {by} was for {}, but the tag has moved on",
            tag(left)
        ));
    }
    let release = release?;
    let Some(approved) = Approved::of(release, prefix) else {
        let key = AnnotationKey::Approved;
        return annotation(&release.metadata, prefix, key)
            .map(|_| format!("its Release's {} cannot be read", prefix.key(key)));
    };
    let what =
        if approved.is_used(release, prefix) { "an earlier attempt" } else { "other images" };
    Some(format!("the approval by {} was for {what}", approved.by))
}

/// The newest approved Release of a fixed tag that never started, because a later push moved the tag to
/// another digest first.
fn overtaken<'a>(target: &Target<'a>) -> Option<(&'a Release, Approved)> {
    let (named, _) = target.versions()?.pinned()?;
    let last_move = open_activation(target.active?)?.start_time.0;
    let offered = target.releases().filter(|one| {
        tag(one) != named.tag
            && last_activation(one).is_none()
            && created(&one.metadata) >= Some(last_move)
    });
    let approved =
        offered.filter_map(|one| Some((one, Approved::valid(one, &target.settings.prefix)?)));
    approved
        .filter(|(one, _)| !has_begun(target, one))
        .max_by_key(|(one, _)| created(&one.metadata))
}

pub(super) fn is_requested(release: &Release) -> bool {
    condition(release, APPROVAL_REQUESTED).is_some()
}

/// Whether the update to this Release is already under way: its migration has started, or another member
/// has begun the update. That counts only if it happened after this Release was created and after its
/// last activation. So the gates apply to a member that joins later, and to one that has left the version.
pub(super) fn has_begun(target: &Target<'_>, release: &Release) -> bool {
    let own = target.migration(release).filter(|_| target.config.group.is_none());
    let own = own.filter(|one| matches!(one.outcome, Outcome::Running | Outcome::Succeeded));
    let began = target.group.begun.get(tag(release)).copied().or(own.map(|record| record.since));
    began.is_some_and(|began| {
        created(&release.metadata).is_some_and(|created| created <= began)
            && activations(release).iter().all(|one| {
                one.start_time.0 < began && one.end_time.as_ref().is_none_or(|end| end.0 <= began)
            })
    })
}

/// Whether a Release holds a request, an approval or a rejection that may still decide something.
pub(super) fn is_needed(target: &Target<'_>, release: &Release) -> bool {
    let prefix = &target.settings.prefix;
    let is_ahead = |tag: &str| {
        if VersionId::from(tag).is_digest() {
            return target.versions().is_none_or(|all| all.get(tag).is_some());
        }
        target.active.is_none_or(|active| !target.rank_of_tag(tag).is_below(&target.rank(active)))
    };
    let mut candidates = target.stored.into_iter().flat_map(|stored| &stored.candidates);
    let waits = candidates.any(|one| {
        one.tag == tag(release)
            && !matches!(one.known_gate(), Some(Gate::Lower | Gate::Outranked | Gate::Blocked))
    });
    let is_approved = Approved::valid(release, prefix).is_some();
    let is_overtaken = || overtaken(target).is_some_and(|(one, _)| is_same(one, release));
    (waits && target.config.has_waiting_releases())
        || (is_approved && (is_ahead(tag(release)) || is_overtaken()))
        || Rejected::all(release, prefix).any(|one| is_ahead(one.tag))
}
