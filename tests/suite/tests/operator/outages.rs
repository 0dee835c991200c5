//! A source that cannot be read stalls its targets, and a webhook hears of it.

use std::sync::{Arc, Mutex};

use anyhow::Result;
use belay_suite::operator::{Bed, Running, Wiring, condition};
use belay_testkit::{
    exhaustive,
    github::{self, Matching, Rights, Times},
};
use rstest::rstest;

use crate::{
    notifications::Webhook,
    scripted_registry::{Reply, ScriptedRegistry},
    support::{REPO, wait_for_target, wait_until_unstalled},
    tags::following,
};

#[derive(Clone, Copy)]
enum Fault {
    Revoked,
    Throttled,
    Deleted,
}

fn wiring(webhook: &Webhook) -> Result<Wiring> {
    let mut wiring = webhook.wiring()?;
    wiring.settings.timings.source_timeout = belay_api::Duration::from_secs(5);
    Ok(wiring)
}

async fn is_announced(bed: &Bed, webhook: &Webhook, fault: Fault) -> Result<()> {
    let (reason, words) = match fault {
        Fault::Revoked => ("RepositoryNotFound", "401"),
        Fault::Throttled => ("SourceUnavailable", "rate-limiting"),
        Fault::Deleted => ("RepositoryNotFound", "no repository"),
    };
    let event = webhook.heard(bed, "target.stalled").await?;
    let cause = event["cause"].to_string();
    assert!(cause.contains(words) && cause.contains("was last read at 2"), "{event}");
    assert_eq!(event["reason"], reason);
    Ok(())
}

async fn has_ended(bed: &Bed, webhook: &Webhook) -> Result<()> {
    wait_until_unstalled(bed, "web").await?;
    webhook.heard(bed, "target.resumed").await.map(drop)
}

#[rstest]
#[tokio::test]
async fn a_github_outage_stalls_the_target_and_is_announced(
    #[values(Fault::Revoked, exhaustive(Fault::Throttled), exhaustive(Fault::Deleted))]
    fault: Fault,
) -> Result<()> {
    let bed = Bed::new("outagegithub").await?;
    let webhook = Webhook::start()?;
    let operator = bed.following(wiring(&webhook)?).await?;
    let reply = match fault {
        Fault::Revoked => None,
        Fault::Throttled => {
            Some(github::Reply::SecondaryLimit { status: 429, retry_after: Some(1) })
        }
        Fault::Deleted => {
            Some(github::Reply::Answer { status: 404, headers: Vec::new(), body: "{}".to_owned() })
        }
    };
    match reply {
        Some(reply) => drop(bed.github.script(Matching::any(), Times::Always, reply)?),
        None => bed.github.revoke("test")?,
    }
    is_announced(&bed, &webhook, fault).await?;
    bed.github.clear_scripts();
    std::fs::write(bed.token.path(), bed.github.create_token("new", &Rights::read([REPO]))?)?;
    has_ended(&bed, &webhook).await?;
    operator.stop().await
}

#[rstest]
#[tokio::test]
async fn a_registry_outage_stalls_the_target_and_is_announced(
    #[values(exhaustive(Fault::Revoked), Fault::Throttled, exhaustive(Fault::Deleted))]
    fault: Fault,
) -> Result<()> {
    let bed = Bed::new("outagetags").await?;
    let webhook = Webhook::start()?;
    let list = Arc::new(Mutex::new(Reply::Tag("1.0.0")));
    let served = list.clone();
    let registry = ScriptedRegistry::start(move |asked| {
        if asked.path.contains("/tags/") { served.lock().unwrap().clone() } else { Reply::found() }
    })
    .await?;
    bed.create(&following("web", &format!("{}/acme/web", registry.host()), "1.0.0"), "helm")
        .await?;
    let registries = vec![format!("http://{}", registry.host())];
    let operator = Running::start(&bed, Wiring { registries, ..wiring(&webhook)? })?;
    bed.wait_for_healthy("web", "1.0.0").await?;
    *list.lock().unwrap() = match fault {
        Fault::Revoked => Reply::demand(),
        Fault::Throttled => Reply::Status("429 Too Many Requests", vec!["Retry-After: 6".into()]),
        Fault::Deleted => Reply::Status("404 Not Found", Vec::new()),
    };
    is_announced(&bed, &webhook, fault).await?;
    *list.lock().unwrap() = Reply::Tag("1.0.0");
    has_ended(&bed, &webhook).await?;
    operator.stop().await
}

#[tokio::test]
async fn exhaustive_a_list_that_hangs_does_not_freeze_the_status() -> Result<()> {
    let bed = Bed::new("outagehangs").await?;
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let host = silent.local_addr()?;
    bed.create(&following("web", &format!("{host}/acme/web"), "1.0.0"), "helm").await?;
    let mut wiring = Wiring { registries: vec![format!("http://{host}")], ..Wiring::default() };
    wiring.settings.timings.source_timeout = belay_api::Duration::from_secs(1);
    let operator = Running::start(&bed, wiring)?;
    wait_for_target(&bed, "web", "stalls before the request times out", |status| {
        let stalled = condition(&status.conditions, "Stalled")?;
        stalled.message.contains("has not answered yet").then_some(())
    })
    .await?;
    operator.stop().await
}
