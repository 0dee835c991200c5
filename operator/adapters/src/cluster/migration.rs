//! Reads the Job of a migration, or its template.

use belay_connect::error_chain;
use belay_engine::migration::{Found, Job, JobState, Query, Template};
use k8s_openapi::api::{batch::v1 as batch, core::v1::Pod};
use kube::{Client, api::ListParams, core::ObjectList};

use super::{
    WriteError,
    send::{REQUEST_TIMEOUT, Sender, path},
};
use crate::Clock;

/// A Job retries six times by default, with one pod each.
const MAX_PODS: u32 = 20;

pub async fn read_migration(
    client: &Client,
    namespace: &str,
    query: &Query,
) -> Result<Found, String> {
    let sender = Sender::new(client.clone(), Clock::system(), REQUEST_TIMEOUT);
    read(&sender, namespace, query).await.map_err(|error| error_chain(&error))
}

async fn read(sender: &Sender, namespace: &str, query: &Query) -> Result<Found, WriteError> {
    let Some(object) = sender.get_opt::<batch::Job>(namespace, &query.job).await? else {
        let Some(name) = &query.template else { return Ok(Found::default()) };
        let template = sender.get_opt::<batch::CronJob>(namespace, name).await?;
        return Ok(Found { job: None, template: template.as_ref().map(Template::of) });
    };
    let mut job = Job::of(&object, &[]);
    if matches!(job.state, JobState::Running | JobState::Failed(_)) {
        let selector = format!("batch.kubernetes.io/controller-uid={}", job.uid);
        let request =
            path::<Pod>(namespace).list(&ListParams::default().labels(&selector).limit(MAX_PODS));
        // Pods only add detail to a message, so the Job's result does not wait for them.
        if let Ok(pods) = sender.send::<ObjectList<Pod>>("list a Job's pods", request).await {
            job = Job::of(&object, &pods.items);
        }
    }
    Ok(Found { job: Some(job), template: None })
}
