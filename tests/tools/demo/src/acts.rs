//! The acts of the demo.

use std::pin::Pin;

use anyhow::{Context as _, Result, ensure};
use belay_ownership::{Operation, Ownership};
use belay_testkit::{
    guard,
    helms::{Major, OPERATOR},
    keda::{Change, Kind, Log, SCALE_IN},
    states::version,
};
use serde_json::Value;

use super::{
    service::Service,
    stage::{HOME, SHOP, Stage},
    tell,
};

/// A Deployment's image, as a JSON pointer and as a field path for ownership queries.
const IMAGE: &str = "/spec/template/spec/containers/0/image";
const IMAGE_FIELD: &str = "spec.template.spec.containers[name=app].image";

type Played<'s> = Pin<Box<dyn Future<Output = Result<String>> + Send + 's>>;

/// One step of the demo. Its function returns a short outcome for the summary.
pub(super) struct Act {
    pub(super) title: &'static str,
    pub(super) play: for<'s> fn(&'s mut Stage) -> Played<'s>,
}

pub(super) const ACTS: [Act; 11] = [
    Act { title: "Helm installs a web service", play: |stage| Box::pin(install(stage)) },
    Act { title: "A release is published", play: |stage| Box::pin(first_update(stage)) },
    Act { title: "Helm 3 without belay", play: |stage| Box::pin(helm3_without_belay(stage)) },
    Act { title: "Helm 4 without belay", play: |stage| Box::pin(helm4_without_belay(stage)) },
    Act { title: "A broken release", play: |stage| Box::pin(broken(stage)) },
    Act { title: "Helm 3 with belay", play: |stage| Box::pin(helm3_with_belay(stage)) },
    Act {
        title: "Helm 4 with belay",
        play: |stage| Box::pin(upgrade_with_belay(stage.api(), "four")),
    },
    Act { title: "A person goes back", play: |stage| Box::pin(manual_rollback(stage)) },
    Act { title: "An autoscaler takes over", play: |stage| Box::pin(autoscaled(stage)) },
    Act { title: "The guard stops a forgotten flag", play: |stage| Box::pin(guarded(stage)) },
    Act { title: "A chart that says :main", play: |stage| Box::pin(fixed_tag(stage)) },
];

async fn install(stage: &Stage) -> Result<String> {
    tell::say(
        "The chart has a Deployment, annotated with the repository that it follows. To keep the demo short \
         it also sets belay.dev/bake=1s, belay.dev/fail-fast=true and belay.dev/deadline=60s.",
    );
    if stage.with_keda {
        tell::say("It has a ScaledObject too: KEDA owns the number of replicas.");
    }
    install_service(stage.web()).await?;
    stage.kubectl("release status web").await?;
    Ok("v1.0.0 is the baseline".to_owned())
}

/// Installs a service, and waits until Belay has identified the running version.
pub(super) async fn install_service(service: Service<'_>) -> Result<()> {
    service.publish("1.0.0").await?;
    let _ = service.helm("install", "--set image.tag=1.0.0").await?.ok()?;
    service.healthy("1.0.0").await?;
    service.ready(3, "1.0.0").await?;
    service.wait_for_reason("Ready").await?;
    tell::fact("v1.0.0 runs on 3 pods; Belay has taken it for its baseline");
    Ok(())
}

async fn first_update(stage: &Stage) -> Result<String> {
    let web = stage.web();
    let log = if stage.with_keda { Some(Log::open(&stage.client, SHOP).await?) } else { None };
    let before = web.deployment().await?;
    let since = version(before["metadata"]["resourceVersion"].as_str())?;

    web.publish("1.1.0").await?;
    web.healthy("1.1.0").await?;
    if let Some(log) = &log {
        paused_throughout(web, log, since).await?;
    }

    only_the_image(before, &web.deployment().await?)?;
    tell::fact("only the image moved, by server-side apply; v1.1.0 is healthy");
    web.wait_for_reason("Ready").await?;
    stage.kubectl("release history web").await?;

    let outcome =
        if stage.with_keda { "paused, rolled, resumed" } else { "rolled out, and healthy" };
    Ok(outcome.to_owned())
}

/// Checks that KEDA's scale-in was paused from before the image changed until the rollout ended.
async fn paused_throughout(web: Service<'_>, log: &Log, since: u64) -> Result<()> {
    let wanted = Value::from(web.image("1.1.0"));
    let is_moved = |change: &Change| change.object.pointer(IMAGE) == Some(&wanted);
    let deployment = (Kind::Deployment, web.name);
    let moved = log.first(since, deployment, "the new image", is_moved).await?;

    let is_paused =
        |change: &Change| change.object["metadata"]["annotations"][SCALE_IN].is_string();
    let is_done = |change: &Change| is_moved(change) && change.is_complete();
    let done = log.first(since, deployment, "a complete rollout", is_done).await?.version;
    let scaled = (Kind::ScaledObject, web.name);
    let paused = log.first(since, scaled, "a pause", is_paused).await?.version;
    let resumed = log.first(paused, scaled, "no pause", |change| !is_paused(change)).await?.version;

    ensure!(
        paused < moved.version && done < resumed,
        "paused at {paused}, moved at {}, complete at {done}, resumed at {resumed}",
        moved.version
    );
    tell::fact("KEDA's scale-in was held before the image moved, and let go after the success");
    Ok(())
}

/// Checks that two pod templates of a Deployment differ only in the image, and that the operator
/// owns the new image.
fn only_the_image(mut before: Value, after: &Value) -> Result<()> {
    let image = before.pointer_mut(IMAGE).context("no image")?;
    *image = after.pointer(IMAGE).cloned().unwrap_or_default();
    let old = &before["spec"]["template"];
    let new = &after["spec"]["template"];
    ensure!(old == new, "more than the image has changed: {old} is now {new}");

    let owners = Ownership::from_value(&after["metadata"]["managedFields"])?;
    let lookup = owners.lookup(&IMAGE_FIELD.parse()?, None);
    let owners = lookup.answers.iter().flat_map(|answer| &answer.owners);
    let owners: Vec<_> =
        owners.map(|owner| (owner.entry.manager(), owner.entry.operation())).collect();
    ensure!(owners == [(OPERATOR, Operation::Apply)], "the image is owned by {owners:?}");
    Ok(())
}

async fn helm3_without_belay(stage: &Stage) -> Result<String> {
    let web = stage.web();
    tell::say("The chart still says 1.0.0. Somebody changes a variable and upgrades with Helm 3.");
    let _ = web.helm("upgrade", "--set image.tag=1.0.0 --set motd=three").await?.ok()?;

    let live = web.live().await?;
    ensure!(live == web.image("1.0.0"), "{live} is live");
    tell::fact("Helm 3 has put 1.0.0 back, and says nothing");

    web.wait_for_reason("ImageReverted").await?;
    web.wait_for_reason("ReassertBackoff").await?;
    web.healthy("1.0.0").await?;
    stage.kubectl("release why web").await?;
    tell::say(
        "Belay says who did it, and will apply 1.1.0 again after a delay: three times a day at most. (Within an hour \
         after a success it would take the return for somebody's rollback, and obey; revertWindow=0s turns that off \
         here.) Meanwhile, two other things.",
    );
    Ok("silently reset; Belay says who did it".to_owned())
}

async fn helm3_with_belay(stage: &Stage) -> Result<String> {
    let web = stage.web();
    tell::say("Back to the service where Helm 3 has put 1.0.0 back.");
    web.healthy("1.1.0").await?;
    web.wait_for_reason("Ready").await?;
    tell::fact("Belay has applied v1.1.0 again");
    tell::say("Without belay the next upgrade would do the same once more:");
    stage.kubectl("release doctor").await?;
    let _ = upgrade_with_belay(web, "three").await?;
    Ok("repaired after a delay; then kept, the rest upgraded".to_owned())
}

async fn upgrade_with_belay(service: Service<'_>, motd: &str) -> Result<String> {
    tell::say("The upgrade from before, with belay as post-renderer.");
    let motd = format!("kept-by-{motd}");
    let flags = format!("--set image.tag=1.0.0 --set motd={motd} --post-renderer belay");
    let _ = service.helm("upgrade", &flags).await?.ok()?;

    let live = service.live().await?;
    let live_motd = service.motd().await?;
    ensure!(
        live == service.image("1.1.0") && live_motd == motd,
        "{live} is live, MOTD is {live_motd}"
    );
    tell::fact("1.1.0 still runs, and the rest of the chart was upgraded");
    service.healthy("1.1.0").await?;
    Ok("image kept, the rest upgraded".to_owned())
}

async fn helm4_without_belay(stage: &Stage) -> Result<String> {
    let api = stage.api();
    tell::say(
        "Helm 4 applies what it installs on the server's side, where the owner of a field counts. So another \
         service is born in Helm 4, and follows its own repository.",
    );
    install_service(api).await?;
    api.publish("1.1.0").await?;
    api.healthy("1.1.0").await?;
    tell::fact("v1.1.0 is healthy");

    tell::say("Its chart still says 1.0.0, too, when somebody upgrades it.");
    let refused = api.helm("upgrade", "--set image.tag=1.0.0 --set motd=four").await?;
    tell::output(&refused.stderr);
    ensure!(!refused.status.success(), "it was not refused");
    ensure!(refused.stderr.contains(OPERATOR), "it does not name the owner");
    let live = api.live().await?;
    ensure!(live == api.image("1.1.0"), "{live} is live");
    tell::fact("the upgrade failed with a conflict; 1.1.0 still runs");
    stage.kubectl("release owners deployment/api").await?;
    Ok("conflict with belay-operator".to_owned())
}

async fn broken(stage: &Stage) -> Result<String> {
    let api = stage.api();
    tell::say("The image of the next release crashes when it starts.");
    api.publish("1.2.0+crash-loop").await?;
    let bad = api.image("1.2.0_crash-loop");

    stage
        .wait("the broken image to be tried", || async {
            let live = api.live().await?;
            ensure!(live == bad, "{live} is live");
            Ok(())
        })
        .await?;
    tell::say("It is rolled out … and judged by its own pods.");
    api.healthy("1.1.0").await?;

    if stage.with_keda {
        let scaled = api.objects("keda.sh", "v1alpha1", "ScaledObject");
        stage
            .wait("the pause to be dropped", || async {
                let object = scaled.get(api.name).await?;
                let annotations = object.metadata.annotations.unwrap_or_default();
                ensure!(!annotations.contains_key(SCALE_IN), "it is still there");
                Ok(())
            })
            .await?;
        tell::fact("nothing is left paused");
    }

    api.wait_for_reason("RolledBack").await?;
    tell::fact("Belay went back to v1.1.0 by itself");
    api.refused("1.2.0+crash-loop").await?;
    tell::fact("v1.2.0 is remembered, and not tried again");
    tell::say("Its pods are gone, but Belay has kept the end of their log.");
    stage.kubectl("release why api").await?;
    Ok("rolled back by itself, and remembered".to_owned())
}

async fn manual_rollback(stage: &Stage) -> Result<String> {
    let web = stage.web();
    tell::say("The next release is sound, but somebody does not like it.");
    web.publish("1.2.0").await?;
    web.healthy("1.2.0").await?;

    stage.kubectl("release rollback web --yes --wait --reason too-green").await?;
    web.healthy("1.1.0").await?;
    web.wait_for_reason("Ready").await?;
    stage.kubectl("release status web").await?;

    web.refused("1.2.0").await?;
    web.polls(2).await?;
    let live = web.live().await?;
    ensure!(live == web.image("1.1.0"), "{live} is live");
    tell::fact("v1.2.0 is refused until somebody allows it, although GitHub still offers it");

    web.publish("1.3.0").await?;
    web.healthy("1.3.0").await?;
    tell::fact(&format!("a later release is free: v1.3.0 runs in {SHOP}"));
    web.wait_for_reason("Ready").await?;
    stage.kubectl("release history web").await?;
    Ok("stays back; the next release is free".to_owned())
}

async fn autoscaled(stage: &Stage) -> Result<String> {
    const UPGRADE: &str = "--set minReplicas=5 --post-renderer belay";
    tell::say(
        "Both charts get an autoscaler that holds 5 replicas. Their Deployments still say 3.",
    );
    for service in [stage.web(), stage.api()] {
        let _ = service.helm("upgrade", UPGRADE).await?.ok()?;
    }

    for (service, version) in [(stage.web(), "1.3.0"), (stage.api(), "1.1.0")] {
        service.ready(5, version).await?;
        stage.kubectl(&format!("release doctor --release {}", service.name)).await?;
        let before = service.deployment().await?;
        let _ = service.helm("upgrade", UPGRADE).await?.ok()?;
        let after = service.deployment().await?;

        // The autoscaler would soon undo a reset, but that would raise the generation twice.
        // `belay`'s mark raises it only once.
        let generation = |object: &Value| object["metadata"]["generation"].as_i64();
        let is_untouched = generation(&after) <= generation(&before).map(|number| number + 1);
        ensure!(is_untouched && after["spec"]["replicas"] == 5, "{before} became {after}");
        tell::fact("still 5 replicas: no reset, and no conflict");
    }
    Ok("5 replicas survive both Helms".to_owned())
}

async fn guarded(stage: &Stage) -> Result<String> {
    const UPGRADE: &str = "--set minReplicas=5 --set motd=guarded";
    let web = stage.web();
    tell::say("Somebody will forget the flag again. So let the cluster refuse that.");
    tell::command(&format!(
        "helm upgrade belay charts/belay --namespace {HOME} --reuse-values --set helmGuard=deny"
    ));
    guard::switch_to(stage.cluster, HOME, "deny").await?;

    let refused = web.helm("upgrade", UPGRADE).await?;
    tell::output(&refused.stderr);
    ensure!(
        !refused.status.success() && refused.stderr.contains(guard::MESSAGE),
        "it was not refused"
    );
    let live = web.live().await?;
    ensure!(live == web.image("1.3.0"), "{live} is live");
    tell::fact("the cluster refused Helm 3; 1.3.0 still runs");

    let _ = web.helm("upgrade", &format!("{UPGRADE} --post-renderer belay")).await?.ok()?;
    let live = web.live().await?;
    let motd = web.motd().await?;
    ensure!(live == web.image("1.3.0") && motd == "guarded", "{live} is live, MOTD is {motd}");
    tell::fact("with the flag, the same upgrade succeeds and keeps 1.3.0");
    web.ready(5, "1.3.0").await?;
    Ok("refused; repaired with the flag".to_owned())
}

async fn fixed_tag(stage: &Stage) -> Result<String> {
    const MAIN: &str = "--set image.tag=main";
    let docs = Service::new(stage, "docs", Major::Three);
    tell::say("This service has no versions. Its belay.dev/repo names the image docs:main.");
    let first = docs.push_main("build-41").await?;
    let _ = docs.helm("install", MAIN).await?.ok()?;
    docs.healthy(&first).await?;
    tell::fact("Belay has pinned the digest that the pods ran");

    let good = docs.push_main("build-42").await?;
    docs.healthy(&good).await?;
    let bad = docs.push_main("build-43-crash-loop").await?;
    docs.wait_for_reason("RolledBack").await?;
    docs.healthy(&good).await?;
    docs.ready(3, &good).await?;

    tell::say("The pipeline asks what became of exactly its push.");
    let digits = &bad["main@sha256:".len()..][..12];
    stage.kubectl(&format!("release status docs --until ready --for {digits}")).await?;
    stage.kubectl("release history docs").await?;

    let upgrade = format!("{MAIN} --set motd=main");
    let refused = docs.helm("upgrade", &upgrade).await?;
    ensure!(refused.stderr.contains(guard::MESSAGE), "the guard did not refuse it");
    tell::fact("the guard refuses the bare tag, which still names the image that crashes");

    let _ = docs.helm("upgrade", &format!("{upgrade} --post-renderer belay")).await?.ok()?;
    let live = docs.live().await?;
    ensure!(live == docs.image(&good), "{live} is live");
    tell::fact("with belay, build-42 stays");
    Ok("a push crashed; the digest before it stays".to_owned())
}
