//! The leader is lost in the middle of a rollout.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use belay_suite::operator::support::kubectl;
use belay_testkit::{
    cloud::{ECR, SECRET},
    wait,
};
use rustix::process::{Pid, Signal, kill_process};

use crate::company::Company;

fn send(company: &Company, replica: &str, signal: Signal) -> Result<()> {
    let id = company.node.process_id(replica).context("it has ended")?;
    Ok(kill_process(Pid::from_raw(id.try_into()?).context("no process")?, signal)?)
}

/// Signals the leader once it has applied v1.1.0, and lets the standby finish. Returns the old
/// leader.
async fn interrupt(company: &Company, signal: Signal) -> Result<String> {
    let shop = &company.shop;
    let first = company.leader().await?;
    shop.publish("v1.1.0")?;
    shop.wait_for_image("web", &format!("{ECR}/shop/web:1.1.0")).await?;
    send(company, &first, signal)?;
    let release = shop.wait_for_healthy("web", "v1.1.0").await?;
    assert_eq!(release.status.unwrap_or_default().activations.len(), 1);
    shop.publish("v1.2.0")?;
    shop.wait_for_image("web", &format!("{ECR}/shop/web:1.2.0")).await?;
    assert_ne!(company.leader().await?, first);
    Ok(first)
}

#[tokio::test]
async fn the_standby_finishes_what_a_killed_leader_began() -> Result<()> {
    let company = Company::start().await?;
    let first = interrupt(&company, Signal::KILL).await?;
    let github = company.shop.github.base_url().trim_start_matches("http://").to_owned();
    let hosts = [github, format!("{ECR}:443"), format!("127.0.0.1:{}", company.cloud.server.port)];
    assert_eq!(BTreeSet::from_iter(company.proxy.asked()), hosts.into());
    assert_eq!(company.cloud.state().logins.len(), 2, "one token for each leader");
    let logs = company.log(&first)? + &company.log(&company.leader().await?)?;
    ensure!(
        [SECRET, "p@ss", "ghs_", "PRIVATE KEY", "forbidden"]
            .iter()
            .all(|word| !logs.contains(word)),
        "{logs}"
    );
    Ok(())
}

mod exhaustive {
    use super::*;

    #[tokio::test]
    async fn a_leader_that_was_frozen_for_a_minute_ends_without_a_write() -> Result<()> {
        let company = Company::start().await?;
        let first = interrupt(&company, Signal::STOP).await?;
        let frozen = Instant::now();
        let minute = Duration::from_mins(1);
        wait::until("a minute to pass", 2 * minute, || async {
            (frozen.elapsed() >= minute).then_some(()).ok_or("less")
        })
        .await?;
        let objects = || kubectl(&company.shop, &["get", "deployments,belay", "-o", "yaml"]);
        let before = objects().await?;
        send(&company, &first, Signal::CONT)?;
        wait::until("it to end", wait::SOON, || async {
            company.node.process_id(&first).map_or(Ok(()), Err)
        })
        .await?;
        let log = company.log(&first)?;
        ensure!(log.contains("has taken the Lease"), "{log}");
        assert_eq!(objects().await?, before, "{log}");
        Ok(())
    }
}
