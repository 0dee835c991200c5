use serde_json::{Value, json};

use super::{Urls, account};
use crate::github::{
    clock::rfc3339,
    deployment::{Deployment, DeploymentStatus},
    repository::Repository,
    state::GitHubState,
};

fn url(repository: &Repository, deployment: &Deployment, urls: &Urls) -> String {
    format!("{}/deployments/{}", urls.repository(&repository.full_name()), deployment.id)
}

/// Schema `deployment`.
pub(crate) fn deployment(
    state: &GitHubState,
    repo: &Repository,
    deployment: &Deployment,
    urls: &Urls,
) -> Value {
    let url = url(repo, deployment, urls);
    json!({
        "url": url,
        "id": deployment.id,
        "node_id": format!("DE_{}", deployment.id),
        "task": deployment.task,
        "original_environment": deployment.original_environment,
        "environment": deployment.environment,
        "description": deployment.description,
        "created_at": rfc3339(deployment.created_at),
        "updated_at": rfc3339(deployment.updated_at),
        "statuses_url": format!("{url}/statuses"),
        "repository_url": urls.repository(&repo.full_name()),
        "creator": account(state, &deployment.creator, urls),
        "sha": deployment.sha,
        "ref": deployment.reference,
        "payload": deployment.payload,
        "transient_environment": deployment.transient,
        "production_environment": deployment.production,
        "performed_via_github_app": Value::Null,
    })
}

/// Schema `deployment-status`.
pub(crate) fn deployment_status(
    state: &GitHubState,
    repo: &Repository,
    deployment: &Deployment,
    status: &DeploymentStatus,
    urls: &Urls,
) -> Value {
    let deployment_url = url(repo, deployment, urls);
    json!({
        "url": format!("{deployment_url}/statuses/{}", status.id),
        "id": status.id,
        "node_id": format!("DES_{}", status.id),
        "state": status.state.name(),
        "creator": account(state, &status.creator, urls),
        "description": status.description,
        "environment": status.environment,
        "target_url": status.log_url,
        "created_at": rfc3339(status.created_at),
        "updated_at": rfc3339(status.created_at),
        "deployment_url": deployment_url,
        "repository_url": urls.repository(&repo.full_name()),
        "environment_url": status.environment_url,
        "log_url": status.log_url,
        "performed_via_github_app": Value::Null,
    })
}
