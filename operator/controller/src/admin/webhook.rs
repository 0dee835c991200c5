//! Receives the webhooks of GitHub and of registries. Only a repository's name is taken from a delivery,
//! as a hint to poll now.

use std::path::PathBuf;

use aws_lc_rs::hmac;
use belay_adapters::{credential_file, forge::RepoSlug};
use belay_engine::image::{ImageRef, Repository};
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
const SIGNATURE: &str = "x-hub-signature-256";
/// The secret follows in the path, because many registries can neither sign nor set a header.
const REGISTRY_PATH: &str = "/registry/";

/// What to poll now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hint {
    Github(RepoSlug),
    /// One image repository, or all.
    Registry(Option<Repository>),
}

/// GitHub shows the response next to each delivery, so the message explains what is wrong.
type Refusal = (StatusCode, &'static str);
const UNSIGNED: Refusal =
    (StatusCode::UNAUTHORIZED, "the signature does not match the operator's webhook secret");
const TOO_LARGE: Refusal =
    (StatusCode::PAYLOAD_TOO_LARGE, "the body is incomplete or larger than 1 MiB");
const NO_SECRET: Refusal =
    (StatusCode::SERVICE_UNAVAILABLE, "the operator's webhook secret is empty or cannot be read");
const WRONG_PATH: Refusal =
    (StatusCode::UNAUTHORIZED, "the path does not end with a webhook secret of the operator");
const NO_REPOSITORY: Refusal =
    (StatusCode::BAD_REQUEST, "the only parameter is repository=HOST/PATH");

pub(super) struct Receiver<F> {
    pub(super) secret_file: PathBuf,
    pub(super) hint: F,
}

impl<F: Fn(Hint) + Send + Sync + 'static> Handler for Receiver<F> {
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

impl<F: Fn(Hint) + Sync> Receiver<F> {
    async fn receive(&self, request: Request<Incoming>) -> Result<(), Refusal> {
        let (head, body) = request.into_parts();
        if let Some(secret) = head.uri.path().strip_prefix(REGISTRY_PATH) {
            // Comparing signatures takes the same time however much of a guess is right.
            let guess = hmac::sign(&key(secret), REGISTRY_PATH.as_bytes());
            if self.is_signed(REGISTRY_PATH.as_bytes(), guess.as_ref()).await? {
                (self.hint)(Hint::Registry(image_repository(head.uri.query())?));
                return Ok(());
            }
            // GitHub may deliver to any path.
            if !head.headers.contains_key(SIGNATURE) {
                return Err(WRONG_PATH);
            }
        }
        let digits =
            head.headers.get(SIGNATURE).and_then(|value| value.as_bytes().strip_prefix(b"sha256="));
        let signature = digits.and_then(|digits| HEXLOWER.decode(digits).ok()).ok_or(UNSIGNED)?;
        if body.size_hint().lower() > MAX_BYTES as u64 {
            return Err(TOO_LARGE);
        }
        let body = Limited::new(body, MAX_BYTES).collect().await.map_err(|_| TOO_LARGE)?.to_bytes();
        if !self.is_signed(&body, &signature).await? {
            return Err(UNSIGNED);
        }
        if head.headers.get("x-github-event").is_some_and(|event| event == "release")
            && let Some(repo) = repository(&body)
        {
            (self.hint)(Hint::Github(repo));
        }
        Ok(())
    }

    /// The file may hold several secrets, one per line, so that they can be rotated without a gap.
    async fn is_signed(&self, message: &[u8], signature: &[u8]) -> Result<bool, Refusal> {
        let text = credential_file::read(&self.secret_file).await.map_err(|_| NO_SECRET)?;
        let mut secrets = text.lines().map(str::trim).filter(|line| !line.is_empty()).peekable();
        secrets.peek().ok_or(NO_SECRET)?;
        Ok(secrets.any(|secret| hmac::verify(&key(secret), message, signature).is_ok()))
    }
}

fn key(secret: &str) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes())
}

/// Reads the parameter `repository`. It may be spelled as an image or as the annotation `repo`.
fn image_repository(query: Option<&str>) -> Result<Option<Repository>, Refusal> {
    let mut parameters = form_urlencoded::parse(query.unwrap_or_default().as_bytes());
    let Some((name, value)) = parameters.next() else { return Ok(None) };
    let image = value.trim_start_matches("oci://").parse::<ImageRef>().ok();
    let image = image.filter(|it| name == "repository" && it.repository().has_host());
    Ok(Some(image.ok_or(NO_REPOSITORY)?.repository().clone()))
}

/// Extracts the repository from a JSON body, or from the form encoding that GitHub uses by default.
fn repository(body: &[u8]) -> Option<RepoSlug> {
    #[derive(Deserialize)]
    struct Payload {
        repository: Named,
    }
    #[derive(Deserialize)]
    struct Named {
        full_name: String,
    }
    let payload: Payload = if body.starts_with(b"payload=") {
        serde_json::from_str(&form_urlencoded::parse(body).next()?.1).ok()?
    } else {
        serde_json::from_slice(body).ok()?
    };
    payload.repository.full_name.parse().ok()
}
