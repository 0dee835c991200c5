//! Hostile annotations on the real API server. The operator names the wrong keys of each bad set,
//! never calls a good one invalid, and rolls a neighbour meanwhile. The engine's tests have the
//! values.

use anyhow::{Context as _, Result, ensure};
use belay_operator::admin::Inspect as _;
use belay_suite::operator::{Bed, Running, Wiring};
use belay_testkit::objects::Workload;
use kube::api::{DeleteParams, ListParams};
use serde_json::json;

use crate::{neighbours::Neighbours, panics, targets::Targets};

/// The API server's limit on the total size of an object's annotations, keys included.
const MAX_ANNOTATION_BYTES: usize = 256 * 1024;
/// A set needs 9 to 13 reconciles, including its share of those for the neighbour. An operator that
/// reconciles in a loop needs hundreds.
const RECONCILES_PER_SET: usize = 25;
/// The API server accepts all of these. `HOST` stands for the test bed's registry.
const ODD_IMAGES: [&str; 10] = [
    "HOST/UPPER/Case:1",
    "no such thing",
    "{{ .Values.image }}",
    "HOST/web:",
    "HOST/web@sha256:zz",
    "🐳",
    "HOST/../../etc/passwd",
    "HOST/web:\u{0}1",
    "HOST/-:-",
    "https://HOST/web:1",
];

/// Each set's target, its workload, and the keys that the operator must name.
fn sets(bed: &Bed) -> Vec<(String, Workload, Vec<&'static str>)> {
    let own = bed.image("1.0.0");
    let set_with = |image: &str, name: &str, annotations: &[(&str, &str)]| {
        let workload = Workload::deployment(name).replicas(0).image("app", image);
        let all = [("repo", "acme/web")].iter().chain(annotations);
        all.fold(workload, |workload, (key, value)| {
            workload.annotation(&format!("belay.dev/{key}"), value)
        })
    };
    let set = |name: &str, annotations: &[(&str, &str)], bad: &[&'static str]| {
        (name.to_owned(), set_with(&own, name, annotations), bad.to_vec())
    };
    let junk = "\u{0}\u{1b}[31m\u{202e}💥\r\n{{ x }}";
    let long = "9".repeat(200_000);
    let many = ["repo", "image", "container", "range", "bake", "mode", "hold", "group", "before"];
    let unknown = ["tag-patern", "Repo", "blocked"];
    let mut sets = vec![
        set("unknown", &unknown.map(|key| (key, junk)), &unknown),
        set("extreme", &[("bake", "9999999h"), ("min-age", "9999999h9999999m9999999s")], &[]),
        set("absent", &[("repo", "acme/nothing-here"), ("hold", &long[..128])], &[]),
        set("long", &[("deadline", &long)], &["deadline"]),
        set("many", &many.map(|key| (key, junk)), &many),
        set("nameless", &[("target", junk)], &["target"]),
        set("unpermitted", &[("image-check", "skip")], &["image-check"]),
    ];
    let longest = format!("t{}", "-a".repeat(122));
    sets.push((longest.clone(), set_with(&own, "renamed", &[("target", &longest)]), Vec::new()));
    // Not even Kubernetes' own annotations fit.
    let (name, full, bad) = set("full", &[], &[]);
    let fill = "x".repeat(MAX_ANNOTATION_BYTES - "belay.dev/repoacme/webfill".len());
    sets.push((name, full.annotation("fill", &fill), bad));
    for (number, image) in
        ODD_IMAGES.into_iter().chain([&*format!("HOST/{}", &long[..2_000])]).enumerate()
    {
        let image = &image.replace("HOST", bed.world.registry.host());
        let name = format!("odd-{number}");
        let workload = set_with(image, &name, &[]).spec("paused", json!(true));
        sets.push((name, workload, Vec::new()));
    }
    sets
}

#[tokio::test]
async fn exhaustive_every_bad_set_of_annotations_is_named_and_no_good_one() -> Result<()> {
    panics::watch();
    // A shared controller manager would work on these huge Deployments while other tests wait.
    let bed = Bed::apart("sets").await?;
    bed.release("v1.0.0").await?;
    let targets = Targets::watch(&bed);
    let sets = sets(&bed);
    let mut neighbours = Neighbours::new(&bed, 1).await?;
    let wiring = Wiring::default();
    let metrics = wiring.metrics.clone();
    let operator = Running::start(&bed, wiring)?;
    neighbours.ready(&targets).await?;
    let unfollowed = Workload::deployment("unfollowed").replicas(0).image("app", "web:1");
    bed.create(&unfollowed.annotation("belay.dev/bake", "soon"), "helm").await?;
    for (_, workload, _) in &sets {
        bed.create(workload, "helm").await?;
    }
    neighbours.roll(&bed, &targets).await?;
    for (name, _, bad) in &sets {
        // An unknown annotation stops only updates, so it may be named after the first status.
        let has_spoken = || {
            let told = targets.of(name).filter(|told| !told.status.conditions.is_empty());
            told.filter(|told| bad.is_empty() || told.invalid.is_some())
        };
        let told = bed.wait(name, || async { has_spoken().context("nothing is said") }).await?;
        let message = format!("; {}", told.invalid.clone().unwrap_or_default());
        let named = message.split("; belay.dev/").skip(1).filter_map(|rest| rest.split_once(": "));
        let named: Vec<_> = named.map(|(key, _)| key).collect();
        let is_right = named.len() == bad.len() && bad.iter().all(|key| named.contains(key));
        ensure!(is_right && told.invalid.is_none() == bad.is_empty(), "{name}: {told:?}");
    }
    ensure!(targets.of("unfollowed").is_none(), "a workload without a repository is followed");

    bed.deployments()
        .delete_collection(&DeleteParams::background(), &ListParams::default())
        .await?;
    for (name, ..) in &sets {
        bed.wait(&format!("{name} to be forgotten"), || async {
            let known = (targets.of(name), operator.handle.debug_page(&bed.namespace, name));
            ensure!(matches!(known, (None, None)), "{known:?}");
            Ok(())
        })
        .await?;
    }
    let text = metrics.encode();
    let counts = text.lines().filter(|line| line.starts_with("belay_reconcile_total{"));
    let passes: usize =
        counts.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok()).sum();
    ensure!(
        (sets.len()..=sets.len() * RECONCILES_PER_SET).contains(&passes),
        "{passes} reconciles"
    );
    operator.handle.check_ready().map_err(anyhow::Error::msg)?;
    operator.stop().await?;
    panics::none()
}
