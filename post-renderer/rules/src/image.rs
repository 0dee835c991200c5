//! Decides whether Helm may overwrite the image of one container.
//!
//! After the operator has updated `web` to 1.4.2, the chart still says 1.0.0, and a plain
//! `helm upgrade` would go back to that version. `belay` prevents this in one of two ways. It
//! *preserves* the image by writing the live one into the manifest, or it *strips* the field.
//!
//! Preserving is always safe, but stripping is not. An image is stripped only if Helm is known to
//! use server-side apply, another manager owns the image, and no hook that runs first is a
//! [risk](crate::hook_risk).

use belay_workload::{image::is_writable, is_helm};

use super::{
    Applier, ApplyMode, Followed, ImageDecision, ImageQuestion, ImageVerdict, LiveContainer,
    LiveObject, LiveState, Mode, Owner, Role, Settings, parse_image,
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
            return fail(question, &format!("the live object could not be read: {reason}"));
        }
        LiveState::NotFound => return pass(question, "not found: first install"),
        LiveState::Unnamed => {
            return pass_with_warning(question, Vec::new(), "the manifest gives no name");
        }
        LiveState::Found(object) => object,
    };

    // An object of another Helm release matters only if there is an image to keep. Otherwise Helm
    // itself refuses the object.
    let verdict = decide_for_object(question, settings, object, Vec::new());
    let keeps_another_image =
        verdict.decision.image().is_some_and(|live| question.chart_image != Some(live));
    if !keeps_another_image {
        return verdict;
    }

    match describe_other_release(object, settings) {
        Some(reason) if settings.take_ownership => {
            let warnings = vec![format!("{reason}; --take-ownership takes it")];
            decide_for_object(question, settings, object, warnings)
        }
        Some(reason) => fail(question, &reason),
        None => verdict,
    }
}

fn pass(question: &ImageQuestion<'_>, why: &str) -> ImageVerdict {
    ImageVerdict::new(question, ImageDecision::PASS, why)
}

fn pass_with_warning(
    question: &ImageQuestion<'_>,
    mut warnings: Vec<String>,
    why: &str,
) -> ImageVerdict {
    warnings.push(why.to_owned());
    ImageVerdict::new(question, ImageDecision::Pass { warning: Some(warnings.join("; ")) }, why)
}

fn fail(question: &ImageQuestion<'_>, why: &str) -> ImageVerdict {
    ImageVerdict::new(question, ImageDecision::Fail { reason: why.to_owned() }, why)
}

/// Returns a message if the object belongs to another Helm release.
fn describe_other_release(object: &LiveObject, settings: &Settings) -> Option<String> {
    // A name that is unknown on either side does not prove that the release is another one.
    let differs = |live: &Option<String>, ours: &Option<String>| {
        live.is_some() && ours.is_some() && live != ours
    };
    if !differs(&object.release_name, &settings.release)
        && !differs(&object.release_namespace, &settings.release_namespace)
    {
        return None;
    }

    Some(format!(
        "the live object belongs to the release {}, not to {}",
        release_name(object.release_namespace.as_deref(), object.release_name.as_deref()),
        release_name(settings.release_namespace.as_deref(), settings.release.as_deref()),
    ))
}

fn release_name(namespace: Option<&str>, name: Option<&str>) -> String {
    let name = name.unwrap_or("(unknown)");
    match namespace {
        Some(namespace) => format!("{namespace}/{name}"),
        None => name.to_owned(),
    }
}

fn decide_for_object(
    question: &ImageQuestion<'_>,
    settings: &Settings,
    object: &LiveObject,
    warnings: Vec<String>,
) -> ImageVerdict {
    let is_followed = object.followed == Followed::Yes;
    let Some(container) = &object.container else {
        if is_followed {
            let why = "the live object has no container of this name";
            return pass_with_warning(question, warnings, why);
        }
        return pass(question, "a new container");
    };

    if is_followed {
        match repository_change(question, settings, object, container) {
            Some(RepositoryChange::Accepted(warning)) => {
                let verdict = pass_with_warning(question, warnings, &warning);
                return ImageVerdict { is_accepted: true, ..verdict };
            }
            Some(RepositoryChange::Refused(why)) => return fail(question, &why),
            None => {}
        }
    }

    let owners = ImageOwners::find(container, settings);
    let mut choice = choose(question, settings, object.followed, container, &owners);
    if let Some(owner) = owners.other
        && (owners.is_listed || is_followed)
        && let Some(forced) = forced_by_mode(settings, owner, &container.image)
    {
        choice = forced;
    }
    to_verdict(question, settings, container, choice, warnings)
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
}

impl Choice {
    fn preserve(image: &str, reason: String) -> Self {
        Self { decision: ImageDecision::Preserve { image: image.to_owned() }, reason }
    }

    /// Strips an image that `owner` holds if that is safe, and otherwise preserves it.
    fn keep(image: &str, owner: &Owner, settings: &Settings) -> Self {
        if !settings.may_strip() {
            return Self::preserve(image, owner.to_string());
        }
        Self {
            decision: ImageDecision::Strip { image: image.to_owned() },
            reason: owner.to_string(),
        }
    }

    fn pass(reason: &str, owner: Option<&Owner>, warning: Option<String>) -> Self {
        let reason = match owner {
            Some(owner) => format!("{reason}: {owner}"),
            None => reason.to_owned(),
        };
        Self { decision: ImageDecision::Pass { warning }, reason }
    }

    fn fail(why: &str) -> Self {
        Self { decision: ImageDecision::Fail { reason: why.to_owned() }, reason: why.to_owned() }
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
    let applier = settings.applier.name();

    if followed == Followed::Formerly && owners.is_listed {
        let conflict = format!(
            "its operator still owns the image, so {applier} conflicts until you add \
             --force-conflicts once"
        );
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

    let warning = if !differs {
        None
    } else if settings.applier == Applier::Kubectl {
        warn_of_apply(owner, &container.image)
    } else if settings.apply == ApplyMode::ServerSide {
        Some("Helm will report a conflict with that manager".to_owned())
    } else {
        Some("Helm may overwrite that manager's image".to_owned())
    };
    Choice::pass("owned by a manager that is not listed", owners.other, warning)
}

/// Warns that kubectl replaces the image of `owner`, unless an earlier apply has set it.
fn warn_of_apply(owner: &Owner, live: &str) -> Option<String> {
    if owner.is_kubectl_apply() {
        return None;
    }
    Some(format!(
        "this apply replaces {live}, which {} has set. To keep that image, write it into the \
         manifest",
        owner.manager
    ))
}

/// Applies `--mode preserve` or `--mode strip` to an image that an operator owns. These modes ask
/// only who owns the image, so they also keep that of a workload which is no longer followed.
fn forced_by_mode(settings: &Settings, owner: &Owner, image: &str) -> Option<Choice> {
    match (settings.mode, settings.apply) {
        (Mode::Auto, _) => None,
        (Mode::Preserve, _) => Some(Choice::preserve(image, owner.to_string())),
        (Mode::Strip, ApplyMode::ServerSide) if !settings.force_replace => {
            Some(Choice::keep(image, owner, settings))
        }
        (Mode::Strip, ApplyMode::ClientSide | ApplyMode::ServerSide) => {
            Some(Choice::fail(&format!(
                "--mode strip is refused: {} applies on the client side or by replacement, which \
             deletes a stripped image (422 Required value)",
                settings.applier.name()
            )))
        }
        (Mode::Strip, ApplyMode::Unknown) => Some(Choice::fail(
            "--mode strip is refused: it is unknown how Helm applies; add --server-side true if \
             it applies on the server side",
        )),
    }
}

/// Builds the verdict, and overrides a choice that cannot be carried out.
fn to_verdict(
    question: &ImageQuestion<'_>,
    settings: &Settings,
    container: &LiveContainer,
    Choice { decision, reason }: Choice,
    mut warnings: Vec<String>,
) -> ImageVerdict {
    if decision.image().is_some() {
        if container.image.is_empty() {
            return pass_with_warning(question, warnings, "the live container has no image");
        }
        if !is_writable(&container.image) {
            return fail(question, "the live image has characters that no image reference has");
        }
        if !question.has_image {
            // Under server-side apply, an absent image is the same as a stripped one. That needs no
            // warning, but `pass` would also drop those that have been collected so far.
            if matches!(decision, ImageDecision::Strip { .. }) && warnings.is_empty() {
                return pass(question, "the chart sets no image");
            }
            let source = settings.applier.source();
            let why = format!("the {source} sets no image, and an absent one is never added");
            return pass_with_warning(question, warnings, &why);
        }
        if settings.force_replace && settings.apply == ApplyMode::ServerSide {
            warnings.push("Helm refuses to replace by force under server-side apply".to_owned());
        }
    }

    let ImageDecision::Pass { warning } = decision else {
        return ImageVerdict { warnings, ..ImageVerdict::new(question, decision, &reason) };
    };
    warnings.extend(warning);
    let warning = if warnings.is_empty() { None } else { Some(warnings.join("; ")) };
    ImageVerdict::new(question, ImageDecision::Pass { warning }, &reason)
}

/// The chart moves an image to another repository. Each variant holds the message for the user.
enum RepositoryChange {
    Accepted(String),
    Refused(String),
}

/// Detects a chart whose repository differs from both the live image and the annotations.
fn repository_change(
    question: &ImageQuestion<'_>,
    settings: &Settings,
    object: &LiveObject,
    container: &LiveContainer,
) -> Option<RepositoryChange> {
    let chart = parse_image(question.chart_image?)?;
    let live_image = parse_image(&container.image)?;
    let wanted = chart.repository();
    let live = live_image.repository();

    let annotations = [question.chart_annotation, object.image_annotation.as_deref()];
    let mut annotated = annotations.into_iter().flatten().filter_map(parse_image);
    if wanted == live || annotated.any(|image| image.repository() == wanted) {
        return None;
    }

    let source = settings.applier.source();
    let change = format!("the {source} moves the image from {live} to {wanted}");
    if settings.accept_repository {
        return Some(RepositoryChange::Accepted(format!(
            "{change}, accepted this once by --accept-repository: {} installs {chart}",
            settings.applier.name()
        )));
    }
    // A mirror is not another repository, so the live image stays. This check comes after the
    // option, because `--accept-repository` is also how users switch to the mirror.
    if wanted.is_mirror_ignoring_prefix(live) {
        return None;
    }
    Some(RepositoryChange::Refused(format!(
        "{change}; run once with --accept-repository if that is meant, which installs {chart}"
    )))
}
