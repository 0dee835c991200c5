//! The Argo CD driver: points an Application at the Release's revisions and syncs it.

mod sources;
mod syncs;

use belay_api::{annotations::AnnotationKey, limits::clip, names::is_dns1123_subdomain};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::{
    sources::{Targets, Unsuitable, WantedRevision, assign, has, sources},
    syncs::{Syncs, history_id},
};
use super::{Answer, InvalidOptions, Journal, Request, ResolvedRollback, State, list, text};

const APP_NAME: &str = "argocd_app_name";
const APP_NAMESPACE: &str = "argocd_app_namespace";
const REVISION_NAME: &str = "target_revision_name";
/// The keys that a Rollback's `deploymentOptions` may have.
pub(super) const OPTIONS: [&str; 3] = [APP_NAME, APP_NAMESPACE, REVISION_NAME];
/// The name of the entry in an operation's `info` that marks a sync as Belay's.
const MARK: &str = "belay-rollback";

/// A sync to start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deployment {
    pub application: String,
    /// The Application's namespace. Empty means Argo CD's own.
    pub namespace: String,
    revisions: Vec<WantedRevision>,
    /// The ID of the only revision, or of the one that `target_revision_name` names.
    chosen: Option<String>,
    /// The key and value of the annotation by which the Application's owner allows rollbacks.
    consent: (String, String),
}

/// The Application's state before an attempt. Part of the stored [`Journal`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Baseline {
    attempt: i32,
    /// The `targetRevision` of each source that Belay changes, as it was before the first attempt.
    revisions: Targets,
    /// Whether the sources have been set to the Release's revisions. Belay never sets them twice.
    was_set: bool,
    /// The start time of the last operation.
    last_sync: String,
    /// The ID of the last history entry.
    last_history: Option<i64>,
}

/// The next step for an Application. Each write carries the answer to report if it succeeds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Write nothing.
    Report(Answer),
    /// Send this body with `PATCH`.
    Patch(Value, Answer),
    /// Send this body to `POST …/sync`.
    Sync(Value, Answer),
}

impl Deployment {
    pub(super) fn of(resolved: &ResolvedRollback<'_>) -> Result<Self, InvalidOptions> {
        let spec = &resolved.rollback.spec;
        if let Some(unknown) =
            spec.deployment_options.keys().find(|key| !OPTIONS.contains(&key.as_str()))
        {
            return Err(InvalidOptions::UnknownArgocdOption(unknown.clone()));
        }

        let object_name = |option| match resolved.option(option)? {
            Some(name) if !is_dns1123_subdomain(name) => Err(InvalidOptions::NotAName(option)),
            name => Ok(name),
        };
        let chosen = match resolved.option(REVISION_NAME)? {
            Some(_) => Some(resolved.revision(REVISION_NAME, None)?),
            None => resolved.revision(REVISION_NAME, None).ok(),
        };

        let running =
            resolved.from.map(|from| from.config().revisions.as_slice()).unwrap_or_default();
        let revisions = resolved.to.config().revisions.iter().map(|revision| {
            // An image revision needs no source of its own: the manifests name the image, so it is
            // rolled back with them.
            let is_image = revision.type_.as_deref() == Some("container_image");
            let is_unchanged =
                running.iter().any(|old| old.name == revision.name && old.id == revision.id);
            WantedRevision {
                name: revision.name.clone(),
                id: revision.id.clone(),
                source: revision.source.clone(),
                is_required: !is_image && !is_unchanged,
            }
        });

        let target = &spec.to_release_ref.target;
        Ok(Self {
            application: object_name(APP_NAME)?.unwrap_or(target).to_owned(),
            namespace: object_name(APP_NAMESPACE)?.unwrap_or_default().to_owned(),
            revisions: revisions.collect(),
            chosen: chosen.map(|revision| revision.id.clone()),
            consent: (
                resolved.prefix.key(AnnotationKey::MovedBy),
                format!("{}/{target}", resolved.namespace),
            ),
        })
    }

    /// Chooses the next step. `application` is `null` if Argo CD does not show it.
    pub fn next(&self, application: &Value, request: &Request) -> Action {
        let targets = match self.targets(application) {
            Ok(targets) => targets,
            Err(why) => {
                return Action::Report(
                    request.read_failed(self.answer(State::Refused, &why.to_string())),
                );
            }
        };

        let Some((journal, baseline)) = request
            .journal
            .as_ref()
            .and_then(|journal| Some((journal, journal.application.as_ref()?)))
            .filter(|(_, baseline)| request.withdraw || baseline.attempt == request.attempt)
        else {
            return Action::Report(self.begin(application, &targets, request));
        };

        let mark = format!("{}/{}", request.rollback, request.attempt);
        let id = format!("{}/{mark}", self.application);
        let mark = json!({ "name": MARK, "value": mark });
        let syncs = Syncs { application, targets: &targets, baseline, mark: &mark };
        let attempt = Attempt { deployment: self, request, journal, syncs };

        let has_begun = attempt.has_begun();
        match attempt.next() {
            Action::Report(answer) if has_begun => {
                Action::Report(Answer { id: Some(id), ..answer })
            }
            Action::Sync(body, answer) => Action::Sync(body, Answer { id: Some(id), ..answer }),
            action => action,
        }
    }

    /// Returns a pending answer if a sync window forbids syncs. `windows` is the response of
    /// `GET …/syncwindows`.
    pub fn wait_for_window(&self, windows: &Value) -> Option<Answer> {
        let why =
            "a sync window forbids syncs; Belay waits for it, or set manualSync on that window";
        (windows["canSync"] == false).then(|| self.answer(State::Pending, why))
    }

    /// Classifies a rejected write. Argo CD returns 400 while a Git host is down, and 403 during a
    /// sync window or when its own Kubernetes read fails. So everything is retried, except a
    /// revision that does not exist.
    pub fn write_failed(attempt: &str, status: u16, body: &Value) -> Answer {
        let answer = Answer::of_status(attempt, status, body);
        let detail = text(&body["message"]);
        match status {
            400 if detail.contains("unable to resolve") => answer,
            403 if detail.contains("sync window") => {
                Answer::new(State::Pending, format!("{attempt}: {detail:.500}; Belay waits for it"))
            }
            _ => answer.retried(),
        }
    }

    fn answer(&self, state: State, what: &str) -> Answer {
        Answer::new(state, format!("Application {}: {what}", self.application))
    }

    fn targets(&self, application: &Value) -> Result<Targets, Unsuitable> {
        let (key, value) = &self.consent;
        if application["metadata"]["annotations"][key] != *value {
            return Err(Unsuitable::NoConsent { key: key.clone(), value: value.clone() });
        }
        assign(&application["spec"], &self.revisions, self.chosen.as_deref())
    }

    /// Proposes the journal for a new attempt.
    fn begin(&self, application: &Value, targets: &Targets, request: &Request) -> Answer {
        let journal = request.journal.clone().unwrap_or_default();
        let status = &application["status"];
        let first = journal.application.clone().unwrap_or_else(|| {
            let mut revisions = current(application, targets);
            revisions.retain(|index, id| targets.get(index) != Some(id));
            Baseline { was_set: revisions.is_empty(), revisions, ..Baseline::default() }
        });

        let baseline = Baseline {
            attempt: request.attempt,
            last_sync: text(&status["operationState"]["startedAt"]).to_owned(),
            last_history: list(&status["history"]).last().map(history_id),
            ..first
        };
        let journal = Journal { rollback: request.rollback.clone(), ..journal };
        self.store(journal, baseline, targets, "it can be rolled back")
    }

    /// Proposes a journal with this baseline. `what` describes the Application's state.
    fn store(&self, journal: Journal, baseline: Baseline, targets: &Targets, what: &str) -> Answer {
        let verb = if baseline.was_set { "keeps" } else { "may have" };
        let instead = if baseline.revisions.is_empty() {
            String::new()
        } else {
            format!(" instead of {}", shown(&baseline.revisions))
        };
        let left_behind = format!(
            "Application {} {verb} targetRevision {}{instead}, which its next sync deploys",
            self.application,
            shown(targets)
        );

        let journal = Journal { left_behind, application: Some(baseline), ..journal };
        Answer { journal: Some(journal), ..self.answer(State::Pending, what) }
    }

    /// Builds a JSON patch that sets these revisions. It fails if the consent annotation or the
    /// sources have changed since they were read.
    fn patch(&self, application: &Value, revisions: &Targets) -> Value {
        let spec = &application["spec"];
        let (key, value) = &self.consent;
        let test = |path, value: &Value| json!({ "op": "test", "path": path, "value": value });

        let mut patch =
            vec![test(format!("/metadata/annotations/{}", key.replace('/', "~1")), &json!(value))];
        for (index, source) in sources(spec).iter().enumerate() {
            let Some(id) = revisions.get(&index) else { continue };
            let path = match list(&spec["sources"]) {
                [] => "/spec/source".to_owned(),
                _ => format!("/spec/sources/{index}"),
            };
            for field in ["repoURL", "chart", "targetRevision"] {
                patch.extend(source.get(field).map(|value| test(format!("{path}/{field}"), value)));
            }
            let op = if source.get("targetRevision").is_some() { "replace" } else { "add" };
            patch.push(json!({ "op": op, "path": format!("{path}/targetRevision"), "value": id }));
        }

        let patch = json!(patch).to_string();
        json!({ "appNamespace": self.namespace, "patchType": "json", "patch": patch })
    }
}

/// An attempt whose journal is stored, with the Application as it was just read.
struct Attempt<'a> {
    deployment: &'a Deployment,
    request: &'a Request,
    journal: &'a Journal,
    syncs: Syncs<'a>,
}

impl Attempt<'_> {
    fn has_begun(&self) -> bool {
        self.request.id.is_some() || self.syncs.has_begun()
    }

    fn report(&self, state: State, what: &str) -> Action {
        Action::Report(self.deployment.answer(state, what))
    }

    /// Returns `spec.syncPolicy.automated` if it is enabled.
    fn automated(&self) -> Option<&Value> {
        let automated = &self.syncs.application["spec"]["syncPolicy"]["automated"];
        (automated.is_object() && automated["enabled"] != false).then_some(automated)
    }

    fn next(&self) -> Action {
        let Self { deployment, request, syncs, .. } = self;
        let Syncs { application, targets, baseline, .. } = *syncs;
        let is_set = has(&application["spec"], targets);
        let mut original = targets.clone();
        original.extend(baseline.revisions.clone());
        let is_original = has(&application["spec"], &original);
        // A sync of the Release proves that the patch took effect, even if its response was lost.
        let is_overwritten = !is_set && (baseline.was_set || !is_original || self.has_begun());
        let now = shown(&current(application, targets));

        // Without automated sync, the synced revision keeps running whatever the spec says.
        if is_set || (is_overwritten && self.automated().is_none()) {
            if syncs.has_succeeded() {
                return self.succeeded(is_set, &now);
            }
            if syncs.is_busy() && self.has_begun() {
                return self.wait_for("it is being synced");
            }
        }
        if request.withdraw {
            return self.withdraw(is_set, &now);
        }
        if is_overwritten {
            return self.overwritten(&now);
        }
        if self.has_begun() {
            return if syncs.is_last_of_attempt() {
                self.report(State::Failed, syncs.message())
            } else {
                self.report(State::Superseded, "somebody else has synced something else since")
            };
        }

        let was_set = || {
            let baseline = Baseline { was_set: true, ..baseline.clone() };
            deployment.store(self.journal.clone(), baseline, targets, "targetRevision is set")
        };
        match (is_set, baseline.was_set) {
            (true, false) => Action::Report(was_set()),
            _ if syncs.is_busy() => self.wait_for("Belay waits for somebody else's sync to end"),
            (false, _) => Action::Patch(deployment.patch(application, targets), was_set()),
            (true, true) => self.sync(),
        }
    }

    /// `now` shows the revisions that the Application's spec has.
    fn succeeded(&self, is_set: bool, now: &str) -> Action {
        let what = if is_set {
            "it is synced".to_owned()
        } else {
            format!("it is synced, but somebody set targetRevision to {now} for the next sync")
        };
        let answer = self.deployment.answer(State::Succeeded, &what);
        Action::Report(Answer { finished: self.syncs.finished(), ..answer })
    }

    fn overwritten(&self, now: &str) -> Action {
        let owners = list(&self.syncs.application["metadata"]["ownerReferences"]);
        let who = match owners.iter().find(|owner| owner["kind"] == "ApplicationSet") {
            Some(set) => format!("its ApplicationSet {}", text(&set["name"])),
            None => "somebody".to_owned(),
        };
        self.report(State::Superseded, &format!("{who} set its revision to {now}; roll back there"))
    }

    fn wait_for(&self, what: &str) -> Action {
        let Deployment { application, namespace, .. } = self.deployment;
        let name = format!("{namespace}/{application}");
        let detail = match self.syncs.message() {
            "" => String::new(),
            message => format!(" ({})", clip(message, 300)),
        };
        let command = format!("argocd app terminate-op {}", name.trim_start_matches('/'));
        self.report(
            State::Pending,
            &format!("{what}{detail}; if that sync hangs, end it: {command}"),
        )
    }

    fn sync(&self) -> Action {
        let automated = self.automated();
        if automated.is_some() && self.syncs.is_comparison_stale() {
            // Wait for the comparison: it usually starts the sync, and it shows what would be
            // pruned.
            return self.report(State::Pending, "Argo CD has not looked at the revision yet");
        }

        let prune = automated.is_some_and(|automated| automated["prune"] == true);
        let status = &self.syncs.application["status"];
        let resources = list(&status["resources"]);
        // Argo CD applies `allowEmpty` only to automated syncs, so enforce it here.
        if prune
            && automated.is_some_and(|automated| automated["allowEmpty"] != true)
            && !resources.is_empty()
            && resources.iter().all(|resource| resource["requiresPruning"] == true)
        {
            let state = if status["sync"]["status"] == "OutOfSync" {
                State::Refused
            } else {
                State::Pending
            };
            return self
                .report(state, "Argo CD finds no resources in that revision, and would prune all");
        }

        let namespace = &self.deployment.namespace;
        Action::Sync(
            json!({ "appNamespace": namespace, "prune": prune, "infos": [self.syncs.mark] }),
            self.deployment.answer(State::Pending, "it is being synced"),
        )
    }

    /// Reverts Belay's own change, but nobody else's.
    fn withdraw(&self, is_set: bool, now: &str) -> Action {
        let Syncs { application, targets, baseline, .. } = self.syncs;
        let mut original = baseline.revisions.clone();
        original.retain(|index, _| targets.contains_key(index));
        if !is_set || original.is_empty() {
            return self.report(State::Abandoned, &format!("Belay leaves targetRevision at {now}"));
        }

        let mut what = format!("Belay set targetRevision back to {}", shown(&original));
        if self.has_begun() && self.automated().is_none() {
            what.push_str("; what the failed sync applied stays until you sync it");
        }
        let patch = self.deployment.patch(application, &original);
        Action::Patch(patch, self.deployment.answer(State::Abandoned, &what))
    }
}

/// Returns the current revisions of the sources in `targets`.
fn current(application: &Value, targets: &Targets) -> Targets {
    let indexed = sources(&application["spec"]).iter().enumerate();
    indexed
        .filter(|(index, _)| targets.contains_key(index))
        .map(|(index, source)| (index, text(&source["targetRevision"]).to_owned()))
        .collect()
}

/// Formats revisions for a message. Argo CD treats an empty one as `HEAD`.
fn shown(revisions: &Targets) -> String {
    let mut names: Vec<_> =
        revisions.values().map(|id| if id.is_empty() { "HEAD" } else { id }).collect();
    names.dedup();
    names.join(" and ")
}
