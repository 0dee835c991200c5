//! Asks the registries about a cluster's images, with the operator's client and the user's logins.

mod docker;
mod logins;
mod repository;

use std::collections::{BTreeMap, BTreeSet};

use belay_registry::{Image, Registry};
use futures::{StreamExt as _, stream};

pub use self::docker::DockerConfig;
use self::{logins::Logins, repository::RepositoryReader};
use crate::{
    connect::Cluster,
    facts::outdated::{Finding, ImageUse, Question, RepositoryFacts},
};

/// How many repositories of one registry are read at a time. Each registry has its own limit, so
/// that one which hangs does not delay the others.
const CONCURRENT_REPOSITORIES: usize = 32;

pub struct Registries {
    pub client: Registry,
    pub docker: DockerConfig,
    /// Whether to read images on Docker Hub, which counts each of them as a pull.
    pub may_use_pulls: bool,
}

/// What the registries have said.
#[derive(Debug, Default)]
pub struct Answers {
    repositories: BTreeMap<String, RepositoryFacts>,
    pub obstacles: Obstacles,
}

/// The failures that the user can do something about.
#[derive(Debug, Default)]
pub struct Obstacles {
    /// The hosts that need `--allow-host`.
    pub refused_hosts: BTreeSet<String>,
    /// The registries that have accepted no credential.
    pub denying_registries: BTreeSet<String>,
    /// Why further credentials for those could not be read.
    pub login_problems: BTreeSet<String>,
}

impl Registries {
    /// Reads each repository once. `show_progress` gets how many are done, and how many there are.
    pub async fn read(
        self,
        cluster: &Cluster,
        uses: &[ImageUse],
        mut show_progress: impl FnMut(usize, usize),
    ) -> Answers {
        let logins = &Logins::new(cluster, self.docker, uses);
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
            let reads = by_registry.entry(image.registry().to_owned()).or_default();
            let reads_images = self.may_use_pulls || image.registry() != "docker.io";
            let reader = RepositoryReader::new(&self.client, logins, image, uses);
            reads.push(async move { (name, Box::pin(reader.read(reads_images)).await) });
        }

        let mut results = stream::SelectAll::new();
        for reads in by_registry.into_values() {
            results.push(stream::iter(reads).buffer_unordered(CONCURRENT_REPOSITORIES));
        }
        let mut answers = Answers::default();
        show_progress(0, total);
        while let Some((name, (facts, obstacles))) = results.next().await {
            answers.repositories.insert(name, facts);
            answers.obstacles.refused_hosts.extend(obstacles.refused_hosts);
            answers.obstacles.denying_registries.extend(obstacles.denying_registries);
            answers.obstacles.login_problems.extend(obstacles.login_problems);
            show_progress(answers.repositories.len(), total);
        }
        answers
    }
}

impl Answers {
    pub fn finding(&self, used: &ImageUse, now: jiff::Timestamp) -> Finding {
        if let Some(question) = &used.question
            && let Some(facts) = self.repositories.get(&repository_name(question))
        {
            return question.answer(facts, &used.pod_digests, now);
        }
        Finding::unknown("this is not a valid image reference")
    }
}

/// The same name for all spellings, such as `redis` and `docker.io/library/redis`.
fn repository_name(question: &Question) -> String {
    let repository = question.image.repository();
    format!("{}/{}", repository.host(), repository.path())
}
