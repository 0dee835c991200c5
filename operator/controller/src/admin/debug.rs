//! The debug pages, which show a target's observed state and its plan.

use std::sync::Arc;

use http::{StatusCode, header, request::Parts};

use super::{
    access::{Access, AccessDenied},
    inspect::Inspect,
    response::{self, HttpResponse},
    server,
};

const TARGETS_PATH: &str = "/debug/targets/";

pub(super) struct DebugPages {
    pub(super) inspect: Arc<dyn Inspect>,
    pub(super) access: Access,
}

impl DebugPages {
    /// Returns the page at `/debug/targets/NAMESPACE/NAME`, if that target is followed.
    fn target_page(&self, path: &str) -> Option<serde_json::Value> {
        let (namespace, name) = path.strip_prefix(TARGETS_PATH)?.split_once('/')?;
        self.inspect.debug_page(namespace, name)
    }
}

impl server::Pages for DebugPages {
    async fn get(&self, request: &Parts) -> HttpResponse {
        // Authenticate first, so that a stranger cannot learn which pages exist.
        match self.access.check(&request.headers).await {
            Ok(()) => {}
            Err(AccessDenied::WrongToken) => {
                let refused = response::text(StatusCode::UNAUTHORIZED, "a valid token is needed");
                return response::with_header(refused, header::WWW_AUTHENTICATE, "Bearer");
            }
            Err(AccessDenied::UnreadableTokenFile) => {
                let message = "the file of --admin-token-file cannot be used; the log says why";
                return response::text(StatusCode::SERVICE_UNAVAILABLE, message);
            }
        }

        let Some(page) = self.target_page(request.uri.path()) else { return response::not_found() };
        match serde_json::to_vec_pretty(&page) {
            Ok(mut json) => {
                json.push(b'\n');
                response::body(StatusCode::OK, "application/json", json)
            }
            Err(error) => {
                tracing::error!(%error, "could not print a debug page");
                response::text(StatusCode::INTERNAL_SERVER_ERROR, "the page cannot be printed")
            }
        }
    }
}
