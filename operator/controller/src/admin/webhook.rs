//! Receives GitHub's webhook. Only the repository's name is taken from a delivery, as a hint to
//! poll now.

use std::path::PathBuf;

use aws_lc_rs::hmac;
use belay_adapters::{credential_file, forge::RepoSlug};
use data_encoding::HEXLOWER;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::{Body as _, Incoming};
use serde::Deserialize;

use super::{
    answer::{self, Sent},
    server::Handler,
};

const MAX_BYTES: usize = 1 << 20;

/// GitHub shows the response next to each delivery, so the message explains what is wrong.
type Refusal = (StatusCode, &'static str);
const UNSIGNED: Refusal =
    (StatusCode::UNAUTHORIZED, "the signature does not match the operator's webhook secret");
const TOO_LARGE: Refusal =
    (StatusCode::PAYLOAD_TOO_LARGE, "the body is incomplete or larger than 1 MiB");
const NO_SECRET: Refusal =
    (StatusCode::SERVICE_UNAVAILABLE, "the operator's webhook secret is empty or cannot be read");

pub(super) struct Receiver<F> {
    pub(super) secret_file: PathBuf,
    pub(super) hint: F,
}

impl<F: Fn(&RepoSlug) + Send + Sync + 'static> Handler for Receiver<F> {
    async fn answer(&self, request: Request<Incoming>) -> Sent {
        if request.method() != Method::POST {
            return answer::missing();
        }
        let is_delivery = request.headers().contains_key("x-github-delivery");
        match self.receive(request).await {
            // The response does not reveal whether the repository is followed.
            Ok(()) => answer::line(StatusCode::ACCEPTED, "accepted"),
            Err((status, why)) => {
                if is_delivery {
                    tracing::warn!(why, "a webhook delivery was refused");
                }
                answer::line(status, why)
            }
        }
    }
}

impl<F: Fn(&RepoSlug) + Sync> Receiver<F> {
    async fn receive(&self, request: Request<Incoming>) -> Result<(), Refusal> {
        let (head, body) = request.into_parts();
        let digits = head
            .headers
            .get("x-hub-signature-256")
            .and_then(|value| value.as_bytes().strip_prefix(b"sha256="));
        let signature = digits.and_then(|digits| HEXLOWER.decode(digits).ok()).ok_or(UNSIGNED)?;
        if body.size_hint().lower() > MAX_BYTES as u64 {
            return Err(TOO_LARGE);
        }
        let body = Limited::new(body, MAX_BYTES).collect().await.map_err(|_| TOO_LARGE)?.to_bytes();
        let text = credential_file::read(&self.secret_file).await.map_err(|_| NO_SECRET)?;
        // The file may hold several secrets, one per line, so that they can be rotated without a
        // gap.
        let mut secrets = text.lines().map(str::trim).filter(|line| !line.is_empty()).peekable();
        secrets.peek().ok_or(NO_SECRET)?;
        let key = |secret: &str| hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        if !secrets.any(|secret| hmac::verify(&key(secret), &body, &signature).is_ok()) {
            return Err(UNSIGNED);
        }
        if head.headers.get("x-github-event").is_some_and(|event| event == "release")
            && let Some(repo) = repository(&body)
        {
            (self.hint)(&repo);
        }
        Ok(())
    }
}

/// Extracts the repository from a JSON body, or from the form encoding that GitHub uses by default.
fn repository(body: &[u8]) -> Option<RepoSlug> {
    #[derive(Deserialize)]
    struct Payload {
        repository: Repository,
    }
    #[derive(Deserialize)]
    struct Repository {
        full_name: String,
    }
    let payload: Payload = if body.starts_with(b"payload=") {
        serde_json::from_str(&form_urlencoded::parse(body).next()?.1).ok()?
    } else {
        serde_json::from_slice(body).ok()?
    };
    payload.repository.full_name.parse().ok()
}
