//! Decides whether Helm may overwrite an image. `belay` acts on this table, and `kubectl release`
//! uses it for predictions.
//!
//! Preserving an image is always safe, but stripping is not. An image is stripped only if Helm is
//! known to use server-side apply, another manager owns the image, and none of the [`hooks`] runs
//! first. [`way_back`] says when an upgrade breaks the rollback to a stripped revision.
//!
//! Other fields have their own rules: [`jobs`], [`replicas`], and [`Comparison::decide`] for any
//! field. They use [`history`] to see whether the chart changed the field, and so does [`kept`] for
//! an image. [`review`] and [`skew`] look at a [`chart`] as a whole, and change nothing.
//!
//! [`accept`], [`recreated`] and [`by_hand`] each decide one more situation, and [`mark`] and
//! [`handover`] say what `belay` itself writes to the cluster.
//!
//! Every function here is pure. This crate is internal to Belay's programs.

pub mod accept;
pub mod by_hand;
pub mod chart;
mod comparison;
mod field;
pub mod forecast;
pub mod handover;
pub mod history;
pub mod hooks;
pub mod jobs;
pub mod kept;
pub mod mark;
pub mod memo;
mod owned;
pub mod owners;
mod question;
mod random;
pub mod record;
pub mod recreated;
pub mod replicas;
mod report;
pub mod review;
pub mod skew;
pub mod way_back;

use belay_workload::{
    image::{ImageRef, is_writable},
    is_helm,
};

pub use self::{
    comparison::Comparison,
    field::{FetchError, FieldDecision, FieldVerdict, is_secret, item_index, shown},
    owned::SharedFields,
    question::{
        Apply, Followed, Live, LiveContainer, LiveObject, Mode, Owner, Question, Role, Settings,
    },
    report::{Decision, Verdict, one_line},
};

/// Decides what to do with one container's image.
pub fn decide(question: &Question<'_>, settings: &Settings) -> Verdict {
    let pass = |reason| Verdict::new(question, Decision::PASS, reason);
    if question.role == Role::Hook {
        return pass("a Helm hook");
    }
    if settings.offline {
        return pass("--offline");
    }
    let object = match &question.live {
        Live::Unknown { why } => {
            return fail(question, &format!("the live object could not be read: {why}"));
        }
        Live::NotFound => return pass("not found: first install"),
        Live::Unnamed => return warn(question, Vec::new(), "the manifest gives no name"),
        Live::Found(object) => object,
    };
    let verdict = |warnings| match &object.container {
        Some(container) => with_container(question, settings, object, container, warnings),
        None if object.followed == Followed::Yes => {
            warn(question, warnings, "the live object has no container of this name")
        }
        None => pass("a new container"),
    };
    let own = verdict(Vec::new());
    let keeps = own.decision.image().is_some_and(|live| question.chart_image != Some(live));
    // Fail on an object of another Helm release only if there is an image to keep. Otherwise leave it to
    // Helm to refuse the object.
    match another_release(object, settings).filter(|_| keeps) {
        Some(why) if settings.take_ownership => {
            verdict(vec![format!("{why}; --take-ownership takes it")])
        }
        Some(why) => fail(question, &why),
        None => own,
    }
}

/// Returns a message if the object belongs to another release.
fn another_release(object: &LiveObject, settings: &Settings) -> Option<String> {
    let differs = |live: &Option<String>, ours: &Option<String>| {
        live.is_some() && ours.is_some() && live != ours
    };
    if !differs(&object.release_name, &settings.release)
        && !differs(&object.release_namespace, &settings.release_namespace)
    {
        return None;
    }
    let release = |name: &Option<String>, namespace: &Option<String>| {
        let name = name.as_deref().unwrap_or("(unknown)");
        namespace.as_ref().map_or(name.to_owned(), |namespace| format!("{namespace}/{name}"))
    };
    Some(format!(
        "the live object belongs to the release {}, not to {}",
        release(&object.release_name, &object.release_namespace),
        release(&settings.release, &settings.release_namespace),
    ))
}

fn fail(question: &Question<'_>, why: &str) -> Verdict {
    Verdict::new(question, Decision::Fail { why: why.to_owned() }, why)
}

fn warn(question: &Question<'_>, mut warnings: Vec<String>, why: &str) -> Verdict {
    warnings.push(why.to_owned());
    Verdict::new(question, Decision::Pass { warning: Some(warnings.join("; ")) }, why)
}

/// The image's ownership, as the table needs it.
struct Ownership<'o> {
    /// The owner to report: one listed in `--owner`, or else any that is not Helm.
    other: Option<&'o Owner>,
    listed: bool,
}

impl<'o> Ownership<'o> {
    fn of(container: &'o LiveContainer, settings: &Settings) -> Self {
        let is_listed = |owner: &Owner| settings.owners.contains(&owner.manager);
        let others = || {
            container.owners.iter().filter(|owner| {
                (is_listed(owner) || !is_helm(&owner.manager)) && owner.manager != settings.helm
            })
        };
        let listed = others().find(|owner| is_listed(owner));
        Self { other: listed.or_else(|| others().next()), listed: listed.is_some() }
    }
}

/// A decision and its reason.
type Row = (Decision, String);

fn with_container(
    question: &Question<'_>,
    settings: &Settings,
    object: &LiveObject,
    container: &LiveContainer,
    warnings: Vec<String>,
) -> Verdict {
    let ownership = Ownership::of(container, settings);
    let followed = object.followed == Followed::Yes;
    let server_side = settings.apply == Apply::ServerSide;
    if followed && let Some(chart) = question.chart_image {
        match repository_change(question, settings, object, container, chart) {
            Some(Ok(warning)) => {
                return Verdict { is_accepted: true, ..warn(question, warnings, &warning) };
            }
            Some(Err(why)) => return fail(question, &why),
            None => {}
        }
    }
    let keep = || {
        let image = container.image.clone();
        // Strip only if another manager owns the image.
        let strips = ownership.other.is_some() && settings.may_strip();
        let reason = ownership.other.map_or("followed by Belay".to_owned(), Owner::to_string);
        (if strips { Decision::Strip { image } } else { Decision::Preserve { image } }, reason)
    };
    let pass = |reason: &str, warning: Option<&str>| {
        let owner = ownership.other.map(|owner| format!(": {owner}")).unwrap_or_default();
        (Decision::Pass { warning: warning.map(str::to_owned) }, format!("{reason}{owner}"))
    };
    let differs = question.chart_image != Some(&container.image);
    let row = match object.followed {
        Followed::Yes => keep(),
        Followed::Formerly if ownership.listed => pass(
            "Belay no longer follows it",
            (settings.may_conflict() && differs).then_some(
                "its operator still owns the image, so Helm conflicts until you add \
                 --force-conflicts once",
            ),
        ),
        _ if ownership.listed => keep(),
        _ if ownership.other.is_some() => pass(
            "owned by a manager that is not listed",
            differs.then_some(if server_side {
                "Helm will conflict with it, and should"
            } else {
                "Helm may take the image from it"
            }),
        ),
        _ => pass("owned by nobody but Helm", None),
    };
    let operator = ownership.other.filter(|_| ownership.listed || followed);
    let row = operator.and_then(|owner| forced(settings, owner, &container.image)).unwrap_or(row);
    finish(question, settings, container, row, warnings)
}

/// Applies `--mode preserve` or `--mode strip` to an image that an operator owns.
fn forced(settings: &Settings, owner: &Owner, image: &str) -> Option<Row> {
    let (image, owner) = (image.to_owned(), owner.to_string());
    let refused = |why: &str| (Decision::Fail { why: why.to_owned() }, why.to_owned());
    match (settings.mode, settings.apply) {
        (Mode::Auto, _) => None,
        (Mode::Preserve, _) => Some((Decision::Preserve { image }, owner)),
        (Mode::Strip, Apply::ServerSide) if !settings.force => {
            let strips = settings.may_strip();
            Some((
                if strips { Decision::Strip { image } } else { Decision::Preserve { image } },
                owner,
            ))
        }
        (Mode::Strip, Apply::ClientSide | Apply::ServerSide) => Some(refused(
            "--mode strip is refused: Helm applies on the client side or by replacement, which \
             deletes a stripped image (422 Required value)",
        )),
        (Mode::Strip, Apply::Unknown) => Some(refused(
            "--mode strip is refused: it is unknown how Helm applies; add --server-side true if \
             it applies on the server side",
        )),
    }
}

/// Overrides decisions that cannot be carried out, and builds the verdict.
fn finish(
    question: &Question<'_>,
    settings: &Settings,
    container: &LiveContainer,
    (decision, reason): Row,
    mut warnings: Vec<String>,
) -> Verdict {
    let edits = decision.image().is_some();
    if edits && container.image.is_empty() {
        return warn(question, warnings, "the live container has no image");
    }
    if edits && !is_writable(&container.image) {
        return fail(question, "the live image has characters that no image reference has");
    }
    if edits && !question.has_image {
        let absent = "the chart sets no image, and an absent one is never added";
        // Under server-side apply, an absent image is the same as a stripped one.
        return if matches!(decision, Decision::Strip { .. }) && warnings.is_empty() {
            Verdict::new(question, Decision::PASS, "the chart sets no image")
        } else {
            warn(question, warnings, absent)
        };
    }
    if edits && settings.force && settings.apply == Apply::ServerSide {
        warnings.push("Helm refuses to replace by force under server-side apply".to_owned());
    }
    let mut notes = Vec::new();
    let decision = match decision {
        Decision::Pass { warning } => {
            warnings.extend(warning);
            Decision::Pass { warning: (!warnings.is_empty()).then(|| warnings.join("; ")) }
        }
        other => {
            notes = warnings;
            other
        }
    };
    Verdict { notes, ..Verdict::new(question, decision, &reason) }
}

/// Detects a chart whose repository differs from both the live image and the annotations. Returns
/// `Ok(warning)` if the change is accepted, and `Err(why)` if not.
fn repository_change(
    question: &Question<'_>,
    settings: &Settings,
    object: &LiveObject,
    container: &LiveContainer,
    chart: &str,
) -> Option<Result<String, String>> {
    // A placeholder that is not a valid reference has no repository, and is replaced by the live
    // image.
    let (chart, live) = (reference(chart)?, reference(&container.image)?);
    let (wanted, live) = (chart.repository(), live.repository());
    let annotations = [question.chart_annotation, object.image_annotation.as_deref()];
    let mut annotated = annotations.into_iter().flatten().filter_map(reference);
    if wanted == live || annotated.any(|image| image.repository() == wanted) {
        return None;
    }
    let change = format!("the chart moves the image from {live} to {wanted}");
    if settings.accept_repository {
        return Some(Ok(format!(
            "{change}, accepted this once by --accept-repository: Helm installs {chart}"
        )));
    }
    let advice =
        format!("run once with --accept-repository if that is meant, which installs {chart}");
    (!wanted.is_copy_of(live)).then(|| Err(format!("{change}; {advice}")))
}

fn reference(image: &str) -> Option<ImageRef> {
    image.trim().parse().ok()
}

#[cfg(test)]
mod tests;
