//! Reports the operator's pod Ready exactly while its process answers the readiness probe.

use std::time::Duration;

use tokio::{
    sync::watch,
    time::{MissedTickBehavior, interval},
};

use crate::{
    TestbedError,
    cluster::{chain, identity::Access},
    fate::Fate,
    kubelet::{Kubelet, Pace},
};

/// Probe interval while the probe fails. Tests are waiting for the first success.
const FAILING_INTERVAL: Duration = Duration::from_millis(100);

/// Probe interval while the probe succeeds. When a test stops the process, it reports that at once
/// through [`Readiness::look_at`].
const PASSING_INTERVAL: Duration = Duration::from_secs(1);

/// The kubelet for one release's pods, and the thread that probes the process for it.
#[derive(Debug)]
pub(super) struct Readiness {
    /// Where the process listens; `None` while there is none.
    url: watch::Sender<Option<String>>,
    stop: watch::Sender<bool>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl Readiness {
    /// Starts without a process: the pods are not ready.
    pub(super) fn start(
        access: &Access,
        namespace: &str,
        selector: &str,
    ) -> Result<Self, TestbedError> {
        let kubelet = Kubelet::of_pods(access, Some(namespace), selector, Pace::WhenTold)?;
        let (url, urls) = watch::channel(None);
        let (stop, stopped) = watch::channel(false);
        let failed = |source| TestbedError::Start {
            name: format!("the readiness probe of {namespace}"),
            program: "a thread".into(),
            source,
        };
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let namespace = namespace.to_owned();
        let thread = std::thread::Builder::new()
            .name(format!("readiness-{namespace}"))
            .spawn(move || runtime.block_on(serve(&kubelet, &namespace, urls, stopped)))
            .map_err(failed)?;
        Ok(Self { url, stop, thread: Some(thread) })
    }

    /// Sets the address to probe.
    pub(super) fn look_at(&self, url: Option<String>) {
        self.url.send_replace(url);
    }
}

impl Drop for Readiness {
    fn drop(&mut self) {
        self.stop.send_replace(true);
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, it has already printed that.
            let _ = thread.join();
        }
    }
}

/// Probes once. The error describes any response other than 200.
pub(super) async fn probe(http: &reqwest::Client, url: &str) -> Result<(), String> {
    let answer = http.get(url).send().await.map_err(|error| chain(&error))?;
    match answer.status().as_u16() {
        200 => Ok(()),
        status => {
            let text = answer.text().await.unwrap_or_default();
            Err(format!("{url} answers {status}: {}", text.trim()))
        }
    }
}

async fn serve(
    kubelet: &Kubelet,
    namespace: &str,
    mut urls: watch::Receiver<Option<String>>,
    mut stopped: watch::Receiver<bool>,
) {
    let http = reqwest::Client::builder().timeout(PASSING_INTERVAL).build().unwrap_or_default();
    let mut failing_ticker = interval(FAILING_INTERVAL);
    let mut passing_ticker = interval(PASSING_INTERVAL);
    failing_ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    passing_ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);

    loop {
        let url = urls.borrow_and_update().clone();
        let ready = match &url {
            Some(url) => probe(&http, url).await.is_ok(),
            None => false,
        };
        // The process may have been stopped during the probe.
        let is_still_ready = ready && *urls.borrow() == url;
        let fate = if is_still_ready { Fate::Ready } else { Fate::NeverReady };
        for pod in kubelet.pods(namespace) {
            kubelet.become_(&pod, fate);
        }

        let pause =
            async { if ready { passing_ticker.tick().await } else { failing_ticker.tick().await } };
        tokio::select! {
            _ = stopped.changed() => return,
            _ = urls.changed() => {}
            _ = pause => {}
        }
    }
}
