//! Fields other than the image, when something cannot be read or comes from a file. The stories
//! cover the other cases.

use std::fs;

use anyhow::Result;
use belay_components::Binary;
use belay_testkit::Cluster;
use rstest::rstest;
use serde_json::{Value, json};

use crate::{
    fake_server::{Answer, FakeServer, live},
    runs::{Belay, CHART_IMAGE, WEB_MANIFEST},
};

const CHART: &str = "apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  replicas: 2 # the chart's
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: app, image: 'web:1'}]}
---
apiVersion: v1
kind: List
items:
- apiVersion: batch/v1
  kind: Job
  metadata: {name: seed}
  spec:
    completions: 0
    template: {spec: {restartPolicy: Never, containers: [{name: app, image: web:1}]}}
- apiVersion: v1
  kind: Secret
  metadata: {name: web}
  stringData: {a.b: hunter1}
";

#[tokio::test]
async fn what_is_kept_depends_on_the_fields_and_on_what_can_be_read() -> Result<()> {
    let cluster = Cluster::shared().await?;
    let namespace = cluster.namespace("fields").await?;
    let kubectl = async |words: &str, input: &str| {
        let tool = cluster.tool(Binary::Kubectl)?.args(["-n", &namespace]);
        tool.args(words.split(' ')).input(input).ok().await
    };
    kubectl("apply --server-side --field-manager=helm -f -", &CHART.replace("web:1}", "web:0}"))
        .await?;
    for words in [
        "set image statefulset/web app=web:2 --field-manager=belay-operator",
        "autoscale statefulset/web --max=9",
        "scale statefulset/web --replicas=0",
        r#"patch secret/web --field-manager=cert-manager-cainjector -p {"stringData":{"a.b":"hunter2"}}"#,
    ] {
        kubectl(words, "").await?;
    }
    let image = CHART.replace("'web:1'", "'web:2'");
    let usual = image.replace("web:1", "web:0").replace("replicas: 2", "replicas: 0");
    let all = usual.replace("hunter1", "hunter2");
    let mut kubeconfigs = Vec::new();
    for (name, resource) in [("narrow", "statefulsets"), ("reader", "*")] {
        let rules =
            json!([{ "apiGroups": ["*"], "resources": [resource], "verbs": ["get", "list"] }]);
        let access = cluster.account(&namespace, name, &rules).await?;
        kubeconfigs.push(cluster.write_kubeconfig(&format!("{name}-{namespace}"), &access)?);
    }
    let narrow = &kubeconfigs[0];
    let reader = &kubeconfigs[1];
    let admin = &cluster.admin_kubeconfig();
    let saved = tempfile::NamedTempFile::new()?;
    fs::write(&saved, kubectl("get all,secrets -o yaml --show-managed-fields", "").await?)?;
    let belay = |kubeconfig| Belay::with_kubeconfig(kubeconfig, &namespace);
    for (belay, fields, expected, says) in [
        (belay(admin)?, "image", &image, "web:1 -> web:2"),
        (belay(admin)?, "replicas", &CHART.replace("replicas: 2", "replicas: 0"), "2 -> 0"),
        (belay(admin)?, "", &usual, ".spec.replicas 2 -> 0 (HorizontalPodAutoscaler web)"),
        (belay(admin)?.arg("--report=json"), "all", &all, r#""chartValue":2,"liveValue":0"#),
        (belay(narrow)?, "", &image, r#"["horizontalpodautoscalers"], verbs: ["list"]"#),
        (belay(narrow)?, "", &image, r#"["jobs"], verbs: ["get"]"#),
        (belay(reader)?, "all", &all, "/web: its dry run failed"),
        (Belay::new()?.arg("--live").arg(saved.path()), "all", &all, "(hidden) -> (hidden)"),
        (Belay::new()?.arg("--offline"), "all", &CHART.to_owned(), "--offline"),
    ] {
        let ended = belay.env("BELAY_FIELDS", fields).input(CHART).run().await?;
        let report = ended.report();
        assert_eq!(&without_marks(ended.passed()), expected, "{report}");
        assert!(report.contains(says), "{says} is not in {report}");
        assert!(!report.contains("hunter") && !report.contains("aHVudGVy"), "{report}");
    }
    let ended = belay(narrow)?.arg("--fields=all").input(CHART).run().await?;
    ended.refused(&["read the live Job seed", "the rule to add"]);
    Ok(())
}

const GROUP: &str = "apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: app, image: web:1}]}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: 0 0 1 1 *
  jobTemplate:
    spec:
      template: {spec: {restartPolicy: Never, containers: [{name: app, image: report:1}]}}
";

mod exhaustive {
    use super::*;

    #[tokio::test]
    async fn a_cron_job_is_read_only_in_a_release_with_a_group() -> Result<()> {
        let cluster = Cluster::shared().await?;
        let namespace = cluster.namespace("cron").await?;
        let kubectl = async |words: &str, input: &str| {
            let tool = cluster.tool(Binary::Kubectl)?.args(["-n", &namespace]);
            tool.args(words.split(' ')).input(input).ok().await
        };
        kubectl("apply --server-side --field-manager=helm -f -", GROUP).await?;
        kubectl("set image cronjob/report app=report:2 --field-manager=belay-operator", "").await?;
        let rules = json!([{ "apiGroups": ["apps"], "resources": ["*"], "verbs": ["get"] }]);
        let access = cluster.account(&namespace, "narrow", &rules).await?;
        let narrow = cluster.write_kubeconfig(&format!("narrow-{namespace}"), &access)?;
        let admin = cluster.admin_kubeconfig();
        let run = async |kubeconfig, chart: &str| {
            Belay::with_kubeconfig(kubeconfig, &namespace)?.input(chart).run().await
        };
        let ended = run(&narrow, GROUP).await?;
        assert_eq!(ended.passed(), GROUP.as_bytes());
        assert!(!ended.report().contains("CronJob"), "{}", ended.report());

        let in_chart =
            GROUP.replace("{name: report}", "{name: report, annotations: {belay.dev/group: a}}");
        assert_eq!(
            run(&admin, &in_chart).await?.passed(),
            in_chart.replace("report:1", "report:2").as_bytes()
        );

        kubectl("annotate statefulset/web belay.dev/group=a", "").await?;
        assert_eq!(
            run(&admin, GROUP).await?.passed(),
            GROUP.replace("report:1", "report:2").as_bytes()
        );
        run(&narrow, GROUP).await?.refused(&["CronJob", r#"["cronjobs"], verbs: ["get"]"#]);
        Ok(())
    }
}

/// A server whose Deployment was scaled to 5, and that answers all lists and dry runs alike.
async fn server(others: Answer) -> Result<FakeServer> {
    let mut web = live("shop", "web", CHART_IMAGE);
    web["spec"]["replicas"] = 5.into();
    web["metadata"]["managedFields"] = json!([{
        "manager": "scaler", "operation": "Update", "subresource": "scale", "apiVersion": "apps/v1",
        "fieldsType": "FieldsV1", "fieldsV1": { "f:spec": { "f:replicas": {} } },
    }]);
    FakeServer::start(move |head| match head.split(" HTTP").next().unwrap_or_default() {
        "GET /apis/apps/v1/namespaces/shop/deployments/web" => Answer::json("200 OK", &web),
        _ => others.clone(),
    })
    .await
}

fn with_replicas(number: u8) -> String {
    WEB_MANIFEST.replace("\nspec:\n", &format!("\nspec:\n  replicas: {number}\n"))
}

#[rstest]
#[case::throttled(Answer::whole("429 Too Many Requests", &["Retry-After: 60"], "later"), "429")]
#[case::a_proxys_404(Answer::whole("404 Not Found", &[], "<html>"), "404")]
#[case::no_list(Answer::json("200 OK", &Value::Null), "it has no items")]
#[tokio::test]
async fn a_failed_request_never_resets_the_replicas(
    #[case] answer: Answer,
    #[case] why: &str,
) -> Result<()> {
    let server = server(answer).await?;
    let belay = |number| anyhow::Ok(Belay::at(&server.url(), "shop")?.input(with_replicas(number)));
    assert_eq!(belay(5)?.run().await?.passed(), with_replicas(5).as_bytes());
    let asked = server.heads().into_iter().filter(|head| !head.contains("/secrets"));
    assert_eq!(asked.count(), 1, "equal numbers need no list of autoscalers");
    belay(2)?.run().await?.refused(&["its autoscalers could not be listed", why]);
    let ended = belay(2)?.arg("--fields=all").run().await?;
    assert_eq!(without_marks(ended.passed()), with_replicas(5));
    for words in ["Deployment shop/web: its dry run failed", "keeps its live value"] {
        assert!(ended.report().contains(words), "{}", ended.report());
    }
    Ok(())
}

#[tokio::test]
async fn each_object_is_read_once_and_an_empty_history_is_no_error() -> Result<()> {
    let nothing = json!({ "kind": "PartialObjectMetadataList", "items": null });
    let server = server(Answer::json("200 OK", &nothing)).await?;
    let belay = Belay::at(&server.url(), "shop")?.arg("--fields=all").input(with_replicas(2));
    let ended = belay.run().await?;
    let comment = r#"{"object":"Deployment/web","path":".spec.replicas","unknown":true}"#;
    assert!(str::from_utf8(ended.passed())?.contains(comment));
    assert!(ended.report().contains("earlier one is unknown"), "{}", ended.report());
    let reads = server.heads().into_iter().filter(|head| head.starts_with("GET /apis/apps/"));
    assert_eq!(reads.count(), 1);
    Ok(())
}

/// Removes what `belay` adds to remember the input: its comments, and the annotation `piped`.
fn without_marks(output: &[u8]) -> String {
    let piped = r#"{"belay.dev/piped":"{\"replicas\":2}"}"#;
    let text = String::from_utf8_lossy(output)
        .replace(&format!("\"annotations\": {piped}, "), "")
        .replace(&format!("  annotations: {piped}\n"), "");
    text.split_inclusive('\n').filter(|line| !line.starts_with("# belay-chart-value:")).collect()
}
