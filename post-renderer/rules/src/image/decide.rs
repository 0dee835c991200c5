//! Decides whether Helm may overwrite the image of one container.
//!
//! After the operator has updated `web` to 1.4.2, the chart still says 1.0.0, and a plain
//! `helm upgrade` would go back to that version. `belay` prevents this in one of two ways. It
//! *preserves* the image by writing the live one into the manifest, or it *strips* the field.
//!
//! Preserving is always safe, but stripping is not. An image is stripped only if Helm is known to
//! use server-side apply, another manager owns the image, and no hook that runs first is a
//! [risk](crate::hook_risk).

use belay_workload::{
    image::{has_same_repository, is_writable},
    is_helm,
};

use super::{
    Followed, ImageDecision, ImageQuestion, ImageVerdict, LiveContainer, LiveObject, LiveState,
    Owner, Role,
};
use crate::{
    problem::{Difference, Harm, ImageHarm, ImageWay, Problem, Purpose, Way, short_version_of},
    refusal::{
        OtherRelease, RepositoryChange, refuse_strip, refuse_unreadable_workload,
        refuse_unwritable_image,
    },
    settings::{Applier, ApplyMode, Mode, Settings},
};

/// Decides what to do with one container's image.
pub fn decide(question: &ImageQuestion<'_>, settings: &Settings) -> ImageVerdict {
    if question.role == Role::Hook {
        return pass(question, "a Helm hook");
    }
    if settings.offline {
        return pass(question, "--offline");
    }

    let object = match &question.live {
        LiveState::Unknown { reason } => {
            let failure = refuse_unreadable_workload(question.object_name(), reason);
            return fail(
                question,
                &format!("the live object could not be read: {reason}"),
                failure,
            );
        }
        LiveState::NotFound => return pass(question, "not found: first install"),
        LiveState::Unnamed => {
            return pass_with_warning(question, "the manifest gives no name", ImageHarm::Unnamed);
        }
        LiveState::Found(object) => object,
    };

    // An object of another Helm release matters only if there is an image to keep. Otherwise Helm
    // itself refuses the object.
    let mut verdict = decide_for_object(question, settings, object);
    let keeps_another_image =
        verdict.decision.image().is_some_and(|live| question.chart_image != Some(live));
    if !keeps_another_image {
        return verdict;
    }

    let Some(other) = OtherRelease::find(object, settings) else { return verdict };
    if settings.take_ownership {
        let harm = ImageHarm::TakenOver { live: other.live, upgraded: other.upgraded };
        verdict.warnings.push(warn(question, harm, None));
        return verdict;
    }

    let OtherRelease { live, upgraded } = &other;
    let reason = format!("the live object belongs to the release {live}, not to {upgraded}");
    let refusal = other.refuse(question.object_name(), settings);
    fail(question, &reason, refusal)
}

fn pass(question: &ImageQuestion<'_>, why: &str) -> ImageVerdict {
    ImageVerdict::new(question, ImageDecision::Pass, why)
}

fn pass_with_warning(question: &ImageQuestion<'_>, why: &str, harm: ImageHarm) -> ImageVerdict {
    ImageVerdict { warnings: vec![warn(question, harm, None)], ..pass(question, why) }
}

fn warn(question: &ImageQuestion<'_>, harm: ImageHarm, way: Option<Way>) -> Problem {
    Problem::new(question.object_name(), Harm::Image(harm), Vec::from_iter(way)).harmful()
}

/// `why` is for the container's line in the report.
fn fail(question: &ImageQuestion<'_>, why: &str, failure: Problem) -> ImageVerdict {
    let decision = ImageDecision::Fail { reason: why.to_owned() };
    ImageVerdict { failure: Some(failure), ..ImageVerdict::new(question, decision, why) }
}

fn decide_for_object(
    question: &ImageQuestion<'_>,
    settings: &Settings,
    object: &LiveObject,
) -> ImageVerdict {
    let is_followed = object.followed == Followed::Yes;
    let Some(container) = &object.container else {
        if is_followed {
            let why = "the live object has no container of this name";
            let container = question.container.to_owned();
            return pass_with_warning(question, why, ImageHarm::NewContainer { container });
        }
        return pass(question, "a new container");
    };

    if is_followed && let Some(change) = RepositoryChange::find(question, object) {
        let Difference { running, chart } = &change.repositories;
        let moves = format!("the image moves from {running} to {chart}");
        // The option is also how users switch to a mirror, which is never refused here.
        if settings.accept_repository {
            let why = format!(
                "{moves}, accepted this once by --accept-repository: {} installs {}",
                settings.applier.name(),
                question.chart_image.unwrap_or_default().trim()
            );
            return ImageVerdict { is_accepted: true, ..pass(question, &why) };
        }
        if let Some(refusal) = change.refuse(question) {
            return fail(question, &format!("{moves}, which needs --accept-repository"), refusal);
        }
    }

    let owners = ImageOwners::find(container, settings);
    let mut choice = choose(question, settings, object.followed, container, &owners);
    // `--mode preserve` and `--mode strip` ask only who owns the image, so they also keep that of a
    // workload which is no longer followed.
    if let Some(owner) = owners.other
        && (owners.is_listed || is_followed)
    {
        match settings.mode {
            Mode::Auto => {}
            Mode::Preserve => choice = Choice::preserve(&container.image, owner.to_string()),
            Mode::Strip => {
                if let Some(refusal) = refuse_strip(question.object_name(), settings) {
                    return fail(question, "--mode strip is refused", refusal);
                }
                choice = Choice::keep(&container.image, owner, settings);
            }
        }
    }
    to_verdict(question, settings, container, choice)
}

/// Who owns an image, apart from Helm.
struct ImageOwners<'o> {
    /// The owner to report: one that `--owner` lists, or else any that is not Helm.
    other: Option<&'o Owner>,
    /// Whether `--owner` lists that owner.
    is_listed: bool,
}

impl<'o> ImageOwners<'o> {
    fn find(container: &'o LiveContainer, settings: &Settings) -> Self {
        let mut others =
            container.owners.iter().filter(|owner| owner.manager != settings.helm_manager);
        let listed = others.clone().find(|owner| settings.image_owners.contains(&owner.manager));
        let other = listed.or_else(|| others.find(|owner| !is_helm(&owner.manager)));
        Self { other, is_listed: listed.is_some() }
    }
}

/// A decision and its reason, before [`to_verdict`] has checked that it can be carried out.
struct Choice {
    decision: ImageDecision,
    reason: String,
    warning: Option<Problem>,
}

impl Choice {
    fn preserve(image: &str, reason: String) -> Self {
        Self {
            decision: ImageDecision::Preserve { image: image.to_owned() },
            reason,
            warning: None,
        }
    }

    /// Strips an image that `owner` holds if that is safe, and otherwise preserves it.
    fn keep(image: &str, owner: &Owner, settings: &Settings) -> Self {
        if !settings.may_strip() {
            return Self::preserve(image, owner.to_string());
        }
        Self {
            decision: ImageDecision::Strip { image: image.to_owned() },
            reason: owner.to_string(),
            warning: None,
        }
    }

    fn pass(reason: &str, owner: Option<&Owner>, warning: Option<Problem>) -> Self {
        let reason = match owner {
            Some(owner) => format!("{reason}: {owner}"),
            None => reason.to_owned(),
        };
        Self { decision: ImageDecision::Pass, reason, warning }
    }
}

/// Keeps the image if Belay follows the container, or if a manager that `--owner` lists owns it.
fn choose(
    question: &ImageQuestion<'_>,
    settings: &Settings,
    followed: Followed,
    container: &LiveContainer,
    owners: &ImageOwners<'_>,
) -> Choice {
    let differs = question.chart_image != Some(&container.image);

    if followed == Followed::Formerly && owners.is_listed {
        let harm = ImageHarm::StillOwned { container: question.container.to_owned() };
        let conflict = warn(question, harm, Some(Way::Image(ImageWay::TakeImage)));
        let warning = if settings.may_conflict() && differs { Some(conflict) } else { None };
        return Choice::pass("Belay no longer follows it", owners.other, warning);
    }

    if followed == Followed::Yes || owners.is_listed {
        return match owners.other {
            Some(owner) => Choice::keep(&container.image, owner, settings),
            // Helm would delete a stripped image that nobody else owns.
            None => Choice::preserve(&container.image, "followed by Belay".to_owned()),
        };
    }

    let Some(owner) = owners.other else {
        let warning = None;
        return Choice::pass("owned by nobody but Helm", owners.other, warning);
    };

    // In a pipe, an earlier apply has set the image from the same file.
    let is_own = settings.applier == Applier::Kubectl && owner.is_kubectl_apply();
    let warning = (differs && !is_own).then(|| warn_of_owner(question, settings, owner, container));
    Choice::pass("owned by a manager that is not listed", owners.other, warning)
}

/// Warns that the chart's image meets one that `owner` has set.
fn warn_of_owner(
    question: &ImageQuestion<'_>,
    settings: &Settings,
    owner: &Owner,
    LiveContainer { image, .. }: &LiveContainer,
) -> Problem {
    let harm = ImageHarm::SetByOther {
        container: question.container.to_owned(),
        manager: owner.manager.clone(),
        version: short_version_of(image),
        conflicts: settings.apply == ApplyMode::ServerSide,
    };

    // A person who uses Helm is told to set only the tag.
    let can_name = settings.applier == Applier::Kubectl
        || question.chart_image.is_some_and(|chart| has_same_repository(chart, image));
    let images = [image.clone()].into();
    let way = Way::NameRunningVersion { purpose: Purpose::Keep, images, saved_from: None };
    warn(question, harm, can_name.then_some(way))
}

/// Builds the verdict, and overrides a choice that cannot be carried out.
fn to_verdict(
    question: &ImageQuestion<'_>,
    settings: &Settings,
    live: &LiveContainer,
    Choice { decision, reason, mut warning }: Choice,
) -> ImageVerdict {
    if decision.image().is_some() {
        let container = question.container.to_owned();
        if live.image.is_empty() {
            let why = "the live container has no image";
            return pass_with_warning(question, why, ImageHarm::NoLiveImage { container });
        }
        if !is_writable(&live.image) {
            let why = "the live image has characters that no image reference has";
            return fail(question, why, refuse_unwritable_image(question.object_name(), container));
        }
        if !question.has_image {
            // Under server-side apply, an absent image is the same as a stripped one.
            if matches!(decision, ImageDecision::Strip { .. }) {
                return pass(question, "the chart sets no image");
            }
            let source = settings.applier.source();
            let why = format!("the {source} sets no image, and an absent one is never added");
            return pass_with_warning(question, &why, ImageHarm::NoChartImage { container });
        }
        if settings.force_replace && settings.apply == ApplyMode::ServerSide {
            let way = Way::Image(ImageWay::DoNotReplace);
            warning = Some(warn(question, ImageHarm::ReplacedOnServerSide, Some(way)));
        }
    }

    ImageVerdict {
        warnings: Vec::from_iter(warning),
        ..ImageVerdict::new(question, decision, &reason)
    }
}
