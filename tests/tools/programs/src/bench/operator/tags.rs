//! What it costs to follow large image repositories.

use std::time::{Duration, Instant};

use anyhow::Result;
use belay_testkit::wait;
use serde_json::json;

use super::{
    counts::peak_resident,
    scene::{Scene, Size, TIMEOUT},
};

const REPOSITORIES: usize = 100;
const TAGS: usize = 20_000;

/// The peak resident memory over two polls of a registry with a password, minus that of a restarted
/// operator whose targets follow GitHub.
pub fn tags_memory() -> Result<Vec<f64>> {
    Ok(vec![wait::block_on(measure())??])
}

async fn measure() -> Result<f64> {
    let size =
        Size { targets: REPOSITORIES, repositories: REPOSITORIES, options: Vec::new(), bake: 1 };
    let mut scene = Scene::start(size).await?;
    // The first start adopts the targets, and that peak would hide the cost of the tags.
    let mut without = 0.0;
    for _ in 0..2 {
        let (operator, _) = scene.operator().await?;
        scene.settled_at("1.0.0").await?;
        without = peak_resident(operator.id())?;
    }

    // All other tags are lower than 1.0.0, so the targets stay at rest.
    let lower = (1..TAGS).map(|number| format!("0.{}.{}", number / 100, number % 100));
    scene.registry.push_tags("large", lower.chain(["1.0.0".to_owned()])).await?;
    let front = scene.registry.front("large", Some(("bench", "secret"))).await?;
    let credentials = tempfile::NamedTempFile::new()?;
    let login = json!({ "username": "bench", "password": "secret" });
    std::fs::write(&credentials, json!({ "auths": { front.host(): login } }).to_string())?;

    scene.size.options = vec![
        format!("--allow-host=http://{}", front.host()),
        format!("--registry-mirror={}={}", scene.registry.host(), front.host()),
        format!("--registry-credentials-file={}", credentials.path().display()),
        format!("--registry-credentials-for=*={}", front.host()),
        "--poll-interval=10s".to_owned(),
    ];
    for number in 0..REPOSITORIES {
        let repo = format!("oci://{}/acme/web-{number}", scene.registry.host());
        let annotations = json!({ "belay.dev/repo": repo, "belay.dev/range": ">=0.1" });
        scene.annotate_target(number, &annotations).await?;
    }

    let (operator, _) = scene.operator().await?;
    let pages = 2 * REPOSITORIES * (TAGS / 1_000 + 1);
    wait::until("two polls of every repository", TIMEOUT, || async {
        let served = front.pages();
        if served >= pages { Ok(()) } else { Err(format!("{served} of {pages} pages")) }
    })
    .await?;
    scene.settled_at("1.0.0").await?;
    Ok(peak_resident(operator.id())? - without)
}

/// The time from the first page of 3,000 throttled tags to the last.
pub fn throttled_list() -> Result<Vec<Duration>> {
    Ok(vec![wait::block_on(measure_throttled())??])
}

async fn measure_throttled() -> Result<Duration> {
    let size = Size { targets: 1, repositories: 1, options: Vec::new(), bake: 1 };
    let mut scene = Scene::start(size).await?;
    let lower = (1..3_000).map(|number| format!("0.1.{number}"));
    scene.registry.push_tags("large", lower.chain(["1.0.0".to_owned()])).await?;
    let front = scene.registry.front("large", None).await?;
    front.throttle();

    scene.size.options = vec![
        format!("--allow-host=http://{}", front.host()),
        format!("--registry-mirror={}={}", scene.registry.host(), front.host()),
        "--poll-interval=1h".to_owned(),
    ];
    let repo = format!("oci://{}/acme/web-0", scene.registry.host());
    scene
        .annotate_target(0, &json!({ "belay.dev/repo": repo, "belay.dev/range": ">=0.1" }))
        .await?;

    let _operator = scene.spawn_operator()?;
    let served = async |pages: usize| {
        wait::until(&format!("{pages} pages"), TIMEOUT, || async {
            let served = front.pages();
            if served >= pages { Ok(Instant::now()) } else { Err(served.to_string()) }
        })
        .await
    };
    let first = served(1).await?;
    // The pages overlap by one tag.
    let last = served(31).await?;
    scene.settled_at("1.0.0").await?;
    Ok(last - first)
}
