//! Builds the operator's Kubernetes client.

use std::time::{Duration, Instant};

use belay_connect::{Transport, TransportOptions, nesting};
use http::{Request, Response};
use kube::client::Body;
use tower::{BoxError, Service, ServiceExt as _};

use super::{ServerClock, lists::RetryLists, pace::PaceWatches};
use crate::retry_after;

const USER_AGENT: &str = concat!("belay-operator/", env!("CARGO_PKG_VERSION"));

/// The read timeout, unless the configuration sets one. It outlasts a quiet watch, and the API
/// server gives up on any other request after this time too.
const READ_TIMEOUT: Duration = Duration::from_mins(1);

/// Builds the operator's Kubernetes client. Must be called inside a Tokio runtime.
///
/// # Errors
/// The credentials or certificates cannot be used.
pub fn build_client(config: &kube::Config, clock: &ServerClock) -> kube::Result<kube::Client> {
    Ok(build_client_with_transport(config, clock, build_transport(config)?))
}

/// Builds the connection to the API server. It does not retry, because the reconciler decides when
/// to try again. It uses no proxy, because the pod's proxy variables are meant for GitHub and
/// registries.
///
/// # Errors
/// The credentials or certificates cannot be used.
pub fn build_transport(config: &kube::Config) -> kube::Result<Transport> {
    // An error means that a provider is installed already.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();

    let mut config = config.clone();
    config.read_timeout.get_or_insert(READ_TIMEOUT);
    let options = TransportOptions {
        agent: USER_AGENT,
        proxy: None,
        retry_for: Duration::ZERO,
        // The API server allows 100 concurrent requests on an HTTP/2 connection, and the operator
        // may have more watches than that.
        uses_http2: false,
    };
    belay_connect::build_transport(&config, options).map_err(kube::Error::Service)
}

/// Builds a client on top of `transport` that updates `clock` from the `Date` of every response,
/// and that can parse a response however deeply it is nested.
pub fn build_client_with_transport<S, B>(
    config: &kube::Config,
    clock: &ServerClock,
    transport: S,
) -> kube::Client
where
    S: Service<Request<Body>, Response = Response<B>> + Clone + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Into<BoxError>,
    B: http_body::Body<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    let shared_clock = clock.clone();
    let service = transport.map_future(move |response| {
        let clock = shared_clock.clone();
        let sent_at = Instant::now();
        async move {
            let response: Response<B> = response.await?;
            if let Some(date) = retry_after::parse_date_header(response.headers()) {
                clock.record_date(date, sent_at);
            }
            Ok::<_, S::Error>(nesting::limit(response))
        }
    });

    let service = RetryLists::new(service, clock.clone());
    kube::Client::new(PaceWatches(service), &config.default_namespace)
}

#[cfg(test)]
mod tests {
    use belay_testkit::{cluster::pki::Identified, https::JsonServer};
    use jiff::SignedDuration;
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::api::Api;
    use serde_json::json;

    use super::*;
    use crate::cluster::fake::{Scripted, Server};

    #[tokio::test]
    async fn the_client_sets_the_clock_from_every_response() {
        let config_map = json!({ "metadata": { "name": "a" } });
        let refused = json!({ "message": "no" });
        let server = Server::answering([
            Scripted::ok(&config_map).with_header("date", "Sun, 02 Mar 2031 12:00:00 GMT"),
            Scripted::with_status(500, &refused)
                .with_header("date", "Sun, 02 Mar 2031 13:00:00 GMT"),
        ]);
        let clock = ServerClock::new();
        let config = kube::Config::new("https://proxy.example/clusters/one".parse().unwrap());
        let served = server.clone();
        let send = tower::service_fn(move |request| served.clone().serve(request));
        let client = build_client_with_transport(&config, &clock, send);
        let api: Api<ConfigMap> = Api::namespaced(client, "shop");
        let time = |text: &str| text.parse::<jiff::Timestamp>().unwrap();

        api.get("a").await.unwrap();
        let ahead = clock.now().duration_since(time("2031-03-02T12:00:00Z"));
        assert!(ahead >= SignedDuration::ZERO && ahead < SignedDuration::from_mins(50), "{ahead}");

        api.get("a").await.unwrap_err();
        assert!(clock.now() >= time("2031-03-02T13:00:00Z"));
    }

    #[tokio::test]
    async fn a_self_signed_server_is_reached_under_its_own_name_only() {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).unwrap();
        let serving = Identified { certificate: certificate.pem(), key: key.serialize_pem() };
        let server = JsonServer::answering(Some(&serving), "api", |_, _| {
            Response::builder().body(r#"{"metadata":{}}"#.to_owned())
        });
        let server = server.unwrap();

        for (name, is_trusted) in [(None, true), (Some("other.example"), false)] {
            let url = format!("https://127.0.0.1:{}", server.port);
            let mut config = kube::Config::new(url.parse().unwrap());
            config.root_cert = Some(vec![certificate.der().to_vec()]);
            config.tls_server_name = name.map(str::to_owned);
            let api: Api<ConfigMap> =
                Api::default_namespaced(build_client(&config, &ServerClock::new()).unwrap());
            let answer = api.get("a").await;
            assert_eq!(answer.is_ok(), is_trusted, "{answer:?}");
        }
    }

    #[tokio::test]
    async fn a_request_to_a_silent_server_times_out() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut config = kube::Config::new(format!("http://{address}").parse().unwrap());
        config.read_timeout = Some(Duration::from_millis(20));
        let client = build_client(&config, &ServerClock::new()).unwrap();
        let ask = client.apiserver_version();
        // The server accepts the connection and never responds.
        let (answer, connection) = tokio::join!(ask, listener.accept());
        drop(connection.unwrap());

        let error = format!("{:?}", answer.unwrap_err());
        assert!(error.contains("TimedOut"), "{error}");
    }
}
