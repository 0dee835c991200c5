//! Lists Argo Rollouts' AnalysisTemplates and ClusterAnalysisTemplates.

use std::time::Duration;

use belay_clock::Clock;
use belay_connect::error_chain;
use belay_engine::analysis::{TemplateQuery, Templates};
use kube::{
    Client,
    api::{ListParams, Request},
};
use serde::Deserialize;
use serde_json::Value;

use super::send::ApiSender;

/// The timeout of one list request.
const LIST_TIMEOUT: Duration = Duration::from_secs(40);

/// The analysis templates could not be listed.
#[derive(Debug)]
pub struct TemplatesUnknown {
    /// A message for users.
    pub message: String,
    /// The template CRDs are not installed, so no template can apply.
    pub is_not_installed: bool,
}

#[derive(Deserialize)]
struct TemplateList {
    items: Vec<Value>,
}

/// Lists the templates that match `queries`. The API server evaluates the selectors.
///
/// # Errors
/// A list request failed.
pub async fn list_analysis_templates(
    client: &Client,
    namespace: &str,
    queries: Vec<TemplateQuery>,
) -> Result<Templates, TemplatesUnknown> {
    let sender = ApiSender::new(client.clone(), Clock::system(), LIST_TIMEOUT);
    let mut templates = Templates { queries, ..Templates::default() };
    for TemplateQuery { cluster_wide, selector } in &templates.queries {
        let (kind, resource) = if *cluster_wide {
            ("ClusterAnalysisTemplate", "clusteranalysistemplates".to_owned())
        } else {
            ("AnalysisTemplate", format!("namespaces/{namespace}/analysistemplates"))
        };
        let request = Request::new(format!("/apis/argoproj.io/v1alpha1/{resource}"))
            .list(&ListParams::default().labels(selector));

        let operation = format!("list {kind}s by {selector:?}");
        match sender.send::<TemplateList>(&operation, request).await {
            Ok(list) => {
                for template in list.items {
                    let name = template["metadata"]["name"].as_str().unwrap_or_default();
                    templates.found.insert(format!("{kind}/{name}"), template);
                }
            }
            Err(error) if error.is_bad_request() => {
                // The API server rejects the selector, so a retry would not help. The plan reports
                // it, and the other queries still count.
                templates.bad_selector = Some(error_chain(&error));
            }
            Err(error) if error.is_unserved() => {
                return Err(TemplatesUnknown {
                    message: format!("the cluster has no {kind}s: install Argo Rollouts"),
                    // If an earlier query has found a template, that template may still apply.
                    is_not_installed: templates.found.is_empty(),
                });
            }
            Err(error) => {
                return Err(TemplatesUnknown {
                    message: error_chain(&error),
                    is_not_installed: false,
                });
            }
        }
    }
    Ok(templates)
}
