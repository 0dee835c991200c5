//! A running dashboard, and plain HTTP requests to it.

use std::{
    fs,
    path::Path,
    process::Command,
    sync::atomic::{AtomicU64, Ordering},
};

use anyhow::{Context as _, Result, ensure};
use belay_suite::{operator::Bed, programs::beside_test};
use belay_testkit::{process::Process, wait};
use kubectl_release::print::plan::Plan;
use reqwest::{
    Client, Response, Url,
    header::{CONTENT_TYPE, ORIGIN},
};

/// Keeps a busy machine from looking like a lost connection.
pub(crate) const PATIENT: &str = "--request-timeout=60s";

pub(crate) struct Served {
    pub(crate) process: Process,
    /// The address that it printed.
    pub(crate) address: Url,
    pub(crate) client: Client,
}

/// `kubectl release WORDS` in the bed's namespace.
pub(crate) fn plugin(bed: &Bed, kubeconfig: &Path, words: &[&str]) -> Result<Command> {
    let mut command = Command::new(beside_test("kubectl-release")?);
    command.args(words).args(["-n", &bed.namespace]);
    command.env_clear().env("KUBECONFIG", kubeconfig);
    Ok(command)
}

pub(crate) fn has(text: &str, parts: &[&str]) -> Result<()> {
    for part in parts {
        ensure!(text.contains(part), "there is no {part:?} in:\n{text}");
    }
    Ok(())
}

impl Served {
    pub(crate) async fn start(bed: &Bed, options: &[&str]) -> Result<Self> {
        Self::start_as(bed, &bed.world.cluster.admin_kubeconfig(), options).await
    }

    pub(crate) async fn start_as(bed: &Bed, kubeconfig: &Path, options: &[&str]) -> Result<Self> {
        let command = plugin(bed, kubeconfig, &[&["dashboard"], options].concat())?;
        let name = format!("dashboard-{}", bed.namespace);
        let process = bed.world.cluster.run().spawn(&name, command)?;

        let address = wait::until("the dashboard's address", wait::SOON, || async {
            let log = fs::read_to_string(process.log())?;
            has(&log, &["Ctrl-C"])?;
            let address = log.lines().find(|line| line.starts_with("http://127.0.0.1:"));
            anyhow::Ok(Url::parse(address.context("no address")?)?)
        })
        .await?;
        Ok(Self { process, address, client: Client::builder().no_proxy().build()? })
    }

    pub(crate) async fn get(&self, link: &str) -> Result<Response> {
        Ok(self.client.get(self.address.join(link)?).send().await?)
    }

    pub(crate) async fn html(&self, link: &str) -> Result<String> {
        Ok(self.get(link).await?.text().await?)
    }

    /// Returns an action's plan, as its form has it.
    pub(crate) async fn plan(&self, link: &str) -> Result<Plan> {
        let html = self.html(link).await?;
        let (_, rest) = html.split_once(r#"name="plan" value=""#).with_context(|| html.clone())?;
        let (value, _) = rest.split_once('"').context("the value does not end")?;

        let mut json = value.to_owned();
        for character in ['"', '\'', '<', '>', '&'] {
            json = json.replace(&format!("&#{};", u32::from(character)), &character.to_string());
        }
        Ok(serde_json::from_str(&json)?)
    }

    /// Sends a new form of an action, as the page does.
    pub(crate) async fn confirm(&self, link: &str, plan: &Plan) -> Result<Response> {
        self.confirm_with(link, plan, &[]).await
    }

    /// The same with more fields.
    pub(crate) async fn confirm_with(
        &self,
        link: &str,
        plan: &Plan,
        fields: &[(&str, &str)],
    ) -> Result<Response> {
        static NEXT_FORM: AtomicU64 = AtomicU64::new(0);

        self.confirm_form(link, plan, NEXT_FORM.fetch_add(1, Ordering::Relaxed), fields).await
    }

    /// Sends the form with this number.
    pub(crate) async fn confirm_form(
        &self,
        link: &str,
        plan: &Plan,
        form: u64,
        fields: &[(&str, &str)],
    ) -> Result<Response> {
        let mut encoder = self.address.clone();
        encoder
            .query_pairs_mut()
            .append_pair("plan", &serde_json::to_string(plan)?)
            .append_pair("form", &form.to_string())
            .extend_pairs(fields);
        let request = self
            .client
            .post(self.address.join(link)?)
            .header(ORIGIN, self.address.origin().ascii_serialization())
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(encoder.query().unwrap_or_default().to_owned());
        Ok(request.send().await?)
    }

    pub(crate) async fn events(&self, link: &str) -> Result<Events> {
        Ok(Events { response: self.get(link).await?, unread: Vec::new() })
    }
}

/// A stream of server-sent events.
pub(crate) struct Events {
    response: Response,
    unread: Vec<u8>,
}

impl Events {
    /// Skips lines until one has all these parts, and returns it.
    pub(crate) async fn until(&mut self, parts: &[&str]) -> Result<String> {
        let search = async {
            loop {
                let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') else {
                    self.unread.extend(self.response.chunk().await?.context("the events ended")?);
                    continue;
                };
                let line = String::from_utf8(self.unread.drain(..=end).collect())?;
                if has(&line, parts).is_ok() {
                    return anyhow::Ok(line);
                }
            }
        };
        let found = tokio::time::timeout(2 * wait::SOON, search).await;
        found.with_context(|| format!("wait for an event with {parts:?}"))?
    }
}
