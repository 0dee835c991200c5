//! The chart, controllers and people change the same fields, under the real Helms.

use anyhow::Result;
use belay_testkit::exhaustive;
use rstest::rstest;

use crate::{
    release::Mode,
    story::{
        ALL, Chart, DEFAULT,
        Step::{
            self, Conflicts, Doctor, DoctorPasses, Driver, Earlier, Kubectl, Plain, Says, Silent,
            Upgrade, Warns, Without,
        },
        tell,
    },
};

/// It is paused, so its replicas make no pods.
const WORKLOAD: &str = "apiVersion: apps/v1
kind: Deployment
metadata: {name: till}
spec:
  VALUE
  paused: true
  selector: {matchLabels: {app: till}}
  template:
    metadata: {labels: {app: till}}
    spec: {containers: [{name: app, image: 'till:3', env: [{name: LEVEL, value: info}]}]}
";
const REPLICAS: Chart = (WORKLOAD, "deployment/till {.spec.replicas}");
const IMAGE: Chart = (WORKLOAD, "deployment/till {..image}");
const AUTOSCALE: Step = Kubectl("autoscale deployment/till --max=20");
const SCALE_TO_5: Step = Kubectl(
    r#"patch deployment/till --subresource=scale --field-manager=kube-controller-manager --type=merge -p {"spec":{"replicas":5}}"#,
);

const POOL: Chart = (
    "{apiVersion: fields.example/v1, kind: Pool, metadata: {name: db}, spec: {sets: [{size: VALUE, disk: 1024Mi}]}}",
    "pool/db {..size}/{..disk}",
);
const RESPELL: Step = Kubectl(
    r#"patch pool/db --field-manager=pool-operator --type=merge -p {"spec":{"sets":[{"size":1,"disk":"1Gi"}]}}"#,
);

const WEBHOOK: Chart = (
    "apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: {{ .Release.Namespace }} }
webhooks:
- name: check.fields.example
  admissionReviewVersions: [v1]
  sideEffects: None
  timeoutSeconds: 7
  clientConfig: {service: {name: check, namespace: none}}
  namespaceSelector:
    matchExpressions:
    - {key: zone, operator: In, values: [VALUE]}
",
    "validatingwebhookconfiguration/NAMESPACE {..timeoutSeconds}/{..key}/{..values}",
);
const ADD_TERM: Step = Kubectl(
    r#"patch validatingwebhookconfiguration/NAMESPACE --field-manager=platform --type=json -p [{"op":"add","path":"/webhooks/0/namespaceSelector/matchExpressions/-","value":{"key":"system","operator":"DoesNotExist"}}]"#,
);

const SECRET: Chart = (
    "apiVersion: v1
kind: Secret
metadata: {name: keys}
stringData:
  tls.key: VALUE
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: keys}, data: {level: info}}
",
    "secret/keys,configmap/keys {.items[0].data.tls\\.key}/{.items[1].data.level}",
);
const FILL: Step =
    Kubectl(r#"patch secret/keys --field-manager=issuer -p {"data":{"tls.key":"a2V5"}}"#);

const INJECT: Step = Kubectl(
    r#"patch secret/keys --field-manager=cert-manager-cainjector -p {"data":{"tls.key":"a2V5"}}"#,
);

const SERVICE: Chart = (
    "{apiVersion: v1, kind: Service, metadata: {name: till}, spec: {clusterIP: None, selector: {app: VALUE}}}",
    "service/till {.spec.selector.app}/{.spec.selector.hash}",
);

#[rstest]
#[case::the_chart_starts_what_it_stopped(REPLICAS, &[
    Upgrade("replicas: 0", DEFAULT, "0"), AUTOSCALE, Upgrade("", DEFAULT, "1"),
    Conflicts("replicas: 0", DEFAULT, "0"), Upgrade("replicas: 3", DEFAULT, "3"), Says("the chart starts it"),
])]
#[case::an_autoscaler_wins_but_for_zero(REPLICAS, &[
    Upgrade("replicas: 2", DEFAULT, "2"), AUTOSCALE, SCALE_TO_5, Upgrade("replicas: 3", DEFAULT, "5"),
    Conflicts("replicas: 0", DEFAULT, "0"), Says("the chart stops it"),
])]
#[case::a_chart_without_a_number_stops_it(REPLICAS, &[
    Upgrade("", DEFAULT, "1"), AUTOSCALE, SCALE_TO_5, Plain("minReadySeconds: never"),
    Upgrade("", DEFAULT, "5"), Without("replicas"), Conflicts("replicas: 0", DEFAULT, "0"),
])]
#[case::a_person_is_no_autoscaler(REPLICAS, &[
    Upgrade("replicas: 2", ALL, "2"),
    Kubectl(r#"patch deployment/till --subresource=scale --field-manager=node-fetch --type=merge -p {"spec":{"replicas":7}}"#),
    Conflicts("replicas: 2", ALL, "2"),
])]
#[case::a_parked_workload(REPLICAS, &[
    Upgrade("replicas: 4", ALL, "4"),
    Kubectl(r#"patch deployment/till --field-manager=rollouts -p {"spec":{"replicas":0}}"#),
    Upgrade("replicas: 4", ALL, "0"), Upgrade("replicas: 4", ALL, "0"), Warns("--replicas=4 -n "), Conflicts("replicas: 6", ALL, "6"),
])]
#[case::records_in_config_maps(REPLICAS, &[
    Driver("configmap"), Upgrade("replicas: 2", "", "2"), AUTOSCALE, SCALE_TO_5,
    Doctor(".spec.replicas: chart 2, live 5", "5"), DoctorPasses(".spec.replicas: chart 2, live 5"),
    Conflicts("replicas: 0", DEFAULT, "0"),
])]
#[case::an_image_needs_a_named_owner(IMAGE, &[
    Upgrade("", ALL, "till:3"), Kubectl("set image deployment/till app=till:4 --field-manager=updater"),
    Doctor("--owner=belay-operator,updater", "till:4"), Conflicts("", ALL, "till:3"),
])]
#[case::a_list_that_an_operator_respelled(POOL, &[
    Upgrade("1", "", "1/1024Mi"), RESPELL, Upgrade("1", ALL, "1/1Gi"), Upgrade("1", ALL, "1/1Gi"),
    Conflicts("3", ALL, "3/1024Mi"),
])]
#[case::the_advice_after_a_deliberate_change(POOL, &[
    Upgrade("1", "", "1/1024Mi"), RESPELL, Plain("9"), Doctor("", "9/1024Mi"),
])]
#[case::a_selector_that_the_platform_extends(WEBHOOK, &[
    Upgrade("a", "", r#"7/zone/["a"]"#), ADD_TERM, Upgrade("a", ALL, r#"7/zone system/["a"]"#),
    Conflicts("a, b", ALL, r#"7/zone/["a","b"]"#),
])]
#[case::one_command_for_two_owners(WEBHOOK, &[
    Upgrade("a", "", r#"7/zone/["a"]"#), ADD_TERM,
    Kubectl(r#"patch validatingwebhookconfiguration/NAMESPACE --field-manager=checker -p {"webhooks":[{"name":"check.fields.example","timeoutSeconds":9}]}"#),
    Doctor("(checker)", r#"9/zone system/["a"]"#),
])]
#[case::a_filled_secret_beside_an_edit(SECRET, &[
    Upgrade("hunter1", "", "aHVudGVyMQ==/info"), FILL, Upgrade("hunter1", ALL, "a2V5/info"), Without("hunter1"),
    Kubectl(r#"patch configmap/keys -p {"data":{"level":"debug"}}"#),
    Doctor("Secret keys .data['tls.key']", "a2V5/info"), Conflicts("new", ALL, "bmV3/info"),
])]
#[case::a_secret_without_keys((
    "apiVersion: v1\nkind: Secret\nmetadata: {name: keys}\ndata:\n",
    "secret/keys {.data.*}",
), &[Upgrade("", "", ""), FILL, Upgrade("", ALL, "a2V5"), Upgrade("", ALL, "a2V5"), Without("a2V5")])]
#[case::a_random_value(SECRET, &[
    Plain("{{ randAlpha 9 }}"), FILL, Doctor("ignores every later change of the chart", "a2V5/info"),
    Says("(issuer, --keep-field)"), Doctor("--keep-field=Secret/keys:.data", "a2V5/info"),
])]
#[case::only_the_listed_owners(SECRET, &[
    Upgrade("x", "", "eA==/info"), FILL,
    Conflicts("x", "--post-renderer belay --post-renderer-args=--fields=all --post-renderer-args=--keep-owner=other", "eA==/info"),
])]
#[case::a_revision_of_an_earlier_belay(SECRET, &[
    Upgrade("x", "", "eA==/info"), INJECT, Earlier("x", "/belay-chart-value/d"),
    Upgrade("x", ALL, "a2V5/info"), Warns("an earlier belay may have edited revision 2"),
    Upgrade("z", ALL, "a2V5/info"), Warns("keeps its live value"), Upgrade("z", ALL, "a2V5/info"), Warns("--keep-field="),
    Upgrade("z", "--post-renderer belay --post-renderer-args=--fields=all --post-renderer-args=--keep-field=Secret/keys:.data", "a2V5/info"),
    Upgrade("z", ALL, "a2V5/info"), Silent, Conflicts("x", ALL, "eA==/info"),
])]
#[case::a_comment_of_a_newer_belay(SECRET, &[
    Upgrade("x", "", "eA==/info"), FILL, Earlier("x", "s/value: v1/value: v2/"),
    Conflicts("z", ALL, "eg==/info"), Warns("a newer belay wrote it"),
])]
#[case::an_aggregated_role((
    "apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: {{ .Release.Namespace }} }
aggregationRule: {clusterRoleSelectors: [{matchLabels: {part-of: {{ .Release.Namespace }} }}]}
rules: []",
    "clusterrole/NAMESPACE {..resources}/{.metadata.managedFields[?(@.manager=='helm')].fieldsV1.f:rules}",
), &[
    Plain(""), Kubectl("create clusterrole NAMESPACE-part --verb=get --resource=pods"),
    Kubectl("label clusterrole/NAMESPACE-part part-of=NAMESPACE"),
    Kubectl("wait clusterrole/NAMESPACE --for=jsonpath={.rules[0].resources[0]}=pods --timeout=60s"),
    Upgrade("", ALL, r#"["pods"]/"#), Says("(clusterrole-aggregation-controller)"),
])]
#[case::a_grown_volume((
    "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: {{ .Release.Namespace }} }, provisioner: none.example/a, allowVolumeExpansion: true}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], storageClassName: {{ .Release.Namespace }}, volumeName: none, resources: {requests: {storage: 3Gi}}}",
    "pvc/data {.spec.resources.requests.storage}",
), &[
    Upgrade("", "", "3Gi"),
    Kubectl(r#"patch pvc/data --subresource=status --type=merge -p {"status":{"phase":"Bound","capacity":{"storage":"8Gi"}}}"#),
    Kubectl(r#"patch pvc/data --field-manager=grower --type=merge -p {"spec":{"resources":{"requests":{"storage":"8Gi"}}}}"#),
    Doctor("fails on PersistentVolumeClaim data .spec.resources.requests.storage: chart 3Gi, live 8Gi (grower); the volume has grown", "8Gi"),
    Doctor("fails on PersistentVolumeClaim", "8Gi"),
])]
#[case::a_key_that_helm_leaves_alone(SERVICE, &[
    Upgrade("till", "", "till/"),
    Kubectl(r#"patch service/till --field-manager=rollouts -p {"spec":{"selector":{"hash":"c0de"}}}"#),
    Upgrade("till", ALL, "till/c0de"), Without("c0de"), Plain("till"), Upgrade("till", ALL, "till/c0de"),
    Kubectl(r#"patch service/till --field-manager=rollouts -p {"spec":{"selector":{"app":"canary"}}}"#),
    Upgrade("till", ALL, "canary/c0de"), Without("c0de"),
])]
#[tokio::test]
async fn a_story_ends_as_a_careful_person_would_want(
    #[case] chart: Chart,
    #[case] steps: &[Step],
    #[values(exhaustive(Mode::Helm3), exhaustive(Mode::ClientSide), Mode::ServerSide)] mode: Mode,
) -> Result<()> {
    tell(chart, steps, mode).await
}
