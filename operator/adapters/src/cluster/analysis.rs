//! Argo Rollouts' AnalysisRuns and templates.

use std::borrow::Cow;

use belay_api::AnnotationPrefix;
use belay_connect::error_chain;
use belay_engine::analysis::{Run, RunResult, TemplateQuery, Templates, activation_label};
use k8s_openapi::NamespaceResourceScope;
use kube::{
    Client, Resource, ResourceExt as _,
    api::{ListParams, ObjectMeta, Request},
};
use serde::Deserialize;
use serde_json::Value;

use super::{WriterSettings, send::Sender};
use crate::Clock;

/// A longer message of an AnalysisRun is truncated.
const MAX_MESSAGE: usize = 500;

/// An AnalysisRun without its metrics and measurements.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct AnalysisRun {
    pub metadata: ObjectMeta,
    spec: Spec,
    status: Status,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
struct Spec {
    terminate: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
struct Status {
    phase: String,
    message: String,
}

impl AnalysisRun {
    /// Returns the name of the target whose Release owns this run, and the facts that the engine
    /// needs. Returns `None` for a run that Belay did not create.
    pub fn facts(&self, prefix: &AnnotationPrefix) -> Option<(&str, Run)> {
        let owner = self.owner_references().iter().find(|owner| owner.kind == "Release")?;
        let has_label = |label| self.labels().get(label).is_some_and(|value| value == "true");
        let Status { phase, message } = &self.status;
        let message = if message.is_empty() { phase } else { message };
        let run = Run {
            name: self.name_any(),
            release: owner.uid.clone(),
            ordinal: self.labels().get(&activation_label(prefix))?.parse().ok()?,
            health: has_label("health"),
            rollback: has_label("rollback"),
            result: RunResult::of(phase, self.spec.terminate),
            message: belay_api::limits::clip(message, MAX_MESSAGE),
        };

        let (target, _hash) = owner.name.rsplit_once('-')?;
        Some((target, run))
    }
}

impl Resource for AnalysisRun {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        "AnalysisRun".into()
    }

    fn group((): &()) -> Cow<'_, str> {
        "argoproj.io".into()
    }

    fn version((): &()) -> Cow<'_, str> {
        "v1alpha1".into()
    }

    fn plural((): &()) -> Cow<'_, str> {
        "analysisruns".into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

/// The analysis templates could not be listed.
#[derive(Debug)]
pub struct TemplatesUnknown {
    /// A message for users.
    pub why: String,
    /// The template CRDs are not installed, so no template can apply.
    pub is_not_installed: bool,
}

/// Lists the templates that match `queries`. The API server evaluates the selectors.
///
/// # Errors
/// A list request failed.
pub async fn analysis_templates(
    client: &Client,
    namespace: &str,
    queries: Vec<TemplateQuery>,
) -> Result<Templates, TemplatesUnknown> {
    #[derive(Deserialize)]
    struct List {
        items: Vec<Value>,
    }

    let sender = Sender::new(client.clone(), Clock::system(), WriterSettings::default().timeout);
    let mut templates = Templates { queries, ..Templates::default() };
    for TemplateQuery { cluster_wide, selector } in &templates.queries {
        let (kind, path) = if *cluster_wide {
            ("ClusterAnalysisTemplate", "clusteranalysistemplates".to_owned())
        } else {
            ("AnalysisTemplate", format!("namespaces/{namespace}/analysistemplates"))
        };
        let request = Request::new(format!("/apis/argoproj.io/v1alpha1/{path}"))
            .list(&ListParams::default().labels(selector));

        match sender.send::<List>(&format!("list {kind}s by {selector:?}"), request).await {
            Ok(list) => {
                for template in list.items {
                    let name = template["metadata"]["name"].as_str().unwrap_or_default();
                    templates.found.insert(format!("{kind}/{name}"), template);
                }
            }
            Err(error) => match error.status().map(|status| status.code) {
                Some(400) => templates.bad_selector = Some(error_chain(&error)),
                Some(404) => {
                    let why = format!("the cluster has no {kind}s: install Argo Rollouts");
                    return Err(TemplatesUnknown {
                        why,
                        is_not_installed: templates.found.is_empty(),
                    });
                }
                _ => {
                    return Err(TemplatesUnknown {
                        why: error_chain(&error),
                        is_not_installed: false,
                    });
                }
            },
        }
    }
    Ok(templates)
}
