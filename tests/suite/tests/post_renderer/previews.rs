//! What helm-diff does with a preview: it compares it with the newest revision, or sends a
//! three-way patch as a dry run.

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use rstest::rstest;
use serde::Deserialize as _;
use serde_json::Value;

use crate::{
    release::{Mode, Release},
    story::DEFAULT,
};

const CHART: &str = r#"apiVersion: apps/v1
kind: Deployment
metadata:
  name: till
  annotations: {belay.dev/repo: acme/till, region: unset}
spec:
  replicas: 2
  selector: {matchLabels: {app: till}}
  template:
    metadata: {labels: {app: till}}
    spec:
      containers:
      - name: app
        image: till:{{ .Values.tag | default "3.2.0" }}
        env: [{name: CURRENCY, value: {{ .Values.currency | default "EUR" }}}]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: till}
spec: {maxReplicas: 9, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: till}}
---
apiVersion: v1
kind: Secret
metadata: {name: till}
data: {key: dW5zZXQ=}
{{- if .Values.backup }}
---
apiVersion: batch/v1
kind: Job
metadata: {name: backup, annotations: {helm.sh/hook: pre-upgrade}}
spec:
  completions: 0
  template: {spec: {restartPolicy: Never, containers: [{name: backup, image: "backup:1"}]}}
{{- end }}
{{- if .Values.fails }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: NOT_A_NAME, annotations: {helm.sh/hook: post-upgrade}}
{{- end }}
"#;

const STRICT: &str = "--post-renderer-args=--strict";
const ALL_FIELDS: &str = "--post-renderer-args=--fields=all";
const LIVE_SECRET: &str = "aHVudGVyMg==";

/// Installs the chart. Then the operator deploys 3.2.1, and an autoscaler sets this `count`.
async fn updated(release: &Release, flags: &str, count: u8) -> Result<()> {
    release.write_chart(CHART)?;
    release.upgrade(&format!("{DEFAULT} {flags}")).await?.ok().await?;
    release.apply_as_operator("till", &["app=till:3.2.1"]).await?;

    let scale = "patch deployment/till --subresource=scale --field-manager=kube-controller-manager";
    for count in [9, count] {
        let patch = format!(r#"{{"spec":{{"replicas":{count}}}}}"#);
        release.kubectl(&format!("{scale} --type=merge -p {patch}")).await?;
    }
    Ok(())
}

fn deployment_in(manifests: &str) -> Result<Value> {
    let documents = serde_yaml::Deserializer::from_str(manifests).map(Value::deserialize);
    let objects = documents.collect::<Result<Vec<_>, _>>()?;
    objects.into_iter().find(|object| object["kind"] == "Deployment").context("no Deployment")
}

/// Makes `patch` delete each field that only `stored` has. The chart keeps its lists in order.
fn add_deletions(patch: &mut Value, stored: &Value) {
    match (patch, stored) {
        (Value::Object(patch), Value::Object(stored)) => {
            for (key, value) in stored {
                add_deletions(patch.entry(key).or_insert(Value::Null), value);
            }
        }
        (Value::Array(patch), Value::Array(stored)) => {
            patch.iter_mut().zip(stored).for_each(|(item, stored)| add_deletions(item, stored));
        }
        _ => {}
    }
}

/// The Deployment as a three-way diff shows it.
async fn three_way_dry_run(release: &Release, flags: &str) -> Result<Value> {
    let mut patch = deployment_in(&release.preview(flags).await?)?;
    let stored = release.helm(&["get", "manifest"]).await?.ok().await?;
    add_deletions(&mut patch, &deployment_in(&stored)?);

    let api: Api<Deployment> = Api::namespaced(release.cluster.admin()?, &release.namespace);
    let dry_run = PatchParams::default().dry_run();
    Ok(serde_json::to_value(api.patch("till", &dry_run, &Patch::Strategic(patch)).await?)?)
}

fn container(deployment: &Value) -> &Value {
    &deployment["spec"]["template"]["spec"]["containers"][0]
}

#[rstest]
#[tokio::test]
async fn a_three_way_diff_shows_only_the_change_of_the_values(
    #[values(Mode::ServerSide, Mode::Helm3)] mode: Mode,
) -> Result<()> {
    let release = Release::without_controllers(mode).await?;
    updated(&release, STRICT, 5).await?;
    let flags = format!("{STRICT} --set=currency=CHF");

    let shown = three_way_dry_run(&release, &flags).await?;
    assert_eq!(container(&shown)["image"], "till:3.2.1");
    assert_eq!(container(&shown)["env"][0]["value"], "CHF");
    assert_eq!(shown["spec"]["replicas"], 5);

    release.upgrade(&format!("{DEFAULT} {flags}")).await?.ok().await?;
    release.require_empty_diff(&flags).await?;
    assert_eq!(three_way_dry_run(&release, &flags).await?["spec"], shown["spec"]);
    Ok(())
}

#[tokio::test]
async fn a_preview_follows_the_newest_revision_even_if_that_has_failed() -> Result<()> {
    let release = Release::without_controllers(Mode::ServerSide).await?;
    let fail = async |flags: &str| {
        let ended = release.upgrade(&format!("{DEFAULT} --set=fails=true {flags}")).await?;
        let ended = ended.run().await?;
        ensure!(ended.stderr.contains("NOT_A_NAME"), "{ended:?}");
        Ok(())
    };
    updated(&release, "", 5).await?;

    // The deployed revision has the image, and the failed one lacks it.
    fail("").await?;
    release.require_empty_diff("--set=fails=true").await?;
    assert_eq!(container(&three_way_dry_run(&release, "").await?)["image"], "till:3.2.1");

    // Now it is the other way round, and the operator has gone back from the accepted image.
    release.upgrade(DEFAULT).await?.ok().await?;
    fail("--set=tag=3.3.0 --post-renderer-args=--accept-image").await?;
    release.apply_as_operator("till", &["app=till:3.2.1"]).await?;
    assert_eq!(container(&three_way_dry_run(&release, "").await?)["image"], "till:3.2.1");
    Ok(())
}

/// helmfile gives `--no-hooks` only to the diff, and the upgrade runs the hook.
#[rstest]
#[case::another_count(5)]
#[case::the_charts_count(2)]
#[tokio::test]
async fn the_second_diff_without_hooks_is_empty(#[case] count: u8) -> Result<()> {
    let release = Release::new(Mode::ServerSide).await?;
    let flags = format!("{STRICT} --set=backup=true");
    updated(&release, &flags, count).await?;

    release.upgrade(&format!("{DEFAULT} {flags}")).await?.ok().await?;

    release.require_empty_diff(&format!("{flags} --no-hooks")).await
}

#[tokio::test]
async fn a_preview_has_a_controllers_value_but_not_that_of_a_secret() -> Result<()> {
    let release = Release::without_controllers(Mode::ServerSide).await?;
    updated(&release, ALL_FIELDS, 5).await?;
    release
        .kubectl("annotate deployment/till region=west --overwrite --field-manager=placer")
        .await?;
    let patch = format!(r#"{{"data":{{"key":"{LIVE_SECRET}"}}}}"#);
    release.kubectl(&format!("patch secret/till --field-manager=rotator -p {patch}")).await?;

    let preview = release.preview(ALL_FIELDS).await?;
    ensure!(!preview.contains(LIVE_SECRET), "{preview}");
    let shown = three_way_dry_run(&release, ALL_FIELDS).await?;
    assert_eq!(shown["metadata"]["annotations"]["region"], "west");
    Ok(())
}

#[rstest]
#[case::a_dry_run(&["upgrade", "--dry-run=server"], "")]
#[case::a_plain_template(&["template", "--dry-run=server"], "")]
#[case::the_mode_strip(&["template", "--is-upgrade"], "--post-renderer-args=--mode=strip")]
#[tokio::test]
async fn every_other_run_strips(#[case] verb: &[&str], #[case] flags: &str) -> Result<()> {
    let release = Release::without_controllers(Mode::ServerSide).await?;
    updated(&release, "", 5).await?;

    let helm = release.helm(verb).await?.arg(release.chart.path());
    let helm = helm.args(["--disable-openapi-validation", "--post-renderer=belay"]);
    let output = helm.args(flags.split_whitespace()).ok().await?;

    ensure!(output.contains("CURRENCY") && !output.contains("image: "), "{output}");
    Ok(())
}
