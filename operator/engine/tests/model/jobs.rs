//! Models the Jobs of migrations. A Job runs until a test or a random move ends it.

use std::collections::BTreeMap;

use belay_engine::{
    annotations::LiveContainer,
    migration::{
        EarlierPod, JobFacts, JobState, JobWrite, MigrationObjects, MigrationQuery,
        MigrationTemplate,
    },
};

use crate::world::{START, at, number_of};

#[derive(Clone, Default)]
pub(crate) struct Jobs {
    /// The images of the template's containers.
    pub(crate) template: Vec<String>,
    /// Each Job with its images.
    all: BTreeMap<String, (JobFacts, Vec<String>)>,
    /// The images of each Job that was started.
    pub(crate) started: Vec<Vec<String>>,
    /// The Jobs whose pods have not ended. A pod can outlive its Job.
    pods: Vec<String>,
    /// The images of the Jobs that succeeded.
    succeeded: Vec<String>,
    created: u32,
}

impl Jobs {
    pub(crate) fn read(&self, query: &MigrationQuery) -> MigrationObjects {
        let container = |(number, image): (usize, &String)| LiveContainer {
            name: format!("c{number}").parse().unwrap(),
            image: image.clone(),
        };
        let template = query.template.clone().map(|name| MigrationTemplate {
            name,
            is_suspended: true,
            containers: self.template.iter().enumerate().map(container).collect(),
            ..MigrationTemplate::default()
        });

        let job = self.all.get(&query.job).map(|(job, _)| job.clone());
        let earlier =
            self.pods.first().map(|name| EarlierPod { name: name.clone(), since: at(START) });
        let is_read = job.as_ref().is_none_or(|job| job.state == JobState::New);
        let earlier_pod = if is_read { earlier } else { None };
        MigrationObjects { job, template, earlier_pod, helm_job: None }
    }

    pub(crate) fn write(&mut self, write: &JobWrite) -> Result<(), String> {
        match write {
            JobWrite::Create { job, images, .. } => {
                self.created += 1;
                let new = JobFacts {
                    uid: self.created.to_string(),
                    is_owned_by_release: true,
                    ..JobFacts::default()
                };
                let images = images.iter().map(|intended| intended.image.clone()).collect();
                self.all.entry(job.clone()).or_insert((new, images));
            }
            JobWrite::Start { job: name, .. } => {
                let (job, images) = self.all.get_mut(name).unwrap();
                if job.state == JobState::New {
                    if let Some(other) = self.pods.first() {
                        return Err(format!("{name} starts beside the pod of {other}"));
                    }
                    if images.iter().any(|image| self.succeeded.contains(image)) {
                        return Err(format!("{name} repeats a migration that has succeeded"));
                    }

                    job.state = JobState::Running;
                    self.started.push(images.clone());
                    self.pods.push(name.clone());
                }
            }
        }
        Ok(())
    }

    /// Ends all pods, and so the running Jobs.
    pub(crate) fn end(&mut self, succeeds: bool) {
        self.pods.clear();
        for (job, images) in self.all.values_mut().filter(|(job, _)| job.state == JobState::Running)
        {
            let failed = JobState::Failed("BackoffLimitExceeded".to_owned());
            job.state = if succeeds { JobState::Succeeded } else { failed };
            if succeeds {
                self.succeeded.extend(images.iter().cloned());
            }
        }
    }

    /// Deletes the running Jobs. Their pods end only with the next [`Self::end`].
    pub(crate) fn delete(&mut self) {
        for (_, (_, images)) in
            self.all.extract_if(.., |_, (job, _)| job.state == JobState::Running)
        {
            // If the Job's member has left too, nothing shows that the Job ever ran.
            self.started.retain(|started| *started != images);
        }
    }

    pub(crate) fn has_succeeded(&self, version: &str) -> bool {
        self.succeeded.iter().any(|image| number_of(image).as_deref() == Some(version))
    }

    /// The versions whose Jobs run.
    pub(crate) fn running(&self) -> Vec<String> {
        let running = self.all.values().filter(|(job, _)| job.state == JobState::Running);
        running.filter_map(|(_, images)| number_of(&images[0])).collect()
    }
}
