//! A webhook receiver on loopback that verifies signatures as Standard Webhooks describes.

use std::{
    fs, io,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Instant,
};

use aws_lc_rs::hmac;
use data_encoding::BASE64;
use http::{Method, Response, request::Parts};
use serde_json::Value;

use crate::{TestbedError, cluster::pki::Identified, https::JsonServer};

/// The secret part of the address.
pub const PATH: &str = "/hooks/xq3s3cr3tp4th";
const KEY: &[u8; 32] = b"thirty-two bytes for signatures.";
const TOLERANCE_SECONDS: i64 = 300;

#[derive(Debug, Clone)]
pub struct Request {
    pub id: String,
    pub body: Value,
    /// The status that it was answered with.
    pub status: u16,
    pub at: Instant,
}

#[derive(Debug)]
pub struct Receiver {
    pub server: JsonServer,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Receiver {
    /// Answers the first requests with `statuses` and all others with 200. A request that is not
    /// signed correctly gets 401. With 429 it asks for a wait of one second.
    pub fn start(tls: Option<&Identified>, statuses: &[u16]) -> Result<Self, TestbedError> {
        let requests = Arc::<Mutex<Vec<Request>>>::default();
        let log = requests.clone();
        let statuses = statuses.to_vec();
        let server = JsonServer::answering(tls, "receiver", move |head, body| {
            let mut log = log.lock().unwrap_or_else(PoisonError::into_inner);
            let id = verify(head, body);
            let status = if id.is_some() { *statuses.get(log.len()).unwrap_or(&200) } else { 401 };
            let body = serde_json::from_slice(body).unwrap_or_default();
            log.push(Request { id: id.unwrap_or_default(), body, status, at: Instant::now() });
            let response = Response::builder().status(status).header("location", PATH);
            let response =
                if status == 429 { response.header("retry-after", "1") } else { response };
            response.body(format!("answer to {PATH}"))
        })?;
        Ok(Self { server, requests })
    }

    /// `http://HOST:PORT`, as `--allow-host` takes it.
    pub fn origin(&self) -> String {
        format!("http://127.0.0.1:{}", self.server.port)
    }

    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The events of all messages that were verified and accepted.
    pub fn events(&self) -> Vec<Value> {
        let accepted = self.requests().into_iter().filter(|request| request.status == 200);
        accepted
            .filter_map(|request| request.body["events"].as_array().cloned())
            .flatten()
            .collect()
    }
}

/// The signing key, as a Secret holds it.
pub fn key() -> String {
    format!("whsec_{}\n", BASE64.encode(KEY))
}

/// Fills a folder as the kubelet would from the Secret of the receiver at `origin`.
pub fn write_secret(folder: &Path, origin: &str) -> io::Result<()> {
    fs::write(folder.join("key"), key())?;
    fs::write(folder.join("url"), format!("{origin}{PATH}\n"))
}

/// Returns the id of a valid message.
fn verify(head: &Parts, body: &[u8]) -> Option<String> {
    let header = |name: &str| head.headers.get(name)?.to_str().ok();
    let id = header("webhook-id")?;
    let timestamp = header("webhook-timestamp")?;
    let age = jiff::Timestamp::now().as_second() - timestamp.parse::<i64>().ok()?;
    let content = [id.as_bytes(), timestamp.as_bytes(), body].join(&b'.');
    let key = hmac::Key::new(hmac::HMAC_SHA256, KEY);
    let is_signed = header("webhook-signature")?
        .split(' ')
        .filter_map(|signature| BASE64.decode(signature.strip_prefix("v1,")?.as_bytes()).ok())
        .any(|signature| hmac::verify(&key, &content, &signature).is_ok());
    let is_json_post = head.method == Method::POST && header("content-type")? == "application/json";
    (is_signed && is_json_post && head.uri.path() == PATH && age.abs() <= TOLERANCE_SECONDS)
        .then(|| id.to_owned())
}
