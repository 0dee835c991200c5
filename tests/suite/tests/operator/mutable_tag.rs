//! Targets that follow the digest of a tag in a real registry, and a pipeline that waits for its
//! push.

use anyhow::{Result, ensure};
use belay_suite::operator::{Bed, Running, Wiring, condition};
use belay_testkit::objects::Workload;

use crate::{
    notifications::Webhook,
    pipelines::{plugin, shows},
    support::{release, wait_for_activation},
};

fn following(name: &str, image: &str) -> Workload {
    Workload::deployment(name)
        .replicas(1)
        .image("app", image)
        .annotation("belay.dev/repo", &format!("oci://{image}"))
        .annotation("belay.dev/fail-fast", "true")
        .annotation("belay.dev/bake", "1s")
}

#[tokio::test]
async fn a_pipeline_learns_what_became_of_its_push_and_a_person_goes_back_by_label() -> Result<()> {
    let bed = Bed::new("mutable").await?;
    let (first, first_name) = bed.push_main("build-1").await?;
    bed.create(&following("web", &bed.image("main")), "helm").await?;
    let webhook = Webhook::start()?;
    let operator = Running::start(&bed, webhook.wiring()?)?;
    bed.wait_for_healthy("web", &first_name).await?;
    let push = async |version| {
        let (digest, name) = bed.push_main(version).await?;
        let words = format!("status web --until ready --for {digest} --timeout 1m");
        anyhow::Ok((plugin(&bed, &words).await, digest, name))
    };

    let (shown, second, second_name) = push("build-2").await?;
    let status = release(&bed, "web", &second_name).await?.status.unwrap_or_default();
    let healthy = condition(&status.conditions, "Healthy");
    ensure!(healthy.is_some_and(|healthy| healthy.status == "True"), "{shown}");
    assert_eq!(bed.live("web").await?, bed.image(&format!("main@{second}")));
    let (shown, third, _) = push("build-3-crash-loop").await?;
    ensure!(shown.contains(&third) && shown.contains("failed"), "{shown}");
    wait_for_activation(&bed, "web", &second_name, 2).await?;
    let event = webhook.heard(&bed, "rollback.succeeded").await?;
    assert_eq!([&event["to"], &event["toLabel"]], [&second_name, "build-2"]);

    let late = plugin(&bed, &format!("status web --until ready --for {first} --timeout 1m")).await;
    ensure!(late.contains("was replaced by main@"), "{late}");

    shows(&bed, "status web", "build-2").await?;
    shows(&bed, "history web", "build-1").await?;
    let shown = plugin(&bed, "rollback web --to build-1 --reason test --yes").await;
    ensure!(shown.contains("(build-1), which last ran for"), "{shown}");
    bed.wait_for_image("web", &bed.image(&format!("main@{first}"))).await?;
    operator.stop().await
}

#[tokio::test]
async fn an_image_is_the_manifests_that_a_node_can_pull() -> Result<()> {
    let bed = Bed::new("indexes").await?;
    let registry = &bed.world.registry;
    let path = format!("{}/web", bed.namespace);
    let index = async |image: &str, build: &str| {
        registry.push_index(&path, "main", (image, "amd64"), build).await
    };
    let arrives = async |digest: &str| {
        let words = format!("status web --until ready --for {digest} --timeout 1m");
        let shown = plugin(&bed, &words).await;
        // A wait that succeeds prints only progress lines, which start with the time.
        let is_progress = |line: &str| line.starts_with(|first: char| first.is_ascii_digit());
        ensure!(!shown.is_empty() && shown.lines().all(is_progress), "{shown}");
        bed.live("web").await
    };
    let (_, first) = bed.push_main("indexes-1").await?;
    bed.create(&following("web", &bed.image("main")), "helm").await?;
    let mut wiring = Wiring::default();
    wiring.settings.timings.image_recheck_interval = Some(belay_api::Duration::from_secs(2));
    let operator = Running::start(&bed, wiring)?;
    bed.wait_for_healthy("web", &first).await?;

    let image = registry.push(&path, "two").await?;
    let built = index(&image, "1").await?;
    let live = arrives(&built).await?;
    let rebuilt = index(&image, "2").await?;
    assert_eq!(arrives(&rebuilt).await?, live);
    // The tag stays where it is, because the operator takes whichever index it finds there.
    registry.delete(&path, &built).await?;
    bed.wait_for_image("web", &bed.image(&format!("main@{rebuilt}"))).await?;

    let image = registry.push(&path, "three").await?;
    operator.stop().await?;
    index(&image, "3").await?;
    registry.delete(&path, &image).await?;
    let operator = bed.operator()?;
    shows(&bed, "why web", "lacks its manifest").await?;
    assert_eq!(bed.live("web").await?, bed.image(&format!("main@{rebuilt}")));
    operator.stop().await
}

mod exhaustive {
    use std::time::{Duration, Instant};

    use belay_api::target::Gate;
    use belay_operator::admin::Hint;
    use belay_testkit::fault::{FaultPlan, Relay};
    use serde_json::json;

    use super::*;
    use crate::support::{gated, wait_for_target};

    #[tokio::test]
    async fn targets_share_one_head_for_each_tag_and_a_flood_of_hints_is_one_poll() -> Result<()> {
        let bed = Bed::new("mutablecost").await?;
        let plan = FaultPlan::new();
        let registry = &bed.world.registry;
        let relay = Relay::start(&plan, registry.host()).await?;
        let path = format!("{}/web", bed.namespace);
        let image = |tag: &str| format!("{}/{path}:{tag}", relay.host());
        let (_, name) = bed.push_main("full").await?;
        let slim = registry.push_version(&path, "main-slim", "slim").await?;
        for (target, tag) in [("a", "main"), ("b", "main"), ("c", "main"), ("slim", "main-slim")] {
            bed.create(&following(target, &image(tag)), "helm").await?;
        }
        let registries = vec![relay.url()];
        let interval = Duration::from_hours(1);
        let operator = Running::start(&bed, Wiring { registries, interval, ..Wiring::default() })?;
        for target in ["a", "b", "c"] {
            bed.wait_for_healthy(target, &name).await?;
        }
        bed.wait_for_healthy("slim", &format!("main-slim@{}", &slim[..19])).await?;
        assert_eq!(bed.live("slim").await?, image(&format!("main-slim@{slim}")));

        let before = plan.look(<[_]>::len);
        let begun = Instant::now();
        let calls = || {
            plan.look(|all| {
                all[before..].iter().map(|call| call.id.to_string()).collect::<Vec<_>>()
            })
        };
        // Tagging the same digest again does not count as a push.
        bed.push_main("full").await?;
        bed.wait("two polls", || async {
            (0..100).for_each(|_| operator.handle.hint(&Hint::Registry(None)));
            ensure!(calls().len() >= 4, "{:?}", calls());
            Ok(())
        })
        .await?;
        let is_head = |call: &String| call.contains("HEAD") && call.contains("/manifests/main");
        ensure!(calls().len() == 4 && calls().iter().all(is_head), "{:?}", calls());
        assert!(begun.elapsed() >= Duration::from_secs(4));

        let (_, name) = bed.push_main("next").await?;
        let repository = format!("{}/{path}", relay.host()).parse()?;
        operator.handle.hint(&Hint::Registry(Some(repository)));
        bed.wait_for_healthy("a", &name).await?;
        operator.stop().await
    }

    #[tokio::test]
    async fn an_age_survives_a_restart_and_a_deleted_tag_is_announced() -> Result<()> {
        let bed = Bed::new("mutableage").await?;
        let (_, first) = bed.push_main("aged-1").await?;
        let web = following("web", &bed.image("main")).annotation("belay.dev/min-age", "1h");
        bed.create(&web, "helm").await?;
        let operator = bed.operator()?;
        bed.wait_for_healthy("web", &first).await?;
        let (digest, second) = bed.push_main("aged-2").await?;
        gated(&bed, "web", &second, Gate::Age).await?;
        let stored = || async {
            let annotations = bed.targets().get("web").await?.metadata.annotations;
            let text = annotations.unwrap_or_default().remove("belay.dev/sightings");
            ensure!(text.as_ref().is_some_and(|text| text.contains(&digest)), "{text:?}");
            Ok(text)
        };
        let seen = bed.wait("the sighting", stored).await?;
        operator.stop().await?;

        let webhook = Webhook::start()?;
        let mut wiring = webhook.wiring()?;
        wiring.settings.timings.image_recheck_interval = Some(belay_api::Duration::from_secs(1));
        let operator = Running::start(&bed, wiring)?;
        bed.annotate("web", "min-age", json!("2h")).await?;
        wait_for_target(&bed, "web", "waits for two hours", |status| {
            status.candidates.first()?.message.as_ref()?.contains("2h").then_some(())
        })
        .await?;
        assert_eq!(stored().await?, seen);
        bed.annotate("web", "min-age", json!("1s")).await?;
        bed.wait_for_healthy("web", &second).await?;

        let host = bed.world.registry.host();
        let namespace = &bed.namespace;
        let url = format!("http://{host}/v2/{namespace}/web/manifests/main");
        let http = belay_adapters::egress::builder(&[], None)?.build()?;
        http.delete(url).send().await?.error_for_status()?;
        let event = webhook.heard(&bed, "release.withdrawn").await?;
        assert_eq!(event["next"], format!("kubectl release rollback web -n {namespace}"));
        wait_for_target(&bed, "web", "has the note", |status| {
            condition(&status.conditions, "Withdrawn").map(drop)
        })
        .await?;
        shows(&bed, "status web", "no longer has the tag").await?;
        operator.stop().await
    }
}
