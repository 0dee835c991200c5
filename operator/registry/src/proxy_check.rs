//! Sends the password for a person's proxy only once, if the proxy refuses it.
//!
//! A company's proxy often checks the password with the company's directory, which locks the
//! account after a few failures. So one request goes first, and none follows a refusal.

use std::sync::atomic::{AtomicBool, Ordering};

use belay_connect::error_chain;
use http::StatusCode;
use reqwest::Url;
use tokio::sync::OnceCell;

use super::{RegistryError, reply::Reply};
use crate::support::egress::Proxy;

/// How hyper describes a refused password, at an HTTP proxy and at a SOCKS proxy. It does not
/// export the types of these errors.
const REFUSALS: [&str; 2] = ["proxy authorization required", "credentials not accepted"];

pub(super) struct ProxyCheck {
    proxy: Proxy,
    /// It is set when the first request has ended.
    first_request: OnceCell<()>,
    is_refused: AtomicBool,
}

impl ProxyCheck {
    pub(super) fn new(proxy: Proxy) -> Self {
        Self { proxy, first_request: OnceCell::new(), is_refused: AtomicBool::new(false) }
    }

    /// Runs `request`, which is for `url`, unless it would send a password that has been refused.
    pub(super) async fn send(
        &self,
        url: &Url,
        request: impl Future<Output = Result<Reply, RegistryError>>,
    ) -> Result<Reply, RegistryError> {
        if !self.proxy.gets_password_for(url) {
            return request.await;
        }

        // Only the first caller runs its request here. The others wait until that has ended.
        let mut request = Box::pin(self.send_unless_refused(request));
        let mut first_result = None;
        self.first_request
            .get_or_init(|| async { first_result = Some((&mut request).await) })
            .await;
        match first_result {
            Some(result) => result,
            None => request.await,
        }
    }

    async fn send_unless_refused(
        &self,
        request: impl Future<Output = Result<Reply, RegistryError>>,
    ) -> Result<Reply, RegistryError> {
        if self.is_refused.load(Ordering::Relaxed) {
            return Err(RegistryError::ProxyRefusedPassword);
        }

        let result = request.await;
        if is_refusal(&result) {
            self.is_refused.store(true, Ordering::Relaxed);
            return Err(RegistryError::ProxyRefusedPassword);
        }
        result
    }
}

fn is_refusal(result: &Result<Reply, RegistryError>) -> bool {
    match result {
        // Plain HTTP needs no tunnel, so the proxy's answer takes the place of the registry's.
        Ok(reply) => reply.status == StatusCode::PROXY_AUTHENTICATION_REQUIRED,
        Err(error) => REFUSALS.iter().any(|words| error_chain(error).contains(words)),
    }
}
