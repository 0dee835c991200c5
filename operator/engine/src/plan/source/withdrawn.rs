//! Notices that the running release, its tag or its digest has been deleted.
//!
//! A publisher may withdraw a release because it is bad, and without the image no new pod can
//! start. Belay reports that, but leaves it to a person to go back.

use belay_api::{
    Release,
    annotations::{AnnotationKey, ImageCheck},
    shell::quote,
    target::{Gate, Note},
};
use jiff::{SignedDuration, Timestamp};

use super::registry;
use crate::{
    annotations::Source,
    history::{images, open_activation, tag},
    image::ImageRef,
    neighbours::is_rolling,
    observed::{ImageAnswer, SourceAnswer},
    plan::{
        findings::{Findings, Stall},
        target_view::Target,
    },
    support::{message::Message, time},
};

/// After the registry has deleted the running digest, how long the next update may take to start
/// before the target stalls. At a gate that a person can open, the target stalls at once.
const STALL_DELAY: SignedDuration = SignedDuration::from_mins(5);

/// Whether the running release or one of its images still exists.
enum Presence {
    /// The release or image exists, or Belay does not check it.
    Present,
    /// GitHub or the registry has not said.
    Unknown,
    /// It was deleted. The text says what is missing.
    Gone(String),
}

pub(crate) fn report(target: &Target<'_>, findings: &mut Findings) {
    let Some(active) = target.active else { return };
    if open_activation(active).is_none() {
        return;
    }

    let mut checks = vec![check_github(target, active)];
    // During a rollout, a missing image shows in the new pods, which cannot pull it.
    if target.settings.image_check == ImageCheck::Required && !is_rolling(active) {
        for image in running_images(target, active) {
            checks.push(check_registry(target, &image, findings));
        }
    }

    let gone = checks.iter().find_map(|check| match check {
        Presence::Gone(cause) => Some(cause),
        Presence::Present | Presence::Unknown => None,
    });
    if let Some(cause) = gone {
        report_gone(target, active, cause, findings);
    } else if checks.iter().any(|check| matches!(check, Presence::Unknown)) {
        keep_note(target, Note::Withdrawn, findings);
        if let Some((stall, message)) = target.stored_conditions.stalled_by(&[Stall::Withdrawn]) {
            findings.stall(stall, message);
        }
    }
}

fn report_gone(target: &Target<'_>, active: &Release, cause: &str, findings: &mut Findings) {
    if let Some((next, moved_at)) = successor(target, active) {
        report_deleted_digest(target, cause, next, moved_at, findings);
        return;
    }

    let message = match target.rollback_command() {
        Some(command) => Message::with_command(cause, command),
        None => cause.into(),
    };
    findings.note(Note::Withdrawn, message);
}

/// The version that the mutable tag has moved on to, and when it moved. After a rebuild, which
/// pushes a new index with the same manifests, this can be the running version.
fn successor<'a>(target: &Target<'a>, active: &Release) -> Option<(&'a str, Timestamp)> {
    let (current, pin) = target.mutable_tag_version()?;
    if current.tag == tag(active) && target.rebuild.is_none() {
        return None;
    }
    Some((&current.tag, pin.since))
}

/// Reports that the registry has deleted the running digest, so that no replacement pod can start
/// until the next version runs. Belay does not skip a gate even then; it stalls and tells the user
/// how to open the gate.
fn report_deleted_digest(
    target: &Target<'_>,
    deletion: &str,
    next: &str,
    moved_at: Timestamp,
    findings: &mut Findings,
) {
    // If nothing holds the next version back, it is about to replace the deleted digest.
    let Some(gate) = findings.gate_of(next) else { return };
    let command = if let Some(command) = how_to_open(target, gate, next) {
        command
    } else {
        let due = time::after_signed(moved_at, STALL_DELAY);
        // Each new push moves `due`, so the delay applies only to a target that is not stalled yet.
        if target.stored_conditions.stalled_by(&[Stall::Withdrawn]).is_none()
            && !findings.is_due_or_wake(due, target.now)
        {
            return;
        }
        target.plugin_command("why")
    };

    let cause = format!("{deletion}, so no new pod can start, and {next} waits at {gate}");
    let message = Message::with_command(cause, command);
    findings.note(Note::Withdrawn, message.clone());
    findings.stall(Stall::Withdrawn, message);
}

/// The command that opens a gate for the version `next`. `None` if a person cannot open that gate.
fn how_to_open(target: &Target<'_>, gate: Gate, next: &str) -> Option<String> {
    let version = quote(next);
    let resume = target.plugin_command("resume");
    let namespace = &target.observed.namespace;

    let command = match gate {
        _ if gate.is_opened_by_approval() => {
            format!("{} {version} --now", target.plugin_command("approve"))
        }
        // The target has no hold of its own, so its namespace is frozen.
        Gate::Hold if target.settings.hold.is_none() => {
            format!("kubectl release resume --all -n {namespace}")
        }
        Gate::Hold => resume,
        Gate::WaitingForGroup => {
            let mut members = target.peers.iter().filter_map(|peer| peer.settings);
            let held = members.find(|settings| settings.hold.is_some())?;
            format!("kubectl release resume {} -n {namespace}", held.target)
        }
        Gate::Age if target.settings.min_age.as_secs() > 0 => command_to_remove_min_age(target),
        // Without `min-age`, `Age` is the wait of a digest that has run before.
        Gate::Age | Gate::Blocked | Gate::FailedElsewhere => format!("{resume} --allow {version}"),
        _ => return None,
    };
    Some(command)
}

/// The command that removes `min-age`. The members of a group must agree on it, so the command
/// names them all.
fn command_to_remove_min_age(target: &Target<'_>) -> String {
    let mut workloads = vec![target.kubectl_args()];
    for member in &target.peers {
        let workload = &member.observed.workload;
        workloads.push(format!("{}/{}", workload.kind.to_lowercase(), workload.name));
    }

    let key = target.operator.prefix.key(AnnotationKey::MinAge);
    format!("kubectl annotate {} {key}-", workloads.join(" "))
}

/// Keeps a stored note about the current activation while GitHub or the registry does not answer,
/// so that an outage or a restart does not announce it a second time.
pub(crate) fn keep_note(target: &Target<'_>, note: Note, findings: &mut Findings) {
    if let Some(run) = target.active.and_then(open_activation)
        && let Some(stored) = target.stored_conditions.note(note)
        && stored.since >= run.start_time.0
    {
        findings.note(note, stored.message);
    }
}

fn check_github(target: &Target<'_>, active: &Release) -> Presence {
    let repo = &target.settings.repo;
    if repo.is_registry() || !target.is_from_source(active) {
        return Presence::Present;
    }

    let known_id = active.status.as_ref().and_then(|status| status.repository_id);
    // The list may be that of another repository with the same name, which proves nothing.
    if known_id.is_some() && known_id != target.repository_id() {
        return Presence::Unknown;
    }
    let Some(versions) = target.versions() else { return Presence::Unknown };

    match versions.get(tag(active)) {
        Some(release) if !release.draft => Presence::Present,
        // The release may be in the part of the list that Belay has not read.
        None if versions.truncated => Presence::Unknown,
        _ => Presence::Gone(format!("GitHub no longer has the release {} of {repo}", tag(active))),
    }
}

/// The running tags and pinned digests that the registry is known to have had. If any other image
/// is missing, it may never have been there.
fn running_images(target: &Target<'_>, active: &Release) -> Vec<String> {
    let was_listed = target.settings.repo.is_registry() && target.is_from_source(active);
    let mut running = Vec::new();
    for image in images(active).iter().filter(|image| was_listed || image.digest.is_some()) {
        running.push(target.last_written_image(active, image));

        // Check the tag without its digest too, unless it is the mutable tag, which the poll of the
        // source already checks.
        if let Ok(parsed) = image.asked.parse::<ImageRef>()
            && target.settings.repo.pinned_version(&parsed).is_none()
            && let Some(tag) = parsed.tag()
        {
            running.push(parsed.repository().with_tag(tag));
        }
    }

    running.sort();
    running.dedup();
    running
}

fn check_registry(target: &Target<'_>, image: &str, findings: &mut Findings) -> Presence {
    let Some(interval) = target.image_recheck_interval() else {
        return Presence::Present;
    };
    let repo = &target.settings.repo;
    // The poll of the source has already found this digest at the mutable tag.
    if target.polled_digest().is_some_and(|digest| image.ends_with(digest)) {
        return Presence::Present;
    }

    // Some registries answer 404 when they deny access, so a 404 counts only while the source can
    // be read.
    let has_access = !repo.is_registry() || target.versions().is_some();
    let is_mutable_tag_gone = matches!(repo, Source::MutableTag(..))
        && target.observed.source.value() == Some(&SourceAnswer::NotFound);

    let answer = match target.mutable_tag_version() {
        Some((_, pin)) => {
            registry::look_up_digest_after_push(target, image, pin.since, interval, findings)
        }
        None => registry::look_up_digest(target, image, Some(interval), findings),
    };
    match answer.map(registry::definite_answer) {
        Some(Ok(ImageAnswer::Missing)) if has_access => {
            Presence::Gone(format!("the registry no longer has {image}"))
        }
        // The registry shows the digest and so allows access. Its 404 for the tag is thus real.
        Some(Ok(ImageAnswer::Present { .. })) if is_mutable_tag_gone => {
            Presence::Gone(format!("the registry no longer has the tag {repo}"))
        }
        Some(Ok(ImageAnswer::Present { .. })) if has_access => Presence::Present,
        _ => Presence::Unknown,
    }
}
