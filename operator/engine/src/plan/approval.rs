//! Reads from the Releases which versions are approved, rejected or already under way.
//!
//! Selection has no access to Releases, so this module sums them up for the gates in
//! `selection::approval`.

use std::collections::BTreeMap;

use belay_api::{
    Release, annotations::AnnotationKey, conditions::APPROVAL_REQUESTED, limits, target::Gate,
};
use jiff::Timestamp;

use super::target_view::Target;
use crate::{
    annotations::annotation,
    approval::ApprovalState,
    history::{
        activations, condition, created, end_time, is_same, last_activation, open_activation, tag,
    },
    stored::{approved::Approved, rejected::Rejected},
    support::text,
    version::VersionId,
};

/// What is known about each version's approval, keyed by release tag.
pub(super) fn states(target: &Target<'_>) -> BTreeMap<String, ApprovalState> {
    let mut by_version = BTreeMap::<String, ApprovalState>::new();
    // Only the gates for an approval, a window and a freeze read these states.
    if target.settings.may_have_waiting_releases() || target.settings.is_frozen {
        let approved_in_group = target.group.approvals.keys().map(String::as_str);
        let pinned = target.mutable_tag_version().map(|(version, _)| version.tag.as_str());
        for version in approved_in_group.chain(pinned) {
            by_version.insert(version.to_owned(), version_state(target, version, None));
        }
        // A version's own Release says more, so it replaces the entry from above.
        for release in target.releases() {
            let version = tag(release);
            by_version.insert(version.to_owned(), version_state(target, version, Some(release)));
        }
    }

    // A rejection also applies to a target that needs no approvals.
    let rejected_in_group = target.group.rejections.iter().map(|(tag, by)| Rejected { tag, by });
    for rejected in rejected_in_group.chain(target.rejections()) {
        let by = text::one_line(rejected.by, limits::PRINCIPAL).unwrap_or_default();
        by_version.entry(rejected.tag.to_owned()).or_default().rejected_by = Some(by);
    }
    by_version
}

fn version_state(target: &Target<'_>, version: &str, release: Option<&Release>) -> ApprovalState {
    let prefix = &target.operator.prefix;
    let approved = release
        .and_then(|release| Approved::from_release_if_valid(release, prefix))
        .or_else(|| group_approval(target, version, release));

    ApprovalState {
        is_requested: release.is_some_and(is_requested),
        has_begun: release.is_some_and(|release| has_begun(target, release)),
        starts_now: approved.as_ref().is_some_and(|approved| approved.starts_now),
        void_reason: if approved.is_some() { None } else { why_void(target, version, release) },
        approved_by: approved.map(|approved| approved.by),
        rejected_by: None,
    }
}

/// An approval that another member's Release holds, and that covers this target too.
fn group_approval(
    target: &Target<'_>,
    version: &str,
    release: Option<&Release>,
) -> Option<Approved> {
    let member = target.settings.target.as_str();
    let prefix = &target.operator.prefix;
    let approvals = target.group.approvals.get(version)?;
    approvals.iter().find(|approved| approved.covers(member, release, prefix)).cloned()
}

/// Why an approval that somebody has given does not count for a version. `None` if there was none.
fn why_void(target: &Target<'_>, version: &str, release: Option<&Release>) -> Option<String> {
    let prefix = &target.operator.prefix;
    // Only a mutable tag can overtake an approval, and it lists only the digest that it points to
    // now. So no other version gets this reason.
    if target.listed_version(version).is_some()
        && let Some((earlier, Approved { by, .. })) = overtaken_approval(target)
    {
        return Some(format!(
            "the approval by {by} was for {}, but the tag has moved on",
            tag(earlier)
        ));
    }

    let release = release?;
    let Some(approved) = Approved::from_release(release, prefix) else {
        let key = AnnotationKey::Approved;
        let is_damaged = annotation(&release.metadata, prefix, key).is_some();
        return is_damaged.then(|| format!("its Release's {} cannot be read", prefix.key(key)));
    };

    let subject =
        if approved.is_used(release, prefix) { "an earlier attempt" } else { "other images" };
    Some(format!("the approval by {} was for {subject}", approved.by))
}

/// The newest approved Release of a mutable tag that never started, because a later push moved the
/// tag to another digest first. Returns that Release and its approval.
fn overtaken_approval<'a>(target: &Target<'a>) -> Option<(&'a Release, Approved)> {
    let (current, _) = target.mutable_tag_version()?;
    let active_since = open_activation(target.active?)?.start_time.0;

    target
        .releases()
        .filter(|release| {
            tag(release) != current.tag
                && last_activation(release).is_none()
                && created(&release.metadata) >= Some(active_since)
        })
        .filter_map(|release| {
            Some((release, Approved::from_release_if_valid(release, &target.operator.prefix)?))
        })
        .filter(|(release, _)| !has_begun(target, release))
        .max_by_key(|(release, _)| created(&release.metadata))
}

/// Whether the Release asks for an approval.
pub(super) fn is_requested(release: &Release) -> bool {
    condition(release, APPROVAL_REQUESTED).is_some()
}

/// Whether the update to this Release is already under way: its migration has started, or another
/// member has begun the update. That counts only if it happened after this Release was created and
/// after its last activation. So the gates apply to a member that joins later, and to one that has
/// left the version.
pub(super) fn has_begun(target: &Target<'_>, release: &Release) -> bool {
    let Some(began) = update_began(target, release) else { return false };
    created(&release.metadata).is_some_and(|created| created <= began)
        && activations(release)
            .iter()
            .all(|run| run.start_time.0 < began && end_time(run).is_none_or(|end| end <= began))
}

/// When the group began the update to this Release's version, or, without a group, when its
/// migration began.
fn update_began(target: &Target<'_>, release: &Release) -> Option<Timestamp> {
    if let Some(began) = target.group.update_starts.get(tag(release)) {
        return Some(*began);
    }
    if target.settings.group.is_some() {
        return None;
    }

    let record = target.migration_record(release)?;
    record.outcome.is_under_way().then_some(record.since)
}

/// Whether a Release holds a request, an approval or a rejection that may still decide something.
pub(super) fn is_needed(target: &Target<'_>, release: &Release) -> bool {
    let prefix = &target.operator.prefix;
    let is_waiting = target.stored_candidates().iter().any(|candidate| {
        candidate.tag == tag(release)
            && !matches!(
                candidate.known_gate(),
                Some(Gate::Lower | Gate::Outranked | Gate::Blocked)
            )
    });
    if is_waiting && target.settings.may_have_waiting_releases() {
        return true;
    }

    let has_useful_approval = Approved::from_release_if_valid(release, prefix).is_some()
        && (may_be_deployed(target, tag(release))
            || overtaken_approval(target)
                .is_some_and(|(overtaken, _)| is_same(overtaken, release)));
    has_useful_approval
        || Rejected::all_from_release(release, prefix)
            .any(|rejected| may_be_deployed(target, rejected.tag))
}

/// Whether an update could still go to this version.
///
/// An update never goes to a lower version. Digests have no order, so a digest counts while the
/// mutable tag points to it, or while the source has not answered.
fn may_be_deployed(target: &Target<'_>, version: &str) -> bool {
    if VersionId::from(version).is_digest() {
        return target.versions().is_none_or(|versions| versions.get(version).is_some());
    }
    target.active.is_none_or(|active| !target.rank_of_tag(version).is_below(&target.rank(active)))
}
