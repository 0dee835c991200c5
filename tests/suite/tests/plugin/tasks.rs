//! Everyday tasks, done with the examples of `--help` and with what they print. The chart installs
//! the real operator, and the people have only Kubernetes' role `edit`, which the chart extends.

use anyhow::{Context as _, Result, ensure};
use belay_api::target::Gate;
use belay_components::Binary;
use belay_suite::operator::{
    Bed,
    support::{gated, kubectl},
};
use belay_testkit::{
    cluster::identity::Access,
    objects::Workload,
    operator::{HostedOperator, Installation, chart},
};
use kubectl_release::Exit;
use serde_json::{Value, json};

use crate::{
    run::{Ran, Shell},
    scripted_registry::{Reply, ScriptedRegistry},
    shown::has,
};

const HOME: &str = "belay-system";
const UPGRADE: &str = "helm upgrade belay charts/belay -n belay-system --reset-then-reuse-values";

/// Runs a line of `kubectl` or `helm` as the administrator, in the folder that has `charts`.
async fn admin(bed: &Bed, line: &str) -> Result<String> {
    let line = line.replace(r#""${CHART:?set it to the chart of Belay}""#, "charts/belay");
    let (program, words) = line.split_once(' ').context("no command")?;
    let program = if program == "helm" { Binary::Helm4 } else { Binary::Kubectl };
    let tool = bed.world.cluster.tool(program)?.current_dir(&chart().join("../.."));
    Ok(tool.args(words.split(' ')).ok().await?)
}

/// Installs the chart for the whole cluster, in which the bed's namespace is the only one with
/// targets.
async fn install(bed: &Bed, mut values: Value) -> Result<HostedOperator<'static>> {
    admin(bed, &format!("kubectl create namespace {HOME}")).await?;
    let token = format!("--from-file=token={}", bed.token.path().display());
    admin(bed, &format!("kubectl create secret generic github -n {HOME} {token}")).await?;
    values["crds"] = json!({ "install": false });
    values["pollInterval"] = json!("1s");
    values["github"] = json!({ "url": bed.github.base_url(), "tokenSecret": { "name": "github" } });
    Ok(HostedOperator::install(bed.world.cluster, HOME, Installation::new(values)).await?)
}

/// Somebody with the role `edit`, by a `rolebinding` or a `clusterrolebinding`.
async fn editor(bed: &Bed, binding: &str) -> Result<Shell> {
    let cluster = bed.world.cluster;
    let name = format!("editor-by-{binding}");
    kubectl(bed, &["create", binding, &name, "--clusterrole=edit", "--user", &name]).await?;
    let access = Access { namespace: bed.namespace.clone(), ..cluster.user(&name, &[])? };
    let shell = Shell::of(cluster, &format!("{name}-{}", bed.namespace), &access)?;
    let shell = Shell { now: jiff::Timestamp::now(), ..shell };
    bed.wait("the role", || async { shell.run("status -o name").await?.ok() }).await?;
    Ok(shell)
}

/// Runs a command that the help shows, until it succeeds: a new right takes a moment to arrive.
async fn from_help(bed: &Bed, shell: &Shell, words: &str) -> Result<Ran> {
    has(&shell.run("--help").await?.stdout, &[words.trim_end_matches(" --yes")])?;
    bed.wait(words, || async {
        let ran = shell.run(words).await?;
        ensure!(ran.exit == Exit::Done, "{ran:?}");
        Ok(ran)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn go_back_freeze_and_see_what_waits() -> Result<()> {
    let bed = Bed::apart("night").await?;
    let registry = format!("http://{}", bed.world.registry.host());
    let operator =
        install(&bed, json!({ "allowHosts": [registry], "rbac": { "editCanRollback": false } }))
            .await?;
    let on_call = editor(&bed, "clusterrolebinding").await?;
    bed.release("v1.0.0").await?;
    for name in ["web", "pay"] {
        bed.create(&bed.workload(name, "1.0.0"), "helm").await?;
        bed.wait_for_healthy(name, "v1.0.0").await?;
    }
    bed.release("v1.1.0").await?;
    for name in ["web", "pay"] {
        bed.wait_for_healthy(name, "v1.1.0").await?;
    }

    // Both rights are off, and each refusal names its value.
    for (words, value) in
        [("rollback web --yes", "rbac.editCanRollback"), ("hold --all -A", "rbac.editCanFreeze")]
    {
        let refused = on_call.run(words).await?;
        ensure!(refused.exit == Exit::Error && refused.stderr.contains(value), "{refused:?}");
    }
    admin(&bed, &format!("{UPGRADE} --set rbac.editCanRollback=true,rbac.editCanFreeze=true"))
        .await?;

    // A freeze stops a release that comes right after it, but does not stop a rollback.
    from_help(&bed, &on_call, "hold --all -A").await?;
    bed.release("v1.2.0").await?;
    from_help(&bed, &on_call, "rollback web --hold --yes").await?;
    bed.wait_for_image("web", &bed.image("1.0.0")).await?;
    for name in ["web", "pay"] {
        gated(&bed, name, "v1.2.0", Gate::Hold).await?;
    }
    assert_eq!(bed.live("pay").await?, bed.image("1.1.0"));
    let behind = from_help(&bed, &on_call, "status -A --behind").await?.stdout;
    let row = behind.lines().find(|line| line.contains(" pay "));
    has(row.unwrap_or(&behind), &["Held", "hold:v1.2.0"])?;

    // Ending the freeze keeps the hold of a single target.
    has(&from_help(&bed, &on_call, "resume --all -A").await?.stderr, &["own hold", "/web"])?;
    bed.wait_for_healthy("pay", "v1.2.0").await?;
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
    from_help(&bed, &on_call, "resume web").await?;
    bed.wait_for_healthy("web", "v1.2.0").await?;
    bed.wait("an empty list", || async {
        let behind = on_call.run("status -A --behind -o name").await?.ok()?;
        ensure!(behind.is_empty(), "{behind}");
        Ok(())
    })
    .await?;

    // The right to freeze is enough in one namespace, and gives no other right over it.
    let tenant = editor(&bed, "rolebinding").await?;
    tenant.run("hold --all").await?.ok()?;
    bed.wait_for_condition("pay", "Held", "OnHold").await?;
    for shell in [&tenant, &on_call] {
        let label = bed.world.cluster.tool_as(Binary::Kubectl, &shell.kubeconfig)?;
        let label = label.args(["label", "namespace", &bed.namespace, "team=shop"]).run().await?;
        has(&label.stderr, &["you may change only the annotation belay.dev/hold"])?;
    }
    operator.stop().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn exhaustive_doctor_leads_to_a_private_registry_and_finds_what_cannot_work() -> Result<()> {
    let bed = Bed::apart("setup").await?;
    let registry = ScriptedRegistry::start(|asked| {
        if asked.auth.is_empty() { Reply::demand() } else { Reply::found() }
    });
    let registry = registry.await?;
    let operator =
        install(&bed, json!({ "allowHosts": [format!("http://{}", registry.host())] })).await?;
    let on_call = editor(&bed, "clusterrolebinding").await?;
    let web = Workload::deployment("web").replicas(1).image("app", &registry.image("1.0.0"));
    let web = web.annotation("belay.dev/repo", "acme/web").annotation("belay.dev/bake", "1s");
    bed.publish("v1.0.0")?;
    bed.create(&web.pod_spec("imagePullSecrets", json!([{ "name": "pull" }])), "helm").await?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    bed.publish("v1.1.0")?;
    gated(&bed, "web", "v1.1.0", Gate::RegistryDenied).await?;

    let said = on_call.run("doctor").await?.ended(Exit::Bad)?;
    let fix = said.lines().find_map(|line| line.split_once("fix: merge `"));
    let steps = fix.and_then(|(_, fix)| fix.split_once("` into belay.yaml, and run: "));
    let (values, upgrade) = steps.with_context(|| said.clone())?;
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, values)?;
    admin(&bed, &upgrade.replace("belay.yaml", &file.path().to_string_lossy())).await?;
    operator.restart().await?;
    bed.wait("the missing Secret to be named", || async {
        has(&on_call.run("why web").await?.stdout, &["pull secret pull is missing"])
    })
    .await?;
    let login =
        format!("--docker-server={} --docker-username=a --docker-password=b", registry.host());
    let namespace = &bed.namespace;
    admin(&bed, &format!("kubectl create secret docker-registry pull -n {namespace} {login}"))
        .await?;
    operator.restart().await?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    from_help(&bed, &on_call, "doctor").await?;

    bed.annotate("web", "before", json!("migrate")).await?;
    admin(&bed, &format!("kubectl create secret generic chat -n {HOME} --from-literal=url=chat"))
        .await?;
    admin(&bed, &format!("{UPGRADE} --set notifications.webhooks[0].secretName=chat")).await?;
    has(
        &on_call.run("doctor").await?.ended(Exit::Bad)?,
        &["`migrations: {enabled: true}`", "belay-system/chat for notifications has no valid url"],
    )?;
    operator.stop().await?;
    Ok(())
}
