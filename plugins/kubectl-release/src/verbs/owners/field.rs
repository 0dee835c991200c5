//! Shows the owners of the fields that a path matches.

use belay_api::{annotations::AnnotationKey, names::IMAGE_FIELD_MANAGER};
use belay_engine::annotations::{is_gitops, is_helm};
use belay_ownership::{
    Answer, Element, Entry, Expectation, ExpectedOwner, Operation, Owner, Query, State, Via,
};
use belay_render_rules::replicas::{self, Autoscaler};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::{OwnedObject, REPORT_VERSION};
use crate::{
    Error, Session,
    facts::age,
    print::{Line, Paint, Table},
};

/// Returns the path of the pod spec in an object of this kind.
fn pod_spec(kind: &str) -> Option<&'static str> {
    match kind {
        "Pod" => Some("spec"),
        "CronJob" => Some("spec.jobTemplate.spec.template.spec"),
        "Deployment"
        | "StatefulSet"
        | "DaemonSet"
        | "ReplicaSet"
        | "Job"
        | "ReplicationController"
        | "Rollout" => Some("spec.template.spec"),
        _ => None,
    }
}

/// Looks up the owners of a path. `image` means the images of the followed containers, or of all if
/// none are named.
pub(super) fn answers<'s>(subject: &'s OwnedObject, path: &str) -> Result<Vec<Answer<'s>>, Error> {
    let mut answers = Vec::new();
    for path in expand(subject, path)? {
        let query: Query = path.parse().map_err(|error: belay_ownership::PathError| {
            Error::usage(format!("read the path {path:?}: {error}"))
                .hint("a path looks like .spec.template.spec.containers[name=\"app\"].image")
        })?;
        answers.extend(subject.ownership.lookup(&query, Some(&subject.value)).answers);
    }
    Ok(answers)
}

fn expand(subject: &OwnedObject, path: &str) -> Result<Vec<String>, Error> {
    if path == "replicas" {
        return Ok(vec!["spec.replicas".to_owned()]);
    }
    if path != "image" {
        return Ok(vec![path.to_owned()]);
    }

    let Some(spec) = pod_spec(subject.text("/kind")) else {
        return Err(Error::usage(format!("{} has no containers", subject.name()))
            .hint("name the field with its whole path"));
    };
    let Some(named) = subject.annotation(AnnotationKey::Container) else {
        return Ok(vec![format!("{spec}.containers[*].image")]);
    };
    let image_path = |name: &str| match name.split_once(':') {
        Some(("init", name)) => format!("{spec}.initContainers[name={name:?}].image"),
        _ => format!("{spec}.containers[name={name:?}].image"),
    };
    Ok(named.split(',').map(str::trim).map(image_path).collect())
}

/// Prints the owners as tables.
pub(super) fn print(
    subject: &OwnedObject,
    answers: &[Answer<'_>],
    autoscaler: Option<&Autoscaler>,
    headers: bool,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    for (index, answer) in answers.iter().enumerate() {
        if index > 0 {
            session.out.line("")?;
        }

        let path = answer.path.to_string();
        let path = path.strip_prefix('.').unwrap_or(&path).to_owned();
        let value = answer.value.map(|value| format!(" = {}", shown(value)));
        let line = Line::from((Paint::Bold, subject.name().as_str()));
        session.out.line(line.plain(format!("  {path}{}", value.unwrap_or_default())))?;
        for hint in &answer.hints {
            session.out.note(format!("hint: {hint}"))?;
        }
        session.out.line("")?;

        match answer.state {
            State::Owned => owners_table(subject, answer, session).print(session.out, headers)?,
            State::Unowned if answer.value.is_none() => {
                session
                    .out
                    .line("The object has no such field. A path starts at its top: .spec")?;
            }
            State::Unowned => session.out.line(unowned(subject, answer, autoscaler))?,
            State::Untracked => session.out.line("The API server does not track this field.")?,
            State::NoManagedFields => {
                session.out.line("Nobody is known to own it: the object has no managedFields.")?;
            }
        }
        print_partial_owners("Owners of a parent field only", &answer.parents, session)?;
        print_partial_owners("Owners of nested fields only", &answer.below, session)?;
    }
    Ok(())
}

fn owners_table(subject: &OwnedObject, answer: &Answer<'_>, session: &Session<'_>) -> Table {
    let now = session.out.now();
    let absolute = session.global.style.absolute_time;

    let mut table = Table::of(&["OWNER", "OPERATION", "SUBRESOURCE", "ENTRY WRITTEN", "NOTE"]);
    for owner in &answer.owners {
        let entry = owner.entry;
        table.row([
            Line::new().with(Paint::manager(entry.manager()), entry.manager()),
            entry.operation().as_str().into(),
            entry.subresource().into(),
            written(entry.time(), now, absolute).into(),
            note(subject, answer, owner).into(),
        ]);
    }
    table
}

pub(super) fn is_unowned_replicas(answer: &Answer<'_>) -> bool {
    answer.state == State::Unowned && answer.path == replicas::path()
}

/// Explains why a field has no owner.
fn unowned(subject: &OwnedObject, answer: &Answer<'_>, autoscaler: Option<&Autoscaler>) -> String {
    if !subject.ownership.undecodable().is_empty() {
        return "Nobody is known to own it; entries that cannot be decoded may.".to_owned();
    }
    if !is_unowned_replicas(answer) {
        return "Nobody owns it: a default of the API server, or released by its last owner."
            .to_owned();
    }
    let scaler = match autoscaler {
        Some(autoscaler) => format!("It is scaled by {}", autoscaler.names),
        None => "An autoscaler or `kubectl scale` may have set it".to_owned(),
    };
    format!(
        "{scaler}. Kubernetes records no owner for that while the manifest leaves replicas out."
    )
}

fn print_partial_owners(
    what: &str,
    entries: &[Entry<'_>],
    session: &mut Session<'_>,
) -> Result<(), Error> {
    if entries.is_empty() {
        return Ok(());
    }
    let names: Vec<String> = entries.iter().map(|entry| entry.identity().to_string()).collect();
    session.out.line("")?;
    Ok(session.out.line(format!("{what}: {}", names.join(", ")))?)
}

/// Formats a value on one line.
pub(super) fn shown(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Formats the time of a `managedFields` entry. The field itself may have been written earlier.
pub(super) fn written(time: Option<Timestamp>, now: Timestamp, absolute: bool) -> String {
    match time {
        None => "unknown".to_owned(),
        Some(time) if absolute => format!("≤ {time}"),
        Some(time) => {
            let day = time.strftime("%Y-%m-%d");
            format!("≤ {} ({day})", age::between(time, now))
        }
    }
}

/// Returns the NOTE column for an owner.
fn note(subject: &OwnedObject, answer: &Answer<'_>, owner: &Owner<'_>) -> String {
    if let Some(note) = &owner.note {
        return note.to_string();
    }
    if let Via::Atomic(whole) = &owner.via {
        return format!("owns {whole} as a whole");
    }

    let entry = owner.entry;
    let co_owner = if answer.owners.len() > 1 { "co-owner: " } else { "" };
    let is_image = answer.path.elements().last() == Some(&Element::field("image"));
    let is_followed = subject.annotation(AnnotationKey::Repo).is_some();
    let has_release = subject.annotation(AnnotationKey::Release).is_some();

    match (entry.manager(), entry.operation()) {
        (IMAGE_FIELD_MANAGER, Operation::Apply) if is_followed => "expected".to_owned(),
        (IMAGE_FIELD_MANAGER, _) if has_release && !is_followed => {
            "Belay does not follow the object any more".to_owned()
        }
        (manager, Operation::Update) if is_helm(manager) && is_image => {
            format!("{co_owner}next Helm 3 upgrade that changes the image takes it")
        }
        (manager, Operation::Apply) if is_helm(manager) && !co_owner.is_empty() => {
            format!("{co_owner}Helm 4 conflicts once the others change it")
        }
        (manager, _) if is_gitops(manager) => "GitOps: puts its own value back".to_owned(),
        _ => co_owner.trim_end_matches(": ").to_owned(),
    }
}

/// Builds the JSON and YAML output.
pub(super) fn report(subject: &OwnedObject, answers: &[Answer<'_>]) -> Value {
    let owner = |owner: &Owner<'_>| {
        let via = match &owner.via {
            Via::Field => "field".to_owned(),
            Via::Atomic(whole) => format!("atomic {whole}"),
        };
        json!({
            "manager": owner.entry.manager(),
            "operation": owner.entry.operation().as_str(),
            "subresource": owner.entry.subresource(),
            "apiVersion": owner.entry.api_version(),
            "time": owner.entry.time().map(|time| time.to_string()),
            "via": via,
        })
    };
    let claim = |entry: &Entry<'_>| {
        json!({
            "manager": entry.manager(),
            "operation": entry.operation().as_str(),
        })
    };
    let field = |answer: &Answer<'_>| {
        json!({
            "path": answer.path.to_string(),
            "value": answer.value,
            "state": answer.state.to_string(),
            "owners": answer.owners.iter().map(owner).collect::<Vec<_>>(),
            "parentClaims": answer.parents.iter().map(claim).collect::<Vec<_>>(),
            "claimsBelow": answer.below.iter().map(claim).collect::<Vec<_>>(),
        })
    };
    json!({
        "apiVersion": REPORT_VERSION,
        "kind": "FieldOwnership",
        "object": subject.reference(),
        "fields": answers.iter().map(field).collect::<Vec<_>>(),
        "undecodable": subject.undecodable(),
    })
}

/// Whether all fields have the expected owner. Mismatches are printed on standard error.
pub(super) fn expect(
    subject: &OwnedObject,
    answers: &[Answer<'_>],
    expected: &ExpectedOwner,
    session: &mut Session<'_>,
) -> Result<bool, Error> {
    let mut met = true;
    for answer in answers {
        let path = &answer.path;
        let line = match answer.expect(&subject.ownership, expected) {
            Expectation::Met => continue,
            Expectation::Differs { unexpected, .. } if unexpected.is_empty() => {
                format!("{path}: expected {expected}, found no owner")
            }
            Expectation::Differs { unexpected, missing } => {
                let names: Vec<String> = unexpected.iter().map(ToString::to_string).collect();
                let also = if missing { "found" } else { "found also" };
                format!("{path}: expected {expected}, {also} {}", names.join(", "))
            }
            Expectation::Undecided { undecodable } => {
                format!("{path}: {undecodable} entries cannot be decoded, so the owner is unknown")
            }
        };
        met = false;
        session.out.note(line)?;
    }
    Ok(met)
}
