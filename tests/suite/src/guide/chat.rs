//! A stand-in for a chat service. Like Slack, it takes any message and ignores the signature.

use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Result, ensure};
use belay_testkit::{https::JsonServer, wait};
use http::Response;
use serde_json::Value;

use super::shown;

pub(super) struct Chat {
    server: JsonServer,
    lines: Arc<Mutex<Vec<String>>>,
}

impl Chat {
    pub(super) fn start() -> Result<Self> {
        let lines = Arc::<Mutex<Vec<String>>>::default();
        let received = lines.clone();
        let server = JsonServer::answering(None, "chat", move |_, body| {
            let message: Value = serde_json::from_slice(body).unwrap_or_default();
            let text = message["text"].as_str().unwrap_or_default();
            let mut received = received.lock().unwrap_or_else(PoisonError::into_inner);
            received.extend(text.lines().map(str::to_owned));
            Response::builder().body("ok".to_owned())
        })?;
        Ok(Self { server, lines })
    }

    pub(super) fn origin(&self) -> String {
        format!("http://127.0.0.1:{}", self.server.port)
    }

    pub(super) fn lines(&self) -> Vec<String> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Waits for a line of a message. In `expected`, `…` stands for any text.
    pub(super) async fn wait_for(&self, expected: &str) -> Result<()> {
        // The operator sends a message only every 30 seconds.
        wait::until(expected, 2 * wait::SOON, || async {
            let lines = self.lines();
            let has_arrived = lines.iter().any(|line| shown::line_matches(expected, line));
            ensure!(has_arrived, "the chat has:\n{}", lines.join("\n"));
            Ok(())
        })
        .await?;
        Ok(())
    }
}
