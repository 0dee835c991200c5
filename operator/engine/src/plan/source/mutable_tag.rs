//! The rules that only a mutable tag needs.
//!
//! Its versions are digests, which have no order, and the source shows only the current one. So the
//! tag may return to a digest that ran before, or move on while an update is half done.

use belay_api::{
    Release,
    annotations::AnnotationKey,
    target::{Note, WaitReason},
};
use jiff::{SignedDuration, Timestamp};

use super::{registry, withdrawn};
use crate::{
    annotations::Source,
    history::{
        activations, end_time, group_update, images, last_activation, open_activation, remark, tag,
        version,
    },
    image::ImageRef,
    observed::ImageAnswer,
    plan::{
        findings::Findings,
        target_view::{Member, Target},
    },
    selection::{Candidate, Pin, Selection, Versions},
    stored::migration::MigrationOutcome,
    support::time,
};

/// Belay returns to a digest that ran before only after every poll has reported it for this long.
const MIN_STEADY_TIME: SignedDuration = SignedDuration::from_mins(5);
/// A poll with an unchanged answer triggers no reconcile, so a waiting target checks for one this
/// often.
const ANSWER_CHECK_INTERVAL: SignedDuration = SignedDuration::from_secs(15);

/// The message of a stall if a followed container runs another repository or tag. All followed
/// containers get the same digest, which would not apply to that one.
pub(crate) fn describe_unrelated_images(target: &Target<'_>) -> Option<String> {
    let Source::MutableTag(repository, _) = &target.settings.repo else { return None };
    let first = target.asked_image()?;
    let unrelated = target.settings.containers.iter().find(|container| {
        let Ok(image) = target.asked_image_of(container).parse::<ImageRef>() else { return false };
        !image.repository().is_mirror_ignoring_prefix(repository) || image.tag() != first.tag()
    })?;

    let prefix = &target.operator.prefix;
    Some(format!(
        "{unrelated} runs {}, whose digests have nothing to do with those of {}; correct {} or {}",
        target.live_image_of(unrelated),
        target.settings.repo,
        prefix.key(AnnotationKey::Repo),
        prefix.key(AnnotationKey::Container),
    ))
}

/// Why a digest that has run before must wait. Without the wait, mirrors that disagree would cause
/// a rollout at each poll.
pub(crate) fn why_unsteady(
    target: &Target<'_>,
    candidate: &Candidate,
    findings: &mut Findings,
) -> Option<String> {
    let pin = target.listed_version(&candidate.tag)?.pin.as_ref()?;
    let release = target.release_of(&candidate.tag)?;
    let has_run_before = last_activation(release).is_some();
    if !has_run_before {
        return None;
    }

    let due = time::after_signed(pin.since, MIN_STEADY_TIME);
    // It is the time of the last poll that counts, because only a poll shows that the tag stays.
    if target.observed.source.read_time() >= due {
        return None;
    }

    findings.show_wait(WaitReason::MinAge, Some(due));
    findings.wake(due.max(time::after_signed(target.now, ANSWER_CHECK_INTERVAL)));
    Some(
        "the tag is back on a digest that ran before; in case mirrors disagree, Belay waits for \
         five minutes of identical answers"
            .to_owned(),
    )
}

/// The digest of an update that has begun, if the tag has moved on since. That update must end
/// first, because its migration has started or another member already runs it. `selection` is about
/// the newer digest.
pub(crate) fn unfinished_update(target: &Target<'_>, selection: &Selection) -> Option<Versions> {
    let (current, _) = target.mutable_tag_version()?;
    let active_since = open_activation(target.active?)?.start_time.0;
    let migrated = last_migration(target, active_since);
    let updates = migrated.into_iter().chain(moved_by_peer(target, active_since));
    let (release, _) = updates.max_by_key(|(_, began)| *began)?;
    let image = images(release).first()?;
    // An update to a digest that the registry has deleted could never end.
    if tag(release) == current.tag || target.is_gone(&image.asked) {
        return None;
    }

    // Once one member has started to prepare the new digest, all must switch to it, or they would
    // wait for each other forever. A member that already runs the older digest does not count: it
    // keeps nobody waiting by preparing the new one.
    let mut behind = target.peers.iter().filter(|peer| !peer.runs(tag(release)));
    let has_switched = target.release_of(&current.tag).is_some()
        || behind.any(|peer| peer.release(&current.tag).is_some())
        || target.group.update_starts.contains_key(current.tag.as_str());

    // The new digest also takes over if the API server refuses the apply of the older one.
    if selection.chosen().is_some()
        && (has_switched || target.refusal_stall(&target.release_name(tag(release))).is_some())
    {
        return None;
    }

    let mutable_tag = target.settings.repo.mutable_tag()?;
    let digest = image.digest.clone()?;
    // The source no longer says since when the tag had this digest. The update began after the
    // active Release did, so that time takes its place.
    Some(Versions::from_mutable_tag(mutable_tag, Pin { digest, since: active_since }))
}

/// The Release that another member has moved ahead to, and when. `active_since` is when this target
/// last moved.
fn moved_by_peer<'a>(
    target: &Target<'a>,
    active_since: Timestamp,
) -> Option<(&'a Release, Timestamp)> {
    let group = target.settings.group.as_ref()?;
    target.peers.iter().filter_map(|peer| peer.active).find_map(|peer_release| {
        let moved = group_update(peer_release, group)?.start_time.0;
        let release = target.release_of(tag(peer_release))?;

        // The other member is ahead only if it moved after this target last did, and after this
        // target last ran that digest. Otherwise the other member is the one that is behind.
        let is_ahead = moved >= active_since
            && activations(release).iter().all(|run| end_time(run).is_some_and(|end| end < moved));
        // A Release from before the target followed a mutable tag is not a version of that tag.
        (is_ahead && version(release).is_digest()).then_some((release, moved))
    })
}

/// The Release of the group's last migration and its time, unless it has failed or began before
/// `active_since`, when the target last moved.
fn last_migration<'a>(
    target: &Target<'a>,
    active_since: Timestamp,
) -> Option<(&'a Release, Timestamp)> {
    let releases = target.releases().chain(target.peers.iter().flat_map(Member::releases));
    let migrations =
        releases.filter_map(|release| Some((release, target.migration_record(release)?)));
    // Of two records from the same second, a failed one counts as the later.
    let (release, last) = migrations.max_by_key(|(_, record)| {
        (record.since, matches!(record.outcome, MigrationOutcome::Failed(_)))
    })?;
    // A Release from before the target followed a mutable tag is not a version of that tag.
    let is_under_way =
        last.outcome.is_under_way() && last.since > active_since && version(release).is_digest();
    is_under_way.then_some((release, last.since))
}

/// Adds notes if new pods could pull any image, or if a rollback would have no digest to go to.
pub(crate) fn report(target: &Target<'_>, findings: &mut Findings) {
    if target.settings.repo.mutable_tag().is_none() {
        return;
    }
    if target.runs_bare_tag() {
        let message = format!(
            "a new pod may pull any image of {}, until Belay writes a digest; that costs one \
             rollout",
            target.live_image()
        );
        findings.note(Note::NotPinned, message);
    }

    let Some(active) = target.active else { return };
    let Some(previous) = target.first_destination(active) else {
        // The remark of a Release without a digest says why the digest is unknown.
        let mut unpinned = target.releases().filter(|release| target.has_bare_tag(release));
        if let Some(why) = unpinned.find_map(remark) {
            let message = format!(
                "Belay does not know the digest that it found running, because {why}; a rollback \
                 cannot go there"
            );
            findings.note(Note::NoWayBack, message);
        }
        return;
    };
    report_deleted_destination(target, active, previous, findings);
}

/// Warns if the registry has deleted the previous digest. Such a registry will probably delete the
/// running digest too, once the tag moves on.
fn report_deleted_destination(
    target: &Target<'_>,
    active: &Release,
    previous: &Release,
    findings: &mut Findings,
) {
    let Some(interval) = target.image_recheck_interval() else { return };
    let Some(run) = open_activation(active) else { return };
    let Some(image) = images(previous).first() else { return };

    let image = target.last_written_image(previous, image);
    let answer =
        registry::look_up_digest_after_push(target, &image, run.start_time.0, interval, findings);
    match answer.map(registry::definite_answer) {
        Some(Ok(ImageAnswer::Missing)) => {
            let message = format!(
                "the registry has deleted the digest that a rollback would go to: {}; after the \
                 next push it may delete the running digest too",
                tag(previous)
            );
            findings.note(Note::NoWayBack, message);
        }
        Some(Ok(_)) => {}
        Some(Err(_)) | None => withdrawn::keep_note(target, Note::NoWayBack, findings),
    }
}
