//! A change of the chart arrives, or Helm's log says that it does not.

use anyhow::Result;
use belay_suite::random::SplitMix64;
use belay_testkit::exhaustive;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use rstest::rstest;
use serde_json::json;

use crate::{
    release::{Mode, Release, alerts},
    story::{
        ALL, Chart, DEFAULT,
        Step::{
            self, Apply, Client, Conflicts, Earlier, Fails, Hooked, Kubectl, Paste, Plain, Refuses,
            Server, Silent, Upgrade, Warns,
        },
        tell,
    },
};

/// `VALUE` is the image's tag, and words that switch parts on. The Deployments are paused and the
/// Jobs suspended, so they make no pods.
const TEMPLATE: &str = r#"{{ $has := splitList " " "VALUE" }}{{ $image := printf "scale:%s" (first $has) }}
{{ range $name := has "pair" $has | ternary (list "scale" "weigher") (list "scale") }}{{ if not (has "gone" $has) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  {{- if not (or (has "free" $has) (has "pod" $has)) }}
  annotations:
    belay.dev/repo: acme/scale
    belay.dev/group: {{ has "apart" $has | ternary $name "scale" }}
    {{ if or (has "job" $has) (has "named" $has) }}belay.dev/hooks: skip{{ end }}
    {{ if and (has "cron" $has) (not (has "member" $has)) }}belay.dev/may-differ: cronjob/sweep{{ end }}
    {{ if has "narrow" $has }}belay.dev/container: app{{ end }}
  {{- end }}
spec:
  paused: true
  selector: {matchLabels: {app: {{ $name }} }}
  template:
    metadata:
      labels: {app: {{ $name }} }
      {{ if has "pod" $has }}annotations: {belay.dev/repo: acme/scale, belay.dev/release: none}{{ end }}
    spec:
      containers:
      - {name: app, image: "{{ $image }}"}
      {{ if has "side" $has }}- {name: side, image: "{{ $image }}"}{{ end }}
{{ end }}{{ end }}
{{ $pod := printf "{template: {spec: {restartPolicy: Never, containers: [{name: run, image: %q}]}}, suspend: true}" $image }}
{{ if or (has "job" $has) (has "named" $has) }}
---
apiVersion: batch/v1
kind: Job
metadata: {name: schema{{ if has "named" $has }}-{{ first $has | replace "." "-" }}{{ end }} }
spec: {{ $pod }}
{{ end }}
{{ if has "cron" $has }}
---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: sweep{{ if has "member" $has }}, annotations: {belay.dev/repo: acme/scale, belay.dev/group: scale}{{ end }} }, spec: {schedule: 0 0 1 1 *, jobTemplate: {spec: {{ $pod }} }}}
{{ end }}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: anchor}}
"#;
const IMAGES: Chart = (TEMPLATE, "deployments {.items[*].spec..image}");
const JOBS: Chart = (TEMPLATE, "jobs {.items[*].spec..image}");

/// The operator's write.
macro_rules! update {
    ($app:literal $(, $side:literal)?) => {
        Apply("scale", &[concat!("app=scale:", $app) $(, concat!("side=scale:", $side))?])
    };
}
const UPDATE: Step = update!("7.4.0");
const ACCEPT: &str = "--post-renderer belay --post-renderer-args=--accept-image";
const ACCEPT_SCALE: &str = "--post-renderer belay --post-renderer-args=--accept-image=scale";
const KEPT: &str = "would go on running in place of the chart's";
const STRICT: &str = "--post-renderer belay --post-renderer-args=--strict";

const POOL: Chart = (
    "{apiVersion: fields.example/v1, kind: Pool, metadata: {name: cache}, spec: {shards: VALUE}}",
    "pool/cache {.spec.shards}",
);
const RESHARD: Step =
    Kubectl(r#"patch pool/cache --field-manager=sharder --type=merge -p {"spec":{"shards":12}}"#);
const SHARDER: &str = "--post-renderer belay --post-renderer-args=--fields=all --post-renderer-args=--keep-owner=sharder";

const COUNT: Chart = (
    "apiVersion: apps/v1
kind: Deployment
metadata: {name: scale}
spec:
  replicas: VALUE
  paused: true
  selector: {matchLabels: {app: scale}}
  template: {metadata: {labels: {app: scale}}, spec: {containers: [{name: app, image: 'scale:7'}]}}
",
    "deployment/scale {.spec.replicas}",
);
const VARIABLE: Chart = (
    "apiVersion: apps/v1
kind: Deployment
metadata: {name: scale}
spec:
  paused: true
  selector: {matchLabels: {app: scale}}
  template:
    metadata: {labels: {app: scale}}
    spec: {containers: [{name: app, image: 'scale:7', env: [{name: UNIT, VALUE}]}]}
",
    "deployment/scale {..env[0].value}/{..fieldPath}",
);
const FROM_FIELD: &str = "valueFrom: {fieldRef: {fieldPath: metadata.name}}";

#[rstest]
#[case::a_lower_tag(IMAGES, &[
    Upgrade("7.1.0", DEFAULT, "scale:7.1.0"), UPDATE, Upgrade("7.1.0", STRICT, "scale:7.4.0"), Silent,
    Upgrade("7.3.2", STRICT, "scale:7.4.0"), Warns(": kubectl release rollback scale -n "),
    Fails("7.0.2", STRICT, "scale:7.4.0"), Warns("--strict refuses"),
    Upgrade("7.0.2", DEFAULT, "scale:7.4.0"), Warns(": kubectl release rollback scale -n "),
    Upgrade("7.0.2", ACCEPT, "scale:7.4.0"), Warns("--accept-image=scale"),
    Upgrade("7.0.2", ACCEPT_SCALE, "scale:7.0.2"), Upgrade("7.0.2", STRICT, "scale:7.0.2"), Silent,
])]
#[case::exhaustive_a_new_commit(IMAGES, &[
    Upgrade("9be01fa", "", "scale:9be01fa"), update!("c3d1e07"),
    Refuses("e1d07c3", DEFAULT, KEPT), Refuses("e1d07c3", DEFAULT, KEPT),
    Upgrade("9be01fa", DEFAULT, "scale:c3d1e07"), Upgrade("e1d07c3", ACCEPT, "scale:e1d07c3"),
    Refuses("9be01fa", DEFAULT, KEPT),
])]
#[case::exhaustive_after_a_belay_that_remembered_no_image(IMAGES, &[
    Upgrade("7.1.0", "", "scale:7.1.0"), UPDATE, Earlier("7.1.0", "/belay-chart-value/d"),
    Upgrade("7.1.0", DEFAULT, "scale:7.4.0"), Silent, Earlier("7.1.0", "/belay-chart-value/d"),
    update!("7.5.0"), Upgrade("7.4.0", DEFAULT, "scale:7.5.0"), Warns("version 7.4.0 is overridden"),
])]
#[case::the_chart_stops_following(IMAGES, &[
    Upgrade("7.1.0", DEFAULT, "scale:7.1.0"), UPDATE, Refuses("7.2.0 free", DEFAULT, "it loses belay.dev/repo"),
    Conflicts("7.5.0 free", DEFAULT, "scale:7.5.0"), Silent,
])]
#[case::exhaustive_an_annotation_from_kubectl_stays(IMAGES, &[
    Upgrade("7.1.0 free", DEFAULT, "scale:7.1.0"), Kubectl("annotate deployment/scale belay.dev/repo=acme/scale"),
    UPDATE, Upgrade("7.1.0 free", DEFAULT, "scale:7.4.0"), Silent,
])]
#[case::exhaustive_a_container_is_left_out(IMAGES, &[
    Upgrade("7.1.0 side", DEFAULT, "scale:7.1.0 scale:7.1.0"), update!("7.4.0", "7.4.0"),
    Refuses("7.2.0 side narrow", DEFAULT, "would no longer follow the container side"),
    Conflicts("7.4.0 side narrow", DEFAULT, "scale:7.4.0 scale:7.4.0"),
    // The operator goes on applying an image as long as nobody else owns it.
    Client(&[update!("7.6.0", "7.4.0")]), Server(&[update!("7.6.0")]),
    Upgrade("7.5.0 side narrow", DEFAULT, "scale:7.6.0 scale:7.5.0"), Warns(": belay.dev/container: app,side"),
])]
#[case::a_new_member(IMAGES, &[
    Upgrade("7.1.0", DEFAULT, "scale:7.1.0"), UPDATE, Upgrade("7.1.0 pair", DEFAULT, "scale:7.4.0 scale:7.4.0"), Silent,
    update!("7.5.0"), Upgrade("7.1.0 pair", DEFAULT, "scale:7.5.0 scale:7.4.0"), Silent,
])]
#[case::exhaustive_a_workload_joins(IMAGES, &[
    Upgrade("7.1.0 pair apart", DEFAULT, "scale:7.1.0 scale:7.1.0"), UPDATE,
    Upgrade("7.1.0 pair apart", DEFAULT, "scale:7.4.0 scale:7.1.0"), Upgrade("7.1.0 pair", DEFAULT, "scale:7.4.0 scale:7.4.0"),
])]
#[case::exhaustive_annotations_of_the_pod((TEMPLATE, r"deployment/scale {..image}/{.metadata.annotations.belay\.dev/repo}/{.metadata.annotations.belay\.dev/release}"), &[
    Upgrade("7.1.0 pod", DEFAULT, "scale:7.1.0/acme/scale/"), UPDATE,
    Upgrade("7.1.0 pod", DEFAULT, "scale:7.4.0/acme/scale/r"), Silent, Conflicts("7.5.0 free", DEFAULT, "scale:7.5.0//r"),
])]
#[case::exhaustive_stopped_again(COUNT, &[
    Upgrade("4", DEFAULT, "4"), Kubectl("autoscale deployment/scale --max=20"), Conflicts("0", DEFAULT, "0"),
    Kubectl("scale deployment/scale --replicas=1"), Conflicts("0", DEFAULT, "0"),
])]
#[case::exhaustive_a_job_named_after_its_version(JOBS, &[
    Upgrade("7.1.0 named", DEFAULT, "scale:7.1.0"), UPDATE, Fails("8.0.0 named", DEFAULT, "scale:7.1.0"),
    Warns(KEPT), Upgrade("8.0.0 named", ACCEPT, "scale:8.0.0"),
])]
#[case::exhaustive_a_job_outlives_its_workload(JOBS, &[
    Upgrade("7.1.0", DEFAULT, ""), UPDATE, Upgrade("7.1.0 job", DEFAULT, "scale:7.4.0"), Silent,
    Conflicts("7.1.0 job free", ACCEPT, "scale:7.4.0"), Upgrade("7.1.0 job gone", DEFAULT, "scale:7.4.0"),
    Upgrade("7.1.0 job gone", DEFAULT, "scale:7.4.0"), Silent,
])]
#[case::a_job_keeps_its_old_image(JOBS, &[
    Upgrade("7.1.0 job", DEFAULT, "scale:7.1.0"), UPDATE, Upgrade("7.1.0 job", STRICT, "scale:7.1.0"), Silent,
    Upgrade("7.4.0 job", STRICT, "scale:7.1.0"), Warns("it runs again with that old image"),
    Upgrade("7.4.0 job", STRICT, "scale:7.1.0"), Silent,
    Kubectl("delete job/schema"), Upgrade("7.4.0 job", STRICT, "scale:7.4.0"), Silent,
])]
#[case::exhaustive_a_hook_deletes_a_job(JOBS, &[
    Upgrade("7.1.0 job", DEFAULT, "scale:7.1.0"), UPDATE, Hooked("7.0.0 job", DEFAULT, "delete job/schema", "scale:7.4.0"),
])]
#[case::exhaustive_a_cron_job_keeps_its_mutable_tag((TEMPLATE, "cronjobs {.items[*].spec..image}"), &[
    Upgrade("beta cron", DEFAULT, "scale:beta"),
    update!("beta@sha256:5555555555555555555555555555555555555555555555555555555555555555"),
    Upgrade("beta cron", DEFAULT, "scale:beta"), Silent,
])]
#[case::a_member_that_the_operator_never_updates((TEMPLATE, "cronjobs {.items[*].spec..image}"), &[
    Upgrade("7.1.0 cron", DEFAULT, "scale:7.1.0"), UPDATE, Upgrade("7.1.0 cron member", DEFAULT, "scale:7.4.0"),
    update!("7.5.0"), Upgrade("7.5.0 cron member", STRICT, "scale:7.5.0"), Silent,
    update!("7.6.0@sha256:5555555555555555555555555555555555555555555555555555555555555555"),
    Upgrade("7.5.0 cron member", DEFAULT, "scale:7.5.0"), Upgrade("7.6.0 cron member", STRICT, "scale:7.6.0"), Silent,
    Fails("8.0.0 cron member", DEFAULT, "scale:7.6.0"),
])]
#[case::exhaustive_after_a_run_that_kept_nothing(POOL, &[
    Plain("3"), RESHARD, Upgrade("3", SHARDER, "12"), Conflicts("5", SHARDER, "5"),
])]
#[case::exhaustive_after_a_run_that_read_nothing(POOL, &[
    Plain("3"), Upgrade("3", DEFAULT, "3"), RESHARD, Conflicts("5", SHARDER, "5"), Silent,
])]
#[case::exhaustive_a_kept_value_meets_a_reference(VARIABLE, &[
    Upgrade("value: kg", ALL, "kg/"), Kubectl("set env deployment/scale UNIT=lb --field-manager=localizer"),
    Upgrade("value: kg", ALL, "lb/"), Upgrade("value: kg", ALL, "lb/"), Silent,
    Server(&[Fails(FROM_FIELD, ALL, "lb/"), Paste("kubectl patch")]),
    Upgrade(FROM_FIELD, ALL, "/metadata.name"), Client(&[Silent]),
])]
#[case::exhaustive_a_switch_to_stripping(IMAGES, &[
    Upgrade("7.1.0", DEFAULT, "scale:7.1.0"), UPDATE,
    Server(&[
        Upgrade("7.1.0", "--post-renderer belay --server-side=false", "scale:7.4.0"), Silent,
        Upgrade("7.1.0", "--post-renderer belay --server-side=true", "scale:7.4.0"), Silent,
        Upgrade("7.1.0", DEFAULT, "scale:7.4.0"), Silent,
    ]),
])]
#[case::exhaustive_the_wrong_server_for_a_chart_without_workloads(POOL, &[
    Plain("3"), Fails("4", "--post-renderer belay --post-renderer-args=--expect-server=https://other.example", "3"),
    Warns("https://other.example"),
])]
#[tokio::test]
async fn a_change_arrives_or_gets_a_line(
    #[case] chart: Chart,
    #[case] steps: &[Step],
    #[values(exhaustive(Mode::Helm3), exhaustive(Mode::ClientSide), Mode::ServerSide)] mode: Mode,
) -> Result<()> {
    tell(chart, steps, mode).await
}

#[rstest]
#[tokio::test]
async fn exhaustive_the_chart_of_helm_create_is_followed_through_its_values(
    #[values(Mode::Helm3, Mode::ServerSide)] mode: Mode,
) -> Result<()> {
    let release = Release::new(mode).await?;
    let chart = release.chart.path().join("scale");
    let values = release.chart.path().join("own.yaml");
    release.helm.tool().await?.arg("create").arg(&chart).ok().await?;
    std::fs::write(
        &values,
        "{replicaCount: 0, image: {repository: scale}, podAnnotations: {belay.dev/repo: acme/scale}}",
    )?;
    let get =
        r"get deployment/web-scale -o jsonpath={.metadata.annotations.belay\.dev/repo}/{..image}";
    let mut found = Vec::new();
    for _ in 0..2 {
        let helm =
            release.helm(&["upgrade", "--install"]).await?.arg(&chart).arg("-f").arg(&values);
        helm.args(STRICT.split(' ')).ok().await?;
        release.kubectl(r#"patch deployment/web-scale --field-manager=belay-operator -p {"metadata":{"annotations":{"belay.dev/release":"r"}}}"#).await?;
        found.push(release.kubectl(get).await?);
        release
            .kubectl(
                "set image deployment/web-scale scale=scale:7.4.0 --field-manager=belay-operator",
            )
            .await?;
    }
    assert_eq!(found, ["acme/scale/scale:1.16.0", "acme/scale/scale:7.4.0"]);
    Ok(())
}

#[tokio::test]
async fn exhaustive_a_record_that_kept_values_make_too_large_is_announced() -> Result<()> {
    let release = Release::new(Mode::Helm3).await?;
    let maps: Api<ConfigMap> = Api::namespaced(release.cluster.admin()?, &release.namespace);
    release.write_chart(
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: roots}, data: {all: none}}",
    )?;
    release.upgrade(ALL).await?.ok().await?;
    let params = PatchParams { field_manager: Some("bundler".into()), ..PatchParams::default() };
    let mut random = SplitMix64::new(1);
    // On a busy machine, a debug build needs more than the default timeout for this much text.
    let flags = format!("{ALL} --post-renderer-args=--timeout=50s");
    for (length, fits) in [(850_000, true), (1_000_000, false)] {
        // Text that hardly compresses.
        let letters: Vec<_> = ('#'..='[').chain(']'..='~').collect();
        let all: String = (0..length).map(|_| letters[random.below(letters.len())]).collect();
        maps.patch("roots", &params, &Patch::Merge(json!({ "data": { "all": all } }))).await?;
        let ended = release.upgrade(&flags).await?.run().await?;
        let warns =
            alerts(&ended).iter().any(|line| line.contains("/roots: with its live .data.all"));
        assert_eq!((ended.status.success(), warns), (fits, !fits), "{}", ended.stderr);
    }
    Ok(())
}
