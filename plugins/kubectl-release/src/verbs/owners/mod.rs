//! `owners`: who owns the fields of any object, live or from a file.

pub mod args;
mod blame;
mod discover;
mod field;
mod load;
mod summary;

use belay_api::AnnotationPrefix;
use belay_ownership::{ExpectedOwner, Ownership};
use serde_json::{Value, json};

use self::args::OwnersArgs;
pub use self::discover::{Kind, discover};
pub(super) use self::summary::{looks_like, writes};
use crate::{
    Error, Exit, Session,
    print::{
        Line, Paint,
        object::{self, name_of},
    },
};

/// The `apiVersion` of the reports that the plugin computes.
pub const REPORT_VERSION: &str = "cli.belay.dev/v1";

/// An object with its decoded ownership. A Secret's values are redacted.
struct OwnedObject {
    value: Value,
    ownership: Ownership,
    /// Whether it came from the API server. A file may simply have been saved without
    /// `managedFields`.
    is_live: bool,
    prefix: AnnotationPrefix,
}

impl OwnedObject {
    fn new(value: Value, is_live: bool, prefix: AnnotationPrefix) -> Result<Self, Error> {
        let entries = value.pointer("/metadata/managedFields").cloned().unwrap_or_default();
        let ownership = Ownership::from_value(&entries).map_err(|error| {
            Error::other(format!("{}: {error}", name_of(&value)))
                .hint("its metadata.managedFields must be a list")
        })?;
        let mut value = object::without_managed_fields(value);
        hide_secrets(&mut value);
        Ok(Self { value, ownership, is_live, prefix })
    }

    fn text(&self, pointer: &str) -> &str {
        self.value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
    }

    fn name(&self) -> String {
        name_of(&self.value)
    }

    fn annotation(&self, name: impl belay_api::annotations::Annotation) -> Option<&str> {
        let annotations = self.value.pointer("/metadata/annotations")?;
        annotations.get(self.prefix.key(name))?.as_str()
    }

    /// Identifies the object in a report.
    fn reference(&self) -> Value {
        json!({
            "apiVersion": self.text("/apiVersion"),
            "kind": self.text("/kind"),
            "namespace": self.text("/metadata/namespace"),
            "name": self.text("/metadata/name"),
            "resourceVersion": self.text("/metadata/resourceVersion"),
        })
    }

    fn undecodable(&self) -> Value {
        let to_json = |entry: &belay_ownership::Undecodable| {
            json!({
                "manager": entry.manager, "operation": entry.operation,
                "subresource": entry.subresource, "problem": entry.problem.to_string(),
            })
        };
        self.ownership.undecodable().iter().map(to_json).collect()
    }

    /// Returns warnings about missing or undecodable `managedFields`.
    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.ownership.has_entries() {
            warnings.push(if self.is_live {
                format!(
                    "{} has no managedFields: they were cleared, and nobody's writes are tracked \
                     until the next server-side apply",
                    self.name()
                )
            } else {
                format!(
                    "{} has no managedFields; save it with `kubectl get -o yaml \
                     --show-managed-fields`",
                    self.name()
                )
            });
        }
        for entry in self.ownership.undecodable() {
            warnings.push(format!("{}: an entry cannot be decoded: {entry}", self.name()));
        }
        warnings
    }
}

/// Redacts a Secret's values. Their keys and owners stay visible.
fn hide_secrets(value: &mut Value) {
    const HIDDEN: &str = "(hidden)";
    if value.get("kind").and_then(Value::as_str) != Some("Secret") {
        return;
    }

    for field in ["data", "stringData"] {
        let values = value.get_mut(field).and_then(Value::as_object_mut);
        for (_, secret) in values.into_iter().flatten() {
            *secret = HIDDEN.into();
        }
    }

    let annotations = value.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut);
    for (key, copy) in annotations.into_iter().flatten() {
        if key == "kubectl.kubernetes.io/last-applied-configuration" {
            *copy = HIDDEN.into();
        }
    }
}

pub async fn run(args: &OwnersArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    if args.blame && args.output.machine_format().is_some() {
        return Err(Error::usage("--blame cannot be used with -o; use --path instead"));
    }
    let expected = args.expect.as_deref().map(expected).transpose()?;
    let subjects = load::subjects(args, session).await?;

    let mut exit = Exit::Done;
    let mut reports = Vec::new();
    for (index, subject) in subjects.iter().enumerate() {
        for warning in subject.warnings() {
            session.out.note(Line::from((Paint::Warn, "warning: ")).plain(warning))?;
        }
        if args.output.machine_format().is_none() && index > 0 {
            session.out.line("")?;
        }

        if args.blame {
            blame::print(subject, args.all, session)?;
            continue;
        }
        let Some(path) = &args.path else {
            match args.output.machine_format() {
                Some(_) => reports.push(summary::report(subject)),
                None => summary::print(subject, !args.no_headers, session)?,
            }
            continue;
        };

        let answers = field::answers(subject, path)?;
        if args.output.machine_format().is_some() {
            reports.push(field::report(subject, &answers));
        } else {
            let autoscaler = load::unrecorded_autoscaler(subject, &answers, session).await;
            field::print(subject, &answers, autoscaler.as_ref(), !args.no_headers, session)?;
        }
        if let Some(expected) = &expected
            && !field::expect(subject, &answers, expected, session)?
        {
            exit = Exit::Bad;
        }
    }

    if let Some(format) = args.output.machine_format() {
        let names: Vec<String> = subjects.iter().map(OwnedObject::name).collect();
        let value = match <[Value; 1]>::try_from(reports) {
            Ok([only]) => only,
            Err(items) => json!({ "apiVersion": "v1", "kind": "List", "items": items }),
        };
        object::print(&value, &names, format, session.out)?;
    }
    Ok(exit)
}

/// Parses `MANAGER` or `MANAGER/Apply`.
fn expected(text: &str) -> Result<ExpectedOwner, Error> {
    let split =
        text.rsplit_once('/').and_then(|(name, last)| Some((name, Some(last.parse().ok()?))));
    let (manager, operation) = split.unwrap_or((text, None));
    if manager.is_empty() {
        return Err(Error::usage("--expect needs a manager: MANAGER or MANAGER/Apply"));
    }
    Ok(ExpectedOwner { manager: manager.to_owned(), operation })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("helm", "helm", None)]
    #[case("helm/Apply", "helm", Some(belay_ownership::Operation::Apply))]
    #[case("a/b", "a/b", None)]
    #[case("a/b/Update", "a/b", Some(belay_ownership::Operation::Update))]
    fn an_expected_owner_is_split_into_manager_and_operation(
        #[case] text: &str,
        #[case] manager: &str,
        #[case] operation: Option<belay_ownership::Operation>,
    ) {
        let owner = expected(text).unwrap();
        assert_eq!((owner.manager.as_str(), owner.operation), (manager, operation));
    }

    #[test]
    fn values_of_a_secret_are_hidden() {
        let mut secret = json!({
            "kind": "Secret", "data": { "password": "aHVudGVyMg==" },
            "stringData": { "token": "hunter3" },
            "metadata": { "annotations": {
                "kubectl.kubernetes.io/last-applied-configuration": "hunter4", "a": "b",
            } },
        });
        hide_secrets(&mut secret);
        let text = secret.to_string();
        assert!(!text.contains("hunter") && !text.contains("aHV") && text.contains("\"b\""));
    }
}
