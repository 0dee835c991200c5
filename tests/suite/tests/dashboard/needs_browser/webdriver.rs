//! Headless Chromium, through the few commands of WebDriver that the tests need.

use std::{env, path::PathBuf, process::Command};

use anyhow::{Context as _, Result, bail, ensure};
use belay_testkit::{
    Cluster,
    process::{Process, free_port},
    wait,
};
use data_encoding::BASE64;
use reqwest::Client;
use serde_json::{Value, json};

use crate::served::has;

pub(super) const ENTER: &str = "\u{e007}";
pub(super) const TAB: &str = "\u{e004}";

/// The key under which WebDriver returns an element.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

const FLAGS: [&str; 10] = [
    "--headless",
    "--window-size=1280,900",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    // The page must work without a network, and the browser must not look for one.
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

/// The browser is in the test bed's process group, so it ends with the test at the latest.
pub(super) struct Browser {
    client: Client,
    /// The URL of the session.
    session: String,
    _driver: Process,
}

fn on_path(program: &str) -> Result<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let found =
        env::split_paths(&path).map(|folder| folder.join(program)).find(|file| file.is_file());
    found.with_context(|| {
        format!("{program} is not on PATH; Debian has the packages chromium and chromium-driver")
    })
}

async fn post(client: &Client, url: &str, body: &Value) -> Result<Value> {
    let response = client.post(url).json(body).send().await?;
    let status = response.status();
    let mut answer: Value = response.json().await?;
    ensure!(status.is_success(), "{url}: {}", answer["value"]["message"]);
    Ok(answer["value"].take())
}

impl Browser {
    pub(super) async fn start(cluster: &Cluster) -> Result<Self> {
        let port = free_port()?;
        let home = cluster.run().folder().join(format!("browser-{port}"));
        std::fs::create_dir_all(&home)?;
        let mut command = Command::new(on_path("chromedriver")?);
        command.arg(format!("--port={port}")).env("HOME", &home);
        let driver = cluster.run().spawn(&format!("chromedriver-{port}"), command)?;

        let mut flags = FLAGS.map(str::to_owned).to_vec();
        flags.push(format!("--user-data-dir={}", home.join("profile").display()));
        if rustix::process::geteuid().is_root() {
            // Chromium refuses to start as root with its sandbox.
            flags.push("--no-sandbox".to_owned());
        }
        let capabilities = json!({ "capabilities": { "alwaysMatch": {
            "goog:chromeOptions": { "binary": on_path("chromium")?, "args": flags },
            "goog:loggingPrefs": { "browser": "SEVERE" },
        } } });

        let client = Client::builder().no_proxy().build()?;
        let url = format!("http://127.0.0.1:{port}/session");
        let created =
            wait::until("Chromium to start", 3 * wait::SOON, || post(&client, &url, &capabilities));
        let created = created.await?;
        let id = created["sessionId"].as_str().context("no session")?;
        Ok(Self { session: format!("{url}/{id}"), client, _driver: driver })
    }

    pub(super) async fn send(&self, command: &str, body: Value) -> Result<Value> {
        post(&self.client, &format!("{}/{command}", self.session), &body).await
    }

    pub(super) async fn open(&self, url: &str) -> Result<()> {
        self.send("url", json!({ "url": url })).await.map(drop)
    }

    /// Checks that nothing is off the screen at 320 pixels. A window cannot be that narrow.
    pub(super) async fn fits_a_phone(&self) -> Result<()> {
        self.emulate(Some([320, 900])).await?;
        let width = self.evaluate("document.documentElement.scrollWidth").await?;
        self.emulate(None).await?;
        ensure!(
            width.as_u64().is_some_and(|width| width <= 320),
            "the page is {width} pixels wide"
        );
        Ok(())
    }

    /// Returns a PNG of the whole page, at this width.
    pub(super) async fn screenshot(&self, width: u64) -> Result<Vec<u8>> {
        // The browser lays out only the rows in sight, so the first window must have room for all.
        self.emulate(Some([width, 5000])).await?;
        let capture = json!({ "cmd": "Page.captureScreenshot", "params": {} });
        self.send("goog/cdp/execute", capture.clone()).await?;
        let height = self.evaluate("document.body.offsetHeight").await?;
        self.emulate(Some([width, height.as_u64().context("no height")?])).await?;

        let picture = self.send("goog/cdp/execute", capture).await?;
        self.emulate(None).await?;
        Ok(BASE64.decode(picture["data"].as_str().context("no picture")?.as_bytes())?)
    }

    /// Gives the page a width and a height, or those of the window again.
    async fn emulate(&self, size: Option<[u64; 2]>) -> Result<()> {
        let command = match size {
            Some([width, height]) => json!({
                "cmd": "Emulation.setDeviceMetricsOverride",
                "params": {
                    "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false,
                },
            }),
            None => json!({ "cmd": "Emulation.clearDeviceMetricsOverride", "params": {} }),
        };
        self.send("goog/cdp/execute", command).await.map(drop)
    }

    pub(super) async fn evaluate(&self, expression: &str) -> Result<Value> {
        let script = format!("return {expression}");
        self.send("execute/sync", json!({ "script": script, "args": [] })).await
    }

    /// Waits until the first element that matches a CSS selector is visible, and has these texts.
    pub(super) async fn sees(&self, selector: &str, parts: &[&str]) -> Result<()> {
        let expression = format!(
            "[...document.querySelectorAll({})].find(node => node.checkVisibility())?.innerText",
            json!(selector)
        );
        wait::until(&format!("{selector} to show {parts:?}"), 2 * wait::SOON, || async {
            let text = self.evaluate(&expression).await?;
            let Some(text) = text.as_str() else {
                let page = self.evaluate("document.body.innerText").await?;
                bail!("the page shows {page}");
            };
            has(text, parts)
        })
        .await?;
        Ok(())
    }

    /// Clicks the link or button with this text. An event may replace it at any moment, so this
    /// tries until a click succeeds.
    pub(super) async fn click(&self, text: &str) -> Result<()> {
        let path = format!("//*[self::a or self::button][normalize-space()='{text}']");
        wait::until(&format!("a click on {text}"), 2 * wait::SOON, || async {
            let found = self.send("element", json!({ "using": "xpath", "value": path })).await?;
            let id = found[ELEMENT].as_str().context("no element")?;
            self.send(&format!("element/{id}/click"), json!({})).await
        })
        .await?;
        Ok(())
    }

    /// Presses keys, wherever the focus is.
    pub(super) async fn press(&self, keys: &str) -> Result<()> {
        let strokes = keys.chars().flat_map(|key| {
            [json!({ "type": "keyDown", "value": key }), json!({ "type": "keyUp", "value": key })]
        });
        let keyboard =
            json!({ "type": "key", "id": "keys", "actions": strokes.collect::<Value>() });
        self.send("actions", json!({ "actions": [keyboard] })).await?;
        Ok(())
    }

    pub(super) async fn quit(self) -> Result<()> {
        self.client.delete(&self.session).send().await?;
        Ok(())
    }
}
