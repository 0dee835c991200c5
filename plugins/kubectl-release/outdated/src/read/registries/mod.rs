//! Asks the registries about a cluster's images, with the operator's client and the user's logins.

mod deadline;
mod docker;
mod logins;
mod needs;
mod obstacle;
mod repository;

use std::collections::{BTreeMap, BTreeSet};

use belay_plugin_core::Cluster;
use belay_registry::{Image, Registry};
use futures::{StreamExt as _, stream::FuturesUnordered};

pub(crate) use self::{
    deadline::Deadline, docker::DockerConfig, needs::OwnAuthority, obstacle::Obstacle,
};
use self::{
    logins::Logins,
    repository::{RepositoryReader, Turns},
};
use crate::facts::{Advice, Finding, ImageUse, Question, RepositoryFacts};

pub(crate) struct Registries {
    pub client: Registry,
    pub authority: Option<OwnAuthority>,
    pub docker: DockerConfig,
    /// Whether to read images on Docker Hub, which counts each of them as a pull.
    pub may_use_pulls: bool,
    pub deadline: Deadline,
}

/// What the registries have said.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    repositories: BTreeMap<String, RepositoryFacts>,
    pub obstacles: BTreeSet<Obstacle>,
}

impl Registries {
    /// Reads each repository once. `show_progress` gets how many are done, and how many there are.
    pub(crate) async fn read(
        &self,
        cluster: &Cluster,
        uses: &[ImageUse],
        mut show_progress: impl FnMut(usize, usize),
    ) -> Answers {
        let logins = &Logins::new(cluster, &self.docker, uses);
        let mut by_repository = BTreeMap::<_, Vec<_>>::new();
        for used in uses {
            if let Some(question) = &used.question {
                by_repository.entry(repository_name(question)).or_default().push(used);
            }
        }

        let total = by_repository.len();
        let mut by_registry = BTreeMap::<_, Vec<_>>::new();
        for (name, uses) in by_repository {
            let Ok(image) = Image::parse(&name) else { continue };
            let readers = by_registry.entry(image.registry().to_owned()).or_default();
            readers.push((name, RepositoryReader::new(&self.client, logins, image, uses)));
        }

        let turns: Vec<_> = by_registry.keys().map(|_| Turns::default()).collect();
        let deadline = self.deadline;
        let mut results = FuturesUnordered::new();
        for ((registry, readers), turns) in by_registry.into_iter().zip(&turns) {
            let reads_images = self.may_use_pulls || registry != "docker.io";
            for (name, reader) in readers {
                results
                    .push(async move { (name, reader.read(turns, deadline, reads_images).await) });
            }
        }

        let mut answers = Answers::default();
        show_progress(0, total);
        while let Some((name, (facts, obstacles))) = results.next().await {
            answers.repositories.insert(name, facts);
            answers.obstacles.extend(obstacles);
            show_progress(answers.repositories.len(), total);
        }
        answers
    }
}

impl Answers {
    pub(crate) fn finding(&self, used: &ImageUse, now: jiff::Timestamp) -> Finding {
        match used.question.as_ref().zip(self.facts(used)) {
            Some((question, facts)) => question.answer(facts, &used.pod_digests, now),
            None => Finding::unknown("this is not a valid image reference"),
        }
    }

    pub(crate) fn advice(&self, used: &ImageUse, now: jiff::Timestamp) -> Advice {
        used.advise(self.facts(used).unwrap_or(&RepositoryFacts::default()), now)
    }

    fn facts(&self, used: &ImageUse) -> Option<&RepositoryFacts> {
        self.repositories.get(&repository_name(used.question.as_ref()?))
    }
}

/// The same name for all spellings, such as `redis` and `docker.io/library/redis`.
fn repository_name(question: &Question) -> String {
    let repository = question.image.repository();
    format!("{}/{}", repository.host(), repository.path())
}
