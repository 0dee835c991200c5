//! The chart's admission policies on the real API server. The operator's ServiceAccount has all
//! permissions here, so only the policies can deny a request.
#![expect(clippy::needless_pass_by_value, reason = "the tables read better without references")]

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_testkit::{
    Cluster,
    cluster::{Options, PrivateCluster},
    keda::Keda,
    operator::chart,
    wait,
};
use k8s_openapi::api::{apps::v1::Deployment, rbac::v1::ClusterRoleBinding};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams},
};
use rstest::rstest;
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use crate::bed::{NAMESPACE, OPERATOR, RELEASE, keda_crds};

const WEB: &str = "web";

/// A namespace with an installed chart, a Deployment and a ScaledObject.
struct Guarded {
    namespace: String,
    /// The administrator's kubeconfig reaches it too.
    cluster: &'static Cluster,
}

/// The write to attempt.
enum Write {
    /// A merge patch.
    Merge(Value),
    /// A JSON patch.
    Json(Value),
    /// A server-side apply of these fields.
    Apply(Value),
    /// A merge patch as a dry run.
    Dry(Value),
    /// A merge patch of a subresource.
    Sub(&'static str, Value),
}

use Write::{Apply, Dry, Json, Merge, Sub};

impl Guarded {
    async fn shared() -> Result<&'static Self> {
        static GUARDED: OnceCell<Guarded> = OnceCell::const_new();
        GUARDED.get_or_try_init(Self::new).await
    }

    async fn new() -> Result<Self> {
        let cluster = Cluster::shared().await?;
        // Only KEDA's CRDs, because other tests rely on KEDA not running.
        keda_crds(cluster).await?;
        let namespace = cluster.namespace("admission").await?;
        // A ServiceAccount that the chart does not create is allowed one more operation.
        cluster.service_account(&namespace, OPERATOR).await?;
        let values = json!({
            "crds": { "install": false }, "scope": "namespace",
            "serviceAccount": { "create": false, "name": OPERATOR },
            "admissionPolicy": { "install": true, "allowMutations": {
                "annotations": ["hook.example/"], "labels": ["hook.example/"],
                "podFields": ["tolerations"], "containerFields": ["workingDir"],
            } },
            "migrateFrom": { "pauseMarks": ["old.example/paused-by"] },
        });
        let tool = cluster.tool(Binary::Helm4)?.args(["install", RELEASE]).arg(chart());
        let tool = tool.args(["--namespace", &namespace, "--values", "-"]);
        tool.input(values.to_string()).ok().await?;
        let binding = json!({
            "metadata": { "name": format!("{namespace}-everything") },
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin" },
            "subjects": [{ "kind": "ServiceAccount", "name": OPERATOR, "namespace": namespace }],
        });
        let bindings: Api<ClusterRoleBinding> = Api::all(cluster.admin()?);
        bindings.create(&PostParams::default(), &serde_json::from_value(binding)?).await?;
        let guarded = Self { namespace, cluster };
        let admin = cluster.admin()?;
        for object in [deployment(), scaled_object()] {
            let api = guarded.api(&admin, &object)?;
            let new: DynamicObject = serde_json::from_value(object)?;
            api.create(&PostParams::default(), &new).await?;
        }
        for object in [deployment(), scaled_object()] {
            guarded.takes_hold(&object).await?;
        }
        Ok(guarded)
    }

    /// Waits until the API server's watches have delivered the new policies and bindings.
    async fn takes_hold(&self, object: &Value) -> Result<()> {
        let label = json!({ "metadata": { "labels": { "canary": "1" } } });
        wait::until("the policies to take hold", wait::SOON, || async {
            match self.write(object, &Dry(label.clone())).await {
                Ok(()) => Err("a label was accepted".to_owned()),
                Err(error) if is_denied(&error) => Ok(()),
                Err(error) => Err(format!("{error:#}")),
            }
        })
        .await?;
        Ok(())
    }

    fn api(&self, client: &Client, object: &Value) -> Result<Api<DynamicObject>> {
        let kind = object["kind"].as_str().context("no kind")?;
        let (group, version) = object["apiVersion"]
            .as_str()
            .and_then(|text| text.split_once('/'))
            .context("no apiVersion")?;
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
        Ok(Api::namespaced_with(client.clone(), &self.namespace, &resource))
    }

    /// Tries a write as the operator.
    async fn write(&self, object: &Value, write: &Write) -> Result<()> {
        let access = self.cluster.token_of(&self.namespace, OPERATOR).await?;
        let api = self.api(&self.cluster.client(&access)?, object)?;
        let plain = PatchParams::default();
        match write {
            Merge(patch) => drop(api.patch(WEB, &plain, &Patch::Merge(patch)).await?),
            Json(operations) => {
                let steps = serde_json::from_value(operations.clone())?;
                drop(api.patch(WEB, &plain, &Patch::<()>::Json(steps)).await?);
            }
            Apply(fields) => {
                let mut body = fields.clone();
                body["apiVersion"] = object["apiVersion"].clone();
                body["kind"] = object["kind"].clone();
                let params = PatchParams::apply("belay-operator").force();
                drop(api.patch(WEB, &params, &Patch::Apply(&body)).await?);
            }
            Dry(patch) => {
                let params = PatchParams { dry_run: true, ..plain };
                drop(api.patch(WEB, &params, &Patch::Merge(patch)).await?);
            }
            Sub(name, patch) => {
                drop(api.patch_subresource(name, WEB, &plain, &Patch::Merge(patch)).await?);
            }
        }
        Ok(())
    }
}

/// Whether one of the policies refused it.
fn is_denied(error: &anyhow::Error) -> bool {
    let text = format!("{error:#}");
    text.contains("ValidatingAdmissionPolicy") && text.contains("denied request")
}

fn deployment() -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {
            "name": WEB, "labels": { "app": WEB },
            "annotations": {
                "belay.dev/repo": "acme/web", "belay.dev/old": "1", "team.example/owner": "shop",
            },
        },
        "spec": {
            "replicas": 1,
            "selector": { "matchLabels": { "app": WEB } },
            "template": {
                "metadata": { "labels": { "app": WEB }, "annotations": { "a": "b" } },
                "spec": {
                    "initContainers": [{ "name": "setup", "image": "registry.example/web:1.0.0" }],
                    "containers": [
                        { "name": "app", "image": "registry.example/web:1.0.0",
                          "env": [{ "name": "A", "value": "b" }] },
                        { "name": "sidecar", "image": "registry.example/sidecar:1.0.0" },
                    ],
                },
            },
        },
    })
}

fn scaled_object() -> Value {
    json!({
        "apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject",
        "metadata": {
            "name": WEB, "labels": { "app": WEB },
            "annotations": {
                "belay.dev/old": "1", "team.example/owner": "shop", "old.example/paused-by": "old",
                "autoscaling.keda.sh/paused-replicas": "2",
            },
        },
        "spec": {
            "scaleTargetRef": { "name": WEB }, "minReplicaCount": 1, "maxReplicaCount": 3,
            "triggers": [{ "type": "cron", "metadata": {
                "timezone": "UTC", "start": "0 0 * * *", "end": "59 23 * * *", "desiredReplicas": "1",
            } }],
        },
    })
}

fn annotations(annotations: Value) -> Value {
    json!({ "metadata": { "annotations": annotations } })
}

fn spec(spec: Value) -> Value {
    json!({ "spec": spec })
}

fn pod(pod: Value) -> Value {
    spec(json!({ "template": { "spec": pod } }))
}

/// A JSON patch of the pod template.
fn edit(operation: &str, path: &str, value: Value) -> Write {
    let path = format!("/spec/template/spec/{path}");
    Json(json!([{ "op": operation, "path": path, "value": value }]))
}

fn replace(path: &str, value: Value) -> Write {
    edit("replace", path, value)
}

const IMAGE: &str = "registry.example/web:2.0.0";

#[rstest]
#[case::image(replace("containers/0/image", json!(IMAGE)))]
#[case::two_images(Json(json!([
    { "op": "replace", "path": "/spec/template/spec/containers/0/image", "value": IMAGE },
    { "op": "replace", "path": "/spec/template/spec/containers/1/image", "value": "registry.example/sidecar:2" },
])))]
#[case::init_image(replace("initContainers/0/image", json!(IMAGE)))]
#[case::own_annotation_added(Merge(annotations(json!({ "belay.dev/release": "web-1234567" }))))]
#[case::own_annotation_removed(Merge(annotations(json!({ "belay.dev/old": null }))))]
#[case::annotation_and_image(Json(json!([
    { "op": "add", "path": "/metadata/annotations/belay.dev~1release", "value": "web-7654321" },
    { "op": "replace", "path": "/spec/template/spec/containers/0/image", "value": "registry.example/web:3" },
])))]
#[case::nothing(Merge(json!({})))]
#[case::mutated_metadata(Dry(json!({
    "metadata": { "annotations": { "hook.example/a": "b" }, "labels": { "hook.example/a": "b" } },
    "spec": { "template": { "metadata": { "annotations": { "hook.example/a": "b" }, "labels": { "hook.example/a": "b" } } } },
})))]
#[case::mutated_pod(Dry(pod(json!({ "tolerations": [{ "key": "a" }] }))))]
#[case::mutated_container(edit("add", "containers/0/workingDir", json!("/srv")))]
#[case::apply(Apply(json!({
    "metadata": { "annotations": { "belay.dev/release": "web-applied" } },
    "spec": { "template": { "spec": { "containers": [{ "name": "app", "image": "registry.example/web:4" }] } } },
})))]
#[tokio::test]
async fn what_the_operator_does_is_permitted(#[case] write: Write) -> Result<()> {
    Guarded::shared().await?.write(&deployment(), &write).await
}

#[rstest]
#[case::foreign_annotation_added(Merge(annotations(json!({ "a": "b" }))))]
#[case::foreign_annotation_changed(Merge(annotations(json!({ "team.example/owner": "x" }))))]
#[case::foreign_annotation_removed(Merge(annotations(json!({ "team.example/owner": null }))))]
#[case::look_alike_prefix(Merge(annotations(json!({ "belay.devil/release": "x" }))))]
#[case::label(Merge(json!({ "metadata": { "labels": { "a": "b" } } })))]
#[case::finalizer(Merge(json!({ "metadata": { "finalizers": ["a.example/b"] } })))]
#[case::owner(Merge(json!({ "metadata": { "ownerReferences": [
    { "apiVersion": "v1", "kind": "ConfigMap", "name": "x", "uid": "1" }] } })))]
#[case::replicas(Merge(spec(json!({ "replicas": 5 }))))]
#[case::replicas_applied(Apply(json!({ "metadata": {}, "spec": { "replicas": 5 } })))]
#[case::paused(Merge(spec(json!({ "paused": true }))))]
#[case::deadline(Merge(spec(json!({ "progressDeadlineSeconds": 30 }))))]
#[case::strategy(Merge(spec(json!({ "strategy": { "type": "Recreate", "rollingUpdate": null } }))))]
#[case::min_ready(Merge(spec(json!({ "minReadySeconds": 3 }))))]
#[case::restarted_at(Merge(spec(json!({ "template": { "metadata": { "annotations":
    { "kubectl.kubernetes.io/restartedAt": "now" } } } }))))]
#[case::template_label(Merge(spec(json!({ "template": { "metadata": { "labels": { "x": "y" } } } }))))]
#[case::env_changed(replace("containers/0/env/0/value", json!("c")))]
#[case::env_added(edit("add", "containers/0/env/-", json!({ "name": "B", "value": "c" })))]
#[case::command(edit("add", "containers/0/command", json!(["sh"])))]
#[case::privileges(edit("add", "containers/0/securityContext", json!({ "runAsUser": 0, "capabilities": { "add": ["SYS_ADMIN"] } })))]
#[case::pull_policy(replace("containers/0/imagePullPolicy", json!("Always")))]
#[case::resources(replace("containers/0/resources", json!({ "limits": { "cpu": "1" } })))]
#[case::container_added(edit("add", "containers/-", json!({ "name": "new", "image": "x" })))]
#[case::container_dropped(Json(json!([{ "op": "remove", "path": "/spec/template/spec/containers/1" }])))]
#[case::containers_reordered(Json(json!([
    { "op": "move", "from": "/spec/template/spec/containers/1", "path": "/spec/template/spec/containers/0" },
])))]
#[case::container_renamed(replace("containers/0/name", json!("renamed")))]
#[case::container_misspelled(Apply(json!({ "metadata": {}, "spec": { "template": { "spec": {
    "containers": [{ "name": "ap", "image": IMAGE }] } } } })))]
#[case::init_container_added(edit("add", "initContainers/-", json!({ "name": "new", "image": "x" })))]
#[case::account(Merge(pod(json!({ "serviceAccountName": "other" }))))]
#[case::host_pid(Merge(pod(json!({ "hostPID": true }))))]
#[case::node(Merge(pod(json!({ "nodeName": "node" }))))]
#[case::host_path(Merge(pod(json!({ "volumes": [{ "name": "v", "hostPath": { "path": "/" } }] }))))]
#[case::image_and_env(Json(json!([
    { "op": "replace", "path": "/spec/template/spec/containers/0/image", "value": "registry.example/web:9" },
    { "op": "replace", "path": "/spec/template/spec/containers/0/env/0/value", "value": "z" },
])))]
#[case::scale(Sub("scale", spec(json!({ "replicas": 4 }))))]
#[case::status(Sub("status", json!({ "status": { "replicas": 9 } })))]
#[case::only_tried(Dry(spec(json!({ "replicas": 5 }))))]
#[tokio::test]
async fn every_other_change_of_a_workload_is_refused(#[case] write: Write) -> Result<()> {
    refused(&deployment(), &write).await
}

/// If the feature gate is off, the API server drops the field before any policy sees it.
#[rstest]
#[case("hostUsers", json!(false))]
#[case("resources", json!({ "limits": { "cpu": "2" } }))]
#[tokio::test]
async fn a_field_behind_a_feature_gate_is_never_stored(
    #[case] field: &str,
    #[case] value: Value,
) -> Result<()> {
    let guarded = Guarded::shared().await?;
    if let Err(error) = guarded.write(&deployment(), &Merge(pod(json!({ field: value })))).await {
        ensure!(is_denied(&error), "it was refused, but not by a policy: {error:#}");
    }
    let stored = guarded.api(&guarded.cluster.admin()?, &deployment())?.get(WEB).await?;
    assert_eq!(stored.data["spec"]["template"]["spec"].get(field), None);
    Ok(())
}

/// Needed on uninstall if the chart creates no ServiceAccount for the hook.
#[tokio::test]
async fn the_operator_itself_may_be_stopped_and_no_namesake() -> Result<()> {
    let Guarded { namespace, cluster } = Guarded::shared().await?;
    let elsewhere = cluster.namespace("namesake").await?;
    let mut namesake = deployment();
    namesake["metadata"]["name"] = json!(OPERATOR);
    let namesakes: Api<Deployment> = Api::namespaced(cluster.admin()?, &elsewhere);
    namesakes.create(&PostParams::default(), &serde_json::from_value(namesake)?).await?;
    let client = cluster.client(&cluster.token_of(namespace, OPERATOR).await?)?;
    let stop = |namespace: &str| {
        let deployments: Api<Deployment> = Api::namespaced(client.clone(), namespace);
        let none = Patch::Merge(spec(json!({ "replicas": 0 })));
        async move { deployments.patch_scale(OPERATOR, &PatchParams::default(), &none).await }
    };
    stop(namespace).await?;
    let error: anyhow::Error =
        stop(&elsewhere).await.err().context("a namesake was stopped")?.into();
    ensure!(is_denied(&error), "it was refused, but not by a policy: {error:#}");
    Ok(())
}

#[rstest]
#[case::claim(Apply(json!({ "metadata": { "annotations": {
    "autoscaling.keda.sh/paused-scale-in": "true", "belay.dev/pause-owner": "{}" } } })))]
#[case::full(Merge(annotations(json!({ "autoscaling.keda.sh/paused": "true" }))))]
#[case::resume(Merge(annotations(json!({ "autoscaling.keda.sh/paused": null }))))]
#[case::own_annotation_removed(Merge(annotations(json!({ "belay.dev/old": null }))))]
#[case::pause_of_an_earlier_operator(Merge(annotations(json!({
    "old.example/paused-by": null, "autoscaling.keda.sh/paused-replicas": null,
}))))]
#[tokio::test]
async fn a_pause_is_permitted(#[case] write: Write) -> Result<()> {
    Guarded::shared().await?.write(&scaled_object(), &write).await
}

#[rstest]
#[case::replicas(Merge(annotations(json!({ "autoscaling.keda.sh/paused-replicas": "0" }))))]
#[case::mark(Merge(annotations(json!({ "old.example/paused-by": "belay" }))))]
#[case::scale_out(Merge(annotations(json!({ "autoscaling.keda.sh/paused-scale-out": "true" }))))]
#[case::foreign_annotation(Merge(annotations(json!({ "team.example/owner": null }))))]
#[case::label(Merge(json!({ "metadata": { "labels": { "a": "b" } } })))]
#[case::finalizer(Merge(json!({ "metadata": { "finalizers": ["a.example/b"] } })))]
#[case::spec(Merge(spec(json!({ "maxReplicaCount": 9 }))))]
#[case::triggers(Json(json!([
    { "op": "replace", "path": "/spec/triggers/0/metadata/desiredReplicas", "value": "9" },
])))]
#[case::status(Sub("status", json!({ "status": { "hpaName": "x" } })))]
#[tokio::test]
async fn every_other_change_of_a_scaled_object_is_refused(#[case] write: Write) -> Result<()> {
    refused(&scaled_object(), &write).await
}

#[rstest]
#[case::added(Merge(spec(json!({ "template": annotations(json!({ "a.example/b": "c" })) }))), "a.example/b", "annotations", "hook.example/")]
#[case::removed(Merge(annotations(json!({ "team.example/owner": null }))), "team.example/owner", "annotations", "hook.example/")]
#[case::label(Merge(json!({ "metadata": { "labels": { "a": "b" } } })), "a", "labels", "hook.example/")]
#[case::pod(Merge(pod(json!({ "hostPID": true }))), "hostPID", "podFields", "tolerations")]
#[case::container(replace("containers/0/env/0/value", json!("z")), "env", "containerFields", "workingDir")]
#[tokio::test]
async fn a_refusal_names_the_key_and_the_values_that_allow_it(
    #[case] write: Write,
    #[case] key: &str,
    #[case] list: &str,
    #[case] kept: &str,
) -> Result<()> {
    let guarded = Guarded::shared().await?;
    let error = guarded.write(&deployment(), &write).await.err().context("it was accepted")?;
    let kube::Error::Api(status) = error.downcast()? else { anyhow::bail!("no answer") };
    let end = format!(
        "seems to change {key}; to allow that, merge `admissionPolicy: {{allowMutations: \
         {{{list}: [{kept:?}, {key:?}]}}}}` into belay.yaml, and upgrade the Helm release {RELEASE}"
    );
    ensure!(status.message.ends_with(&end), "{}", status.message);
    ensure!(status.message.contains("is forbidden: ValidatingAdmissionPolicy '"));
    Ok(())
}

async fn refused(object: &Value, write: &Write) -> Result<()> {
    let answer = Guarded::shared().await?.write(object, write).await;
    let error = answer.err().context("it was accepted")?;
    ensure!(is_denied(&error), "it was refused, but not by a policy: {error:#}");
    Ok(())
}

#[tokio::test]
async fn the_policies_do_not_affect_other_users() -> Result<()> {
    let guarded = Guarded::shared().await?;
    let admin = guarded.cluster.admin()?;
    for object in [deployment(), scaled_object()] {
        let label = json!({ "metadata": { "labels": { "admin": "may" } } });
        let api = guarded.api(&admin, &object)?;
        api.patch(WEB, &PatchParams::default(), &Patch::Merge(label)).await?;
    }
    Ok(())
}

#[tokio::test]
async fn the_policies_pass_the_type_check() -> Result<()> {
    let options = Options { checks_policy_types: true, ..Options::without_nodes() };
    let private = PrivateCluster::start(options).await?;
    let cluster = private.cluster;
    Keda::apply_crds(cluster).await?;
    let install = cluster.tool(Binary::Helm4)?.args(["install", RELEASE]).arg(chart());
    install.args(["--namespace", NAMESPACE, "--create-namespace"]).ok().await?;

    let kind =
        GroupVersionKind::gvk("admissionregistration.k8s.io", "v1", "ValidatingAdmissionPolicy");
    let policies: Api<DynamicObject> =
        Api::all_with(cluster.admin()?, &ApiResource::from_gvk(&kind));
    for name in ["images", "pauses"] {
        let name = format!("{NAMESPACE}.{OPERATOR}.{name}");
        let warnings = wait::until("the policy to be type-checked", wait::SOON, || async {
            let policy = policies.get(&name).await.map_err(|error| error.to_string())?;
            let checked = policy.data.pointer("/status/typeChecking").cloned();
            checked.ok_or_else(|| policy.data["status"].to_string())
        })
        .await?;
        ensure!(warnings == json!({}), "{name}: {warnings}");
    }
    Ok(())
}
