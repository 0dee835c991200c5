//! Previews a rollback, so that the user can confirm it.
//!
//! The preview must not promise something other than what the operator will do. So this module
//! converts a snapshot into the engine's input, and lets the engine choose the Release.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::{
    AnnotationPrefix, NamedValue as _, Release, Rollback, ShortHash, TargetName,
    annotations::AnnotationKey, gates::Verdict, names::rollback_name, reasons::Rejection,
    rollback::InitiatorType, target::Gate,
};
use belay_engine::{
    annotations::is_gitops,
    group::{Group, Peer},
    history::{self, has_ended, images, last_activation, name, to_release},
    observed::{
        Automation, Fact as EngineFact, Limitations, Neighbours, Observed, TargetRecord,
        WorkloadFacts,
    },
    plan::{Foreseen, foresee_rollback, foresee_update},
    settings::Settings,
    version::{Rank, TagPattern},
};
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::{
    helm::{Forecast, Source},
    history::find_digest,
    live::{Live, LiveContainer, short_digest, tag, workload},
};
use crate::read::{Fact, Snapshot};

/// The value of `--to`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    /// The last healthy Release.
    Latest,
    /// A Release name or a tag.
    Named(String),
    /// The N-th eligible Release, counting back from 1.
    Back(usize),
}

impl Destination {
    /// Parses `--to`. It fails on `-0`, and on `-` followed by anything but a number.
    pub fn read(text: Option<&str>) -> Result<Self, String> {
        let Some(text) = text else { return Ok(Self::Latest) };
        let Some(number) = text.strip_prefix('-') else { return Ok(Self::Named(text.to_owned())) };
        match number.parse() {
            Ok(count) if count > 0 => Ok(Self::Back(count)),
            _ => {
                Err(format!("--to {text:?}: expected a Release, a tag, or -N for N Releases back"))
            }
        }
    }
}

/// The image change of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageChange {
    pub container: String,
    pub from: String,
    pub to: String,
}

/// What a rollback would do.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// The name of the active Release.
    pub from: String,
    pub from_tag: String,
    /// The name of the Release to roll back to.
    pub to: String,
    pub to_tag: String,
    /// A summary of that Release: `last healthy, ran 3d`.
    pub about: String,
    pub changes: Vec<ImageChange>,
    /// The old and new digests, if both are known.
    pub digest: Option<(String, String)>,
    /// Which updates follow the rollback.
    pub next: String,
    /// Who owns the image, and whether that causes a conflict.
    pub ownership: String,
    /// What the next `helm upgrade` will do.
    pub helm: Vec<String>,
    /// Names to try for the Rollback, in order.
    pub names: Vec<String>,
    /// A Rollback to the same Release that is already in progress.
    pub joins: Option<String>,
    /// Another Rollback in progress, and who started it.
    pub waits_for: Option<(String, String)>,
}

/// Why a rollback cannot be planned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PlanError {
    /// The requested version already runs. Holds its tag or image.
    Unchanged(String),
    /// The operator would reject it.
    Rejected(Rejection, String),
    /// An input is unknown or invalid.
    Unknown(String),
}

/// The rollback that the user asks for.
#[derive(Debug, Clone)]
pub struct RollbackRequest<'a> {
    pub to: &'a Destination,
    /// Allow an unhealthy or blocked Release.
    pub force: bool,
    /// Hold the target afterwards.
    pub hold: bool,
}

/// The maximum number of names to try.
const MAX_NAMES: u16 = 100;

/// How a target is rolled back.
pub enum Way<'s> {
    /// The target gets a Rollback of its own.
    Own(Box<Plan>),
    /// The target joined its group later and lacks the earlier Release, so it follows the rollback
    /// of the member with this name.
    Behind(&'s str),
}

/// Decides whether and how a target can be rolled back. Both `rollback` and every hint that
/// suggests it call this function, so that no hint suggests a command that would fail.
pub fn way_back<'s>(
    snapshot: &'s Snapshot,
    live: &Live,
    prefix: &AnnotationPrefix,
    request: &RollbackRequest<'_>,
    now: Timestamp,
) -> Result<Way<'s>, PlanError> {
    // A group that cannot be read must not stop a rollback. The operator checks it again.
    let members = snapshot.members().unwrap_or_default();
    let plan_for = |member| plan(member, members, live, prefix, request, now);
    let can_lead =
        |member: &&'s Snapshot| member.name != snapshot.name && plan_for(*member).is_ok();

    match plan_for(snapshot) {
        Err(PlanError::Rejected(Rejection::NoReleaseToGoTo | Rejection::ReleaseNotFound, _))
            if let Some(older) = in_step(snapshot).find(can_lead) =>
        {
            Ok(Way::Behind(&older.name))
        }
        planned => planned.map(|plan| Way::Own(Box::new(plan))),
    }
}

/// Returns the members of the target's group that run the same version, and so roll back with it.
pub fn in_step(snapshot: &Snapshot) -> impl Iterator<Item = &Snapshot> {
    let members = snapshot.members().unwrap_or_default();
    members.iter().filter(|member| running(member) == running(snapshot))
}

/// Returns the Release that has been activated and not yet replaced.
pub fn active(member: &Snapshot) -> Option<&Release> {
    member.releases.values().find(|release| history::open_activation(release).is_some())
}

/// The version that a member runs.
pub fn running(member: &Snapshot) -> &str {
    let image_tag = || member.status()?.current.as_ref()?.tag.as_deref();
    active(member).map(history::tag).or_else(image_tag).unwrap_or("-")
}

fn plan(
    snapshot: &Snapshot,
    members: &[Snapshot],
    live: &Live,
    prefix: &AnnotationPrefix,
    request: &RollbackRequest<'_>,
    now: Timestamp,
) -> Result<Plan, PlanError> {
    let settings = settings(live, prefix);
    let observed = observe(snapshot, members, prefix, now)?;
    let foresee = |named: Option<&str>| {
        foresee_rollback(&observed, &settings, now, named, request.force)
            .map_err(PlanError::Unknown)
    };

    let Route { plan, from, to } = route(snapshot, request, foresee)?;

    let mut about: Vec<_> = history::label(to).into_iter().collect();
    about.push(describe_last_run(to, now));
    Ok(Plan {
        about: about.join(", "),
        changes: changes(snapshot, live, prefix, to),
        digest: digest_change(from, to),
        next: describe_next_update(live, prefix, from, to, request.hold),
        ownership: describe_ownership(snapshot, live, prefix),
        helm: helm_forecast(snapshot, live, prefix, to),
        ..plan
    })
}

/// The two Releases of a rollback, and the part of its plan that needs no workload.
pub(super) struct Route<'s> {
    pub(super) plan: Plan,
    from: &'s Release,
    to: &'s Release,
}

/// Chooses the Releases to roll back from and to. `foresee` asks the engine what it would do with a
/// Rollback that names this Release, or none.
pub(super) fn route<'s>(
    snapshot: &'s Snapshot,
    request: &RollbackRequest<'_>,
    foresee: impl Fn(Option<&str>) -> Result<Foreseen, PlanError>,
) -> Result<Route<'s>, PlanError> {
    let releases: Vec<&Release> = snapshot.releases.values().collect();
    // A user who may not list Rollbacks still finds an existing one, through the name conflict.
    let rollbacks: Vec<&Rollback> = snapshot.rollbacks.values().collect();
    let foreseen = foresee_destination(request.to, &releases, foresee)?;

    let find = |wanted: &str| releases.iter().copied().find(|release| name(release) == wanted);
    let from = foreseen.from.as_deref().and_then(find);
    let to = match foreseen.to {
        Ok(to) => to,
        Err(Rejection::AlreadyActive) => {
            let runs = from.map(image_tag).unwrap_or_default();
            return Err(PlanError::Unchanged(runs));
        }
        Err(why) => return Err(PlanError::Rejected(why, why.describe().to_owned())),
    };

    let missing = || PlanError::Unknown("the Releases changed meanwhile".to_owned());
    let from = from.ok_or_else(missing)?;
    let to = find(&to).ok_or_else(missing)?;
    let names = rollback_names(&snapshot.name, from, to, &rollbacks)?;

    let pending = || rollbacks.iter().copied().filter(|rollback| !has_ended(rollback));
    let joins = pending().find(|rollback| goes_to(rollback, name(to)));
    let waits_for = match joins {
        Some(_) => None,
        None => pending().find(|rollback| rollback.spec.initiated_by.type_ == InitiatorType::User),
    };

    let plan = Plan {
        from: name(from).to_owned(),
        from_tag: image_tag(from),
        to: name(to).to_owned(),
        to_tag: image_tag(to),
        names,
        joins: joins.map(Rollback::name_any),
        waits_for: waits_for
            .map(|rollback| (rollback.name_any(), rollback.spec.initiated_by.principal.clone())),
        ..Plan::default()
    };
    Ok(Route { plan, from, to })
}

/// Asks the engine about a rollback to the value of `--to`.
fn foresee_destination(
    destination: &Destination,
    releases: &[&Release],
    foresee: impl Fn(Option<&str>) -> Result<Foreseen, PlanError>,
) -> Result<Foreseen, PlanError> {
    match destination {
        Destination::Latest => foresee(None),
        Destination::Named(text) => {
            let Some(release) = find_release(releases, text)? else { return foresee(Some(text)) };
            if last_activation(release).is_none() && !images(release).is_empty() {
                let why = format!("{} has never run here", history::tag(release));
                return Err(PlanError::Rejected(Rejection::NoReleaseToGoTo, why));
            }
            foresee(Some(name(release)))
        }
        Destination::Back(count) => {
            let latest = foresee(None)?;
            match latest.ways.get(count - 1) {
                Some(release) => foresee(Some(release.as_str())),
                None if latest.ways.is_empty() => Ok(latest),
                None => {
                    let why = format!("only {} to roll back to", latest.ways.len());
                    Err(PlanError::Rejected(Rejection::NoReleaseToGoTo, why))
                }
            }
        }
    }
}

/// Finds a Release by its name, or else by its tag, or else by its digest.
fn find_release<'r>(
    releases: &[&'r Release],
    text: &str,
) -> Result<Option<&'r Release>, PlanError> {
    if let Some(release) = releases.iter().find(|release| name(release) == text) {
        return Ok(Some(release));
    }
    if let Some(release) = releases.iter().find(|release| has_tag(release, text)) {
        return Ok(Some(release));
    }
    find_digest(releases.iter().copied(), text).map_err(PlanError::Unknown)
}

/// Returns the gate at which a member's version would still wait after its approval, and why.
pub fn gate_after_approval(
    member: &Snapshot,
    members: &[Snapshot],
    prefix: &AnnotationPrefix,
    version: &str,
    now: Timestamp,
) -> Option<(Gate, String)> {
    let instance = member.status()?.instance.clone()?;
    let settings = Settings { instance, ..settings(&Live::of(member.workload()?, prefix), prefix) };
    let mut observed = observe(member, members, prefix, now).ok()?;
    observed.rollbacks = EngineFact::known(member.rollbacks.values().cloned().collect(), now);
    foresee_update(&observed, &settings, now, version)
}

fn settings(live: &Live, prefix: &AnnotationPrefix) -> Settings {
    Settings {
        prefix: prefix.clone(),
        field_manager: live.operator.clone(),
        // Enable these, so that annotations that need them count as valid. The operator checks its
        // own configuration.
        scaled_objects: true,
        image_check_skip: true,
        ..Settings::default()
    }
}

/// Converts the snapshot into the input of the operator's rules.
fn observe(
    snapshot: &Snapshot,
    members: &[Snapshot],
    prefix: &AnnotationPrefix,
    now: Timestamp,
) -> Result<Observed, PlanError> {
    let object = match &snapshot.workload {
        Fact::Known(Some(object)) => object,
        Fact::Known(None) => return Err(PlanError::Unknown("the workload is gone".to_owned())),
        Fact::Unknown(why) => return Err(PlanError::Unknown(why.describe().to_owned())),
    };

    let key = prefix.key(AnnotationKey::Release);
    let facts = WorkloadFacts::of(&workload(object), &key);

    let record = snapshot.target().map(|target| TargetRecord {
        uid: target.metadata.uid.clone().unwrap_or_default(),
        status: target.status.clone().unwrap_or_default(),
        sightings: None,
    });
    let releases =
        snapshot.releases.get().map_err(|why| PlanError::Unknown(why.describe().to_owned()))?;

    let peer = |member: &Snapshot| {
        let facts = WorkloadFacts::of(&workload(member.workload()?), &key);
        let releases = member.releases.values().cloned().map(Into::into).collect();
        Some(Peer::new(facts, member.status().cloned(), releases, std::iter::empty()).into())
    };
    let group = Group::new(members.iter().filter_map(peer).collect()).into();

    let unasked = || "it was not asked for".to_owned();
    Ok(Observed {
        namespace: snapshot.namespace.clone(),
        workload: EngineFact::known(Some(facts), now),
        target: EngineFact::known(record, now),
        releases: EngineFact::known(
            releases.iter().map(|release| release.value.clone().into()).collect(),
            now,
        ),
        rollbacks: EngineFact::known(Vec::new(), now),
        source: EngineFact::Unknown { why: unasked(), read: now },
        source_read: None,
        images: BTreeMap::new(),
        pods: EngineFact::Unknown { why: unasked(), read: now },
        scaler: None,
        claims: Vec::new(),
        pause_refused: None,
        heads: BTreeMap::new(),
        neighbours: EngineFact::known(Neighbours { group, ..Neighbours::default() }, now),
        refused: None,
        limitations: Limitations::default(),
        automation: Automation::default(),
    })
}

/// Returns the tag of a Release's image, or its version if that is a digest or it has no image.
pub fn image_tag(release: &Release) -> String {
    match images(release).first() {
        Some(image) if !history::version(release).is_digest() => {
            tag(image.stored.as_deref().unwrap_or(&image.asked))
        }
        _ => history::tag(release).to_owned(),
    }
}

fn has_tag(release: &Release, text: &str) -> bool {
    history::tag(release) == text || image_tag(release) == text
}

/// Returns the shortened digests of both Releases, unless the version already is a digest.
fn digest_change(from: &Release, to: &Release) -> Option<(String, String)> {
    if history::version(to).is_digest() {
        return None;
    }
    let digest = |release| images(release).first()?.digest.as_deref().map(short_digest);
    digest(from).zip(digest(to))
}

fn goes_to(rollback: &Rollback, release: &str) -> bool {
    to_release(rollback).unwrap_or(&rollback.spec.to_release_ref.name) == release
}

/// Returns the possible names of the Rollback, from the first that no finished Rollback has.
fn rollback_names(
    target: &str,
    from: &Release,
    to: &Release,
    rollbacks: &[&Rollback],
) -> Result<Vec<String>, PlanError> {
    let target =
        target.parse::<TargetName>().map_err(|error| PlanError::Unknown(error.to_string()))?;
    let hash = |release: &Release| {
        ShortHash::of_release(&target, name(release))
            .map_err(|error| PlanError::Unknown(error.to_string()))
    };
    let from = hash(from)?;
    let to = hash(to)?;

    let is_taken = |wanted: &String| {
        rollbacks
            .iter()
            .any(|rollback| rollback.metadata.name.as_ref() == Some(wanted) && has_ended(rollback))
    };
    let suffixes = std::iter::once(None).chain((2..MAX_NAMES).map(Some));
    let names = suffixes.map(|suffix| rollback_name(&target, &from, &to, suffix));
    Ok(names.skip_while(is_taken).collect())
}

/// Describes a Release's last run, such as `last healthy, ran 3d`.
fn describe_last_run(to: &Release, now: Timestamp) -> String {
    let Some(last) = last_activation(to) else { return "it never ran".to_owned() };
    let verdict = match last.verdict.as_ref().map(|verdict| (verdict.known(), verdict.as_str())) {
        Some((Some(Verdict::Healthy), _)) => "last healthy".to_owned(),
        Some((_, word)) => format!("last {}", word.to_ascii_lowercase()),
        None => "never judged".to_owned(),
    };
    let verdict = if history::is_proven(to) && !history::is_healthy(to) {
        format!("has worked before, {verdict}")
    } else {
        verdict
    };

    let end = last.end_time.as_ref().map_or(now, |time| time.0);
    format!("{verdict}, ran {}", super::age::between(last.start_time.0, end))
}

fn changes(
    snapshot: &Snapshot,
    live: &Live,
    prefix: &AnnotationPrefix,
    to: &Release,
) -> Vec<ImageChange> {
    let images = to.status.as_ref().map(|status| status.images.clone()).unwrap_or_default();
    let change = |container: &&LiveContainer| {
        let name = container.name.to_string();
        let image = images.iter().find(|image| image.container == name).or(images.first())?;
        Some(ImageChange {
            container: name,
            from: container.image.clone(),
            to: image.asked.clone(),
        })
    };
    followed(snapshot, live, prefix).iter().filter_map(change).collect()
}

/// Returns the containers whose images Belay updates.
pub fn followed<'l>(
    snapshot: &Snapshot,
    live: &'l Live,
    prefix: &AnnotationPrefix,
) -> Vec<&'l LiveContainer> {
    let names = snapshot.status().map(|status| status.containers.clone()).unwrap_or_default();
    live.followed(&names, prefix)
}

fn describe_next_update(
    live: &Live,
    prefix: &AnnotationPrefix,
    from: &Release,
    to: &Release,
    hold: bool,
) -> String {
    let from_tag = history::tag(from);
    let to_tag = history::tag(to);
    if hold {
        let held = image_tag(to);
        return format!("held at {held}: nothing moves until `kubectl release resume`");
    }
    if let Some(held) = live.annotation(prefix, AnnotationKey::Hold) {
        return format!("held ({held}): nothing moves until `kubectl release resume`");
    }

    let pattern = live.annotation(prefix, AnnotationKey::TagPattern);
    let pattern: TagPattern = pattern.and_then(|text| text.parse().ok()).unwrap_or_default();
    let rank = |tag: &str| Rank::of(tag, &pattern, None);

    if history::version(from).is_digest() {
        format!("{from_tag} is blocked; the next push will be applied; --hold to stay")
    } else if rank(to_tag).is_downgrade_from(&rank(from_tag)) {
        format!(
            "releases above {to_tag} up to {from_tag} are blocked; the next one above {from_tag} \
             will be applied; --hold to stay"
        )
    } else {
        "nothing is blocked; the next newer release will be applied; --hold to stay".to_owned()
    }
}

fn describe_ownership(snapshot: &Snapshot, live: &Live, prefix: &AnnotationPrefix) -> String {
    if !live.has_owners {
        return "the workload has no managedFields: the operator takes the image over".to_owned();
    }

    let operator = &live.operator;
    let containers = followed(snapshot, live, prefix);
    let is_owned_by_operator = containers.iter().all(|container| container.is_owned_by(operator));
    let managers = containers.iter().flat_map(|container| container.managers());
    let others: BTreeSet<_> = managers.filter(|manager| manager != operator).collect();
    let has_gitops = others.iter().any(|manager| is_gitops(manager));
    let others = Vec::from_iter(others).join(", ");

    match (others.is_empty(), is_owned_by_operator) {
        (true, true) => format!("image owned by {operator}: no conflict expected"),
        (true, false) => "nobody owns the image: no conflict expected".to_owned(),
        _ if has_gitops => {
            format!("image owned by {others}: a GitOps controller puts its own back")
        }
        (false, true) => {
            format!("image owned by {operator} and {others}: Belay takes sole ownership")
        }
        (false, false) => format!("image owned by {others}: taken over from it"),
    }
}

/// Describes what the next `helm upgrade` will do after the rollback.
fn helm_forecast(
    snapshot: &Snapshot,
    live: &Live,
    prefix: &AnnotationPrefix,
    to: &Release,
) -> Vec<String> {
    let source = Source::of(live, &snapshot.helm);
    let owners = [belay_ownership::Identity::applier(&live.operator)];
    let changes = changes(snapshot, live, prefix, to);

    let mut lines: Vec<String> = Vec::new();
    for container in followed(snapshot, live, prefix) {
        let name = container.name.to_string();
        let Some(change) = changes.iter().find(|change| change.container == name) else { continue };
        let after = Forecast::after(&source, live, container, &change.to, &owners, prefix);
        for line in after.map(|forecast| forecast.lines()).unwrap_or_default() {
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
    }

    if lines.is_empty() {
        lines.push("Helm did not install this workload".to_owned());
    }
    lines
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case(None, Destination::Latest)]
    #[case(Some("1.9.1"), Destination::Named("1.9.1".to_owned()))]
    #[case(Some("web-4f1c0a9"), Destination::Named("web-4f1c0a9".to_owned()))]
    #[case(Some("-1"), Destination::Back(1))]
    #[case(Some("-2"), Destination::Back(2))]
    fn destination_is_parsed(#[case] text: Option<&str>, #[case] expected: Destination) {
        assert_eq!(Destination::read(text), Ok(expected));
    }

    #[rstest]
    fn invalid_step_count_is_refused(#[values("-0", "-", "--2", "-x")] text: &str) {
        Destination::read(Some(text)).unwrap_err();
    }
}
