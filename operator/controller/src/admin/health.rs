//! The health and metrics endpoints.

use std::sync::Arc;

use http::{StatusCode, request::Parts};

use super::{
    inspect::Inspect,
    response::{self, HttpResponse},
    server,
};
use crate::metrics::Metrics;

pub(super) struct HealthPages {
    pub(super) inspect: Arc<dyn Inspect>,
    pub(super) metrics: Arc<Metrics>,
}

impl server::Pages for HealthPages {
    async fn get(&self, request: &Parts) -> HttpResponse {
        match request.uri.path() {
            "/healthz" => probe_response(self.inspect.alive()),
            "/readyz" => probe_response(self.inspect.ready()),
            "/metrics" => {
                response::body(StatusCode::OK, Metrics::CONTENT_TYPE, self.metrics.text())
            }
            _ => response::not_found(),
        }
    }
}

fn probe_response(check: Result<(), String>) -> HttpResponse {
    match check {
        Ok(()) => response::text(StatusCode::OK, "ok"),
        Err(why) => response::text(StatusCode::SERVICE_UNAVAILABLE, &why),
    }
}
