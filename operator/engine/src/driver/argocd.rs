//! Argo CD: point an Application at the Release's revision, and sync it.

use belay_api::{annotations::ApplicationAnnotation, names::is_dns1123_subdomain};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Answer, State, Wish, text};

const OPTIONS: [&str; 3] = ["argocd_app_name", "argocd_app_namespace", "target_revision_name"];
/// The name of the entry in an operation's `info` that marks it as Belay's.
const MARK: &str = "belay-rollback";

/// A sync to start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deployment {
    /// The Application's name.
    pub application: String,
    /// Its namespace; empty for Argo CD's own.
    pub namespace: String,
    revision: String,
    /// Which of several sources the revision is of.
    source: Option<String>,
    /// The annotation by which the Application's owner consents.
    consent: (String, String),
    mark: String,
}

/// What an Application needs next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Nothing.
    Report(Answer),
    /// This request to `PATCH`.
    Patch(Value),
    /// This request to `POST …/sync`.
    Sync(Value),
}

impl Deployment {
    pub(super) fn of(wish: &Wish<'_>, mark: String) -> Result<Self, String> {
        let (spec, [name, namespace, revision]) = (&wish.rollback.spec, OPTIONS);
        if let Some(unknown) =
            spec.deployment_options.keys().find(|key| !OPTIONS.contains(&key.as_str()))
        {
            return Err(format!("{unknown} is none of {}", OPTIONS.join(", ")));
        }
        let object_name = |option| match wish.option(option)? {
            Some(name) if !is_dns1123_subdomain(name) => {
                Err(format!("{option} is not a valid name"))
            }
            name => Ok(name),
        };
        let (target, revision) = (&spec.to_release_ref.target, wish.revision(revision, None)?);
        Ok(Self {
            application: object_name(name)?.unwrap_or(target).to_owned(),
            namespace: object_name(namespace)?.unwrap_or_default().to_owned(),
            revision: revision.id.clone(),
            source: revision.source.clone(),
            consent: (
                wish.prefix.key(ApplicationAnnotation::MovedBy),
                format!("{}/{target}", wish.namespace),
            ),
            mark,
        })
    }

    /// What follows from the Application as it is; `null` for one that Argo CD does not show.
    /// `was_started` is whether the sync is known to have been accepted.
    pub fn next(&self, application: &Value, was_started: bool) -> Action {
        let answer = |state, what: &str| {
            Answer::new(state, format!("Application {}: {what}", self.application))
        };
        let (key, value) = &self.consent;
        if application["metadata"]["annotations"][key] != *value {
            // The same words for all three, so that a tenant learns nothing about others' Applications.
            let why = format!(
                "it does not exist, the operator's token cannot read it, or it lacks the annotation {key}: {value}"
            );
            return Action::Report(answer(State::Refused, &why));
        }
        let Some((revision, spec)) = self.retarget(&application["spec"]) else {
            let why = "it has several sources, and the revision's source must name exactly one repoURL or chart";
            return Action::Report(answer(State::Refused, why));
        };
        let (requested, last) =
            (&application["operation"], &application["status"]["operationState"]);
        let is_busy =
            !requested.is_null() || matches!(text(&last["phase"]), "Running" | "Terminating");
        let mark = json!({ "name": MARK, "value": self.mark });
        let operation = if requested.is_null() { &last["operation"] } else { requested };
        let is_ours = operation["info"].as_array().is_some_and(|info| info.contains(&mark));
        if is_ours || was_started {
            let is_synced = is_ours || application["status"]["sync"]["status"] == "Synced";
            let said = match text(&last["phase"]) {
                _ if revision != self.revision => {
                    answer(State::Superseded, &format!("somebody set its revision to {revision}"))
                }
                _ if is_busy => answer(State::Pending, "it is being synced"),
                // An automatic sync of the same revision may have followed ours.
                "Succeeded" if is_synced => answer(State::Succeeded, "it is synced"),
                _ if is_ours => answer(State::Failed, text(&last["message"])),
                _ => answer(State::Superseded, "somebody else has synced it since"),
            };
            return Action::Report(Answer {
                id: Some(format!("{}/{}", self.application, self.mark)),
                ..said
            });
        }
        if is_busy {
            return Action::Report(answer(
                State::Pending,
                "Belay waits for somebody else's sync to end",
            ));
        }
        if revision != self.revision {
            let patch = json!({ "spec": spec }).to_string();
            return Action::Patch(
                json!({ "appNamespace": self.namespace, "patchType": "merge", "patch": patch }),
            );
        }
        let prune = application["spec"]["syncPolicy"]["automated"]["prune"] == true;
        Action::Sync(json!({ "appNamespace": self.namespace, "prune": prune, "infos": [mark] }))
    }

    /// The revision that the Application names, and the merge patch of its spec that sets ours.
    fn retarget(&self, spec: &Value) -> Option<(String, Value)> {
        let Some(mut sources) = spec["sources"].as_array().filter(|all| !all.is_empty()).cloned()
        else {
            let patch = json!({ "source": { "targetRevision": self.revision } });
            return Some((text(&spec["source"]["targetRevision"]).to_owned(), patch));
        };
        let is_only = sources.len() == 1;
        let mut fitting = sources.iter_mut().filter(|source| is_only || self.is_of(source));
        let (Some(Value::Object(source)), None) = (fitting.next(), fitting.next()) else {
            return None;
        };
        let old =
            source.insert("targetRevision".to_owned(), json!(self.revision)).unwrap_or_default();
        // A merge patch replaces a list as a whole.
        Some((text(&old).to_owned(), json!({ "sources": sources })))
    }

    fn is_of(&self, source: &Value) -> bool {
        let Some(own) = &self.source else { return false };
        let before = text(&source["repoURL"])
            .trim_end_matches(".git")
            .strip_suffix(own.trim_end_matches(".git"));
        source["chart"] == *own
            || before.is_some_and(|before| before.is_empty() || before.ends_with(['/', ':']))
    }
}
