//! Reads the Job of a migration, or its template.

use belay_api::AnnotationPrefix;
use belay_clock::Clock;
use belay_engine::{
    migration::{
        EarlierPod, HelmJob, JOB_LABEL, JobFacts, JobState, MigrationObjects, MigrationQuery,
        MigrationTemplate,
    },
    slim::{self, Pod},
};
use k8s_openapi::api::events::v1::Event;
use kube::{
    Client,
    api::ListParams,
    core::{ObjectList, PartialObjectMeta},
};

use super::{
    RequestError,
    send::{ApiSender, REQUEST_TIMEOUT, request_builder},
};

/// How many of a Job's pods are read. By default a Job retries six times, with one pod each.
const MAX_PODS: u32 = 20;
const PAGE_SIZE: u32 = 250;

/// Reads the Job that `query` names. If it does not exist yet, reads the CronJob that is its
/// template.
pub async fn read_migration(
    client: &Client,
    namespace: &str,
    query: &MigrationQuery,
    prefix: &AnnotationPrefix,
) -> Result<MigrationObjects, RequestError> {
    let sender = ApiSender::new(client.clone(), Clock::system(), REQUEST_TIMEOUT);
    let reader = MigrationReader { sender, namespace, prefix };
    reader.read(query).await
}

struct MigrationReader<'a> {
    sender: ApiSender,
    namespace: &'a str,
    prefix: &'a AnnotationPrefix,
}

impl MigrationReader<'_> {
    async fn read(&self, query: &MigrationQuery) -> Result<MigrationObjects, RequestError> {
        let Some(object) = self.sender.get_opt::<slim::Job>(self.namespace, &query.job).await?
        else {
            return self.read_template(query).await;
        };

        let mut job = JobFacts::from_job(&object);
        let mut earlier_pod = None;
        match job.state {
            // The Job has not been started yet, and it must wait for the pods of earlier
            // migrations.
            JobState::New => earlier_pod = self.find_earlier_pod(&query.job).await?,
            // Pods only add detail to a message, so the Job's result does not wait for them.
            JobState::Running | JobState::Failed(_) => {
                job = self.read_details(&object, &job.uid).await.unwrap_or(job);
            }
            JobState::Suspended | JobState::Queued(_) | JobState::Succeeded => {}
        }
        let helm_job =
            if job.state == JobState::New { self.read_helm_job(query).await? } else { None };
        Ok(MigrationObjects { job: Some(job), template: None, earlier_pod, helm_job })
    }

    /// Reads what is needed to create a Job that does not exist yet.
    async fn read_template(
        &self,
        query: &MigrationQuery,
    ) -> Result<MigrationObjects, RequestError> {
        let Some(name) = &query.template else { return Ok(MigrationObjects::default()) };
        let cron_job = self.sender.get_opt::<slim::CronJob>(self.namespace, name).await?;
        let template =
            cron_job.map(|cron_job| MigrationTemplate::from_cron_job(&cron_job, self.prefix));
        let earlier_pod = self.find_earlier_pod(&query.job).await?;
        let helm_job = self.read_helm_job(query).await?;
        Ok(MigrationObjects { job: None, template, earlier_pod, helm_job })
    }

    async fn read_helm_job(&self, query: &MigrationQuery) -> Result<Option<HelmJob>, RequestError> {
        let Some(name) = &query.helm_job else { return Ok(None) };
        let job = self.sender.get_opt::<slim::Job>(self.namespace, name).await?;
        Ok(job.as_ref().map(HelmJob::from_job))
    }

    /// Returns the Job's facts with what its pods show and, if no pod is active, what its events
    /// show.
    async fn read_details(&self, object: &slim::Job, uid: &str) -> Result<JobFacts, RequestError> {
        let selector = format!("batch.kubernetes.io/controller-uid={uid}");
        let params = ListParams::default().labels(&selector).limit(MAX_PODS);
        let request = request_builder::<Pod>(self.namespace).list(&params);
        let pods: ObjectList<Pod> = self.sender.send("list a Job's pods", request).await?;
        let job = JobFacts::with_pods(object, &pods.items, self.prefix);
        if object.status.active > 0 {
            return Ok(job);
        }

        let params = ListParams::default().fields(&format!("regarding.uid={uid}"));
        let request = request_builder::<Event>(self.namespace).list(&params);
        let events = self.sender.send::<ObjectList<Event>>("list a Job's events", request).await;
        // A Role that was written by hand may not allow this list, so a failure is ignored.
        let events = events.map(|list| list.items).unwrap_or_default();
        Ok(job.with_events(&events))
    }

    /// Looks for an unfinished pod of an earlier migration, which must not run beside `job`.
    async fn find_earlier_pod(&self, job: &str) -> Result<Option<EarlierPod>, RequestError> {
        let unfinished = "status.phase!=Succeeded,status.phase!=Failed";
        let mut params =
            ListParams::default().labels(JOB_LABEL).fields(unfinished).limit(PAGE_SIZE);
        loop {
            let request = request_builder::<Pod>(self.namespace).list_metadata(&params);
            let page: ObjectList<PartialObjectMeta<Pod>> =
                self.sender.send("list the pods of earlier migrations", request).await?;
            let earlier = EarlierPod::find_among(job, page.items.iter().map(|pod| &pod.metadata));
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if earlier.is_some() || params.continue_token.is_none() {
                return Ok(earlier);
            }
        }
    }
}
