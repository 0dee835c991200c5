//! A reverse proxy that injects a plan's faults, for servers other than the API server.
//!
//! It is for code that builds its own HTTP client from a URL. All processes of a run use the same
//! address, because addresses end up in objects that outlive a process, such as an image's
//! registry. Each connection belongs to the process that was current when it was opened.

use std::pin::pin;

use bytes::Bytes;
use futures::FutureExt as _;
use http::{
    HeaderMap, HeaderName, Request, Response, Uri,
    header::{CONNECTION, HOST, TE, TRAILER, TRANSFER_ENCODING, UPGRADE},
    uri::{Authority, Scheme},
};
use tokio::net::TcpStream;
use tower::{BoxError, Layer as _, Service as _};

use super::{FaultBody, FaultPlan, Faulty, ReqwestService};
use crate::{
    TestbedError,
    server::{self, Server},
};

/// Headers that describe one connection, and that a proxy must not pass on.
const HOP_BY_HOP: [HeaderName; 6] =
    [CONNECTION, HeaderName::from_static("keep-alive"), TE, TRAILER, TRANSFER_ENCODING, UPGRADE];

/// An HTTP server on loopback that passes requests on, with a plan's faults. Dropping it ends it
/// and all its connections.
#[derive(Debug)]
pub struct Relay {
    host: String,
    _server: Server,
}

impl Relay {
    /// Starts a relay on a free port, on the current runtime. `upstream` is `HOST:PORT` of a server
    /// without TLS. Traces show that host.
    ///
    /// A connection is closed when its process ends, so a call that crashed is never answered.
    ///
    /// # Errors
    /// [`TestbedError::NoPort`], or [`TestbedError::Client`] if `upstream` is not a valid host.
    pub async fn start(plan: &FaultPlan, upstream: &str) -> Result<Self, TestbedError> {
        let failed = |source: BoxError| TestbedError::Client {
            identity: format!("a relay to {upstream}"),
            source,
        };
        let upstream: Authority = upstream.parse().map_err(|error| failed(Box::new(error)))?;
        // The caller decides whether to follow a redirect.
        let http = reqwest::Client::builder()
            .redirect(reqwest::redirect::Policy::none())
            .no_proxy()
            .build()
            .map_err(|error| failed(Box::new(error)))?;

        let plan = plan.clone();
        let service = ReqwestService(http);
        let server = Server::start(move |stream| {
            let faulty = plan.http().layer(service.clone());
            let plan = plan.clone();
            connection(stream, faulty, upstream.clone(), async move { plan.crashed().await })
        })
        .await
        .map_err(TestbedError::NoPort)?;
        Ok(Self { host: server.address.to_string(), _server: server })
    }

    /// The relay's `HOST:PORT`.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The relay's URL, without a path.
    pub fn url(&self) -> String {
        format!("http://{}", self.host)
    }
}

/// Serves until the client goes away or its process ends.
async fn connection(
    stream: TcpStream,
    faulty: Faulty<ReqwestService>,
    upstream: Authority,
    ended: impl Future<Output = ()>,
) {
    let mut ended = pin!(ended);
    // The first poll binds the future to the current process.
    if ended.as_mut().now_or_never().is_some() {
        return;
    }
    let answer = move |request| forward(request, faulty.clone(), upstream.clone());
    tokio::select! {
        () = ended => {}
        () = server::http(stream, answer) => {}
    }
}

async fn forward(
    request: Request<Bytes>,
    mut faulty: Faulty<ReqwestService>,
    upstream: Authority,
) -> Result<Response<FaultBody<reqwest::Body>>, BoxError> {
    let (mut head, body) = request.into_parts();
    let mut uri = head.uri.into_parts();
    uri.scheme = Some(Scheme::HTTP);
    uri.authority = Some(upstream);
    head.uri = Uri::from_parts(uri)?;
    head.headers.remove(HOST);
    remove_hop_by_hop(&mut head.headers);

    let mut response = faulty.call(Request::from_parts(head, body)).await?;
    remove_hop_by_hop(response.headers_mut());
    Ok(response)
}

fn remove_hop_by_hop(headers: &mut HeaderMap) {
    for name in HOP_BY_HOP {
        headers.remove(name);
    }
}
