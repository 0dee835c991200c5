//! The Argo CD driver: points an Application at the Release's revisions and syncs it.
//!
//! People, ApplicationSets and automated sync can all change an Application while Belay works on
//! it. So Belay first stores the Application's state as a [`SyncBaseline`]. Each later call
//! compares the Application with that, and chooses one step.
//!
//! The baseline is part of the Rollback's `Journal`. The driver cannot store that itself, so it
//! *proposes* one in its answer, and the plan stores it. A *withdrawal* is a request to give up,
//! and to undo the changes that have not been deployed.

mod attempt;
mod sources;
mod syncs;

use belay_api::{annotations::AnnotationKey, names::is_dns1123_subdomain};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::{
    attempt::Attempt,
    sources::{
        UnsuitableApplication, WantedRevision, current_revisions, describe_revisions,
        match_revisions, sources,
    },
    syncs::{Syncs, history_id},
};
use super::{
    DeployState, DriverAnswer, DriverRequest, InvalidOptions, ResolvedRollback, answer::MAX_DETAIL,
};
use crate::{
    stored::journal::{Journal, SourceRevisions, SyncBaseline},
    support::json::{list, text},
};

const APP_NAME: &str = "argocd_app_name";
const APP_NAMESPACE: &str = "argocd_app_namespace";
const REVISION_NAME: &str = "target_revision_name";
/// The keys that a Rollback's `deploymentOptions` may have.
const OPTIONS: [&str; 3] = [APP_NAME, APP_NAMESPACE, REVISION_NAME];
/// The name of the entry in an operation's `info` that marks a sync as Belay's.
const SYNC_MARK: &str = "belay-rollback";

/// A sync to start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplicationSync {
    pub application: String,
    /// The Application's namespace. Empty means Argo CD's own.
    pub namespace: String,
    revisions: Vec<WantedRevision>,
    /// The ID of the only revision, or of the one that `target_revision_name` names.
    chosen: Option<String>,
    /// The key and value of the annotation by which the Application's owner allows rollbacks.
    consent: (String, String),
}

/// The next step for an Application. Each write carries the answer to report if it succeeds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SyncAction {
    /// Write nothing.
    Report(DriverAnswer),
    /// Send this body with `PATCH`.
    Patch(Value, DriverAnswer),
    /// Send this body to `POST …/sync`.
    Sync(Value, DriverAnswer),
}

impl ApplicationSync {
    pub(super) fn for_rollback(resolved: &ResolvedRollback<'_>) -> Result<Self, InvalidOptions> {
        let spec = &resolved.rollback.spec;
        for key in spec.deployment_options.keys() {
            if !OPTIONS.contains(&key.as_str()) {
                return Err(InvalidOptions::Unknown { option: key.clone(), known: &OPTIONS });
            }
        }

        // Without the option, several revisions are not an error: each is matched to its own
        // source.
        let any_type = None;
        let chosen = match resolved.option(REVISION_NAME)? {
            Some(_) => Some(resolved.find_revision(REVISION_NAME, any_type)?),
            None => resolved.find_revision(REVISION_NAME, any_type).ok(),
        };

        let target = &spec.to_release_ref.target;
        Ok(Self {
            application: object_name(resolved, APP_NAME)?.unwrap_or(target).to_owned(),
            namespace: object_name(resolved, APP_NAMESPACE)?.unwrap_or_default().to_owned(),
            revisions: wanted_revisions(resolved),
            chosen: chosen.map(|revision| revision.id.clone()),
            consent: (
                resolved.prefix.key(AnnotationKey::MovedBy),
                format!("{}/{target}", resolved.namespace),
            ),
        })
    }

    /// Chooses the next step. `application` is `null` if Argo CD does not show it.
    pub fn next_action(&self, application: &Value, request: &DriverRequest) -> SyncAction {
        let wanted = match self.revisions_for(application) {
            Ok(wanted) => wanted,
            Err(problem) => {
                let refusal = self.answer(DeployState::Refused, &problem.to_string());
                return SyncAction::Report(request.answer_for_failed_read(refusal));
            }
        };

        // Each attempt stores a baseline of its own. A withdrawal uses the last one.
        if let Some(journal) = &request.journal
            && let Some(baseline) = &journal.application
            && (request.withdraw || baseline.attempt == request.attempt)
        {
            let attempt_id = format!("{}/{}", request.rollback_uid, request.attempt);
            let mark = json!({ "name": SYNC_MARK, "value": attempt_id });
            let syncs = Syncs { application, wanted: &wanted, baseline, mark: &mark };
            let attempt = Attempt { application_sync: self, request, journal, syncs };
            return attempt.next_action_with_id(format!("{}/{attempt_id}", self.application));
        }

        SyncAction::Report(self.begin_attempt(application, &wanted, request))
    }

    /// Returns a pending answer if a sync window forbids syncs. `windows` is the response of
    /// `GET …/syncwindows`.
    pub fn wait_for_window(&self, windows: &Value) -> Option<DriverAnswer> {
        if windows["canSync"] != false {
            return None;
        }

        let message =
            "a sync window forbids syncs; Belay waits for it, or set manualSync on that window";
        Some(self.answer(DeployState::Pending, message))
    }

    /// Classifies a rejected write. Argo CD returns 400 while a Git host is down, and 403 during a
    /// sync window or when its own Kubernetes read fails. So everything is retried, except a
    /// revision that does not exist.
    pub fn answer_for_failed_write(operation: &str, status: u16, body: &Value) -> DriverAnswer {
        let answer = DriverAnswer::from_status(operation, status, body);
        let detail = text(&body["message"]);
        match status {
            400 if detail.contains("unable to resolve") => answer,
            403 if detail.contains("sync window") => DriverAnswer::new(
                DeployState::Pending,
                format!("{operation}: {detail:.MAX_DETAIL$}; Belay waits for it"),
            ),
            _ => answer.into_retry(),
        }
    }

    fn answer(&self, state: DeployState, message: &str) -> DriverAnswer {
        DriverAnswer::new(state, format!("Application {}: {message}", self.application))
    }

    /// The revision that each of the Application's sources must get.
    fn revisions_for(&self, application: &Value) -> Result<SourceRevisions, UnsuitableApplication> {
        let (key, value) = &self.consent;
        if application["metadata"]["annotations"][key] != *value {
            return Err(UnsuitableApplication::NoConsent {
                key: key.clone(),
                value: value.clone(),
            });
        }
        match_revisions(&application["spec"], &self.revisions, self.chosen.as_deref())
    }

    /// Proposes the journal for a new attempt.
    fn begin_attempt(
        &self,
        application: &Value,
        wanted: &SourceRevisions,
        request: &DriverRequest,
    ) -> DriverAnswer {
        let journal = request.journal.clone().unwrap_or_default();
        let status = &application["status"];
        let of_first_attempt = journal.application.clone().unwrap_or_else(|| {
            // Only the revisions that Belay changes are kept, because a withdrawal puts these back.
            // If none differs, there is nothing left to set.
            let mut revisions = current_revisions(application, wanted);
            revisions.retain(|index, id| wanted.get(index) != Some(id));
            SyncBaseline { was_set: revisions.is_empty(), revisions, ..SyncBaseline::default() }
        });

        let baseline = SyncBaseline {
            attempt: request.attempt,
            last_sync: text(&status["operationState"]["startedAt"]).to_owned(),
            last_history: list(&status["history"]).last().map(history_id),
            ..of_first_attempt
        };
        let journal = Journal { rollback_uid: request.rollback_uid.clone(), ..journal };
        self.propose_journal(journal, baseline, wanted, "it can be rolled back")
    }

    /// Proposes a journal with this baseline. `message` describes the Application's state.
    fn propose_journal(
        &self,
        journal: Journal,
        baseline: SyncBaseline,
        wanted: &SourceRevisions,
        message: &str,
    ) -> DriverAnswer {
        let verb = if baseline.was_set { "keeps" } else { "may have" };
        let instead = if baseline.revisions.is_empty() {
            String::new()
        } else {
            format!(" instead of {}", describe_revisions(&baseline.revisions))
        };
        let left_behind = format!(
            "Application {} {verb} targetRevision {}{instead}, which its next sync deploys",
            self.application,
            describe_revisions(wanted)
        );

        let journal = Journal { left_behind, application: Some(baseline), ..journal };
        DriverAnswer { journal: Some(journal), ..self.answer(DeployState::Pending, message) }
    }

    /// Builds a JSON patch that sets these revisions. It fails if the consent annotation or the
    /// sources have changed since they were read.
    fn build_patch(&self, application: &Value, revisions: &SourceRevisions) -> Value {
        let spec = &application["spec"];
        let (key, value) = &self.consent;

        // A JSON pointer spells a slash within a key as `~1`.
        let consent_path = format!("/metadata/annotations/{}", key.replace('/', "~1"));
        let mut patch = vec![test_operation(&consent_path, &json!(value))];
        for (index, source) in sources(spec).iter().enumerate() {
            let Some(id) = revisions.get(&index) else { continue };
            // An Application has either the list `sources` or a single `source`.
            let path = match list(&spec["sources"]) {
                [] => "/spec/source".to_owned(),
                _ => format!("/spec/sources/{index}"),
            };

            for field in ["repoURL", "chart", "targetRevision"] {
                if let Some(value) = source.get(field) {
                    patch.push(test_operation(&format!("{path}/{field}"), value));
                }
            }
            let op = if source.get("targetRevision").is_some() { "replace" } else { "add" };
            patch.push(json!({ "op": op, "path": format!("{path}/targetRevision"), "value": id }));
        }

        let patch = json!(patch).to_string();
        json!({ "appNamespace": self.namespace, "patchType": "json", "patch": patch })
    }
}

/// Reads an option whose value must be the name of a Kubernetes object.
fn object_name<'r>(
    resolved: &'r ResolvedRollback<'_>,
    option: &'static str,
) -> Result<Option<&'r str>, InvalidOptions> {
    match resolved.option(option)? {
        Some(name) if !is_dns1123_subdomain(name) => Err(InvalidOptions::NotAName(option)),
        name => Ok(name),
    }
}

/// The revisions of the Release that the Rollback goes to.
fn wanted_revisions(resolved: &ResolvedRollback<'_>) -> Vec<WantedRevision> {
    let running = resolved.from.map(|from| from.config().revisions.as_slice()).unwrap_or_default();

    let mut wanted = Vec::new();
    for revision in &resolved.to.config().revisions {
        // An image revision needs no source of its own: the manifests name the image, so it is
        // rolled back with them.
        let is_image = revision.type_.as_deref() == Some("container_image");
        // A revision that both Releases share does not have to go back, so it needs none either.
        let is_unchanged =
            running.iter().any(|old| old.name == revision.name && old.id == revision.id);
        wanted.push(WantedRevision {
            name: revision.name.clone(),
            id: revision.id.clone(),
            source: revision.source.clone(),
            is_required: !is_image && !is_unchanged,
        });
    }
    wanted
}

/// The operation of a JSON patch that makes the patch fail unless `path` has this value.
fn test_operation(path: &str, value: &Value) -> Value {
    json!({ "op": "test", "path": path, "value": value })
}
