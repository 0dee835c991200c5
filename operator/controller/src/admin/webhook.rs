//! Receives the webhooks of GitHub and of registries.
//!
//! A delivery is only a hint to poll now. Belay takes no version from it, so a forged or repeated
//! delivery cannot deploy anything.

use std::path::PathBuf;

use aws_lc_rs::hmac;
use belay_adapters::{credential_file, forge::RepoSlug};
use belay_engine::image::{ImageRef, Repository};
use data_encoding::HEXLOWER;
use http::{Method, Request, StatusCode, request::Parts};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::{Body as _, Incoming};
use serde::Deserialize;

use super::{
    response::{self, HttpResponse},
    server::Handler,
};

const MAX_BODY_BYTES: usize = 1 << 20;
const SIGNATURE_HEADER: &str = "x-hub-signature-256";
/// The prefix of the path to which registries send their webhooks. The secret follows it, because
/// many registries can neither sign a request nor set a header. The path may then name a
/// repository, because Harbor removes the query string from a webhook's URL.
const REGISTRY_PATH: &str = "/registry/";

/// What to poll now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hint {
    /// The releases of one GitHub repository.
    Github(RepoSlug),
    /// The tags of one image repository, or of all for `None`.
    Registry(Option<Repository>),
}

/// Why a request is refused. GitHub shows the response next to each delivery, so the message
/// explains what is wrong.
#[derive(Debug, Clone, Copy)]
struct Rejection {
    status: StatusCode,
    message: &'static str,
}

const UNSIGNED: Rejection = Rejection {
    status: StatusCode::UNAUTHORIZED,
    message: "the signature does not match the operator's webhook secret",
};
const TOO_LARGE: Rejection = Rejection {
    status: StatusCode::PAYLOAD_TOO_LARGE,
    message: "the body is incomplete or larger than 1 MiB",
};
const NO_SECRET: Rejection = Rejection {
    status: StatusCode::SERVICE_UNAVAILABLE,
    message: "the operator's webhook secret is empty or cannot be read",
};
const WRONG_PATH: Rejection = Rejection {
    status: StatusCode::UNAUTHORIZED,
    message: "the path after /registry/ is not a webhook secret",
};
const NO_REPOSITORY: Rejection = Rejection {
    status: StatusCode::BAD_REQUEST,
    message: "name the repository as /HOST/PATH after the secret, or as repository=HOST/PATH",
};

pub(super) struct WebhookReceiver<F> {
    pub(super) secret_file: PathBuf,
    pub(super) on_hint: F,
}

impl<F: Fn(Hint) + Send + Sync + 'static> Handler for WebhookReceiver<F> {
    async fn handle(&self, request: Request<Incoming>) -> HttpResponse {
        match (request.method(), request.uri().path()) {
            (&Method::POST, _) => {}
            // This is a health check. Load balancers, such as GKE's, send no traffic to a port that
            // fails it.
            (&Method::GET | &Method::HEAD, "/") => return response::text(StatusCode::OK, "ok"),
            _ => return response::not_found(),
        }

        let claims_to_be_github = request.headers().contains_key("x-github-delivery");
        match self.receive(request).await {
            // The response does not reveal whether the repository is followed.
            Ok(()) => response::text(StatusCode::ACCEPTED, "accepted"),
            Err(Rejection { status, message }) => {
                // Strangers may use this port, so only a request that claims to be from GitHub is
                // worth a warning.
                if claims_to_be_github {
                    tracing::warn!(why = message, "a webhook delivery was refused");
                }
                response::text(status, message)
            }
        }
    }
}

impl<F: Fn(Hint) + Sync> WebhookReceiver<F> {
    async fn receive(&self, request: Request<Incoming>) -> Result<(), Rejection> {
        let (head, body) = request.into_parts();
        if let Some(rest) = head.uri.path().strip_prefix(REGISTRY_PATH) {
            if let Some(path) = self.path_after_secret(rest).await? {
                return self.receive_from_registry(path, head.uri.query(), body).await;
            }
            // A signed request is checked below as one from GitHub, which may be configured with
            // any path.
            if !head.headers.contains_key(SIGNATURE_HEADER) {
                return Err(WRONG_PATH);
            }
        }

        self.receive_from_github(&head, body).await
    }

    /// Handles a request whose path had the secret. `path` is what follows the secret.
    async fn receive_from_registry(
        &self,
        path: &str,
        query: Option<&str>,
        body: Incoming,
    ) -> Result<(), Rejection> {
        let repository = parse_image_repository(path, query)?;

        // A body that cannot be read may have reported a push.
        let body = Limited::new(body, MAX_BODY_BYTES).collect().await;
        let is_irrelevant = body.is_ok_and(|body| moves_no_tag(&body.to_bytes()));
        if !is_irrelevant {
            (self.on_hint)(Hint::Registry(repository));
        }
        Ok(())
    }

    async fn receive_from_github(&self, head: &Parts, body: Incoming) -> Result<(), Rejection> {
        let signature = decode_github_signature(head).ok_or(UNSIGNED)?;
        if body.size_hint().lower() > MAX_BODY_BYTES as u64 {
            return Err(TOO_LARGE);
        }

        let body =
            Limited::new(body, MAX_BODY_BYTES).collect().await.map_err(|_| TOO_LARGE)?.to_bytes();
        if !self.is_signed(&body, &signature).await? {
            return Err(UNSIGNED);
        }

        if head.headers.get("x-github-event").is_some_and(|event| event == "release")
            && let Some(repo) = parse_github_repository(&body)
        {
            (self.on_hint)(Hint::Github(repo));
        }
        Ok(())
    }

    /// If `path` starts with one of the secrets, returns the rest of the path. A secret may contain
    /// slashes.
    async fn path_after_secret<'p>(&self, path: &'p str) -> Result<Option<&'p str>, Rejection> {
        let secrets = self.read_secrets().await?;
        Ok(secrets.iter().find_map(|secret| strip_secret(path, secret)))
    }

    async fn is_signed(&self, message: &[u8], signature: &[u8]) -> Result<bool, Rejection> {
        let secrets = self.read_secrets().await?;
        Ok(secrets.iter().any(|secret| hmac::verify(&hmac_key(secret), message, signature).is_ok()))
    }

    /// Reads the secrets. The file may hold several, one per line, so that they can be rotated
    /// without a gap.
    async fn read_secrets(&self) -> Result<Vec<String>, Rejection> {
        let text = credential_file::read(&self.secret_file).await.map_err(|_| NO_SECRET)?;
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let secrets: Vec<_> = lines.map(str::to_owned).collect();
        if secrets.is_empty() { Err(NO_SECRET) } else { Ok(secrets) }
    }
}

/// Decodes the header in which GitHub sends the HMAC of the body, as `sha256=HEX`.
fn decode_github_signature(head: &Parts) -> Option<Vec<u8>> {
    let digits = head.headers.get(SIGNATURE_HEADER)?.as_bytes().strip_prefix(b"sha256=")?;
    HEXLOWER.decode(digits).ok()
}

/// Returns what follows `secret` in `path`, if the path starts with it.
fn strip_secret<'p>(path: &'p str, secret: &str) -> Option<&'p str> {
    let (guess, rest) = path.split_at_checked(secret.len())?;

    // Compare signatures instead of the texts, so that the time taken does not reveal how much of a
    // guess is right. The two texts serve as the keys, so it does not matter what is signed.
    let message = REGISTRY_PATH.as_bytes();
    let signed_with_guess = hmac::sign(&hmac_key(guess), message);
    if hmac::verify(&hmac_key(secret), message, signed_with_guess.as_ref()).is_err() {
        return None;
    }

    if rest.is_empty() { Some(rest) } else { rest.strip_prefix('/') }
}

fn hmac_key(secret: &str) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes())
}

/// Reads the repository from the parameter `repository`, or else from the path after the secret. It
/// may be spelled as an image or as the annotation `repo`.
fn parse_image_repository(
    path: &str,
    query: Option<&str>,
) -> Result<Option<Repository>, Rejection> {
    let text = match form_urlencoded::parse(query.unwrap_or_default().as_bytes()).next() {
        Some((name, value)) if name == "repository" => value,
        Some(_) => return Err(NO_REPOSITORY),
        None if path.is_empty() => return Ok(None),
        None => path.trim_end_matches('/').into(),
    };

    match text.trim_start_matches("oci://").parse::<ImageRef>() {
        Ok(image) if image.repository().has_host() => Ok(Some(image.repository().clone())),
        _ => Err(NO_REPOSITORY),
    }
}

/// Whether a registry's webhook reports only pulls, or uploads that have no tag yet. The
/// Distribution registry reports each of Belay's polls as a pull, so polling again in response
/// would loop forever. A body in an unknown format is treated as a push.
fn moves_no_tag(body: &[u8]) -> bool {
    let Ok(delivery) = serde_json::from_slice::<RegistryDelivery>(body) else { return false };

    // Harbor has two formats of webhook, which name a pull differently.
    if matches!(delivery.kind.as_deref(), Some("PULL_ARTIFACT" | "harbor.artifact.pulled")) {
        return true;
    }

    let events = delivery.events.unwrap_or_default();
    !events.is_empty() && events.iter().all(RegistryEvent::moves_no_tag)
}

/// The body of a registry's webhook.
#[derive(Deserialize)]
struct RegistryDelivery {
    /// Sent by the Distribution registry and by GitLab.
    events: Option<Vec<RegistryEvent>>,
    /// Sent by Harbor.
    #[serde(rename = "type")]
    kind: Option<String>,
}

#[derive(Deserialize)]
struct RegistryEvent {
    action: String,
    #[serde(default)]
    target: Artifact,
}

/// What was pulled or pushed.
#[derive(Deserialize, Default)]
struct Artifact {
    digest: Option<String>,
    tag: Option<String>,
}

impl RegistryEvent {
    fn moves_no_tag(&self) -> bool {
        // An upload without a tag, such as a layer, changes nothing that a poll could see.
        let is_untagged = self.target.digest.is_some() && self.target.tag.is_none();
        self.action == "pull" || is_untagged
    }
}

/// Extracts the repository from a JSON body, or from the form encoding that GitHub uses by default.
fn parse_github_repository(body: &[u8]) -> Option<RepoSlug> {
    #[derive(Deserialize)]
    struct Payload {
        repository: PayloadRepository,
    }
    #[derive(Deserialize)]
    struct PayloadRepository {
        full_name: String,
    }

    let payload: Payload = if body.starts_with(b"payload=") {
        let (_, json) = form_urlencoded::parse(body).next()?;
        serde_json::from_str(&json).ok()?
    } else {
        serde_json::from_slice(body).ok()?
    };
    payload.repository.full_name.parse().ok()
}
