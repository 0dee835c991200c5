//! The debug pages, which show a target's observed state and its plan.

use std::sync::Arc;

use http::{StatusCode, header, request::Parts};

use super::{
    Inspect,
    access::{Access, Denied},
    answer::{self, HttpResponse},
    server,
};

const TARGETS: &str = "/debug/targets/";

pub(super) struct DebugPages {
    pub(super) inspect: Arc<dyn Inspect>,
    pub(super) access: Access,
}

impl server::Pages for DebugPages {
    async fn get(&self, request: &Parts) -> HttpResponse {
        // Authenticate first, so that a stranger cannot learn which pages exist.
        match self.access.check(&request.headers).await {
            Ok(()) => {}
            Err(Denied::Token) => {
                let refused = answer::text(StatusCode::UNAUTHORIZED, "a valid token is needed");
                return answer::with_header(refused, header::WWW_AUTHENTICATE, "Bearer");
            }
            Err(Denied::Unreadable) => {
                let why = "the file of --admin-token-file cannot be used; the log says why";
                return answer::text(StatusCode::SERVICE_UNAVAILABLE, why);
            }
        }

        let target = request.uri.path().strip_prefix(TARGETS).and_then(|rest| rest.split_once('/'));
        let page = target.and_then(|(namespace, name)| self.inspect.debug(namespace, name));
        match page.map(|value| serde_json::to_vec_pretty(&value)) {
            Some(Ok(mut json)) => {
                json.push(b'\n');
                answer::body(StatusCode::OK, "application/json", json)
            }
            Some(Err(error)) => {
                tracing::error!(%error, "print a debug page");
                answer::text(StatusCode::INTERNAL_SERVER_ERROR, "the page cannot be printed")
            }
            None => answer::missing(),
        }
    }
}
