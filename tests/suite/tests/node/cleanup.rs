//! A mutable tag in the real Distribution registry, with its notifications and `garbage-collect`.

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_testkit::{
    cluster::real_node::{OTHER_REGISTRY, RealNode},
    wait,
};
use serde_json::json;

use crate::{
    app,
    images::{ARCHITECTURE, Images},
};

pub(crate) const WEBHOOK_SECRET: &str = "a-secret-of-the-webhook";
const REPOSITORY: &str = "acme/web";

pub(crate) async fn play(node: &RealNode, operator: &str) -> Result<()> {
    let run = node.cluster.run();
    let shop = node.cluster.namespace("cleanup").await?;
    let kubectl = async |namespace: &str, words: &str, input: String| {
        let tool = node.cluster.tool(Binary::Kubectl)?.args(words.split(' '));
        anyhow::Ok(tool.args(["--namespace", namespace]).input(input).ok().await?)
    };
    let get = async |words: &str| kubectl(&shop, words, String::new()).await;
    let plugin = async |words: &str| app::plugin(node, &shop, words).await;
    let shows = async |verb: &str, text: &str| {
        let look = async || {
            let (_, shown) = plugin(verb).await.map_err(|error| error.to_string())?;
            if shown.contains(text) { Ok(()) } else { Err(shown) }
        };
        anyhow::Ok(wait::until(text, std::time::Duration::from_mins(3), look).await?)
    };
    let ends_with = async |digest: &str, expected: i32| {
        let (code, shown) =
            plugin(&format!("status --until=ready --timeout=3m --for={digest}")).await?;
        ensure!(code == Some(expected), "{shown}");
        Ok(())
    };
    let serving = async || {
        let ready = "{range.items[?(@.status.containerStatuses[0].ready==true)]}";
        get(&format!("get pods -o=jsonpath={ready}{{.metadata.name}},{{end}}")).await
    };

    let address = kubectl(operator, "get pods -o=jsonpath={.items[0].status.podIP}", String::new());
    let webhook = format!("http://{}:8082/registry/{WEBHOOK_SECRET}", address.await?);
    let registry = node.distribution.start(run, OTHER_REGISTRY, &webhook).await?;
    let images = Images::in_registry(node, &registry).await?;
    let first = images.with_roles(REPOSITORY, "main", "first").await?;
    let image = format!("{OTHER_REGISTRY}/{REPOSITORY}:main");
    let labels = json!({ "app": "web" });
    let annotations = json!({
        "belay.dev/repo": format!("oci://{image}"), "belay.dev/bake": "1s", "belay.dev/fail-fast": "true",
    });
    let container =
        json!({ "name": "app", "image": image, "imagePullPolicy": "Always", "args": ["web"] });
    let pod = json!({ "terminationGracePeriodSeconds": 0, "containers": [container] });
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": { "name": "web", "annotations": annotations },
        "spec": {
            "replicas": 2, "minReadySeconds": 3, "selector": { "matchLabels": labels },
            "template": { "metadata": { "labels": labels }, "spec": pod },
        },
    });
    kubectl(&shop, "apply --filename=-", deployment.to_string()).await?;
    get("wait --for=create releasetarget/web --timeout=1m").await?;
    ends_with(&first, 0).await?;

    let pods = serving().await?;
    let rebuilt = registry.push_index(REPOSITORY, "main", (&first, ARCHITECTURE), "1").await?;
    ends_with(&rebuilt, 0).await?;
    ensure!(serving().await? == pods, "a rebuild has replaced the pods");

    get("annotate deployment/web belay.dev/approval=all").await?;
    let crashing = images.with_roles(REPOSITORY, "main", "web").await?;
    node.distribution.delete_untagged(run).await?;
    shows("status", "no new pod can start").await?;
    let next = r#"{.status.conditions[?(@.type=="NextCommand")].message}"#;
    let command = get(&format!("get releasetarget/web -o=jsonpath={next}")).await?;
    let words = command
        .strip_prefix("kubectl release approve web ")
        .with_context(|| format!("the next command is {command:?}"))?;
    let words = words.replace(&format!("-n {shop} "), "");
    let (code, shown) = plugin(&format!("approve {words} --yes")).await?;
    ensure!(code == Some(0), "{shown}");
    ends_with(&crashing, 3).await?;
    shows("status", "publish a release that corrects the cause").await?;
    ensure!(serving().await? == pods, "the pods of the dropped digest are gone");

    get("annotate deployment/web belay.dev/approval-").await?;
    let corrected = images.with_roles(REPOSITORY, "main", "nobody").await?;
    ends_with(&corrected, 0).await?;
    shows("status", "after the next push").await
}
