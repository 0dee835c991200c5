//! Checks a candidate's image in the registry.
//!
//! A release is often published before its image is pushed. Applying it then would start a rollout
//! that can only fail.

use std::ops::ControlFlow::{Break, Continue};

use belay_api::{
    annotations::{AnnotationKey, ImageCheck},
    target::{Gate, Note, WaitReason},
};
use jiff::Timestamp;

use super::check::Check;
use crate::{
    annotations::ContainerName,
    image::{ImageRef, digest_of, has_digest},
    observed::ImageAnswer,
    plan::{
        IntendedImage, StageOutcome,
        findings::{ClosedGate, Findings, Stall, describe_forbidden_registry},
        source::{
            passed_over,
            registry::{self, describe_throttling},
        },
        target_view::Target,
    },
    selection::{Candidate, ImageFlaw},
    stored::digests::Digests,
    support::time,
    version::{TagTemplate, Version},
};

/// An image that may be deployed.
pub(super) struct CheckedImage {
    /// The first of the containers that get this image.
    pub(super) container: ContainerName,
    /// The string to apply, pinned if the target pins digests.
    pub(super) image: String,
    pub(super) digest: Option<String>,
}

/// Continues once the image may be deployed, and pins it if the target pins digests.
pub(super) fn check(
    target: &Target<'_>,
    candidate: &Candidate,
    intended: IntendedImage,
    findings: &mut Findings,
) -> Check<CheckedImage> {
    let IntendedImage { container, image } = intended;
    let digest = match target.settings.image_check {
        ImageCheck::Required => match target.rebuilt_image(&candidate.tag, &image) {
            // The registry has deleted the image's index, and a rebuild has pushed another one with
            // the same manifests. The registry is asked for that one, but the Release keeps its
            // original digest, so that its approval stays valid.
            Some(rebuilt) => {
                ask_registry(target, candidate, &container, &rebuilt, findings)?;
                digest_of(&image).map(str::to_owned)
            }
            None => ask_registry(target, candidate, &container, &image, findings)?,
        },
        ImageCheck::Skip => None,
    };

    // The candidate of a mutable tag has its digest already.
    if has_digest(&image) || !target.pins_digest(&container) {
        return Continue(CheckedImage { container, image, digest });
    }

    let Some(pin) = &digest else {
        let key = target.operator.prefix.key(AnnotationKey::Digest);
        let message = format!(
            "the image is to be pinned, but the registry was not asked or gives no digest; to do \
             without, set {key} to \"false\""
        );
        findings.stop_at_gate(&candidate.tag, ClosedGate::new(Gate::RegistryUnavailable, message));
        return Break(StageOutcome::Idle);
    };
    Continue(CheckedImage { container, image: format!("{image}@{pin}"), digest })
}

/// Continues once the registry has the image, for every platform that is needed. The value is the
/// image's digest, if the registry gives one.
fn ask_registry(
    target: &Target<'_>,
    candidate: &Candidate,
    container: &ContainerName,
    image: &str,
    findings: &mut Findings,
) -> Check<Option<String>> {
    let since = waits_for_registry_since(target, &candidate.tag).unwrap_or(target.now);
    let Some(answer) = registry::look_up_awaited(target, image, Some(since), findings) else {
        return Break(StageOutcome::Undecided);
    };
    if let Some(answer) = answer.value() {
        check_age(target, candidate, container, answer, findings)?;
    }

    let (gate, message) = match answer.get() {
        Ok(ImageAnswer::Present { digest, missing_platforms, .. }) => {
            let lost = lost_platforms(target, container, missing_platforms, findings)?;
            if lost.is_empty() {
                return Continue(digest.clone());
            }
            // The lookup sets no timer for an image that exists, but a later push may add the
            // platform. So ask again when this answer expires.
            findings.wake(time::after(
                answer.read_time(),
                target.operator.timings.image_answer_lifetime,
            ));
            (Gate::PlatformMissing, format!("{image} lacks {}", lost.join(", ")))
        }
        Ok(ImageAnswer::Missing) => {
            findings.show_wait_without_end(WaitReason::ImageBackoff);
            let hint = template_hint(target, candidate);
            (Gate::WaitingForImage, format!("the registry does not have {image}{hint}"))
        }
        Ok(ImageAnswer::ManifestMissing { manifest }) => {
            findings.show_wait_without_end(WaitReason::ImageBackoff);
            // 19 characters are `sha256:` and the first twelve digits.
            let message = format!(
                "no node can pull it, because the registry lacks its manifest {manifest:.19}: \
                 {image}"
            );
            (Gate::WaitingForImage, message)
        }
        Ok(ImageAnswer::NoImage { .. }) => {
            (Gate::WaitingForImage, format!("{image} is not an image"))
        }
        Ok(ImageAnswer::Denied { secret: Some(secret) }) => {
            (Gate::RegistryDenied, format!("{image} is denied with the pull secret {secret}"))
        }
        Ok(ImageAnswer::Denied { secret: None }) => {
            let message = format!(
                "{image} is denied without a pull secret; see Belay's value \
                 registry.pullSecretNamespaces"
            );
            findings.note(Note::PullSecretMissing, "");
            (Gate::RegistryDenied, message)
        }
        Ok(ImageAnswer::NotAllowed) => {
            let message = describe_forbidden_registry(image);
            findings.stall(Stall::NotAllowed, &message);
            (Gate::RegistryDenied, message)
        }
        Ok(ImageAnswer::Throttled { until, is_anonymous }) => {
            findings.wait_until(WaitReason::RegistryThrottled, *until);
            (Gate::RegistryUnavailable, describe_throttling(*is_anonymous).to_owned())
        }
        Err(why) => {
            if target.observed.limitations.cannot_read_pull_secrets {
                findings.note(Note::PullSecretsForbidden, "");
            }
            (Gate::RegistryUnavailable, why.to_owned())
        }
    };
    findings.stop_at_gate(&candidate.tag, ClosedGate::new(gate, message));
    Break(StageOutcome::Idle)
}

/// If the candidate's image is old, looks up the running image's build date. Selection skips the
/// tag if its image is older than the running one.
fn check_age(
    target: &Target<'_>,
    candidate: &Candidate,
    container: &ContainerName,
    answer: &ImageAnswer,
    findings: &mut Findings,
) -> Check {
    // The user can let an old image through with `allow` or `deploy`.
    if passed_over::old_build_date(target, answer).is_none() || target.is_asked_for(&candidate.tag)
    {
        return Continue(());
    }

    let mut needs_tag = true;
    if passed_over::may_have_moved(target, container) && target.has_pods() {
        findings.watch_pods();
        if target.observed.pods.value().is_none() && target.observed.limitations.pods_pending {
            return Break(StageOutcome::Undecided);
        }

        let images = passed_over::images_of_pods(target, container);
        needs_tag = images.is_empty();
        for image in &images {
            needs_tag |= look_up_running(target, candidate, image, findings)?.is_gone();
        }
    }
    if needs_tag {
        look_up_running(target, candidate, target.asked_image_of(container), findings)?;
    }

    match passed_over::flaw(target, container, &candidate.tag, answer) {
        // The next selection skips the tag with the same gate.
        Some(ImageFlaw::Older(message) | ImageFlaw::Behind(message)) => {
            findings.stop_at_gate(&candidate.tag, ClosedGate::new(Gate::Pattern, message));
            Break(StageOutcome::Idle)
        }
        _ => Continue(()),
    }
}

/// Continues with the registry's answer about a running image, with whose date the candidate's is
/// compared.
fn look_up_running<'a>(
    target: &Target<'a>,
    candidate: &Candidate,
    image: &str,
    findings: &mut Findings,
) -> Check<&'a ImageAnswer> {
    let since = waits_for_registry_since(target, &candidate.tag).unwrap_or(target.now);
    let Some(running) = registry::look_up_awaited(target, image, Some(since), findings) else {
        return Break(StageOutcome::Undecided);
    };

    let why = match running.get() {
        Err(why) => why,
        Ok(ImageAnswer::Throttled { is_anonymous, .. }) => describe_throttling(*is_anonymous),
        Ok(answer) => return Continue(answer),
    };
    let message = format!("its image is old, and the running one's date is unknown: {why}");
    findings.stop_at_gate(&candidate.tag, ClosedGate::new(Gate::RegistryUnavailable, message));
    Break(StageOutcome::Idle)
}

/// Since when the registry has held a candidate back, by the stored status.
fn waits_for_registry_since(target: &Target<'_>, tag: &str) -> Option<Timestamp> {
    let candidate = target.stored_candidates().iter().find(|candidate| candidate.tag == tag)?;
    match candidate.known_gate()? {
        Gate::WaitingForImage
        | Gate::RegistryUnavailable
        | Gate::RegistryDenied
        | Gate::PlatformMissing => Some(candidate.since.as_ref()?.0),
        _ => None,
    }
}

/// Those of the candidate's `missing` platforms that the running image has. An update need not wait
/// for a platform that the workload does without already.
fn lost_platforms(
    target: &Target<'_>,
    container: &ContainerName,
    missing: &[String],
    findings: &mut Findings,
) -> Check<Vec<String>> {
    if missing.is_empty() {
        return Continue(Vec::new());
    }
    let Some(running) = registry::look_up(target, target.asked_image_of(container), findings)
    else {
        return Break(StageOutcome::Undecided);
    };

    let lacked_before = match running.value() {
        Some(ImageAnswer::Present { missing_platforms, .. }) => missing_platforms.clone(),
        // The running image is gone, so no new pod can start on any platform. Unless its Release
        // records which platforms it had, there is no reason to wait.
        Some(answer) if answer.is_gone() => target
            .active
            .and_then(|active| {
                Digests::from_release(active, &target.operator.prefix).missing_platforms
            })
            .unwrap_or_else(|| missing.to_vec()),
        // Without a clear answer, assume that the running image has every platform.
        _ => Vec::new(),
    };
    Continue(missing.iter().filter(|platform| !lacked_before.contains(platform)).cloned().collect())
}

/// Suggests a `tag-template` that may find a missing image.
fn template_hint(target: &Target<'_>, candidate: &Candidate) -> String {
    // A registry has listed the image's tag itself, so no template could have got it wrong.
    if target.settings.repo.is_registry() {
        return String::new();
    }
    let key = target.operator.prefix.key(AnnotationKey::TagTemplate);
    // An image's tag cannot contain `+`, so Belay has put `_` in its place.
    if candidate.tag.contains('+')
        && let Some(template) = target.tag_form().template().map(ToString::to_string)
        && template.contains("{version}")
    {
        // The rest of the template stays, because it may name the variant.
        return format!(
            "; if the image's tag has '-' for '+' or ends before it, set {key} to {} or {}",
            template.replace("{version}", "{dashed}"),
            template.replace("{version}", "{release}")
        );
    }

    if target.settings.tag_template.is_some() {
        return String::new();
    }

    let has_suffix = candidate.rank.version.as_ref().is_some_and(Version::has_suffix);
    if let Some(template) = target.tag_form().template()
        && (*template != TagTemplate::default() || has_suffix)
    {
        return format!("; if its tag is not {template}, set {key}");
    }

    // The form of the tags is derived from the running one. If that is not a version, nothing has
    // shown whether they begin with `v`.
    let running = target.asked_image();
    let running_version = running.as_ref().and_then(ImageRef::tag).and_then(Version::parse);
    if running_version.is_none() {
        return format!("; if the image's tag begins with 'v', set {key} to v{{version}}");
    }
    String::new()
}
