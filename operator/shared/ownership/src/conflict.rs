//! Predicts the conflicts of an apply without force, and parses those that the API server reports.

use std::str::Chars;

use serde_json::Value;

use crate::{
    FieldPath, Identity, Operation, Ownership, Via, claim::Wanted, identity::BEFORE_FIRST_APPLY,
    literal::is_same_value,
};

/// A predicted conflict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// The field or, if it is part of an atomic value, that value.
    pub path: FieldPath,
    /// The field's current owner.
    pub owner: Identity,
}

impl Ownership {
    /// Predicts the conflicts of an apply without force: fields that another identity owns and
    /// whose value would change.
    ///
    /// If the object has no entries, the API server first assigns all fields to
    /// [`BEFORE_FIRST_APPLY`], so every changed value conflicts with that manager.
    ///
    /// This is only a prediction from one snapshot. For a definite answer, apply with `dryRun=All`
    /// and without force. The prediction ignores defaulting and normalization (`1000m` equals `1`).
    /// It also ignores that an applier named `kubectl` may take the fields in the last-applied
    /// annotation.
    pub fn predict(
        &self,
        applier: &Identity,
        wanted: &[Wanted<'_>],
        live: &Value,
    ) -> Vec<Conflict> {
        let api_version = live.get("apiVersion").and_then(Value::as_str).unwrap_or_default();
        let main_resource = "";
        let before_first_apply =
            Identity::new(BEFORE_FIRST_APPLY, Operation::Update, main_resource, api_version);

        let mut conflicts = Vec::new();
        for field in wanted.iter().filter(|field| would_change(field, live)) {
            if !self.has_entries() && field.path.value_in(live).is_some() {
                add_once(&mut conflicts, field.path.clone(), &before_first_apply);
            }
            for owner in self.at(&field.path).owners {
                let path = match owner.via {
                    Via::Field => field.path.clone(),
                    Via::Atomic(whole) => whole,
                };
                add_once(&mut conflicts, path, owner.entry.identity());
            }
        }

        // An applier may change its own fields. The same name with another operation is another
        // owner.
        conflicts.retain(|conflict| conflict.owner != *applier);
        conflicts
    }
}

/// Adds a conflict unless the list has it. Two fields of the same atomic value are one conflict.
fn add_once(conflicts: &mut Vec<Conflict>, path: FieldPath, owner: &Identity) {
    let conflict = Conflict { path, owner: owner.clone() };
    if !conflicts.contains(&conflict) {
        conflicts.push(conflict);
    }
}

fn would_change(field: &Wanted<'_>, live: &Value) -> bool {
    match (field.value, field.path.value_in(live)) {
        // The apply creates the field.
        (_, None) => true,
        // The apply only claims that the field exists, and it does.
        (None, Some(_)) => false,
        (Some(wanted), Some(live)) => !is_same_value(wanted, live),
    }
}

/// The cause type of a conflict between field managers. A 409 for a stale `resourceVersion` has no
/// such cause.
pub const FIELD_MANAGER_CONFLICT: &str = "FieldManagerConflict";

/// A conflict that the API server reported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportedConflict {
    /// The field manager's name.
    pub manager: String,
    /// Whether the manager applied or updated.
    pub operation: Operation,
    /// The subresource that it wrote to. Empty for the main resource.
    pub subresource: String,
    /// The API version that it used. Empty for appliers.
    pub api_version: String,
    /// The field in the API server's notation. Compare it with [`FieldPath::api_spelling`].
    pub field: String,
}

impl ReportedConflict {
    /// Parses one item of `details.causes`. Its message reads like this:
    /// `conflict with "helm" with subresource "scale" using apps/v1 at 2026-01-02T03:04:05Z`.
    ///
    /// Returns `None` for another cause type or an unrecognized message.
    pub fn of_cause(reason: &str, message: &str, field: &str) -> Option<Self> {
        if reason != FIELD_MANAGER_CONFLICT {
            return None;
        }

        let rest = message.strip_prefix("conflict with ")?;
        let (manager, rest) = unquote(rest)?;
        let (subresource, rest) = match rest.strip_prefix(" with subresource ") {
            Some(rest) => unquote(rest)?,
            None => (String::new(), rest),
        };

        // Only for an updater does the message go on, with its API version and perhaps its time.
        let (operation, api_version) = if rest.is_empty() {
            (Operation::Apply, "")
        } else {
            let using = rest.strip_prefix(" using ")?;
            let (api_version, _time) = using.split_once(" at ").unwrap_or((using, ""));
            (Operation::Update, api_version)
        };

        Some(Self {
            manager,
            operation,
            subresource,
            api_version: api_version.to_owned(),
            field: field.to_owned(),
        })
    }

    /// Parses all conflicts in a `Status`. Returns none for other objects.
    pub fn of_status(status: &Value) -> Vec<Self> {
        let Some(causes) = status.pointer("/details/causes").and_then(Value::as_array) else {
            return Vec::new();
        };

        causes.iter().filter_map(Self::from_json).collect()
    }

    fn from_json(cause: &Value) -> Option<Self> {
        let reason = cause["reason"].as_str().unwrap_or_default();
        let message = cause["message"].as_str().unwrap_or_default();
        let field = cause["field"].as_str().unwrap_or_default();
        Self::of_cause(reason, message, field)
    }

    /// The identity of the conflicting owner.
    pub fn identity(&self) -> Identity {
        Identity::new(&self.manager, self.operation, &self.subresource, &self.api_version)
    }

    /// Whether this is the predicted conflict.
    pub fn is(&self, predicted: &Conflict) -> bool {
        self.identity() == predicted.owner && self.field == predicted.path.api_spelling()
    }
}

/// Parses a string quoted by Go's `%q`. Returns it and the remaining text.
fn unquote(text: &str) -> Option<(String, &str)> {
    let inner = text.strip_prefix('"')?;
    let mut unquoted = String::new();
    let mut chars = inner.chars();
    loop {
        match chars.next()? {
            '"' => return Some((unquoted, chars.as_str())),
            '\\' => unquoted.push(read_escape(&mut chars)?),
            character => unquoted.push(character),
        }
    }
}

/// Reads what follows a backslash, and returns the character that it stands for.
fn read_escape(chars: &mut Chars<'_>) -> Option<char> {
    match chars.next()? {
        'a' => Some('\u{7}'),
        'b' => Some('\u{8}'),
        'f' => Some('\u{c}'),
        'n' => Some('\n'),
        'r' => Some('\r'),
        't' => Some('\t'),
        'v' => Some('\u{b}'),
        'x' => read_code_point(chars, 2),
        'u' => read_code_point(chars, 4),
        'U' => read_code_point(chars, 8),
        escaped => Some(escaped),
    }
}

/// Reads the hex digits of an escape such as `\u200b`.
fn read_code_point(chars: &mut Chars<'_>, digits: usize) -> Option<char> {
    let mut code = 0;
    for _ in 0..digits {
        let digit = chars.next()?.to_digit(16)?;
        code = code * 16 + digit;
    }
    char::from_u32(code)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::{Schema, claim::fields_of};

    const IMAGE: &str = ".spec.template.spec.containers[name=\"app\"].image";

    #[rstest]
    #[case::an_applier(r#"conflict with "helm""#, "helm", Operation::Apply, "", "")]
    #[case::an_updater(
        r#"conflict with "kubectl-edit" using apps/v1"#,
        "kubectl-edit",
        Operation::Update,
        "",
        "apps/v1"
    )]
    #[case::with_its_time(
        r#"conflict with "helm" using apps/v1 at 2026-11-27T02:00:00Z"#,
        "helm",
        Operation::Update,
        "",
        "apps/v1"
    )]
    #[case::of_a_subresource(
        r#"conflict with "kube-controller-manager" with subresource "scale" using apps/v1"#,
        "kube-controller-manager",
        Operation::Update,
        "scale",
        "apps/v1"
    )]
    #[case::a_name_with_quotes(
        r#"conflict with "a \"b\" \\ using c\n\x01\u200b""#,
        "a \"b\" \\ using c\n\u{1}\u{200b}",
        Operation::Apply,
        "",
        ""
    )]
    fn cause_gives_the_owner_and_the_field(
        #[case] message: &str,
        #[case] manager: &str,
        #[case] operation: Operation,
        #[case] subresource: &str,
        #[case] version: &str,
    ) {
        let conflict = ReportedConflict::of_cause(FIELD_MANAGER_CONFLICT, message, IMAGE).unwrap();
        let identity = Identity::new(manager, operation, subresource, version);
        assert_eq!((conflict.identity(), conflict.field.as_str()), (identity, IMAGE));
    }

    #[rstest]
    #[case::another_type("FieldValueInvalid", r#"conflict with "helm""#)]
    #[case::another_message(FIELD_MANAGER_CONFLICT, "somebody has it")]
    #[case::an_open_quote(FIELD_MANAGER_CONFLICT, r#"conflict with "helm"#)]
    #[case::more_behind_it(FIELD_MANAGER_CONFLICT, r#"conflict with "helm" and more"#)]
    #[case::a_bad_escape(FIELD_MANAGER_CONFLICT, r#"conflict with "\xzz""#)]
    fn unrecognized_cause_gives_no_conflict(#[case] reason: &str, #[case] message: &str) {
        assert_eq!(ReportedConflict::of_cause(reason, message, IMAGE), None);
    }

    #[test]
    fn a_stale_resource_version_is_no_conflict_of_managers() {
        let status = json!({ "reason": "Conflict", "code": 409, "message": "modified" });
        assert_eq!(ReportedConflict::of_status(&status), []);
    }

    #[test]
    fn all_conflicts_of_a_status_are_read() {
        let cause = |field: &str| {
            json!({ "reason": "FieldManagerConflict", "field": field,
                    "message": "conflict with \"kubectl\" using apps/v1" })
        };
        let status = json!({ "details": { "causes": [
            cause(IMAGE), { "reason": "Other" }, cause(".metadata.annotations.belay.dev/release"),
        ] } });
        let conflicts = ReportedConflict::of_status(&status);
        let fields: Vec<_> = conflicts.iter().map(|conflict| conflict.field.as_str()).collect();
        assert_eq!(fields, [IMAGE, ".metadata.annotations.belay.dev/release"]);
    }

    fn entry(manager: &str, operation: &str, fields: &Value) -> Value {
        json!({ "manager": manager, "operation": operation, "apiVersion": "apps/v1",
                "fieldsType": "FieldsV1", "fieldsV1": fields })
    }

    fn container(fields: &Value) -> Value {
        json!({ "f:spec": { "f:template": { "f:spec": { "f:containers": {
            "k:{\"name\":\"app\"}": fields } } } } })
    }

    fn body(container: &Value) -> Value {
        json!({ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web" },
                "spec": { "template": { "spec": { "containers": [container] } } } })
    }

    #[rstest]
    #[case::the_same_value(json!({ "name": "app", "image": "a:1" }), &[])]
    #[case::another_value(json!({ "name": "app", "image": "a:2" }), &[("helm (Update)", ".image")])]
    #[case::an_atomic_list(
        json!({ "name": "app", "args": ["--a", "--b"] }),
        &[("other (Apply)", ".args")]
    )]
    #[case::a_field_nobody_owns(json!({ "name": "app", "imagePullPolicy": "Always" }), &[])]
    #[case::its_own_field(json!({ "name": "app", "workingDir": "/b" }), &[])]
    #[case::a_new_container(json!({ "name": "new", "image": "b:1" }), &[])]
    fn only_changing_a_field_of_another_owner_conflicts(
        #[case] wanted: Value,
        #[case] expected: &[(&str, &str)],
    ) {
        let entries = json!([
            entry("helm", "Update", &container(&json!({ ".": {}, "f:name": {}, "f:image": {} }))),
            entry("other", "Apply", &container(&json!({ ".": {}, "f:name": {}, "f:args": {} }))),
            entry("me", "Apply", &container(&json!({ ".": {}, "f:name": {}, "f:workingDir": {} }))),
        ]);
        let live = body(&json!({
            "name": "app", "image": "a:1", "args": ["--a"], "workingDir": "/a",
            "imagePullPolicy": "IfNotPresent",
        }));

        let ownership = Ownership::from_value(&entries).unwrap();
        let apply = body(&wanted);
        let wanted = fields_of(&apply, Schema::Deployment).unwrap();
        let conflicts = ownership.predict(&Identity::applier("me"), &wanted, &live);

        let predicted: Vec<_> = conflicts
            .iter()
            .map(|conflict| (conflict.owner.to_string(), conflict.path.to_string()))
            .collect();
        let expected: Vec<_> = expected
            .iter()
            .map(|(owner, field)| {
                let container = ".spec.template.spec.containers[name=\"app\"]";
                ((*owner).to_owned(), format!("{container}{field}"))
            })
            .collect();
        assert_eq!(predicted, expected);
    }

    #[rstest]
    #[case::another_value("a:2", &["before-first-apply (Update) apps/v1"])]
    #[case::the_same_value("a:1", &[])]
    fn untracked_object_conflicts_with_before_first_apply(
        #[case] image: &str,
        #[case] owners: &[&str],
    ) {
        let live = body(&json!({ "name": "app", "image": "a:1" }));
        let apply = body(&json!({ "name": "app", "image": image, "workingDir": "/new" }));
        let wanted = fields_of(&apply, Schema::Deployment).unwrap();
        let ownership = Ownership::decode(&[]);
        let conflicts = ownership.predict(&Identity::applier("me"), &wanted, &live);
        let predicted: Vec<_> = conflicts
            .iter()
            .map(|conflict| {
                let version = conflict.owner.api_version().unwrap_or_default();
                format!("{} {version}", conflict.owner)
            })
            .collect();
        assert_eq!(predicted, owners);
    }

    #[test]
    fn two_fields_of_one_atomic_value_are_one_conflict() {
        let fields = json!({ "f:spec": { "f:selector": {} } });
        let entries = json!([entry("helm", "Update", &fields)]);
        let ownership = Ownership::from_value(&entries).unwrap();
        let value = json!("1");
        let other_value = json!("2");
        let label = |name: &str| {
            FieldPath::of_fields(["spec", "selector", "matchLabels"])
                .join(crate::Element::field(name))
        };
        let wanted = [
            Wanted { path: label("a"), value: Some(&value) },
            Wanted { path: label("b"), value: Some(&other_value) },
        ];
        let conflicts = ownership.predict(&Identity::applier("me"), &wanted, &json!({}));
        let paths: Vec<_> = conflicts.iter().map(|conflict| conflict.path.to_string()).collect();
        assert_eq!(paths, [".spec.selector"]);
    }
}
