//! Shows the owners of the fields that a path matches.

use belay_api::{annotations::AnnotationKey, names::IMAGE_FIELD_MANAGER};
use belay_engine::annotations::{is_gitops, is_helm};
use belay_ownership::{
    Answer, Element, Entry, Expectation, ExpectedOwner, Operation, Owner, Query, State, Via,
};
use belay_render_rules::loan::is_borrower;
use belay_render_rules::replicas::{self, Autoscaler};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::{args::OwnersArgs, loan::LENT, object::OwnedObject};
use crate::{
    Error, Session,
    facts::age,
    print::{Line, Paint, Table, object::REPORT_VERSION, table::Shrink},
};

/// Returns the path of the pod spec in an object of this kind.
fn pod_spec_path(kind: &str) -> Option<&'static str> {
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

/// Looks up the owners of a path. `image` means the images of the containers that the annotation
/// `container` names. Without that annotation, it means those of all but the init containers.
pub(super) fn look_up<'s>(object: &'s OwnedObject, path: &str) -> Result<Vec<Answer<'s>>, Error> {
    let mut answers = Vec::new();
    for path in expand_shorthand(object, path)? {
        let query: Query = path.parse().map_err(|error: belay_ownership::PathError| {
            Error::usage(format!("read the path {path:?}: {error}"))
                .with_hint("a path looks like .spec.template.spec.containers[name=\"app\"].image")
        })?;
        answers.extend(object.ownership.lookup(&query, Some(&object.value)).answers);
    }
    Ok(answers)
}

/// Replaces the shorthands `replicas` and `image` with whole paths.
fn expand_shorthand(object: &OwnedObject, path: &str) -> Result<Vec<String>, Error> {
    if path == "replicas" {
        return Ok(vec!["spec.replicas".to_owned()]);
    }
    if path != "image" {
        return Ok(vec![path.to_owned()]);
    }

    let Some(spec) = pod_spec_path(object.text_at("/kind")) else {
        return Err(Error::usage(format!("{} has no containers", object.name()))
            .with_hint("name the field with its whole path"));
    };
    let Some(named) = object.annotation(AnnotationKey::Container) else {
        return Ok(vec![format!("{spec}.containers[*].image")]);
    };
    let paths = named.split(',').map(str::trim).map(|name| match name.strip_prefix("init:") {
        Some(name) => format!("{spec}.initContainers[name={name:?}].image"),
        None => format!("{spec}.containers[name={name:?}].image"),
    });
    Ok(paths.collect())
}

/// Prints the owners as tables.
pub(super) fn print(
    object: &OwnedObject,
    answers: &[Answer<'_>],
    autoscaler: Option<&Autoscaler>,
    args: &OwnersArgs,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    for (index, answer) in answers.iter().enumerate() {
        if index > 0 {
            session.out.print_line("")?;
        }

        let path = answer.path.to_string();
        let path = path.strip_prefix('.').unwrap_or(&path);
        let value = answer.value.map(|value| format!(" = {}", format_on_one_line(value)));
        let line = Line::styled(Paint::Bold, object.name());
        let line = line.plain(format!("  {path}{}", value.unwrap_or_default()));
        session.out.print_line(line.with_hanging_indent(2))?;
        for hint in &answer.hints {
            session.out.print_note(format!("hint: {hint}"))?;
        }
        session.out.print_line("")?;

        match answer.state {
            State::Owned => {
                let table = owners_table(object, answer, session);
                table.with_headers(!args.no_headers).print(session.out)?;
            }
            State::Unowned if answer.value.is_none() => {
                let text = "The object has no such field. A path starts at its top: .spec";
                session.out.print_line(text)?;
            }
            State::Unowned => {
                session.out.print_line(explain_unowned(object, answer, autoscaler))?;
            }
            State::Untracked => {
                session.out.print_line("The API server does not track this field.")?;
            }
            State::NoManagedFields => {
                session
                    .out
                    .print_line("Nobody is known to own it: the object has no managedFields.")?;
            }
        }
        print_partial_owners("Owners of a parent field only", &answer.parents, session)?;
        // The operator's claim on a lent image looks like a nested field.
        if object.loan_at(&answer.path).is_none() {
            print_partial_owners("Owners of nested fields only", &answer.below, session)?;
        }
    }
    Ok(())
}

fn owners_table(object: &OwnedObject, answer: &Answer<'_>, session: &Session<'_>) -> Table {
    let mut table = Table::new(&["OWNER", "OPERATION", "SUBRESOURCE", "ENTRY WRITTEN", "NOTE"]);
    if let Some(columns) = session.out.columns() {
        table.fit(columns, &[Shrink::Remove("ENTRY WRITTEN"), Shrink::Remove("SUBRESOURCE")]);
    }

    for owner in &answer.owners {
        let (entry, note) = match object.lender_to(owner.entry, &answer.path) {
            Some(lender) => (lender, format!("{LENT}, so that Helm can undo its last upgrade")),
            None => (owner.entry, describe_owner(object, answer, owner)),
        };
        table.push_row([
            Line::styled(Paint::manager(entry.manager()), entry.manager()),
            entry.operation().as_str().into(),
            entry.subresource().into(),
            format_entry_time(entry.time(), session).into(),
            note.into(),
        ]);
    }
    table
}

pub(super) fn is_unowned_replicas(answer: &Answer<'_>) -> bool {
    answer.state == State::Unowned && answer.path == replicas::path()
}

/// Explains why a field has no owner.
fn explain_unowned(
    object: &OwnedObject,
    answer: &Answer<'_>,
    autoscaler: Option<&Autoscaler>,
) -> String {
    if !object.ownership.undecodable().is_empty() {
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
    label: &str,
    entries: &[Entry<'_>],
    session: &mut Session<'_>,
) -> Result<(), Error> {
    if entries.is_empty() {
        return Ok(());
    }

    let names: Vec<String> = entries.iter().map(|entry| entry.identity().to_string()).collect();
    session.out.print_line("")?;
    Ok(session.out.print_line(format!("{label}: {}", names.join(", ")))?)
}

/// Formats a value on one line.
pub(super) fn format_on_one_line(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Formats the time of a `managedFields` entry. The field itself may have been written earlier.
fn format_entry_time(time: Option<Timestamp>, session: &Session<'_>) -> String {
    match time {
        None => "unknown".to_owned(),
        Some(time) if session.global.style.absolute_time => format!("≤ {time}"),
        Some(time) => {
            let day = time.strftime("%Y-%m-%d");
            format!("≤ {} ({day})", age::format_between(time, session.out.now()))
        }
    }
}

/// Returns the NOTE column for an owner.
fn describe_owner(object: &OwnedObject, answer: &Answer<'_>, owner: &Owner<'_>) -> String {
    if let Some(note) = &owner.note {
        return note.to_string();
    }
    if let Via::Atomic(whole) = &owner.via {
        return format!("owns {whole} as a whole");
    }

    let entry = owner.entry;
    let is_shared = answer.owners.len() > 1;
    let co_owner = if is_shared { "co-owner: " } else { "" };
    let is_image = answer.path.elements().last() == Some(&Element::field("image"));
    let is_followed = object.annotation(AnnotationKey::Repo).is_some();
    let has_release = object.annotation(AnnotationKey::Release).is_some();

    match (entry.manager(), entry.operation()) {
        (IMAGE_FIELD_MANAGER, Operation::Apply) if is_followed => "expected".to_owned(),
        (IMAGE_FIELD_MANAGER, _) if has_release && !is_followed => {
            "Belay does not follow the object any more".to_owned()
        }
        (manager, Operation::Update) if is_helm(manager) && is_image => {
            format!("{co_owner}next Helm 3 upgrade that changes the image takes it")
        }
        (manager, Operation::Apply) if is_helm(manager) && is_shared => {
            format!("{co_owner}Helm 4 conflicts once the others change it")
        }
        (manager, _) if is_gitops(manager) => "GitOps: puts its own value back".to_owned(),
        _ if is_shared => "co-owner".to_owned(),
        _ => String::new(),
    }
}

/// Builds the JSON and YAML output.
pub(super) fn build_report(object: &OwnedObject, answers: &[Answer<'_>]) -> Value {
    json!({
        "apiVersion": REPORT_VERSION,
        "kind": "FieldOwnership",
        "object": object.reference_json(),
        "fields": answers.iter().map(field_json).collect::<Vec<_>>(),
        "undecodable": object.undecodable_json(),
    })
}

fn field_json(answer: &Answer<'_>) -> Value {
    json!({
        "path": answer.path.to_string(),
        "value": answer.value,
        "state": answer.state.to_string(),
        "owners": answer.owners.iter().map(owner_json).collect::<Vec<_>>(),
        "parentClaims": answer.parents.iter().map(claim_json).collect::<Vec<_>>(),
        "claimsBelow": answer.below.iter().map(claim_json).collect::<Vec<_>>(),
    })
}

fn owner_json(owner: &Owner<'_>) -> Value {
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
}

fn claim_json(entry: &Entry<'_>) -> Value {
    json!({ "manager": entry.manager(), "operation": entry.operation().as_str() })
}

/// Whether all fields have the expected owner. Mismatches are printed on standard error.
pub(super) fn check_expected_owner(
    object: &OwnedObject,
    answers: &[Answer<'_>],
    expected: &ExpectedOwner,
    session: &mut Session<'_>,
) -> Result<bool, Error> {
    let mut is_met = true;
    for answer in answers {
        let path = &answer.path;
        let line = match answer.expect(&object.ownership, expected) {
            Expectation::Met => continue,
            // An image that is lent to Helm is still the operator's.
            Expectation::Differs { unexpected, .. }
                if unexpected.iter().all(is_borrower)
                    && object
                        .loan_at(&answer.path)
                        .is_some_and(|loan| expected.is(loan.lender.identity())) =>
            {
                continue;
            }
            Expectation::Differs { unexpected, .. } if unexpected.is_empty() => {
                format!("{path}: expected {expected}, found no owner")
            }
            Expectation::Differs { unexpected, missing } => {
                let names: Vec<String> = unexpected.iter().map(ToString::to_string).collect();
                let found = if missing { "found" } else { "found also" };
                format!("{path}: expected {expected}, {found} {}", names.join(", "))
            }
            Expectation::Undecided { undecodable } => {
                format!("{path}: {undecodable} entries cannot be decoded, so the owner is unknown")
            }
        };
        is_met = false;
        session.out.print_note(line)?;
    }
    Ok(is_met)
}
