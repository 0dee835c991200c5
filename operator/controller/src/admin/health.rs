//! The health and metrics endpoints.

use std::{fmt::Display, sync::Arc};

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
            "/healthz" => probe_response(self.inspect.check_alive()),
            "/readyz" => probe_response(self.inspect.check_ready()),
            "/metrics" => {
                response::body(StatusCode::OK, Metrics::CONTENT_TYPE, self.metrics.encode())
            }
            _ => response::not_found(),
        }
    }
}

fn probe_response(check: Result<(), impl Display>) -> HttpResponse {
    match check {
        Ok(()) => response::text(StatusCode::OK, "ok"),
        Err(problem) => response::text(StatusCode::SERVICE_UNAVAILABLE, &problem.to_string()),
    }
}
