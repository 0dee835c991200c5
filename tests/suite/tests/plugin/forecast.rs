//! `doctor` lists every field that the next upgrade conflicts on or resets; then the real Helm
//! runs.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_suite::helms::{self, Major, suite};
use belay_testkit::Cluster;
use kubectl_release::Exit;
use serde_json::{Value, json};

use crate::{helms::Scene, run::Cli, shown::has};

/// Changes by others: the kind, the field, its path in the object, and the command.
const CHANGES: [(&str, &str, &str, &str); 7] = [
    ("Deployment", ".spec.replicas", "/spec/replicas", "scale deployment/web --replicas=0"),
    (
        "Deployment",
        r#".spec.template.spec.containers[name="app"].env[name="LEVEL"].value"#,
        "/spec/template/spec/containers/0/env/0",
        "set env deployment/web LEVEL=debug ADDED=stays",
    ),
    (
        "Deployment",
        r#".spec.template.spec.containers[name="app"].env[name="GONE"]"#,
        "/spec/template/spec/containers/0/env/3",
        "set env deployment/web GONE-",
    ),
    (
        "Deployment",
        r#".spec.template.spec.containers[name="app"].resources.limits.memory"#,
        "/spec/template/spec/containers/0/resources",
        "set resources deployment/web --limits=memory=2Gi --field-manager=sizer",
    ),
    (
        "ConfigMap",
        ".data['ca.crt']",
        "/data",
        r#"patch configmap/web --field-manager=cert-manager-cainjector -p {"data":{"ca.crt":"pem"}}"#,
    ),
    (
        "Secret",
        ".data.password",
        "/data",
        r#"patch secret/web -p {"stringData":{"password":"hunter2"}}"#,
    ),
    (
        "ScaledObject",
        ".spec.maxReplicaCount",
        "/spec",
        r#"patch scaledobject/web --type=merge -p {"spec":{"maxReplicaCount":4}}"#,
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn without_belay_in_the_cluster_helm_does_what_was_forecast() -> Result<()> {
    let cluster = crate::helms::bare_cluster().await?;
    let crd = serde_yaml::from_str(include_str!("../../charts/scaledobjects.yaml"))?;
    cluster.apply_crds(&[crd]).await?;
    tokio::try_join!(
        compare(cluster, Major::Three, Major::Three),
        compare(cluster, Major::Three, Major::Four),
        compare(cluster, Major::Four, Major::Four),
    )?;
    Ok(())
}

async fn compare(cluster: &Cluster, born: Major, then: Major) -> Result<()> {
    let namespace = cluster.namespace("forecast").await?;
    let state = tempfile::tempdir()?;
    let kubectl = async |words: &str| {
        cluster.tool(Binary::Kubectl)?.args(words.split(' ')).args(["-n", &namespace]).ok().await
    };
    let helm = async |major, verb: &str, more: &str| {
        // Helm's plugins are in the folder of the first cluster passed in.
        let tool = helms::helm(Cluster::shared().await?, major, state.path()).await?;
        let tool = tool.env("KUBECONFIG", cluster.admin_kubeconfig());
        let tool = tool.args([verb, "web", "-n", &namespace]).arg(suite("charts/forecast"));
        anyhow::Ok(tool.args(more.split_whitespace()).run().await?)
    };
    let doctor = |words: &str| Cli::new(cluster, &namespace, &words.split(' ').collect::<Vec<_>>());
    let values = async || {
        let all = kubectl("get deployment/web configmap/web secret/web scaledobject/web -o json");
        let all: Value = serde_json::from_str(&all.await?)?;
        anyhow::Ok(CHANGES.map(|(kind, _, at, _)| {
            all["items"].as_array()?.iter().find(|item| item["kind"] == kind)?.pointer(at).cloned()
        }))
    };
    let change = async || {
        for (.., command) in CHANGES {
            kubectl(command).await?;
        }
        values().await
    };
    helm(born, "install", "").await?.ok()?;
    has(&doctor("doctor --release web").run().await.ok()?, &["reset none", "0 warnings"])?;

    let before = change().await?;
    let text = doctor("doctor").run().await.ended(Exit::Bad)?;
    has(&text, &["RL001", "resets Deployment web .spec.replicas: chart 2, live 0 (no owner)"])?;
    let report = doctor("doctor --release web -o json").run().await.json()?;
    let all = format!("{text}{report}");
    ensure!(!all.contains("hunter") && !all.contains("aHVudGVy"), "{all}");
    ensure!(values().await? == before, "doctor wrote something");
    let findings = report.as_array().context("no findings")?;
    let path = |finding: &Value| finding["field"]["path"].as_str().unwrap_or("no field").to_owned();

    let ran = helm(then, "upgrade", "").await?;
    for finding in findings {
        let spelled = path(finding).replace("['", ".").replace("']", "");
        let conflicts = ran.stderr.replace('\\', "").contains(&spelled);
        ensure!(
            conflicts == (finding["field"]["outcome"] == "Conflicts"),
            "{finding}: {}",
            ran.stderr
        );
    }
    let force = if ran.status.success() { "" } else { "--force-conflicts" };
    if !force.is_empty() {
        helm(then, "upgrade", force).await?.ok()?;
    }
    let after = values().await?;
    let reset = (0..CHANGES.len()).filter(|&at| before[at] != after[at]);
    let reset: BTreeSet<_> = reset.map(|at| CHANGES[at].1.to_owned()).collect();
    ensure!(reset == findings.iter().map(path).collect(), "{born:?}, {then:?}: {reset:#?}\n{text}");

    // The one command keeps the fields of all three controllers.
    let fix = findings.iter().find(|finding| path(finding) == CHANGES[3].1).context("no memory")?;
    let flags = fix["fix"].as_str().and_then(|fix| fix.split_once(&namespace)).context("no fix")?.1;
    let before = change().await?;
    let rules = json!([{ "apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list"] }]);
    let reader = cluster.account(&namespace, "reader", &rules).await?;
    let reader = cluster.write_kubeconfig(&namespace, &reader)?;
    let unknown = doctor("doctor --release web").kubeconfig(&reader).run().await.ok()?;
    has(&unknown, &["Deployment web: unknown: its dry run failed", "cannot patch"])?;
    helm(then, "upgrade", &format!("{} {force}", flags.replace('\'', ""))).await?.ok()?;
    let after = values().await?;
    let kept: Vec<_> = (0..6).filter(|&at| before[at] == after[at]).collect();
    ensure!(kept == [0, 3, 4], "{born:?}, {then:?}: {before:?} became {after:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hook_that_helm_3_hides_is_found_in_the_record() -> Result<()> {
    const VALUES: &str = "--set jobs=true,migrateAt=test --post-renderer belay";
    let scene = Scene::new().await?;
    let doctor = async || {
        Cli::new(scene.cluster, &scene.namespace, &["doctor", "--release", "web"]).run().await.ok()
    };
    scene.helm(Major::Three, "install", VALUES).await?.ok()?;
    ensure!(!doctor().await?.contains("the hook Job migrate"));
    scene.roll("1.1.0").await?;
    let skew =
        "the hook Job migrate runs registry.example/web:1.0.0 while Deployment web runs 1.1.0";
    has(&doctor().await?, &[skew, "the post-renderer keeps", "1 warning"])?;
    scene.helm(Major::Three, "upgrade", VALUES).await?.ok()?;
    has(&doctor().await?, &["RL302", skew, "belay-image", "1 warning"])?;
    scene.helm(Major::Four, "upgrade", VALUES).await?.ok()?;
    ensure!(!doctor().await?.contains("the hook Job migrate"));
    Ok(())
}
