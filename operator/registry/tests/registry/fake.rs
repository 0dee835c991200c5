//! A mock registry that answers with a closure and records the requests.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use belay_engine::{selection::TagFilter, version::Version};
use belay_registry::{
    Access, Content, DnsLookup, HostPolicy, Image, ImageCheck, ImagePresence, Platform,
    PullCredential, Registry, RegistryError, RegistrySettings, WorkloadCredentials,
};
use belay_testkit::scripted::Scripted;
pub(crate) use belay_testkit::scripted::Seen;
use bytes::Bytes;
use http::Response;
use http_body_util::{BodyExt as _, Full, combinators::BoxBody};
use tokio::net::TcpListener;

pub(crate) const DIGEST: &str =
    "sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";

pub(crate) type Body = BoxBody<Bytes, std::io::Error>;

/// Dropping it stops the server.
pub(crate) struct Fake {
    pub(crate) address: SocketAddr,
    server: Scripted,
}

impl Fake {
    pub(crate) async fn start(
        answer: impl Fn(&Seen) -> Response<Body> + Send + Sync + 'static,
    ) -> Self {
        let server = Scripted::start(None, move |seen| Ok(answer(seen))).await.unwrap();
        Self { address: server.address, server }
    }

    pub(crate) fn port(&self) -> u16 {
        self.address.port()
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        self.seen().iter().map(Seen::line).collect()
    }

    pub(crate) fn seen(&self) -> Vec<Seen> {
        self.server.seen()
    }

    /// An image reference that names this server by its address.
    pub(crate) fn image(&self) -> Image {
        Image::parse(&format!("{}/acme/web:v1", self.address)).unwrap()
    }

    /// A client that may connect to this server without TLS.
    pub(crate) fn client(&self) -> Registry {
        Registry::new(self.settings()).unwrap()
    }

    pub(crate) fn settings(&self) -> RegistrySettings {
        settings(&[&format!("http://{}", self.address)])
    }

    pub(crate) async fn head(
        &self,
        credential: Option<&PullCredential>,
    ) -> Result<ImagePresence, RegistryError> {
        self.client().head(&self.image(), credential).await
    }
}

/// A listener that must receive no connection.
pub(crate) struct Trap(TcpListener);

impl Trap {
    pub(crate) async fn new() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.0.local_addr().unwrap()
    }

    /// Once the response that points here has been handled, any connection is in the accept queue.
    pub(crate) fn assert_untouched(&self) {
        let accepted = futures::FutureExt::now_or_never(self.0.accept());
        assert!(accepted.is_none(), "somebody came to the trap");
    }
}

/// Names under `.test` resolve to this machine, as they could in an attacker's DNS zone.
pub(crate) fn settings(allowed: &[&str]) -> RegistrySettings {
    let hosts = HostPolicy::new(allowed.iter().map(|host| host.parse().unwrap()));
    RegistrySettings {
        lookup: DnsLookup::from_fn(|name| async move {
            assert_eq!(name.rsplit('.').next(), Some("test"), "{name} is resolved for real");
            Ok(vec![IpAddr::V4(Ipv4Addr::LOCALHOST)])
        }),
        timeout: Duration::from_secs(20),
        ..RegistrySettings::new(hosts)
    }
}

pub(crate) fn bob() -> PullCredential {
    PullCredential::new("pull-bob", "bob", "hunter2")
}

pub(crate) fn eve() -> PullCredential {
    PullCredential::new("pull-eve", "eve", "letmein")
}

/// Builds a `Basic` authorization header.
pub(crate) fn basic(user: &str, password: &str) -> String {
    use base64::Engine as _;
    let text = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
    format!("Basic {text}")
}

pub(crate) fn full(text: impl Into<Bytes>) -> Body {
    Full::new(text.into()).map_err(|never| match never {}).boxed()
}

pub(crate) fn answer(status: u16, headers: &[(&str, &str)], body: &str) -> Response<Body> {
    let mut response = Response::builder().status(status);
    for (name, value) in headers {
        response = response.header(*name, *value);
    }
    response.body(full(body.to_owned())).unwrap()
}

/// 200 with a digest.
pub(crate) fn found() -> Response<Body> {
    let kind = "application/vnd.oci.image.index.v1+json";
    answer(200, &[("docker-content-digest", DIGEST), ("content-type", kind)], "")
}

/// 401 with a challenge.
pub(crate) fn demands(challenge: &str) -> Response<Body> {
    answer(401, &[("www-authenticate", challenge)], "")
}

/// Summarizes the result in one or two words.
pub(crate) fn word(head: &Result<ImagePresence, RegistryError>) -> String {
    match head {
        Ok(ImagePresence::Found { digest, .. }) => format!("found {digest}"),
        Ok(ImagePresence::Missing) => "missing".to_owned(),
        Err(trouble) => trouble_word(trouble),
    }
}

pub(crate) fn trouble_word(trouble: &RegistryError) -> String {
    match trouble {
        RegistryError::Denied { kind, status, .. } => format!("denied {kind:?} {status}"),
        RegistryError::Upstream { kind, status, .. } => format!("upstream {kind:?} {status}"),
        RegistryError::Throttled { kind, was_sent, .. } => format!("throttled {kind:?} {was_sent}"),
        RegistryError::NotAllowed { kind, .. } => format!("not-allowed {kind:?}"),
        RegistryError::Unreadable { kind, .. } => format!("unreadable {kind:?}"),
        RegistryError::RealmRefused { .. } => "realm".to_owned(),
        RegistryError::Transport { .. } | RegistryError::ProxyRefusedPassword(_) => {
            "transport".to_owned()
        }
        RegistryError::Deadline { .. } => "deadline".to_owned(),
    }
}

/// The access of an image that was found.
pub(crate) fn access(head: Result<ImagePresence, RegistryError>) -> (String, Access) {
    match head {
        Ok(ImagePresence::Found { digest, access, .. }) => (digest, access),
        other => panic!("{other:?}"),
    }
}

pub(crate) fn platforms_of(content: &Content) -> Vec<String> {
    let Content::Image { platforms, .. } = content else { panic!("{content:?}") };
    platforms.iter().map(platform_name).collect()
}

fn platform_name(Platform { os, architecture, variant }: &Platform) -> String {
    match variant {
        Some(variant) => format!("{os}/{architecture}/{variant}"),
        None => format!("{os}/{architecture}"),
    }
}

/// Formats an error and all its causes, in both forms.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let mut text = format!("{error} {error:?}");
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error} {error:?}");
        cause = error.source();
    }
    text
}

/// Checks an image with only the pod's credentials.
pub(crate) async fn check(client: &Registry, image: &Image, pod: &[PullCredential]) -> ImageCheck {
    let credentials =
        WorkloadCredentials { pod: pod.to_vec(), may_use_operator_credentials: false };
    client.check_for_workload(image, credentials).await.unwrap()
}

/// The highest version of a repository, or why it is not known.
pub(crate) async fn highest(client: &Registry, image: &Image, pod: &[PullCredential]) -> String {
    let credentials =
        WorkloadCredentials { pod: pod.to_vec(), may_use_operator_credentials: false };
    match client.list_tags(image, credentials, &[TagFilter::default()]).await.unwrap().outcome {
        Ok(Some(mut lists)) => {
            let tags = lists.remove(0).items.into_iter().map(|listed| listed.tag.to_string());
            tags.max_by_key(|tag| Version::find(tag)).unwrap_or_else(|| "empty".to_owned())
        }
        Ok(None) => "missing".to_owned(),
        Err(error) => error.to_string(),
    }
}
