//! The nodes of a test cluster: Node objects, and one scripted kubelet for all their pods.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::json;

use super::{Cluster, FIELD_MANAGER, chain};
use crate::{TestbedError, kubelet::Kubelet, wait};

/// Registers the nodes and waits until they are schedulable.
pub(super) async fn start(cluster: &Cluster, count: u32) -> Result<Kubelet, TestbedError> {
    let nodes: Api<Node> = Api::all(cluster.admin()?);
    let names: Vec<_> = (0..count).map(|number| format!("node-{number}")).collect();
    let mut kubelet = Kubelet::of_nodes(cluster.admin_access(), names.clone())?;
    let port = kubelet.serve_logs(cluster.authority())?;

    let now = Timestamp::now();
    let capacity = json!({ "cpu": "1k", "memory": "1Ti", "pods": "10k" });
    for name in &names {
        let node = json!({
            "apiVersion": "v1", "kind": "Node",
            "metadata": { "name": name, "labels": {
                "kubernetes.io/arch": "amd64", "kubernetes.io/os": "linux",
                "kubernetes.io/hostname": name,
            }},
            "status": {
                "capacity": capacity, "allocatable": capacity,
                "addresses": [{ "type": "InternalIP", "address": "127.0.0.1" }],
                "daemonEndpoints": { "kubeletEndpoint": { "Port": port } },
                "nodeInfo": { "architecture": "amd64", "operatingSystem": "linux" },
                "conditions": [{
                    "type": "Ready", "status": "True", "reason": "KubeletReady",
                    "lastHeartbeatTime": now, "lastTransitionTime": now,
                }],
            },
        });
        // Unlike other kinds, a Node keeps the status that it is created with.
        nodes
            .patch(name, &PatchParams::apply(FIELD_MANAGER), &Patch::Apply(node))
            .await
            .map_err(TestbedError::api(format!("create node {name}")))?;
    }

    for name in &names {
        wait::until(&format!("{name} to lose its taints"), wait::SOON, || async {
            let node = nodes.get(name).await.map_err(|error| chain(&error))?;
            let taints = node.spec.and_then(|spec| spec.taints).unwrap_or_default();
            if taints.is_empty() { Ok(()) } else { Err(format!("{taints:?}")) }
        })
        .await?;
    }

    Ok(kubelet)
}
