//! What it costs to follow fixed tags, and how quickly a push arrives.

use std::{
    sync::OnceLock,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use belay_testkit::{
    fault::{FaultPlan, Relay},
    process::free_port,
    wait,
};
use serde_json::json;

use super::{
    counts::{resident, writes},
    once,
    scene::{Scene, Size, TIMEOUT, has_tag, repo},
};

const TARGETS: usize = 1_000;
const TAGS: u32 = 200;
/// The tag that the scene's workloads name. Here it is pushed again.
const TAG: &str = "1.0.0";
const INTERVAL: Duration = Duration::from_mins(1);
const POLLS: u32 = 3;

struct Costs {
    memory: f64,
    requests: f64,
    writes: f64,
    slowest: Duration,
}

fn costs() -> Result<&'static Costs> {
    static COSTS: OnceLock<Result<Costs, String>> = OnceLock::new();
    once(&COSTS, measure())
}

pub fn digests_memory() -> Result<Vec<f64>> {
    Ok(vec![costs()?.memory])
}

pub fn digests_requests() -> Result<Vec<f64>> {
    Ok(vec![costs()?.requests])
}

pub fn digests_writes() -> Result<Vec<f64>> {
    Ok(vec![costs()?.writes])
}

pub fn push_to_patched() -> Result<Vec<Duration>> {
    Ok(vec![costs()?.slowest])
}

async fn measure() -> Result<Costs> {
    let repositories = usize::try_from(TAGS)?;
    let mut scene =
        Scene::start(Size { targets: TARGETS, repositories, options: Vec::new(), bake: 1 }).await?;
    let host = scene.registry.host().to_owned();
    let plan = FaultPlan::new();
    let relay = Relay::start(&plan, &host).await?;
    let secret = tempfile::NamedTempFile::new()?;
    let address = format!("127.0.0.1:{}", free_port()?);
    std::fs::write(&secret, "secret")?;
    scene.size.options = vec![
        format!("--allow-host={}", relay.url()),
        format!("--registry-mirror={host}={}", relay.host()),
        format!("--webhook-bind={address}"),
        format!("--webhook-secret-file={}", secret.path().display()),
        format!("--poll-interval={}s", INTERVAL.as_secs()),
        "--max-concurrent-rollouts=100".to_owned(),
    ];

    // All tags share a digest, so that one wait covers every target.
    let mut digest = String::new();
    for number in 0..repositories {
        digest = scene.registry.push_version(&repo(number), TAG, "first").await?;
    }
    for number in 0..TARGETS {
        let source = format!("oci://{host}/{}:{TAG}", repo(number % repositories));
        scene.annotate_target(number, &json!({ "belay.dev/repo": source })).await?;
    }
    let pinned = format!("{TAG}@{}", &digest[.."sha256:".len() + 12]);

    // The first start pins the targets, and its peak is not what they need at rest.
    let first = scene.operator().await?;
    scene.settled_at(&pinned).await?;
    drop(first);
    let (operator, _) = scene.operator().await?;
    scene.settled_at(&pinned).await?;

    let mut polls = tokio::time::interval(INTERVAL);
    polls.tick().await;
    polls.tick().await;
    let before = plan.look(<[_]>::len);
    let written = writes(&scene.client).await?;
    for _ in 0..POLLS {
        polls.tick().await;
    }

    let calls: Vec<_> =
        plan.look(|all| all[before..].iter().map(|call| call.id.to_string()).collect());
    let other = calls.iter().find(|call| !call.contains("HEAD") || call.contains("sha256"));
    ensure!(other.is_none(), "a request at rest that is no poll: {other:?}");
    // The window may cut a poll in two.
    let requests =
        (f64::from(u32::try_from(calls.len())?) / f64::from(TAGS * POLLS) * 4.0).round() / 4.0;
    let memory = resident(operator.id())?;
    let writes = writes(&scene.client).await? - written;

    let http = reqwest::Client::new();
    let mut slowest = Duration::ZERO;
    for number in 0..10 {
        let repo = repo(number);
        let begun = Instant::now();
        let digest = scene.registry.push_version(&repo, TAG, "second").await?;
        let url = format!("http://{address}/registry/secret?repository={host}/{repo}");
        http.post(url).send().await?.error_for_status()?;
        wait::until("the new digest", TIMEOUT, || async {
            let deployment = scene.deployments(number).get(&format!("web-{number}")).await?;
            ensure!(has_tag(&deployment, &format!("{TAG}@{digest}")), "another one");
            Ok(())
        })
        .await?;
        slowest = slowest.max(begun.elapsed());
    }
    Ok(Costs { memory, requests, writes, slowest })
}
