//! Benchmarks of `kubectl release outdated`, against a distant registry with a password.

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use belay_components::Binary;
use belay_testkit::{
    Cluster,
    cluster::Options,
    objects::Workload,
    registry::{Front, Load, Overload, Registry},
    wait,
};
use http::StatusCode;
use k8s_openapi::api::apps::v1::Deployment;
use kube::{Api, api::PostParams};
use serde_json::json;
use tempfile::TempDir;

use super::{
    meter::{Job, Usage},
    programs::Programs,
};

const WORKLOADS_PER_REPOSITORY: usize = 5;
const LATENCY: Duration = Duration::from_millis(100);

/// The time of `outdated -A`, relative to one `crane ls` for each of 100 repositories.
pub fn time_against_crane() -> Result<Vec<f64>> {
    wait::block_on(async {
        let bed = Bed::start(100).await?;
        let usage = bed.run_outdated().await?;

        let begun = Instant::now();
        for number in 0..bed.repositories {
            // The registry that is downloaded is a link to crane.
            let crane = bed.cluster.tool(Binary::Registry)?.env("DOCKER_CONFIG", bed.folder.path());
            crane.args(["ls", &bed.repository(number)]).ok().await?;
        }
        Ok(vec![usage.wall.div_duration_f64(begun.elapsed())])
    })?
}

pub fn peak_memory(repositories: usize) -> Result<Vec<f64>> {
    let (usage, _) = scan(repositories, None)?;
    Ok(vec![u32::try_from(usage.peak)?.into()])
}

pub fn cpu(repositories: usize) -> Result<Vec<Duration>> {
    let (usage, _) = scan(repositories, None)?;
    Ok(vec![usage.cpu])
}

/// The CPU time for 100 repositories, relative to that for 10.
pub fn cpu_growth() -> Result<Vec<f64>> {
    let (many, _) = scan(100, None)?;
    let (few, _) = scan(10, None)?;
    Ok(vec![many.cpu.div_duration_f64(few.cpu)])
}

pub fn requests(repositories: usize) -> Result<Vec<f64>> {
    let (_, load) = scan(repositories, None)?;
    Ok(vec![load.requests.into()])
}

pub fn round_trips(repositories: usize) -> Result<Vec<f64>> {
    let (_, load) = scan(repositories, None)?;
    Ok(vec![load.round_trips.into()])
}

/// The time for 100 repositories, if the registry answers 429 beyond 20 requests at once.
pub fn time_when_crowded() -> Result<Vec<Duration>> {
    let (usage, _) = scan(100, Some(20))?;
    Ok(vec![usage.wall])
}

fn scan(repositories: usize, limit: Option<usize>) -> Result<(Usage, Load)> {
    wait::block_on(async {
        let bed = Bed::start(repositories).await?;
        if let Some(limit) = limit {
            bed.front.limit(limit, Overload::Status(StatusCode::TOO_MANY_REQUESTS));
        }
        Ok((bed.run_outdated().await?, bed.front.load()))
    })?
}

struct Bed {
    repositories: usize,
    cluster: Cluster,
    front: Front,
    /// It holds Docker's configuration, and the output.
    folder: TempDir,
    _registry: Registry,
}

impl Bed {
    async fn start(repositories: usize) -> Result<Self> {
        let cluster = Cluster::start(Options::server_alone()).await?;
        let registry = Registry::start(&cluster).await?;
        for tag in ["1.0.0", "1.1.0", "2.0.0"] {
            let image = registry.push("acme/web", tag).await?;
            registry.push_index("acme/web", tag, (&image, "amd64"), tag).await?;
        }
        // The front serves that one repository under every name.
        let front = registry.front("acme/web", Some(("bench", "secret")))?;
        front.slow_down(LATENCY);

        let folder = TempDir::new()?;
        let logins =
            json!({ "auths": { front.host(): { "username": "bench", "password": "secret" } } });
        fs::write(folder.path().join("config.json"), logins.to_string())?;
        let bed = Self { repositories, cluster, front, folder, _registry: registry };

        let api: Api<Deployment> =
            Api::namespaced(bed.cluster.admin()?, &bed.cluster.namespace("bench").await?);
        for number in 0..repositories * WORKLOADS_PER_REPOSITORY {
            let image = format!("{}:1.0.0", bed.repository(number % repositories));
            let workload = Workload::deployment(&format!("web-{number}")).image("app", &image);
            api.create(&PostParams::default(), &serde_json::from_value(workload.json().clone())?)
                .await?;
        }
        Ok(bed)
    }

    fn repository(&self, number: usize) -> String {
        format!("{}/acme/web-{number}", self.front.host())
    }

    /// Fails unless every row is right, and each repository was listed once.
    async fn run_outdated(&self) -> Result<Usage> {
        let programs = Programs::find()?;
        let workloads = self.repositories * WORKLOADS_PER_REPOSITORY;
        let output = self.folder.path().join("output");
        let job = Job::new(
            &programs.path("meter")?,
            &programs.path("kubectl-release")?,
            Path::new("/dev/null"),
            &output,
        )
        .args(["outdated", "-A", "-o=custom-columns=NEWEST:.newest"])
        .env("KUBECONFIG", self.cluster.admin_kubeconfig())
        .env("DOCKER_CONFIG", self.folder.path())
        .env("BELAY_ALLOW_HOST", format!("http://{}", self.front.host()))
        .expecting(format!("NEWEST\n{}", "2.0.0\n".repeat(workloads)));

        let usage = tokio::task::spawn_blocking(move || job.run()).await??;
        ensure!(
            self.front.pages() == self.repositories,
            "it asked for {} lists",
            self.front.pages()
        );
        Ok(usage)
    }
}
