//! Latencies of updates and rollbacks.

use std::{
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use anyhow::Result;
use belay_testkit::{
    github::{Event, NewRelease, ReleaseAction},
    process::free_port,
    wait,
};

use super::scene::{self, Scene, Size};
use crate::bench::programs::Programs;

const MANY: usize = 50;

pub(super) fn size(targets: usize, options: &[&str]) -> Size {
    let options = options.iter().map(|&option| option.to_owned()).collect();
    Size { targets, repositories: targets, options, bake: 1 }
}

/// The time from the publication of a release to the patched Deployment, with the default poll
/// interval. It is the slowest of ten repositories, whose polls are spread over the interval.
pub fn publish_to_patched() -> Result<Vec<Duration>> {
    wait::block_on(async {
        let scene = Scene::start(size(10, &[])).await?;
        let (operator, _) = scene.operator().await?;
        scene.healthy("v1.0.0").await?;
        scene.push("v1.1.0").await?;

        let begun = Instant::now();
        scene.publish("v1.1.0")?;
        let patched: Mutex<Vec<Option<Duration>>> = Mutex::new(vec![None; 10]);
        wait::until("all to be patched", Duration::from_mins(5), || async {
            let all = scene.all().await.map_err(|error| format!("{error:#}"))?;
            let mut patched = patched.lock().unwrap_or_else(PoisonError::into_inner);
            for (deployment, took) in all.iter().zip(patched.iter_mut()) {
                if took.is_none() && scene::has_tag(deployment, "1.1.0") {
                    *took = Some(begun.elapsed());
                }
            }
            let left = patched.iter().filter(|took| took.is_none()).count();
            if left == 0 { Ok(()) } else { Err(format!("{left} are not")) }
        })
        .await?;

        let patched = patched.into_inner().unwrap_or_else(PoisonError::into_inner);
        drop(operator);
        // The goal applies to the slowest, not to the median.
        Ok(patched.into_iter().flatten().max().into_iter().collect())
    })?
}

/// Like `publish_to_patched`, with GitHub's webhook.
pub fn webhook_to_patched() -> Result<Vec<Duration>> {
    wait::block_on(async {
        let secret = tempfile::NamedTempFile::new()?;
        let address = format!("127.0.0.1:{}", free_port()?);
        let options =
            ["--webhook-bind", &address, "--webhook-secret-file", &secret.path().to_string_lossy()];
        let scene = Scene::start(size(10, &options)).await?;
        std::fs::write(&secret, scene.github.webhook_secret())?;
        let _operator = scene.operator().await?;
        scene.healthy("v1.0.0").await?;

        let mut slowest = Duration::ZERO;
        for number in 0..10 {
            let repo = format!("acme/web-{number}");
            let version = format!("1.1.{number}");
            let tag = format!("v{version}");
            scene.push(&version).await?;

            let begun = Instant::now();
            scene.github.publish(&repo, NewRelease::new(&tag))?;
            let event = Event::Release { repo, tag, action: ReleaseAction::Published };
            scene.github.deliver(&format!("http://{address}"), &event).await?;
            slowest = slowest.max(scene.runs(&version).await? - begun);
        }
        Ok(vec![slowest])
    })?
}

/// The time from the start of `kubectl release deploy --yes` to the patched Deployment, for the
/// slowest of ten targets.
pub fn deploy_to_patched() -> Result<Vec<Duration>> {
    wait::block_on(async {
        let scene = Scene::start(size(10, &[])).await?;
        let _operator = scene.operator().await?;
        scene.healthy("v1.0.0").await?;

        let mut slowest = Duration::ZERO;
        for number in 0..10 {
            let tag = format!("1.1.{number}");
            scene.push(&tag).await?;
            let mut deploy =
                tokio::process::Command::new(Programs::find()?.path("kubectl-release")?);
            deploy.args([
                "deploy",
                &format!("web-{number}"),
                &tag,
                "--yes",
                "-n",
                &scene.namespaces[0],
            ]);
            deploy.env("KUBECONFIG", scene.cluster.admin_kubeconfig());

            let begun = Instant::now();
            let ended = deploy.output().await?;
            anyhow::ensure!(ended.status.success(), "{ended:?}");
            slowest = slowest.max(scene.runs(&tag).await? - begun);
        }
        Ok(vec![slowest])
    })?
}

/// The time from applying an image that cannot be pulled until the old image is back, with default
/// settings.
pub fn pull_error_to_reverted() -> Result<Vec<Duration>> {
    wait::block_on(async {
        let scene = Scene::start(size(1, &["--poll-interval", "5s"])).await?;
        let (operator, _) = scene.operator().await?;
        scene.healthy("v1.0.0").await?;

        scene.release("v1.1.0+no-pull").await?;
        let bad = scene.runs("1.1.0_no-pull").await?;
        let back = scene.runs("1.0.0").await?;
        drop(operator);
        Ok(vec![back.duration_since(bad)])
    })?
}

/// The time that fifty targets take to update at once, relative to the time that one takes.
pub fn fifty_at_once() -> Result<Vec<f64>> {
    let many = roll(MANY)?;
    let single = roll(1)?;
    Ok(vec![many.div_duration_f64(single)])
}

/// The time from the publication until all targets are healthy. It includes the wait for a poll.
fn roll(targets: usize) -> Result<Duration> {
    wait::block_on(async {
        let limit = MANY.to_string();
        let options = ["--poll-interval", "60s", "--max-concurrent-rollouts", &limit];
        let scene = Scene::start(size(targets, &options)).await?;
        let (operator, _) = scene.operator().await?;
        scene.healthy("v1.0.0").await?;
        scene.push("v1.1.0").await?;

        let begun = Instant::now();
        scene.publish("v1.1.0")?;
        let healthy = scene.healthy("v1.1.0").await?;
        drop(operator);
        Ok(healthy.duration_since(begun))
    })?
}
