//! Notices that the running release, its tag or its digest has been deleted.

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
    message::Message,
    neighbours::is_rolling,
    observed::{ImageAnswer, SourceAnswer},
    plan::{
        findings::{Findings, Stall},
        target::Target,
    },
    time,
};

/// After the registry has deleted the running digest, how long the next update may take to start before
/// the target stalls. At a gate that a person can open, the target stalls at once.
const PATIENCE: SignedDuration = SignedDuration::from_mins(5);

enum Found {
    /// The release or image exists, or Belay does not check it.
    Nothing,
    Unknown,
    Gone(String),
}

pub(crate) fn report(target: &Target<'_>, findings: &mut Findings) {
    let Some(active) = target.active.filter(|one| open_activation(one).is_some()) else { return };
    let mut all = vec![on_github(target, active)];
    if target.config.image_check == ImageCheck::Required && !is_rolling(active) {
        all.extend(
            running_images(target, active).iter().map(|it| in_registry(target, it, findings)),
        );
    }
    let gone =
        all.iter().find_map(|one| if let Found::Gone(what) = one { Some(what) } else { None });
    if let Some((what, (next, since))) = gone.zip(successor(target, active)) {
        report_dropped_pin(target, what, next, since, findings);
    } else if let Some(what) = gone {
        let message = match target.rollback_command(None) {
            Some(command) => Message::with_command(what, "to go back", command),
            None => what.into(),
        };
        findings.note(Note::Withdrawn, message);
    } else if all.iter().any(|one| matches!(one, Found::Unknown)) {
        keep(target, Note::Withdrawn, findings);
        if let Some((stall, message)) = target.was.stalled_by(&[Stall::Withdrawn]) {
            findings.stall(stall, message);
        }
    }
}

/// The version that the fixed tag has moved on to, and when it moved. After a rebuild, this can be the
/// running version.
fn successor<'a>(target: &Target<'a>, active: &Release) -> Option<(&'a str, Timestamp)> {
    let (named, pin) = target.versions()?.pinned()?;
    (named.tag != tag(active) || target.rebuild.is_some()).then_some((&named.tag, pin.since))
}

/// The registry has deleted the running digest, so no replacement pod can start until the next version
/// runs. Belay does not skip a gate even then; it stalls and tells the user how to open the gate.
fn report_dropped_pin(
    target: &Target<'_>,
    what: &str,
    next: &str,
    since: Timestamp,
    findings: &mut Findings,
) {
    let Some(gate) = findings.gate_of(next) else { return };
    let version = quote(next);
    let resume = target.command("resume");
    let mut members = target.peers.iter().filter_map(|peer| peer.config);
    let held_member = members.find(|config| config.hold.is_some());
    let namespace = &target.observed.namespace;
    let (purpose, command) = match (gate, held_member) {
        (Gate::Approval | Gate::Window, _) => {
            ("to go on", format!("{} {version} --now", target.command("approve")))
        }
        (Gate::Hold, _) if target.config.hold.is_none() => {
            ("to go on", format!("kubectl release resume --all -n {namespace}"))
        }
        (Gate::Hold, _) => ("to go on", resume),
        (Gate::WaitingForGroup, Some(held)) => {
            ("to go on", format!("kubectl release resume {} -n {namespace}", held.target))
        }
        (Gate::Age, _) if target.config.min_age.as_secs() > 0 => {
            ("to go on", remove_min_age(target))
        }
        (Gate::Age, _) => ("to go on", format!("{resume} --allow {version}")),
        (Gate::Blocked | Gate::FailedElsewhere, _) => {
            ("push a corrected image, or try it anyway", format!("{resume} --allow {version}"))
        }
        _ => {
            let due = time::plus(since, PATIENCE);
            if target.now < due && target.was.stalled_by(&[Stall::Withdrawn]).is_none() {
                return findings.wake(due);
            }
            ("to see why it waits", target.command("why"))
        }
    };
    let message = Message::with_command(
        format!("{what}, so no new pod can start, and {next} waits at {gate}"),
        purpose,
        command,
    );
    findings.note(Note::Withdrawn, message.clone());
    findings.stall(Stall::Withdrawn, message);
}

/// The members of a group must agree on `min-age`, so the command names them all.
fn remove_min_age(target: &Target<'_>) -> String {
    let mut words = vec![target.kubectl_args()];
    let others = target.peers.iter().map(|member| &member.peer.workload);
    words.extend(
        others.map(|workload| format!("{}/{}", workload.kind.to_lowercase(), workload.name)),
    );
    format!(
        "kubectl annotate {} {}-",
        words.join(" "),
        target.settings.prefix.key(AnnotationKey::MinAge)
    )
}

/// Keeps a stored note about the current activation while GitHub or the registry does not answer, so
/// that an outage or a restart does not announce it a second time.
pub(crate) fn keep(target: &Target<'_>, note: Note, findings: &mut Findings) {
    let began = target.active.and_then(open_activation).map(|open| open.start_time.0);
    if let Some(stored) = target.was.note(note)
        && began.is_some_and(|began| stored.since >= began)
    {
        findings.note(note, stored.message);
    }
}

fn on_github(target: &Target<'_>, active: &Release) -> Found {
    let repo = &target.config.repo;
    if repo.is_registry() || !target.is_from_source(active) {
        return Found::Nothing;
    }
    let known = active.status.as_ref().and_then(|status| status.repository_id);
    let is_same_repository = known.is_none_or(|known| Some(known) == target.repository_id());
    let Some(all) = target.versions().filter(|_| is_same_repository) else { return Found::Unknown };
    match all.get(tag(active)) {
        Some(release) if !release.draft => Found::Nothing,
        None if all.truncated => Found::Unknown,
        _ => Found::Gone(format!("GitHub no longer has the release {} of {repo}", tag(active))),
    }
}

/// The running tags and pinned digests that the registry is known to have had. If any other image is
/// missing, it may never have been there.
fn running_images(target: &Target<'_>, active: &Release) -> Vec<String> {
    let was_listed = target.config.repo.is_registry() && target.is_from_source(active);
    let mut all = Vec::new();
    for image in images(active).iter().filter(|image| was_listed || image.digest.is_some()) {
        all.push(target.written(active, image));
        let parsed = image.asked.parse::<ImageRef>().ok();
        // Leave out a fixed tag, which the poll of the source already checks.
        let parsed = parsed.filter(|it| target.config.repo.pinned_version(it).is_none());
        all.extend(parsed.and_then(|it| Some(it.repository().with_tag(it.tag()?))));
    }
    all.sort();
    all.dedup();
    all
}

fn in_registry(target: &Target<'_>, image: &str, findings: &mut Findings) -> Found {
    let Some(interval) = target.settings.windows.running_tag else { return Found::Nothing };
    let repo = &target.config.repo;
    let named = target.versions().and_then(|all| all.pinned());
    if target.polled_digest().is_some_and(|digest| image.ends_with(digest)) {
        return Found::Nothing;
    }
    // Some registries answer 404 when they deny access, so a 404 counts only while the source can be read.
    let has_access = !repo.is_registry() || target.versions().is_some();
    let lost_tag = matches!(repo, Source::FixedTag(..))
        && target.observed.source.value() == Some(&SourceAnswer::NotFound);
    let answer = match named {
        Some((_, pin)) => registry::head_of_left(target, image, pin.since, interval, findings),
        None => registry::head(target, image, Some(interval), findings),
    };
    match answer.map(registry::verdict) {
        Some(Ok(ImageAnswer::Missing)) if has_access => {
            Found::Gone(format!("the registry no longer has {image}"))
        }
        Some(Ok(ImageAnswer::Present { .. })) if lost_tag => {
            Found::Gone(format!("the registry no longer has the tag {repo}"))
        }
        Some(Ok(ImageAnswer::Present { .. })) if has_access => Found::Nothing,
        _ => Found::Unknown,
    }
}
