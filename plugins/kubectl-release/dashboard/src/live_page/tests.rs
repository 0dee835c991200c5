//! The list of targets, against an API server in this process.

use std::{
    convert::Infallible,
    future::pending,
    sync::atomic::{AtomicBool, Ordering},
};

use belay_api::{shell::ClusterFlags, target::ProgressingReason};
use belay_connect::helm_record::StorageDriver;
use belay_plugin_core::{Cluster, cli::global::GlobalArgs, out::Environment};
use clap::Parser;
use http::{Request, Response, StatusCode};
use kube::{Client, client::Body};
use serde_json::{Value, json};

use super::{
    super::{answers::Answers, args::DashboardArgs, guard::RequestGuard},
    *,
};
use crate::scene::Scene;

/// A command line that has only the global options.
#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    global: GlobalArgs,
}

/// Each target's new pod cannot pull 0.5.0, while a pod of 0.4.0 serves.
struct ApiServer {
    targets: usize,
    hangs: AtomicBool,
}

fn target(name: &str) -> Value {
    let mut status = json!(Scene::progressing(ProgressingReason::Rolling).status);
    status["current"]["tag"] = json!("0.5.0");
    status["wanted"] = json!({ "tag": "0.5.0" });
    status["containers"] = json!(["app"]);
    status["instance"] = json!("belay-system/belay-operator");
    status["workload"] =
        json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": name, "uid": name });
    json!({
        "apiVersion": "belay.dev/v1alpha1", "kind": "ReleaseTarget",
        "metadata": { "name": name, "namespace": "shop" }, "spec": {}, "status": status,
    })
}

fn pod_spec(version: &str) -> Value {
    json!({ "containers": [{ "name": "app", "image": format!("acme/cart:{version}") }] })
}

fn deployment(name: &str) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {
            "name": name, "namespace": "shop", "annotations": { "belay.dev/repo": "acme/cart" },
        },
        "spec": {
            "replicas": 1, "selector": { "matchLabels": { "app": name } },
            "template": { "spec": pod_spec("0.5.0") },
        },
        "status": { "replicas": 2, "availableReplicas": 1, "updatedReplicas": 1 },
    })
}

fn pod(version: &str, state: &Value) -> Value {
    let is_ready = state.get("running").is_some();
    json!({
        "metadata": { "name": format!("cart-{version}") },
        "spec": pod_spec(version),
        "status": {
            "phase": "Running",
            "conditions": [{ "type": "Ready", "status": if is_ready { "True" } else { "False" } }],
            "containerStatuses": [{
                "name": "app", "image": "", "imageID": "", "ready": is_ready, "restartCount": 0,
                "state": state,
            }],
        },
    })
}

impl ApiServer {
    fn new(targets: usize) -> Arc<Self> {
        Arc::new(Self { targets, hangs: AtomicBool::new(false) })
    }

    /// Returns `None` for what the user may not read.
    fn find(&self, path: &str) -> Option<Value> {
        let list = |items: Vec<Value>| json!({ "metadata": {}, "items": items });
        let all = |build: fn(&str) -> Value| {
            list((0..self.targets).map(|number| build(&format!("cart-{number}"))).collect())
        };

        let (_, resource) = path.split_once("/namespaces/shop/")?;
        Some(match resource.split_once('/').unwrap_or((resource, "")) {
            ("releasetargets", "") => all(target),
            ("releasetargets", name) => target(name),
            ("deployments", "") => all(deployment),
            ("deployments", name) => deployment(name),
            ("pods", "") => {
                let waiting = json!({ "waiting": { "reason": "ImagePullBackOff" } });
                list(vec![pod("0.4.0", &json!({ "running": {} })), pod("0.5.0", &waiting)])
            }
            _ => return None,
        })
    }

    async fn answer(self: Arc<Self>, request: Request<Body>) -> Result<Response<Body>, Infallible> {
        if self.hangs.load(Ordering::Relaxed) {
            pending::<()>().await;
        }

        let (status, body) = match self.find(request.uri().path()) {
            Some(object) => (StatusCode::OK, object),
            None => (StatusCode::FORBIDDEN, json!({ "code": 403, "reason": "Forbidden" })),
        };
        let body = Body::from(body.to_string().into_bytes());
        Ok(Response::builder().status(status).body(body).unwrap())
    }
}

async fn open_list(server: &Arc<ApiServer>) -> LivePage {
    let server = Arc::clone(server);
    let service = tower::service_fn(move |request| Arc::clone(&server).answer(request));
    let cluster = Cluster {
        client: Client::new(service, "shop"),
        namespace: "shop".to_owned(),
        flags: ClusterFlags::default(),
        context: None,
        server: "https://cluster.example".to_owned(),
        proxy: None,
        timeout: Some(Duration::from_secs(10)),
        helm_driver: StorageDriver::from_variable(None),
    };
    let dashboard = Dashboard {
        cluster,
        global: Flags::try_parse_from(["kubectl-release"]).unwrap().global,
        environment: Environment::default(),
        args: DashboardArgs { all_namespaces: false, port: None, read_only: true },
        guard: RequestGuard::new(8080).unwrap(),
        answers: Answers::default(),
    };
    Box::pin(LivePage::open(Arc::new(dashboard), None)).await
}

#[tokio::test(start_paused = true)]
async fn the_list_is_not_live_again_until_the_api_server_answers() {
    let server = ApiServer::new(1);
    let mut page = open_list(&server).await;
    let confirmed_at = page.confirmed_at;
    assert!(page.failure.is_none(), "{:?}", page.failure);

    // No watch reports a change, so neither of these reads has a target to ask for.
    server.hangs.store(true, Ordering::Relaxed);
    for _ in 0..2 {
        Box::pin(page.read(Some(&Changes::default()))).await;
        assert!(page.failure.is_some());
        Box::pin(page.check_operators()).await;
        assert!(page.failure.is_some());
    }
    assert_eq!(page.confirmed_at, confirmed_at);

    // An answer about the Lease does not bring the changes that the list has missed.
    server.hangs.store(false, Ordering::Relaxed);
    Box::pin(page.check_operators()).await;
    assert!(page.failure.is_some());
    Box::pin(page.read(Some(&Changes::default()))).await;
    assert!(page.failure.is_none(), "{:?}", page.failure);
}

#[tokio::test(start_paused = true)]
async fn each_of_many_troubled_targets_keeps_its_cause_and_its_running_version() {
    const TARGETS: usize = 45;
    let mut page = open_list(&ApiServer::new(TARGETS)).await;

    // Later reads ask for the pods of only some targets.
    for changes in [Some(&Changes::default()), None] {
        let first = page.render_html().unwrap();
        Box::pin(page.read(changes)).await;

        for html in [first, page.render_html().unwrap()] {
            assert_eq!(html.matches("ImagePullBackOff").count(), TARGETS, "{html}");
            assert_eq!(html.matches(r#""version">0.4.0"#).count(), TARGETS, "{html}");
        }
    }
}
