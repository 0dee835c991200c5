//! Admission mutates or rejects the image.

use anyhow::{Context as _, Result, ensure};
use belay_api::{
    NamedValue as _,
    target::{Note, StalledReason},
};
use belay_suite::operator::{Bed, Wiring, condition};
use belay_testkit::{
    fault::{Calls, FaultPlan, PatchKind, Verb},
    webhook::Webhook,
};
use kube::{
    Api,
    api::{ApiResource, DeleteParams, DynamicObject, Patch, PatchParams},
    core::GroupVersionKind,
};
use serde_json::{Value, json};

use crate::support::{
    kubectl, polls, release, roll, stalled, traced, wait_for_event, wait_for_release,
    wait_for_target, wired,
};

/// The host that admission writes into images.
const MIRROR: &str = "mirror.example";

const POLICY: &str = "ValidatingAdmissionPolicy";
const BINDING: &str = "ValidatingAdmissionPolicyBinding";

/// A policy for a bed's namespace. It outlives the bed, but affects no other namespace.
pub(crate) struct Policy<'b> {
    bed: &'b Bed,
    name: String,
}

impl<'b> Policy<'b> {
    /// Creates one for Deployments, and waits until it refuses the image `probe`.
    pub(crate) async fn create(bed: &'b Bed, spec: Value, probe: &str) -> Result<Self> {
        let policy = Self::bind(bed, spec, "apps", "deployments").await?;
        bed.wait("the policy to be in force", || async {
            let containers = json!([{ "name": "app", "image": probe }]);
            let patch = json!({ "spec": { "template": { "spec": { "containers": containers } } } });
            let params = PatchParams { dry_run: true, ..PatchParams::default() };
            let answer = bed.deployments().patch("web", &params, &Patch::Strategic(&patch)).await;
            ensure!(answer.is_err(), "not yet");
            Ok(())
        })
        .await?;
        Ok(policy)
    }

    /// Creates one for Jobs, and waits until it refuses the image `probe`.
    pub(crate) async fn for_jobs(bed: &'b Bed, spec: Value, probe: &str) -> Result<Self> {
        let policy = Self::bind(bed, spec, "batch", "jobs").await?;
        let create = ["create", "job", "probe", "--image", probe, "--dry-run=server"];
        bed.wait("the policy to be in force", || async {
            ensure!(kubectl(bed, &create).await.is_err(), "not yet");
            Ok(())
        })
        .await?;
        Ok(policy)
    }

    async fn bind(bed: &'b Bed, mut spec: Value, group: &str, resource: &str) -> Result<Self> {
        let policy = Self { bed, name: format!("test-{}", bed.namespace) };
        spec["failurePolicy"] = json!("Fail");
        spec["matchConstraints"] = json!({ "resourceRules": [{
            "apiGroups": [group], "apiVersions": ["v1"],
            "operations": ["CREATE", "UPDATE"], "resources": [resource],
        }]});
        policy.apply(POLICY, &spec).await?;

        let binding = json!({
            "validationActions": ["Deny"],
            "policyName": policy.name,
            "matchResources": { "namespaceSelector": {
                "matchLabels": { "kubernetes.io/metadata.name": bed.namespace },
            }},
        });
        policy.apply(BINDING, &binding).await?;
        Ok(policy)
    }

    fn api(&self, kind: &str) -> Api<DynamicObject> {
        let plural = match kind.strip_suffix("Policy") {
            Some(head) => format!("{head}policies"),
            None => format!("{kind}s"),
        };
        let kind = GroupVersionKind::gvk("admissionregistration.k8s.io", "v1", kind);
        let resource = ApiResource::from_gvk_with_plural(&kind, &plural.to_lowercase());
        Api::all_with(self.bed.client.clone(), &resource)
    }

    async fn apply(&self, kind: &str, spec: &Value) -> Result<()> {
        let object = json!({
            "apiVersion": "admissionregistration.k8s.io/v1", "kind": kind,
            "metadata": { "name": self.name }, "spec": spec,
        });
        let params = PatchParams::apply("test").force();
        let applied = self.api(kind).patch(&self.name, &params, &Patch::Apply(&object)).await;
        applied.with_context(|| format!("apply the {kind}"))?;
        Ok(())
    }

    pub(crate) async fn remove(self) -> Result<()> {
        for kind in [BINDING, POLICY] {
            self.api(kind).delete(&self.name, &DeleteParams::default()).await?;
        }
        Ok(())
    }
}

#[tokio::test]
async fn an_image_that_admission_rewrites_is_written_once() -> Result<()> {
    let bed = Bed::new("mirror").await?;
    let plan = FaultPlan::new();
    let mut wiring = wired(|_| {});
    wiring.client = Some(traced(&bed, &plan)?);
    let operator = bed.following(wiring).await?;
    let host = bed.world.registry.host();
    let to_mirror = move |image: &str| image.replace(host, MIRROR);
    let _webhook = Webhook::for_images(bed.world.cluster, &bed.namespace, to_mirror).await?;
    bed.release("v1.1.0").await?;
    let stored = bed.image("1.1.0").replace(host, MIRROR);
    bed.wait_for_image("web", &stored).await?;
    let release = bed.wait_for_healthy("web", "v1.1.0").await?;
    let images = release.status.unwrap_or_default().images;
    let image = images.first().context("no image")?;
    assert_eq!((&image.asked, image.stored.as_ref()), (&bed.image("1.1.0"), Some(&stored)));
    let note = Note::ChangedByAdmission.as_str();
    let message = wait_for_target(&bed, "web", note, |status| {
        condition(&status.conditions, note).map(|condition| condition.message.clone())
    })
    .await?;
    assert!(message.contains(&stored) && message.contains(&bed.image("1.1.0")), "{message}");
    let applies = || {
        let apply = Calls::any().verb(Verb::Patch(PatchKind::Apply)).resource("deployments");
        let accepted = plan
            .trace()
            .of(&apply)
            .filter(|call| call.answered().is_some_and(|status| status.is_success()));
        accepted.calls().len()
    };
    polls(&bed, 6).await?;
    assert_eq!(applies(), 1, "{}", plan.trace().writes());
    // The next image is looked up at the same registry, and is also written once.
    bed.release("v1.2.0").await?;
    bed.wait_for_image("web", &bed.image("1.2.0").replace(host, MIRROR)).await?;
    bed.wait_for_healthy("web", "v1.2.0").await?;
    polls(&bed, 6).await?;
    assert_eq!(applies(), 2, "{}", plan.trace().writes());
    operator.stop().await
}

#[tokio::test]
async fn an_image_that_admission_keeps_is_no_update() -> Result<()> {
    let bed = Bed::new("kept").await?;
    let operator = bed.following(Wiring::default()).await?;
    let keep = |image: &str| image.replace(":1.1.0", ":1.0.0");
    let _webhook = Webhook::for_images(bed.world.cluster, &bed.namespace, keep).await?;

    bed.release("v1.1.0").await?;
    let message = stalled(&bed, "web", StalledReason::ApplyRefused).await?;
    assert!(message.contains("mutating admission webhook"), "{message}");
    polls(&bed, 3).await?;
    let kept = release(&bed, "web", "v1.1.0").await?.status.unwrap_or_default();
    assert_eq!(kept.activations, []);

    roll(&bed, "v1.2.0").await?;
    operator.stop().await
}

#[tokio::test]
async fn an_image_that_admission_refuses_is_said_and_a_newer_one_is_tried() -> Result<()> {
    let bed = Bed::new("refused").await?;
    let plan = FaultPlan::new();
    let mut wiring = wired(|_| {});
    wiring.client = Some(traced(&bed, &plan)?);
    let operator = bed.following(wiring).await?;
    let image = "object.spec.template.spec.containers[0].image";
    let spec = json!({ "validations": [{
        "expression": format!("!{image}.endsWith(':1.1.0')"), "message": "1.1.0 is unsafe",
    }]});
    let policy = Policy::create(&bed, spec, &bed.image("1.1.0")).await?;
    bed.release("v1.1.0").await?;
    let message = stalled(&bed, "web", StalledReason::ApplyRefused).await?;
    assert!(message.contains("1.1.0 is unsafe"), "{message}");
    wait_for_event(&bed, "ApplyRefused", &["Warning", "1.1.0 is unsafe"]).await?;
    let applies = || {
        let apply = Calls::any().verb(Verb::Patch(PatchKind::Apply)).resource("deployments");
        plan.trace().count(&apply)
    };
    let before = applies();
    polls(&bed, 8).await?;
    assert_eq!(applies(), before, "it is not tried on and on: {}", plan.trace().writes());
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
    roll(&bed, "v1.2.0").await?;
    wait_for_release(&bed, "web", "v1.2.0", ("Healthy", "True", "Baked")).await?;
    policy.remove().await?;
    operator.stop().await
}
