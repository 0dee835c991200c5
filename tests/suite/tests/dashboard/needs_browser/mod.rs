//! The dashboard in headless Chromium.

mod pictures;
mod script;
mod state;
mod webdriver;

use anyhow::Result;
use belay_suite::operator::Bed;
use serde_json::json;

use self::webdriver::{Browser, ENTER, TAB};
use crate::served::{PATIENT, Served};

#[tokio::test(flavor = "multi_thread")]
async fn a_person_finds_a_waiting_version_approves_it_and_rolls_it_back() -> Result<()> {
    let bed = Bed::new("browser").await?;
    let browser = Browser::start(bed.world.cluster).await?;
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0").annotation("belay.dev/approval", "all"), "helm").await?;
    let operator = bed.operator()?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    let served = Served::start(&bed, &[PATIENT]).await?;

    // The list follows the cluster without a reload, and keeps its filter and the focus.
    browser.open(served.address.as_str()).await?;
    browser.sees(".targets", &["Up to date", "web", "1.0.0"]).await?;
    browser.sees("#connection", &["Live"]).await?;
    browser.press("/web 1.1.0").await?;
    browser.sees("#no-match", &["No target matches"]).await?;
    bed.release("v1.1.0").await?;
    browser.sees(".targets", &["Needs attention", "v1.1.0 waits for an approval"]).await?;
    browser.press(&format!("{TAB}{ENTER}")).await?;

    browser.sees("#diagnosis", &["v1.1.0 waits for an approval"]).await?;
    browser.sees("#diagnosis a[href$='/acme/web/releases/tag/v1.1.0']", &["Release notes"]).await?;
    browser.sees("#diagnosis a[href$='/acme/web/compare/v1.0.0...v1.1.0']", &["Compare"]).await?;
    browser.click("Approve").await?;
    browser.sees("#plan", &["web from v1.0.0 to v1.1.0"]).await?;
    browser.click("Approve").await?;
    browser.sees("#result", &["The version is approved"]).await?;
    browser.click("Back to web").await?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    bed.wait_for_condition("web", "Ready", "Ready").await?;
    browser.sees("#pods", &["1.1.0", "Running"]).await?;
    browser.sees("#owners", &["belay-operator", "app.image"]).await?;

    browser.click("Roll back").await?;
    browser.sees("#plan", &["replaces 1.1.0 with 1.0.0"]).await?;
    browser.evaluate("document.querySelector('[name=reason]').focus()").await?;
    browser.press(&format!("<b>too slow</b>{ENTER}")).await?;
    browser.click("Back to web").await?;
    browser.sees("#timeline", &["Rolled back to", "<b>too slow</b>", "approved by"]).await?;
    bed.wait_for_healthy("web", "v1.0.0").await?;

    browser.fits_a_phone().await?;

    // The browser logs each error of the script, and everything that the security policy blocks.
    assert_eq!(browser.send("se/log", json!({ "type": "browser" })).await?, json!([]));

    served.process.kill();
    browser.sees("#disconnected", &["This page is out of date"]).await?;
    browser.quit().await?;
    operator.stop().await
}
