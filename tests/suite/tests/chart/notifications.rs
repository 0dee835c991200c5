//! Notifications from the real program, as the chart configures it.

use anyhow::{Context as _, Result, ensure};
use belay_testkit::{
    operator::chart,
    receiver::{self, PATH, Receiver},
};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, api::PostParams};
use serde_json::json;

use crate::company::Company;

#[tokio::test]
async fn a_message_goes_through_the_proxy_although_another_secret_is_missing() -> Result<()> {
    let company = Company::start().await?;
    let shop = &company.shop;
    let certificate = shop.world.cluster.authority().server("chat", &["chat.example"])?;
    let receiver = Receiver::start(Some(&certificate), &[500])?;
    let host = format!("chat.example:{}", receiver.server.port);
    let secret: Secret = serde_json::from_value(json!({
        "metadata": { "name": "chat" },
        "stringData": { "url": format!("https://{host}{PATH}"), "key": receiver::key() },
    }))?;
    let secrets = Api::namespaced(shop.client.clone(), &company.home);
    secrets.create(&PostParams::default(), &secret).await?;
    let values = json!({ "replicas": 1, "notifications": {
        "webhooks": [{ "secretName": "missing" }, { "secretName": "chat" }],
        "clusterName": "prod", "caSecret": { "name": "all" },
    } });
    let upgrade = company.helm("upgrade")?.arg(chart());
    upgrade.args(["--reuse-values", "--values", "-"]).input(values.to_string()).ok().await?;

    shop.publish("v1.1.0")?;
    let message = shop
        .wait("an accepted message", || async {
            let mut requests = receiver.requests().into_iter();
            requests.find(|request| request.status == 200).context("none yet")
        })
        .await?;
    let namespace = &shop.namespace;
    let github = shop.github.base_url();
    assert_eq!(
        message.body["text"],
        format!(
            "Cluster `prod`:\n`{namespace}/web` was updated from `v1.0.0` to `v1.1.0`. \
             Next: `kubectl release history web -n {namespace}`. \
             Release notes: {github}/acme/web/releases/tag/v1.1.0"
        )
    );
    ensure!(company.proxy.asked().contains(&host));
    let log = company.log(&company.leader().await?)?;
    ensure!(log.contains("the Secret must exist") && log.contains("answered 500"), "{log}");
    ensure!(!log.contains(PATH) && !log.contains("chat.example"), "{log}");
    Ok(())
}
