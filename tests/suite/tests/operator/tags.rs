//! Targets that follow the tags of a real registry.

use anyhow::Result;
use belay_api::target::Gate;
use belay_suite::operator::{Bed, Running, Wiring};
use belay_testkit::objects::Workload;

use crate::{
    notifications::Webhook,
    support::{gated, wait_for_activation},
};

pub(crate) fn following(name: &str, repository: &str, tag: &str) -> Workload {
    Workload::deployment(name)
        .replicas(1)
        .image("app", &format!("{repository}:{tag}"))
        .annotation("belay.dev/repo", &format!("oci://{repository}"))
        .annotation("belay.dev/range", ">=1")
        .annotation("belay.dev/fail-fast", "true")
        .annotation("belay.dev/bake", "1s")
}

fn repository(bed: &Bed) -> String {
    format!("{}/{}/web", bed.world.registry.host(), bed.namespace)
}

#[tokio::test]
async fn a_deployment_follows_tags_without_github_and_a_rollback_is_announced() -> Result<()> {
    let bed = Bed::new("tags").await?;
    for tag in ["1.0.0", "1.1.0", "1.1", "9999", "1.2.0-rc.1", "latest"] {
        bed.push(tag).await?;
    }
    bed.create(&following("web", &repository(&bed), "1.0.0"), "helm").await?;
    let webhook = Webhook::start()?;
    let operator = Running::start(&bed, webhook.wiring()?)?;
    bed.wait_for_healthy("web", "1.1.0").await?;
    bed.push("1.666.0").await?;
    wait_for_activation(&bed, "web", "1.1.0", 2).await?;
    gated(&bed, "web", "1.666.0", Gate::Blocked).await?;
    assert_eq!(bed.live("web").await?, bed.image("1.1.0"));
    let event = webhook.heard(&bed, "rollback.succeeded").await?;
    assert_eq!([&event["target"], &event["from"], &event["to"]], ["web", "1.666.0", "1.1.0"]);
    assert_eq!(bed.github.log().len(), 0);
    operator.stop().await
}

mod exhaustive {
    use belay_api::target::StalledReason;
    use belay_operator::config::AllowRules;
    use belay_suite::operator::condition;
    use k8s_openapi::api::core::v1::Secret;
    use kube::{Api, api::PostParams};
    use serde_json::json;

    use super::*;
    use crate::{
        scripted_registry::{Reply, ScriptedRegistry},
        support::{stalled, target, wait_for_target},
    };

    #[tokio::test]
    async fn one_list_serves_all_who_have_the_password_and_nobody_else() -> Result<()> {
        let bed = Bed::new("tagsecret").await?;
        let registry = &bed.world.registry;
        let path = format!("{}/web", bed.namespace);
        let old = (0..19_998).map(|number| format!("0.{}.{}", number / 100, number % 100));
        registry.push_tags(&path, old.chain(["1.0.0", "1.1.0"].map(str::to_owned))).await?;
        let front = registry.front(&path, Some(("bob", "hunter2")))?;
        let login =
            json!({ "auths": { front.host(): { "username": "bob", "password": "hunter2" } } });
        let repository = format!("{}/{path}", front.host());
        let secrets: Api<Secret> = Api::namespaced(bed.client.clone(), &bed.namespace);
        for name in ["web", "worker"] {
            let secret = serde_json::from_value(json!({
                "metadata": { "name": name }, "type": "kubernetes.io/dockerconfigjson",
                "stringData": { ".dockerconfigjson": login.to_string() },
            }))?;
            secrets.create(&PostParams::default(), &secret).await?;
            let workload = following(name, &repository, "1.0.0");
            let workload = workload.pod_spec("imagePullSecrets", json!([{ "name": name }]));
            bed.create(&workload, "helm").await?;
        }
        bed.create(&following("stranger", &repository, "1.0.0"), "helm").await?;
        let wiring = Wiring {
            registries: vec![format!("http://{}", front.host())],
            interval: std::time::Duration::from_hours(1),
            ..Wiring::default()
        };
        let operator = Running::start(&bed, wiring)?;
        bed.wait_for_healthy("web", "1.1.0").await?;
        bed.wait_for_healthy("worker", "1.1.0").await?;
        assert_eq!(front.pages(), 21);
        let message = stalled(&bed, "stranger", StalledReason::RepositoryNotFound).await?;
        assert!(message.contains("without a pull secret"), "{message}");
        assert_eq!(target(&bed, "stranger").await?.candidates, []);
        operator.stop().await
    }

    #[tokio::test]
    async fn charts_and_old_images_are_named_and_hold_nothing_back() -> Result<()> {
        let bed = Bed::new("tagsold").await?;
        let registry = &bed.world.registry;
        let path = format!("{}/web", bed.namespace);
        let now = jiff::Timestamp::now().to_string();
        let old = "2021-04-05T06:07:08Z";
        for (tag, created) in
            [("1.2.0", &*now), ("1.2.1", &now), ("1.8.9", old), ("1.20210405.1", old)]
        {
            let config = json!({ "os": "linux", "architecture": "amd64", "created": created, "author": tag });
            let kind = "application/vnd.oci.image.config.v1+json";
            registry.push_artifact(&path, tag, (kind, &config), &[]).await?;
        }
        let chart = ("application/vnd.cncf.helm.config.v1+json", &json!({ "name": "web" }));
        registry.push_artifact(&path, "1.9.0", chart, &[]).await?;
        bed.create(&following("web", &repository(&bed), "1.2.0"), "helm").await?;
        let operator = bed.operator()?;
        bed.wait_for_healthy("web", "1.2.1").await?;
        wait_for_target(&bed, "web", "names what it passes over", |status| {
            let says = |note, words| {
                condition(&status.conditions, note)
                    .is_some_and(|condition| condition.message.contains(words))
            };
            let is_named = says("TagIsNoImage", "1.9.0: it is no image but a Helm chart")
                && says("NextReleaseUnclear", "built on 2021-04-05")
                && says("NextReleaseUnclear", "1.20210405.1");
            is_named.then_some(())
        })
        .await?;
        bed.annotate("web", "allow", json!("1.8.9")).await?;
        bed.wait_for_healthy("web", "1.8.9").await?;
        operator.stop().await
    }

    #[tokio::test]
    async fn a_registry_outside_the_allow_list_is_not_asked() -> Result<()> {
        let bed = Bed::new("tagsallow").await?;
        let registry = ScriptedRegistry::start(|_| Reply::found()).await?;
        let web = following("web", &format!("{}/acme/web", registry.host()), "1.0.0");
        bed.create(&web, "helm").await?;
        let wiring = Wiring {
            registries: vec![format!("http://{}", registry.host())],
            allow: AllowRules::new(
                false,
                Vec::new(),
                vec![format!("{}/other", registry.host()).parse()?],
            ),
            ..Wiring::default()
        };
        let operator = Running::start(&bed, wiring)?;
        stalled(&bed, "web", StalledReason::NotAllowed).await?;
        assert!(registry.asked().is_empty(), "{:?}", registry.asked());
        operator.stop().await
    }

    #[tokio::test]
    async fn a_list_that_cannot_be_read_is_named_in_the_status() -> Result<()> {
        let bed = Bed::new("tagsfail").await?;
        let broken = |_: &_| Reply::Status("500 Internal Server Error", Vec::new());
        let registry = ScriptedRegistry::start(broken).await?;
        let web = following("web", &format!("{}/acme/web", registry.host()), "1.0.0");
        bed.create(&web, "helm").await?;
        let registries = vec![format!("http://{}", registry.host())];
        let operator = Running::start(&bed, Wiring { registries, ..Wiring::default() })?;
        wait_for_target(&bed, "web", "names the cause", |status| {
            let mut conditions = status.conditions.iter();
            conditions
                .any(|condition| condition.message.contains("for the tags: it answered 500"))
                .then_some(())
        })
        .await?;
        assert_eq!(bed.live("web").await?, registry.image("1.0.0"));
        operator.stop().await
    }
}
