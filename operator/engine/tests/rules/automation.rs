//! Test helpers for pipelines, Argo Rollouts and drivers.

use std::collections::BTreeMap;

use belay_api::conditions::find;
use belay_engine::{
    Timestamp,
    analysis::{AnalysisFacts, AnalysisRunFacts, RunResult, Templates},
    driver::{AnsweredCall, DeployState, DriverAnswer, DriverRequest, Drivers},
    observed::PipelineFacts,
    plan::{Lookup, Plan, plan_pipeline},
    stored::journal::Journal,
};
use serde_json::{Value, from_value, json};

use crate::case::{Case, at, name_of};

/// The systems that the operator talks to besides Kubernetes and the registry.
#[derive(Default)]
pub(crate) struct Outside {
    /// Present if a pipeline deploys the target.
    pub(crate) drivers: Option<Drivers>,
    /// The driver's response; pending by default.
    pub(crate) state: Option<DeployState>,
    /// The driver's response before it has changed anything; ready by default.
    pub(crate) first_state: Option<DeployState>,
    pub(crate) finished: Option<Timestamp>,
    /// The requests that came with a journal.
    pub(crate) requests: Vec<DriverRequest>,
    pub(crate) answer: Option<AnsweredCall>,
    pub(crate) templates: BTreeMap<String, Value>,
    pub(crate) runs: Vec<Value>,
}

impl Case {
    /// Builds a target that a pipeline has deployed these revisions to.
    pub(crate) fn pipeline(deployed: &[&str]) -> Self {
        let mut case = Self::bare("1.0.0");
        case.outside.drivers = Some(Drivers {
            github_repos: Some(vec!["acme/web".to_owned()]),
            has_argocd: true,
            probe: None,
        });
        for id in deployed {
            case.deploy(id);
        }
        case
    }

    pub(crate) fn deploy(&mut self, id: &str) {
        self.wait(60);
        self.record(id, "active", "true");
        self.reconcile_until_idle();
        self.wait(60);
    }

    /// Annotates a Release, and creates it if necessary.
    pub(crate) fn record(&mut self, id: &str, key: &str, value: &str) {
        if !self.has_release(id) {
            let revision =
                json!({ "name": "application", "id": id, "type": "github", "source": "acme/web" });
            let release = json!({
                "metadata": { "name": name_of(id), "uid": id, "resourceVersion": "1", "creationTimestamp": at(self.now) },
                "config": { "targetName": "web", "revisions": [revision] },
            });
            self.releases().push(from_value(release).unwrap());
        }

        self.release_mut(id)
            .metadata
            .annotations
            .get_or_insert_default()
            .insert(format!("belay.dev/{key}"), value.to_owned());
    }

    /// A condition of a Release, `STATUS/REASON`, and its message.
    pub(crate) fn says(&mut self, tag: &str, kind: &str) -> (String, String) {
        let status = self.release_mut(tag).status.clone().unwrap_or_default();
        find(&status.conditions, kind)
            .map(|condition| {
                (format!("{}/{}", condition.status, condition.reason), condition.message.clone())
            })
            .unwrap_or_default()
    }

    /// Writes a condition as another controller would.
    pub(crate) fn judge(&mut self, tag: &str, kind: &str, status: &str) {
        let condition = json!({ "type": kind, "status": status, "reason": "Tested", "message": "", "lastTransitionTime": at(self.now) });
        let conditions = &mut self.release_mut(tag).status.get_or_insert_default().conditions;
        conditions.retain(|condition| condition.type_ != kind);
        conditions.push(from_value(condition).unwrap());
    }

    /// Enables analysis.
    pub(crate) fn analysis(&mut self) -> &mut AnalysisFacts {
        self.observed.automation.analysis.get_or_insert_default()
    }

    /// Adds a template that every list returns, labelled with the words of its name.
    pub(crate) fn template(&mut self, name: &str, spec: &Value) {
        self.analysis().templates = None;
        let labels: BTreeMap<_, _> = name.split('-').map(|label| (label, "true")).collect();
        self.outside.templates.insert(
            format!("AnalysisTemplate/{name}"),
            json!({ "metadata": { "name": name, "labels": labels }, "spec": spec }),
        );
    }

    pub(crate) fn create_run(&mut self, run: &Value) {
        let metadata = &run["metadata"];
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        self.analysis().runs.push(AnalysisRunFacts {
            name: text(&metadata["name"]),
            release_uid: text(&metadata["ownerReferences"][0]["uid"]),
            ordinal: text(&metadata["labels"]["belay.dev/activation"]).parse().unwrap(),
            affects_health: metadata["labels"]["health"] == "true",
            affects_rollback: metadata["labels"]["rollback"] == "true",
            result: RunResult::InProgress,
            message: String::new(),
        });
        self.outside.runs.push(run.clone());
    }

    /// Answers a lookup of a migration, of templates or of a driver. Returns false for any other.
    pub(crate) fn ask_outside(&mut self, lookup: &Lookup) -> bool {
        match lookup {
            Lookup::Migration(query) => self.read_migration(query),
            Lookup::Templates(queries) => {
                let templates = self.outside.templates.clone();
                self.analysis().templates = Some(Templates {
                    queries: queries.clone(),
                    found: templates,
                    bad_selector: None,
                });
            }
            Lookup::Deployment(request) => {
                let outside = &mut self.outside;
                let answer_with = |state: Option<DeployState>| {
                    DriverAnswer::new(state.unwrap_or(DeployState::Pending), "so it goes")
                };
                let answer = if request.journal.is_some() {
                    outside.requests.push(*request.clone());
                    let id = request.attempt.to_string();
                    let url = "https://ci.example".to_owned();
                    DriverAnswer {
                        id: Some(id),
                        url: Some(url),
                        finished: outside.finished,
                        ..answer_with(outside.state)
                    }
                } else {
                    let journal = Journal {
                        rollback_uid: request.rollback_uid.clone(),
                        left_behind: "it may go on".to_owned(),
                        ..Journal::default()
                    };
                    DriverAnswer {
                        journal: outside.first_state.is_none().then_some(journal),
                        ..answer_with(outside.first_state)
                    }
                };

                let slot = match &mut outside.drivers {
                    Some(drivers) if request.is_probe() => &mut drivers.probe,
                    _ => &mut outside.answer,
                };
                *slot = Some(AnsweredCall {
                    request: *request.clone(),
                    answer,
                    answered_at: at(self.now),
                });
            }
            _ => return false,
        }
        true
    }

    /// Plans for a target that a pipeline deploys. Returns `None` for any other target.
    pub(crate) fn plan_pipeline(&self) -> Option<Plan> {
        let facts = PipelineFacts {
            drivers: self.outside.drivers.clone()?,
            namespace: "shop".to_owned(),
            releases: self
                .observed
                .releases
                .value()?
                .iter()
                .map(|release| (**release).clone())
                .collect(),
            rollbacks: self.observed.rollbacks.value()?.clone(),
            automation: self.observed.automation.clone(),
            release_limit: self.observed.neighbours.value()?.release_limit.clone(),
            deployment: self.outside.answer.clone(),
        };
        Some(plan_pipeline(&"web".parse().unwrap(), &facts, &self.settings, at(self.now)))
    }
}
