//! A mutating admission webhook for Deployments.

use std::{
    io::{self, Write as _},
    net::TcpStream,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use data_encoding::BASE64;
use k8s_openapi::api::{
    admissionregistration::v1::MutatingWebhookConfiguration, apps::v1::Deployment,
};
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};

use crate::{
    Cluster, TestbedError,
    cluster::{FIELD_MANAGER, chain},
    https::JsonServer,
    objects::Workload,
    registry::Registry,
    wait,
};

const IMAGE: &str = "/spec/template/spec/containers/0/image";

/// Changes the Deployments in one namespace. Once it is dropped, the API server
/// refuses to create or change them.
#[derive(Debug)]
#[must_use = "dropping it stops the webhook"]
pub struct Webhook {
    _server: JsonServer,
}

impl Webhook {
    /// Starts a webhook that rewrites the first image, as mirrors and digest pinners do.
    pub async fn for_images(
        cluster: &Cluster,
        namespace: &str,
        rewrite: impl Fn(&str) -> String + Send + Sync + 'static,
    ) -> Result<Self, TestbedError> {
        let mutate = move |object: &Value| {
            let image = object.pointer(IMAGE).and_then(Value::as_str).map(&rewrite);
            json!([{ "op": "replace", "path": IMAGE, "value": image }])
        };
        Self::start(cluster, namespace, mutate).await
    }

    /// Starts a webhook that appends its digest in `registry` to the first image, as the checkers
    /// of signatures do. It ignores the image's host, and leaves an image that it cannot find.
    pub async fn for_digests(
        cluster: &Cluster,
        namespace: &str,
        registry: &Registry,
    ) -> Result<Self, TestbedError> {
        let host = registry.host().to_owned();
        let append = move |image: &str| match find_digest(&host, image) {
            Some(digest) => format!("{image}@{digest}"),
            None => image.to_owned(),
        };
        Self::for_images(cluster, namespace, append).await
    }

    /// Registers a webhook and waits until the API server calls it. `mutate` returns a JSON patch.
    pub async fn start(
        cluster: &Cluster,
        namespace: &str,
        mutate: impl Fn(&Value) -> Value + Send + Sync + 'static,
    ) -> Result<Self, TestbedError> {
        let was_called = Arc::new(AtomicBool::new(false));
        let called = Arc::clone(&was_called);
        let server = JsonServer::start(cluster.authority(), "webhook", move |_, review| {
            called.store(true, Ordering::Relaxed);
            Some(admit(&review["request"], &mutate))
        })?;

        let configuration = json!({
            "apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
            "metadata": { "name": namespace },
            "webhooks": [{
                "name": "images.testbed.example",
                "admissionReviewVersions": ["v1"], "sideEffects": "None",
                "clientConfig": {
                    "url": format!("https://127.0.0.1:{}", server.port),
                    "caBundle": BASE64.encode(cluster.authority().certificate().as_bytes()),
                },
                "namespaceSelector": {
                    "matchLabels": { "kubernetes.io/metadata.name": namespace },
                },
                "rules": [{
                    "apiGroups": ["apps"], "apiVersions": ["v1"],
                    "operations": ["CREATE", "UPDATE"], "resources": ["deployments"],
                }],
            }],
        });
        let client = cluster.admin()?;
        let params = PatchParams::apply(FIELD_MANAGER);
        Api::<MutatingWebhookConfiguration>::all(client.clone())
            .patch(namespace, &params, &Patch::Apply(configuration))
            .await
            .map_err(TestbedError::api(format!("register a webhook for {namespace}")))?;

        let deployments: Api<Deployment> = Api::namespaced(client, namespace);
        let probe = Workload::deployment("probe").image("app", "registry.example/probe:1");
        let probe = Patch::Apply(probe.json());
        let params = params.dry_run();
        wait::until("the API server to call the webhook", wait::SOON, || async {
            deployments.patch("probe", &params, &probe).await.map_err(|error| chain(&error))?;
            if was_called.load(Ordering::Relaxed) { Ok(()) } else { Err("no call".to_owned()) }
        })
        .await?;
        Ok(Self { _server: server })
    }
}

/// The digest of an image that has only a tag. This blocks, because a handler cannot be async.
fn find_digest(registry: &str, image: &str) -> Option<String> {
    if image.contains('@') {
        return None;
    }
    let (_, path) = image.split_once('/')?;
    let (repository, tag) = path.split_once(':')?;

    let request = format!(
        "HEAD /v2/{repository}/manifests/{tag} HTTP/1.1\r\nHost: {registry}\r\n\
         Accept: application/vnd.oci.image.manifest.v1+json\r\nConnection: close\r\n\r\n"
    );
    let mut stream = TcpStream::connect(registry).ok()?;
    stream.write_all(request.as_bytes()).ok()?;
    let head = io::read_to_string(stream).ok()?.to_ascii_lowercase();
    head.lines().find_map(|line| line.strip_prefix("docker-content-digest: ")).map(str::to_owned)
}

fn admit(request: &Value, mutate: impl Fn(&Value) -> Value) -> Value {
    let patch = mutate(&request["object"]).to_string();
    json!({
        "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "response": {
            "uid": request["uid"], "allowed": true,
            "patchType": "JSONPatch", "patch": BASE64.encode(patch.as_bytes()),
        },
    })
}
