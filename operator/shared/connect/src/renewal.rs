//! Logs in again when the credential of a plugin has expired or is refused.
//!
//! A dashboard stays open for longer than a login lasts, and keeps sending requests. A plugin may
//! open a browser and wait for its user. So only one plugin runs at a time, and one that did not
//! help is not started again at once. A certificate is part of a connection, so each login gets new
//! connections.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use http::{Request, Response, StatusCode};
use jiff::Timestamp;
use kube::client::Body;
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};
use tower::{BoxError, ServiceExt as _, service_fn, util::BoxCloneService};

use crate::{Transport, plugin::PluginLogin};

/// How long after a login that has failed or was refused the plugin is not started again.
const PAUSE: Duration = Duration::from_secs(15);
/// How long a request waits for the plugin at least.
const MIN_PATIENCE: Duration = Duration::from_secs(9);

/// A transport that uses one credential.
pub(crate) struct Session<B> {
    pub(crate) transport: Transport<B>,
    /// `None` unless a plugin has given the credential.
    pub(crate) login: Option<PluginLogin>,
}

#[derive(Debug, thiserror::Error)]
enum RenewalError {
    #[error(
        "the login has expired, and its credential plugin is still running; it may be waiting for you to log in"
    )]
    StillRunning,
    #[error("the login has expired, and {0}")]
    Failed(String),
}

struct Login<B> {
    session: Session<B>,
    connect: Box<dyn Fn() -> Result<Session<B>, BoxError> + Send>,
    /// Set once the API server has answered a request of this session with 401.
    is_refused: Arc<AtomicBool>,
    /// When the plugin last ended.
    attempted: Instant,
    /// Why it failed then.
    failure: Option<String>,
}

impl<B> Login<B> {
    fn needs_renewal(&self) -> bool {
        if self.failure.is_some() || self.is_refused.load(Ordering::Relaxed) {
            return self.attempted.elapsed() >= PAUSE;
        }
        let expiry = self.session.login.and_then(|login| login.expiry);
        expiry.is_some_and(|expiry| expiry <= Timestamp::now())
    }

    fn renew(&mut self) {
        match (self.connect)() {
            Ok(session) => {
                self.session = session;
                self.is_refused = Arc::default();
                self.failure = None;
            }
            Err(error) => self.failure = Some(error.to_string()),
        }
        self.attempted = Instant::now();
    }
}

/// Returns a transport that uses `session`, and calls `connect` whenever it needs another one.
pub(crate) fn keep_logged_in<B: 'static>(
    session: Session<B>,
    connect: impl Fn() -> Result<Session<B>, BoxError> + Send + 'static,
    request_timeout: Duration,
) -> Transport<B> {
    let login = Arc::new(Mutex::new(Login {
        session,
        connect: Box::new(connect),
        is_refused: Arc::default(),
        attempted: Instant::now(),
        failure: None,
    }));
    // A request gives up just before its timeout, whose error would blame the API server.
    let patience = (request_timeout / 10 * 9).max(MIN_PATIENCE);
    BoxCloneService::new(service_fn(move |request| send(login.clone(), patience, request)))
}

async fn send<B: 'static>(
    login: Arc<Mutex<Login<B>>>,
    patience: Duration,
    request: Request<Body>,
) -> Result<Response<B>, BoxError> {
    let renewed = async {
        let mut login = login.lock_owned().await;
        if !login.needs_renewal() {
            return Ok(login);
        }
        // The task owns the lock, so that it stays locked if this request gives up.
        tokio::task::spawn_blocking(move || {
            login.renew();
            login
        })
        .await
    };
    let login = timeout(patience, renewed).await.map_err(|_| RenewalError::StillRunning)??;
    if let Some(failure) = &login.failure {
        return Err(RenewalError::Failed(failure.clone()).into());
    }

    let is_refused = login.is_refused.clone();
    let sent = login.session.transport.clone().oneshot(request);
    drop(login);

    let response = sent.await?;
    if response.status() == StatusCode::UNAUTHORIZED {
        is_refused.store(true, Ordering::Relaxed);
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{self, Sender};

    use tokio::time::advance;

    use super::*;

    type Answer = Result<Session<()>, BoxError>;

    /// A session in which the API server answers every request with this status.
    fn session(status: u16, expiry: Option<Timestamp>) -> Session<()> {
        let answer = move |_| async move { Ok(Response::builder().status(status).body(())?) };
        Session {
            transport: BoxCloneService::new(service_fn(answer)),
            login: Some(PluginLogin { expiry }),
        }
    }

    /// Each run of the plugin waits until the test sends its result.
    fn start(first: Session<()>) -> (Transport<()>, Sender<Answer>) {
        let (plugin, results) = mpsc::channel::<Answer>();
        (keep_logged_in(first, move || results.recv()?, Duration::ZERO), plugin)
    }

    async fn request(transport: &Transport<()>) -> String {
        match transport.clone().oneshot(Request::new(Body::empty())).await {
            Ok(response) => response.status().as_str().to_owned(),
            Err(error) => error.to_string(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_valid_login_is_kept() {
        let (transport, plugin) = start(session(200, Some(Timestamp::MAX)));
        plugin.send(Err("it ran".into())).unwrap();
        advance(PAUSE).await;
        assert_eq!(request(&transport).await, "200");
    }

    #[tokio::test(start_paused = true)]
    async fn requests_that_give_up_start_no_second_plugin() {
        let (transport, plugin) = start(session(401, Some(Timestamp::MIN)));
        for _ in 0..3 {
            let (answer, ()) = tokio::join!(request(&transport), advance(PAUSE));
            assert!(answer.contains("waiting for you to log in"), "{answer}");
        }

        plugin.send(Ok(session(200, None))).unwrap();
        plugin.send(Err("it ran twice".into())).unwrap();

        assert_eq!([request(&transport).await, request(&transport).await], ["200", "200"]);
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_refusal_or_a_failure_the_plugin_runs_again_after_a_pause() {
        let (transport, plugin) = start(session(401, None));
        plugin.send(Err("it failed".into())).unwrap();
        plugin.send(Ok(session(200, None))).unwrap();

        for expected in ["401", "the login has expired, and it failed", "200"] {
            assert_eq!([request(&transport).await, request(&transport).await], [expected; 2]);
            advance(PAUSE).await;
        }
    }
}
