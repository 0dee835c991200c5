//! The NetworkPolicy lets the operator reach the servers that the values name.

use anyhow::{Context as _, Result};
use belay_components::Binary;
use rstest::rstest;
use serde_json::{Value, json};

use crate::bed::{of_kind, render};

fn argocd(url: &str) -> Value {
    json!({ "argocd": { "url": url, "tokenSecret": { "name": "argocd" } } })
}

#[rstest]
#[case::argo_cd_behind_its_service(argocd("https://argocd-server.argocd.svc"), &[443, 6443, 8080])]
#[case::argo_cd_on_a_port(argocd("https://cd.example:8443/argo"), &[443, 6443, 8443, 8080])]
#[case::github(json!({ "github": { "url": "https://[fd00::1]:9443/api/v3" } }), &[443, 6443, 9443])]
#[case::proxy(json!({ "proxy": { "url": "http://proxy" }, "registry": { "allow": ["ghcr.io"] } }), &[443, 6443, 80])]
#[case::webhooks(json!({
    "notifications": { "webhooks": [{ "secretName": "chat" }] },
    "allowHosts": ["chat.corp:8065", "http://receiver.ops.svc", "[fd00::1]"],
}), &[443, 6443, 8065, 80])]
#[tokio::test]
async fn the_network_policy_opens_the_ports_of_named_servers(
    #[case] mut values: Value,
    #[case] expected: &[u16],
) -> Result<()> {
    values["networkPolicy"] = json!({ "install": true });
    let objects = render(Binary::Helm4, &values).await?;
    let policy = of_kind(&objects, "NetworkPolicy").next().context("no NetworkPolicy")?;
    let ports = policy["spec"]["egress"][0]["ports"].as_array().context("no ports")?;
    assert_eq!(ports.iter().map(|port| port["port"].clone()).collect::<Value>(), json!(expected));
    Ok(())
}
