//! Models the Jobs of migrations. A Job runs until a test or a random move ends it.

use std::collections::BTreeMap;

use belay_engine::{
    annotations::LiveContainer,
    migration::{Found, Job, JobState, JobWrite, Query, Template},
};

#[derive(Default)]
pub(crate) struct Jobs {
    /// The images of the template's containers.
    pub(crate) template: Vec<String>,
    /// Each Job with its images.
    all: BTreeMap<String, (Job, Vec<String>)>,
    /// The images of each Job that was started.
    pub(crate) started: Vec<Vec<String>>,
}

impl Jobs {
    pub(crate) fn read(&self, query: &Query) -> Found {
        let container = |(number, image): (usize, &String)| LiveContainer {
            name: format!("c{number}").parse().unwrap(),
            image: image.clone(),
        };
        let template = query.template.clone().map(|name| Template {
            name,
            resource_version: "1".to_owned(),
            is_suspended: true,
            containers: self.template.iter().enumerate().map(container).collect(),
        });
        Found { job: self.all.get(&query.job).map(|(job, _)| job.clone()), template }
    }

    pub(crate) fn write(&mut self, write: &JobWrite) {
        match write {
            JobWrite::Create { job, images, .. } => {
                let (uid, state) = (job.clone(), JobState::New);
                let new = Job { uid, is_owned_by_release: true, state, trouble: None };
                let images = images.iter().map(|one| one.image.clone()).collect();
                self.all.entry(job.clone()).or_insert((new, images));
            }
            JobWrite::Start { job, .. } => {
                let (job, images) = self.all.get_mut(job).unwrap();
                if job.state == JobState::New {
                    job.state = JobState::Running;
                    self.started.push(images.clone());
                }
            }
        }
    }

    /// Ends the running Jobs.
    pub(crate) fn end(&mut self, succeeds: bool) {
        for (job, _) in self.all.values_mut().filter(|(job, _)| job.state == JobState::Running) {
            let failed = JobState::Failed("BackoffLimitExceeded".to_owned());
            job.state = if succeeds { JobState::Succeeded } else { failed };
        }
    }

    pub(crate) fn has_succeeded(&self, image: &str) -> bool {
        let mut succeeded = self.all.values().filter(|(job, _)| job.state == JobState::Succeeded);
        succeeded.any(|(_, images)| images.iter().any(|one| one == image))
    }
}
