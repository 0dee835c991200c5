//! The list and the page agree while pods fail, and a plan stays true if people are slow or fast.

use anyhow::{Result, ensure};
use belay_suite::operator::{
    Bed, Wiring,
    support::{following_to, let_pods_become},
};
use serde_json::{Value, json};
use tokio::process::Command;

use super::webdriver::Browser;
use crate::served::{PATIENT, Served, plugin};

/// Waits until the list and the page of `web` both show this state, in this colour and with this
/// cause. Neither may be too wide for a small phone.
async fn agree(
    browser: &Browser,
    served: &Served,
    bed: &Bed,
    [tone, state, cause]: [&str; 3],
) -> Result<()> {
    browser.open(served.address.as_str()).await?;
    browser.sees(&format!(".target:has(.badge.{tone})"), &[state, cause]).await?;
    browser.fits_a_phone().await?;

    browser.open(&format!("{}?target={}/web", served.address, bed.namespace)).await?;
    browser.sees(&format!("#state.{tone}"), &[state]).await?;
    browser.sees(&format!("#diagnosis.{tone}"), &[cause]).await?;
    browser.fits_a_phone().await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_and_the_page_agree_while_pods_fail() -> Result<()> {
    let bed = Bed::new("agree").await?;
    let browser = Browser::start(bed.world.cluster).await?;
    let operator = following_to(&bed, Wiring::default(), &["v1.1.0"]).await?;
    bed.annotate("web", "fail-fast", Value::Null).await?;
    let served = Served::start(&bed, &[PATIENT]).await?;

    // The pod of a healthy version becomes unready. The open list notices before the operator does.
    browser.open(served.address.as_str()).await?;
    browser.sees(".targets", &["Up to date", "1/1"]).await?;
    let_pods_become(&bed, "web", "never-ready").await?;
    browser.sees(".targets", &["Too few pods", "Pods missing", "0/1"]).await?;
    agree(&browser, &served, &bed, ["warn", "Pods missing", "ready"]).await?;
    let_pods_become(&bed, "web", "ready").await?;
    agree(&browser, &served, &bed, ["good", "Ready", "1"]).await?;

    // A new version cannot start, while the old pod serves.
    bed.release("v1.2.0+runs-as-root").await?;
    agree(&browser, &served, &bed, ["bad", "Failing", "runAsNonRoot"]).await?;

    bed.annotate("web", "fail-fast", json!("true")).await?;
    bed.release("v1.3.0+crash-loop").await?;
    agree(&browser, &served, &bed, ["bad", "Rolled back", "exit code 1"]).await?;
    browser.quit().await?;
    operator.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_double_click_acts_once_and_a_stale_plan_shows_a_colleagues_hold() -> Result<()> {
    let bed = Bed::new("twice").await?;
    let browser = Browser::start(bed.world.cluster).await?;
    let operator = following_to(&bed, Wiring::default(), &["v1.1.0", "v1.2.0"]).await?;
    bed.wait_for_condition("web", "Ready", "Ready").await?;
    let served = Served::start(&bed, &[PATIENT]).await?;
    let kubeconfig = bed.world.cluster.admin_kubeconfig();
    let colleague = async |words: &[&str]| {
        let output = Command::from(plugin(&bed, &kubeconfig, words)?).output().await?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    };

    browser.open(&format!("{}?target={}/web", served.address, bed.namespace)).await?;
    browser.click("Hold").await?;
    browser.sees("#plan", &["every update"]).await?;
    colleague(&["hold", "web", "--reason=an audit", PATIENT]).await?;
    browser.click("Hold").await?;
    browser.sees(".action", &["The plan has changed", "replaces", "an audit"]).await?;
    browser.fits_a_phone().await?;
    colleague(&["resume", "web", PATIENT]).await?;

    browser.click("Cancel").await?;
    browser.click("Roll back").await?;
    browser.sees("#plan", &["replaces 1.2.0 with 1.1.0"]).await?;
    // The first click has been answered, but the browser has not shown that yet.
    let click_twice = "(async form => {
        form.hold.checked = true;
        await fetch(form.action, { method: 'POST', body: new URLSearchParams(new FormData(form)) });
        form.querySelector('button').click();
    })(document.forms[0])";
    browser.evaluate(click_twice).await?;
    browser.sees("#result.good", &["The rollback is requested", "held at"]).await?;
    browser.fits_a_phone().await?;

    // A reload sends the form once more, when a rollback would go to the next older version.
    bed.wait_for_healthy("web", "v1.1.0").await?;
    browser.send("refresh", json!({})).await?;
    browser.sees("#result.good", &["The rollback is requested"]).await?;
    assert_eq!(browser.evaluate("document.forms.length").await?, 0);
    assert_eq!(bed.rollbacks().list(&kube::api::ListParams::default()).await?.items.len(), 1);
    browser.quit().await?;
    operator.stop().await
}
