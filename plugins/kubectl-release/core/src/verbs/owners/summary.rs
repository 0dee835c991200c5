//! Summarizes what each field manager of an object owns, one line per manager.

use belay_api::names::{IMAGE_FIELD_MANAGER, PLUGIN_FIELD_MANAGER, SELECTOR_FIELD_MANAGER};
use belay_engine::annotations::is_gitops;
use belay_ownership::{BEFORE_FIRST_APPLY, Element, Entry, FieldPath, Literal, Operation};
use serde_json::{Value, json};

use super::{args::OwnersArgs, loan, object::OwnedObject};
use crate::{
    Error, Session,
    facts::age,
    print::{Line, Paint, Table, object::REPORT_VERSION, table::Shrink},
};

/// The maximum number of items in the WRITES column.
const MAX_SUMMARY_ITEMS: usize = 4;

/// The most fields of a container that are named. With more, it is shown as `NAME.*`.
const MAX_CONTAINER_FIELDS: usize = 3;

/// The order in which columns shrink on a narrow terminal.
const SHRINK_STEPS: &[Shrink] = &[
    Shrink::Remove("FIELDS"),
    Shrink::Remove("LAST ENTRY"),
    Shrink::Remove("SUB"),
    Shrink::Remove("OP"),
    Shrink::Cut("WRITES", 20),
];

/// Prints the summary as a table.
pub(super) fn print(
    object: &OwnedObject,
    args: &OwnersArgs,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    // The caller has already warned that there are no `managedFields`.
    if !object.ownership.has_entries() {
        return Ok(());
    }

    let now = session.out.now();
    let uses_absolute_time = session.global.style.absolute_time;
    let columns = ["MANAGER", "OP", "SUB", "FIELDS", "WRITES", "LAST ENTRY", "LOOKS LIKE"];
    let mut table = Table::new(&columns).with_headers(!args.no_headers).with_whole_commits(true);
    if let Some(columns) = session.out.columns() {
        table.fit(columns, SHRINK_STEPS);
    }

    let (loans, entries): (Vec<_>, Vec<_>) =
        object.ownership.entries().partition(|entry| object.is_loan(*entry));
    for entry in entries {
        let time = match entry.time() {
            None => String::new(),
            Some(time) if uses_absolute_time => time.to_string(),
            Some(time) => age::format_between(time, now),
        };
        table.push_row([
            Line::styled(Paint::manager(entry.manager()), entry.manager()),
            entry.operation().as_str().into(),
            entry.subresource().into(),
            entry.len().to_string().into(),
            summarize_fields(&entry.paths()).into(),
            time.into(),
            guess_tool(&entry).into(),
        ]);
    }
    table.print(session.out)?;

    if !loans.is_empty() {
        session.out.print_note(loan::EXPLANATION)?;
    }
    Ok(())
}

/// Builds the JSON and YAML output.
pub(super) fn build_report(object: &OwnedObject) -> Value {
    let managers = object.ownership.entries().map(|entry| {
        json!({
            "manager": entry.manager(),
            "operation": entry.operation().as_str(),
            "subresource": entry.subresource(),
            "apiVersion": entry.api_version(),
            "time": entry.time().map(|time| time.to_string()),
            "fields": entry.paths().iter().map(ToString::to_string).collect::<Vec<_>>(),
        })
    });
    json!({
        "apiVersion": REPORT_VERSION,
        "kind": "OwnershipSummary",
        "object": object.reference_json(),
        "managers": managers.collect::<Vec<_>>(),
        "undecodable": object.undecodable_json(),
    })
}

/// What a manager's fields are grouped by.
#[derive(PartialEq, Eq)]
enum FieldGroup {
    Container(String),
    /// `annotations`, `labels`, or a field at the top of the object.
    Other(String),
}

/// A field as the summary sees it.
struct GroupedField {
    group: FieldGroup,
    /// Its name within the group. It is empty if the path ends at the group itself.
    field: String,
}

/// Summarizes a manager's fields for the WRITES column.
pub fn summarize_fields(paths: &[FieldPath]) -> String {
    let mut groups: Vec<(FieldGroup, Vec<String>)> = Vec::new();
    for path in paths {
        let GroupedField { group, field } = assign_to_group(path.elements());
        match groups.iter_mut().find(|(known, _)| *known == group) {
            Some((_, fields)) if !fields.contains(&field) => fields.push(field),
            Some(_) => {}
            None => groups.push((group, vec![field])),
        }
    }

    let mut items = Vec::new();
    for (group, mut fields) in groups {
        match group {
            FieldGroup::Container(container) => {
                // Every manager of a container owns the item and its name, so omit those.
                fields.retain(|field| !matches!(field.as_str(), "" | "name"));
                match fields.len() {
                    0 => items.push(container),
                    1..=MAX_CONTAINER_FIELDS => {
                        items.extend(fields.iter().map(|field| format!("{container}.{field}")));
                    }
                    _ => items.push(format!("{container}.*")),
                }
            }
            // A single field is named, as in `replicas`. Several are summed up, as in `spec`.
            FieldGroup::Other(name) => items.push(match fields.as_slice() {
                [only] if !only.is_empty() => only.clone(),
                _ => name,
            }),
        }
    }

    let omitted = items.len().saturating_sub(MAX_SUMMARY_ITEMS);
    let text = items.into_iter().take(MAX_SUMMARY_ITEMS).collect::<Vec<_>>().join(", ");
    if omitted > 0 { format!("{text}, +{omitted}") } else { text }
}

fn assign_to_group(elements: &[Element]) -> GroupedField {
    // A path into a container has three parts in a row: `containers`, `[name=app]` and the field.
    if let Some(index) = elements.iter().position(is_container_list)
        && let Some(Element::Key(key)) = elements.get(index + 1)
        && let Some(Literal::Text(container)) = key.get("name")
    {
        let field = elements.get(index + 2).map(element_name).unwrap_or_default();
        return GroupedField { group: FieldGroup::Container(container.to_string()), field };
    }

    let names: Vec<String> = elements.iter().map(element_name).collect();
    if let Some(index) = names.iter().position(|name| name == "annotations" || name == "labels") {
        // A key loses its prefix: `kubectl.kubernetes.io/restartedAt` becomes `restartedAt`.
        let short_key = names.get(index + 1).and_then(|key| key.rsplit('/').next());
        let field = short_key.unwrap_or_default().to_owned();
        return GroupedField { group: FieldGroup::Other(names[index].clone()), field };
    }

    match names.split_first() {
        Some((top, rest)) => {
            GroupedField { group: FieldGroup::Other(top.clone()), field: rest.join(".") }
        }
        None => GroupedField { group: FieldGroup::Other(String::new()), field: String::new() },
    }
}

fn is_container_list(element: &Element) -> bool {
    let Element::Field(name) = element else { return false };
    matches!(name.as_ref(), "containers" | "initContainers" | "ephemeralContainers")
}

fn element_name(element: &Element) -> String {
    match element {
        Element::Field(name) => name.to_string(),
        other => FieldPath::new(vec![other.clone()]).to_string(),
    }
}

/// Guesses which tool a manager is. Any client can use any manager name.
pub fn guess_tool(entry: &Entry<'_>) -> &'static str {
    let applies = entry.operation() == Operation::Apply;
    match (entry.manager(), entry.subresource()) {
        ("helm", _) if applies => "Helm 4 (server-side)",
        // Helm's own writes have a time.
        ("helm", _) if entry.time().is_none() => "an image that Helm owns for now",
        ("helm", _) => "Helm (client-side)",
        (IMAGE_FIELD_MANAGER | SELECTOR_FIELD_MANAGER, _) => "Belay's operator",
        ("belay", _) => "Belay's post-renderer",
        (PLUGIN_FIELD_MANAGER, _) => "kubectl release",
        ("kube-controller-manager", "scale") => "autoscaler (HPA)",
        ("kube-controller-manager", "status") => "workload controller",
        ("kube-controller-manager", _) => "controller of Kubernetes",
        ("kubectl", "scale") => "kubectl scale",
        ("kubectl", _) if applies => "kubectl apply --server-side",
        ("kubectl", _) => "kubectl",
        ("kubectl-client-side-apply", _) => "kubectl apply",
        ("kubectl-rollout", _) => "kubectl rollout restart",
        ("kubectl-edit", _) => "kubectl edit",
        ("kubectl-set", _) => "kubectl set",
        ("kubectl-patch", _) => "kubectl patch",
        ("kubectl-create", _) => "kubectl create",
        ("kubectl-replace", _) => "kubectl replace",
        ("kubectl-annotate", _) => "kubectl annotate",
        ("kubectl-label", _) => "kubectl label",
        ("kubectl-last-applied", _) => "kubectl apply --server-side",
        (BEFORE_FIRST_APPLY, _) => "everybody before server-side apply began",
        ("ancient-changes", _) => "older writers, merged",
        ("unknown", _) => "a writer without a name",
        (manager, _) if is_gitops(manager) => "GitOps controller",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use belay_ownership::Query;
    use rstest::rstest;

    use super::*;

    fn paths(texts: &[&str]) -> Vec<FieldPath> {
        let read = |text: &&str| {
            let query: Query = text.parse().unwrap();
            let elements = query.segments().iter().map(|segment| match segment {
                belay_ownership::Segment::One(element) => element.clone(),
                belay_ownership::Segment::All => panic!("no star here"),
            });
            FieldPath::new(elements.collect())
        };
        texts.iter().map(read).collect()
    }

    const APP: &str = "spec.template.spec.containers[name=app]";

    #[rstest]
    #[case::one_image(&[APP, "spec.template.spec.containers[name=app].image",
        "spec.template.spec.containers[name=app].name"], "app.image")]
    #[case::many(&["spec.template.spec.containers[name=app].image",
        "spec.template.spec.containers[name=app].args",
        "spec.template.spec.containers[name=app].env",
        "spec.template.spec.containers[name=app].ports"], "app.*")]
    #[case::the_item_alone(&[APP], "app")]
    #[case::restart(&["spec.template.metadata.annotations['kubectl.kubernetes.io/restartedAt']"],
        "restartedAt")]
    #[case::labels(&["metadata.labels.a", "metadata.labels.b"], "labels")]
    #[case::replicas(&["spec.replicas"], "replicas")]
    #[case::several(&["spec.replicas", "spec.paused"], "spec")]
    #[case::too_many(&["a", "b", "c", "d", "e", "f"], "a, b, c, d, +2")]
    #[case::none(&[], "")]
    fn a_managers_fields_are_summarized_in_few_words(
        #[case] texts: &[&str],
        #[case] expected: &str,
    ) {
        assert_eq!(summarize_fields(&paths(texts)), expected);
    }
}
