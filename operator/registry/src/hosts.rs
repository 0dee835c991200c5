//! Decides which hosts Belay may contact, so that a tenant cannot make it send requests into the
//! cluster's network (SSRF).

use std::{error::Error as _, fmt, iter, net::IpAddr, path::PathBuf, str::FromStr};

use belay_api::limits::clip;
use reqwest::Url;

use super::{
    RegistryError, RequestKind,
    address::{is_link_local, is_public, parse_address},
};
use crate::support::{credential_file, egress::Proxy};

/// How much of an invalid text an error quotes.
const MAX_QUOTED: usize = 100;

/// The host and the port that a URL leads to.
#[derive(PartialEq, Eq)]
struct Endpoint {
    /// In lower case, and without a trailing dot.
    host: String,
    port: u16,
}

impl Endpoint {
    fn from_url(url: &Url) -> Option<Self> {
        let host = url.host_str().filter(|host| !host.is_empty())?;
        Some(Self { host: canonical(host), port: url.port_or_known_default()? })
    }
}

/// A host that the operator's configuration allows, as `HOST[:PORT]`. The default port is 443. The
/// prefix `http://` allows plain HTTP and makes the default port 80.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllowedHost {
    host: String,
    port: u16,
    /// Whether plain HTTP is allowed.
    allows_http: bool,
}

impl AllowedHost {
    fn parse(text: &str) -> Option<Self> {
        let allows_http = text.starts_with("http://");
        let scheme = if allows_http { "http://" } else { "https://" };
        let authority = text.strip_prefix(scheme).unwrap_or(text);
        if authority.contains(['/', '@', '?', '#', '\\', '*']) {
            return None;
        }

        // Requests go through the same URL parser, so every spelling of a host is normalized alike.
        let url: Url = format!("{scheme}{authority}").parse().ok()?;
        let Endpoint { host, port } = Endpoint::from_url(&url)?;
        Some(Self { host, port, allows_http })
    }

    fn is_endpoint(&self, host: &str, port: u16) -> bool {
        self.host == host && self.port == port
    }

    /// Whether a closed policy that lists this host allows a request to `host` and `port`.
    fn covers(&self, host: &str, port: u16, kind: RequestKind) -> bool {
        // Images name Docker Hub `docker.io`, but its API is on these two hosts.
        let is_docker_hub =
            self.host == "docker.io" && ["index.docker.io", "registry-1.docker.io"].contains(&host);
        let is_same_endpoint = (self.host == host || is_docker_hub) && self.port == port;
        is_same_endpoint || (kind == RequestKind::Token && hosts_have_same_owner(&self.host, host))
    }
}

impl fmt::Display for AllowedHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.allows_http { "http://" } else { "" };
        write!(f, "{scheme}{}:{}", self.host, self.port)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("read {0:?} as a host: expected [http://]HOST[:PORT]")]
pub struct InvalidHost(String);

impl FromStr for AllowedHost {
    type Err = InvalidHost;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text).ok_or_else(|| InvalidHost(clip(text, MAX_QUOTED)))
    }
}

/// Why the policy forbids a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HostRefusal {
    /// The address is not on the public internet.
    #[error("{host} is at an address that is loopback, link-local, private or reserved")]
    PrivateAddress { host: String, is_link_local: bool },
    /// The host is allowed only on other ports.
    #[error("{host} is allowed, but not on port {port}")]
    OtherPort { host: String, port: u16 },
    /// The request would not use TLS.
    #[error("{host} would be asked without TLS")]
    NoTls { host: String },
    /// The policy is closed, and does not list the host.
    #[error("behind the proxy only named hosts are asked, and {host} is not named")]
    NotListed { host: String },
    /// The host is listed only because it receives notifications.
    #[error("{host} receives notifications, and is not named as a registry")]
    Notifications { host: String },
    /// The URL is not HTTP or HTTPS, or contains user information.
    #[error("the URL must use HTTP or HTTPS and contain no user name")]
    InvalidUrl,
}

impl HostRefusal {
    fn private_address(host: String, address: IpAddr) -> Self {
        Self::PrivateAddress { host, is_link_local: is_link_local(address) }
    }

    /// Whether the host is known to have a link-local address, such as a cloud's metadata server.
    pub fn is_link_local(&self) -> bool {
        match self {
            Self::PrivateAddress { is_link_local, .. } => *is_link_local,
            Self::OtherPort { host, .. } | Self::NoTls { host } => {
                parse_address(host).is_some_and(is_link_local)
            }
            Self::NotListed { .. } | Self::Notifications { .. } | Self::InvalidUrl => false,
        }
    }

    /// Finds the refusal among the causes of a failed request, if the resolver refused an address.
    pub fn find_in(error: &reqwest::Error) -> Option<&Self> {
        iter::successors(error.source(), |&cause| cause.source())
            .find_map(|cause| cause.downcast_ref())
    }
}

/// Allows the listed hosts. All others need HTTPS and a public address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostPolicy {
    allowed: Vec<AllowedHost>,
    /// Set if the policy is closed: only these hosts and those in `allowed` may then be contacted.
    closed_to: Option<Vec<AllowedHost>>,
    /// The files with the addresses of the webhooks for notifications.
    webhook_files: Vec<PathBuf>,
    /// The hosts that the administrator has named as registries.
    registries: Vec<AllowedHost>,
    /// The names that count as private without a lookup, together with their subdomains.
    private_names: Vec<String>,
}

impl HostPolicy {
    pub fn new(allowed: impl IntoIterator<Item = AllowedHost>) -> Self {
        Self { allowed: allowed.into_iter().collect(), ..Self::default() }
    }

    /// Forbids all hosts but the allowed ones and `registries`. A proxy resolves names itself, so
    /// behind a proxy this list replaces the address check.
    #[must_use]
    pub fn closed(self, registries: Vec<AllowedHost>) -> Self {
        Self { closed_to: Some(registries), ..self }
    }

    /// Leaves it to a person's own proxy where a name leads. `localhost` is still private, and so
    /// are the proxy's own names, whose addresses the resolver does not check.
    #[must_use]
    pub fn trusting(self, proxy: &Proxy) -> Self {
        let names = proxy.hosts.iter().map(|host| canonical(host));
        Self { private_names: names.chain(["localhost".to_owned()]).collect(), ..self }
    }

    /// Forbids the listed hosts that receive notifications, unless they are among `registries`. A
    /// tenant's registry could otherwise name any path there as its token server, and read the
    /// response.
    #[must_use]
    pub fn without_webhooks(
        self,
        webhook_files: Vec<PathBuf>,
        registries: Vec<AllowedHost>,
    ) -> Self {
        Self { webhook_files, registries, ..self }
    }

    /// Whether the URL's host is listed only because it receives notifications. A Secret can change
    /// at any time, so its file is read for each request. That is fast, because the kubelet keeps
    /// the file in memory.
    fn is_for_webhook(&self, url: &Url) -> bool {
        if !self.lists_endpoint(url) || contains_endpoint(&self.registries, url) {
            return false;
        }

        self.webhook_files
            .iter()
            .filter_map(|file| credential_file::read_blocking(file).ok()?.parse::<Url>().ok())
            .any(|webhook| Endpoint::from_url(&webhook) == Endpoint::from_url(url))
    }

    /// Like [`HostPolicy::check`], for a request to a registry. It also enforces the list of a
    /// closed policy. A token may come from anywhere in a listed registry's domain, because only
    /// that registry can have named the realm.
    pub(crate) fn check_registry_request(
        &self,
        url: &Url,
        kind: RequestKind,
    ) -> Result<(), HostRefusal> {
        self.check(url)?;
        let Endpoint { host, port } = Endpoint::from_url(url).ok_or(HostRefusal::InvalidUrl)?;
        if self.is_for_webhook(url) {
            return Err(HostRefusal::Notifications { host });
        }

        let Some(closed_to) = &self.closed_to else { return Ok(()) };
        let is_listed =
            closed_to.iter().chain(&self.allowed).any(|listed| listed.covers(&host, port, kind));
        if is_listed { Ok(()) } else { Err(HostRefusal::NotListed { host }) }
    }

    /// Checks whether a request to this URL is allowed. [`HostPolicy::check_address`] checks a
    /// name's addresses later, when it is resolved.
    pub fn check(&self, url: &Url) -> Result<(), HostRefusal> {
        if !url.username().is_empty() || url.password().is_some() {
            return Err(HostRefusal::InvalidUrl);
        }
        let Endpoint { host, port } = Endpoint::from_url(url).ok_or(HostRefusal::InvalidUrl)?;

        let mut listed = self.allowed.iter().filter(|allowed| allowed.is_endpoint(&host, port));
        match url.scheme() {
            "https" => {}
            "http" if listed.clone().any(|allowed| allowed.allows_http) => {}
            "http" => return Err(HostRefusal::NoTls { host }),
            _ => return Err(HostRefusal::InvalidUrl),
        }

        if listed.next().is_some() {
            return Ok(());
        }
        if self.lists_host(&host) {
            // The resolver does not see the port, so without this check every port of the host's
            // private addresses would be open.
            return Err(HostRefusal::OtherPort { host, port });
        }
        match parse_address(&host) {
            Some(address) if !is_public(address) => {
                Err(HostRefusal::private_address(host, address))
            }
            None if self.is_private_name(&host) => {
                Err(HostRefusal::PrivateAddress { host, is_link_local: false })
            }
            _ => Ok(()),
        }
    }

    /// Predicts whether an operator with this policy may contact `url`, for a program outside the
    /// cluster. A name that looks public may still have a private address, which only the operator
    /// can tell.
    pub fn predict(&self, url: &str) -> Result<(), HostRefusal> {
        let url: Url = url.parse().map_err(|_| HostRefusal::InvalidUrl)?;
        self.check(&url)?;

        let Endpoint { host, .. } = Endpoint::from_url(&url).ok_or(HostRefusal::InvalidUrl)?;
        if is_cluster_name(&host) && !self.lists_host(&host) {
            return Err(HostRefusal::PrivateAddress { host, is_link_local: false });
        }
        Ok(())
    }

    fn is_private_name(&self, host: &str) -> bool {
        self.private_names.iter().any(|name| host == name || host.ends_with(&format!(".{name}")))
    }

    /// Checks whether Belay may connect to an address that `host` resolved to.
    pub fn check_address(&self, host: &str, address: IpAddr) -> Result<(), HostRefusal> {
        let host = canonical(host);
        if is_public(address) || self.lists_host(&host) {
            return Ok(());
        }
        Err(HostRefusal::private_address(host, address))
    }

    /// Whether this exact host and port are listed, which permits fetching tokens there.
    pub(crate) fn lists_endpoint(&self, url: &Url) -> bool {
        contains_endpoint(&self.allowed, url)
    }

    /// Returns the listed host that allows a request to this URL.
    pub(crate) fn find_listed(&self, url: &Url) -> Option<&AllowedHost> {
        let Endpoint { host, port } = Endpoint::from_url(url)?;
        let mut listed = self.allowed.iter().filter(|allowed| allowed.is_endpoint(&host, port));
        listed.find(|allowed| allowed.allows_http || url.scheme() == "https")
    }

    /// Returns the URL scheme to use for the registry `HOST[:PORT]`.
    pub(crate) fn scheme(&self, registry: &str) -> &'static str {
        let url = format!("http://{registry}").parse::<Url>();
        let allows_http = url.is_ok_and(|url| self.find_listed(&url).is_some());
        if allows_http { "http" } else { "https" }
    }

    /// Returns the base URL of the registry `HOST[:PORT]`, if the policy allows it. `kind` is only
    /// for the error: the URL must be allowed as a registry's, whatever it is needed for.
    pub(crate) fn base_url(&self, registry: &str, kind: RequestKind) -> Result<Url, RegistryError> {
        let not_allowed =
            |refusal| RegistryError::NotAllowed { host: registry.to_owned(), kind, refusal };

        let url = format!("{}://{registry}", self.scheme(registry));
        let url: Url = url.parse().map_err(|_| not_allowed(HostRefusal::InvalidUrl))?;
        self.check_registry_request(&url, RequestKind::Manifest).map_err(not_allowed)?;
        Ok(url)
    }

    fn lists_host(&self, host: &str) -> bool {
        self.allowed.iter().any(|allowed| allowed.host == host)
    }
}

/// Whether a name, such as that of a Service, resolves only inside a cluster.
fn is_cluster_name(host: &str) -> bool {
    let has_suffix = [".svc", ".local"].iter().any(|suffix| host.ends_with(suffix));
    parse_address(host).is_none() && (has_suffix || !host.contains('.'))
}

fn contains_endpoint(hosts: &[AllowedHost], url: &Url) -> bool {
    let Some(Endpoint { host, port }) = Endpoint::from_url(url) else { return false };
    hosts.iter().any(|allowed| allowed.is_endpoint(&host, port))
}

/// Formats `HOST[:PORT]`, for messages and as the key of a rate limit.
pub(super) fn host_name(url: &Url) -> String {
    match Endpoint::from_url(url) {
        Some(Endpoint { host, port }) if url.port().is_some() => format!("{host}:{port}"),
        Some(Endpoint { host, .. }) => host,
        None => String::new(),
    }
}

/// Whether the hosts of two URLs are equal or share a registrable domain.
pub(super) fn have_same_owner(left: &Url, right: &Url) -> bool {
    match (Endpoint::from_url(left), Endpoint::from_url(right)) {
        (Some(left), Some(right)) => hosts_have_same_owner(&left.host, &right.host),
        _ => false,
    }
}

/// Whether `host` is the registry's, or shares its registrable domain. Both are `HOST[:PORT]`.
pub fn belongs_to_registry(host: &str, registry: &str) -> bool {
    match (AllowedHost::parse(host), AllowedHost::parse(registry)) {
        (Some(host), Some(registry)) => hosts_have_same_owner(&host.host, &registry.host),
        _ => false,
    }
}

fn hosts_have_same_owner(left: &str, right: &str) -> bool {
    left == right || domain(left).is_some_and(|shared| domain(right) == Some(shared))
}

/// Returns the registrable domain of a host, such as `acme.co.uk`. An IP address has none.
fn domain(host: &str) -> Option<&str> {
    if parse_address(host).is_some() { None } else { psl::domain_str(host) }
}

/// Lowercases a host name and drops its trailing dot.
fn canonical(host: &str) -> String {
    host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("index.docker.io", RequestKind::Manifest, true)]
    #[case("auth.docker.io", RequestKind::Token, true)]
    #[case("auth.docker.io", RequestKind::Manifest, false)]
    #[case("docker.io:8443", RequestKind::Manifest, false)]
    #[case("auth.example.com", RequestKind::Token, false)]
    fn a_closed_policy_allows_its_registries_and_their_token_servers(
        #[case] host: &str,
        #[case] kind: RequestKind,
        #[case] expected: bool,
    ) {
        let policy = HostPolicy::default().closed(vec!["docker.io".parse().unwrap()]);
        assert_eq!(
            policy
                .check_registry_request(&format!("https://{host}").parse().unwrap(), kind)
                .is_ok(),
            expected
        );
    }

    fn policy(allowed: &[&str]) -> HostPolicy {
        HostPolicy::new(allowed.iter().map(|host| host.parse().unwrap()))
    }

    #[rstest]
    #[case::public("https://chat.example/", true)]
    #[case::public_address("https://[2606:4700::1]/", true)]
    #[case::private_address("https://[fd00::1]/", false)]
    #[case::service("https://chat/", false)]
    #[case::service_with_domain("https://other.ops.svc.cluster.local./", false)]
    #[case::listed_service("https://chat.ops.svc/", true)]
    #[case::no_url("chat.example/hooks", false)]
    fn a_prediction_knows_the_names_inside_a_cluster(#[case] url: &str, #[case] is_allowed: bool) {
        assert_eq!(policy(&["chat.ops.svc"]).predict(url).is_ok(), is_allowed);
    }

    #[rstest]
    #[case::public("https://ghcr.io/v2/", &[], "")]
    #[case::public_port("https://ghcr.io:8443/v2/", &[], "")]
    #[case::public_address("https://8.8.8.8/v2/", &[], "")]
    #[case::plain("http://ghcr.io/v2/", &[], "plain")]
    #[case::other_scheme("ftp://ghcr.io/", &[], "form")]
    #[case::file("file:///etc/passwd", &[], "form")]
    #[case::user("https://a@ghcr.io/", &[], "form")]
    #[case::password("https://:b@ghcr.io/", &[], "form")]
    #[case::loopback("https://127.0.0.1/", &[], "address")]
    #[case::decimal("https://2130706433/", &[], "address")]
    #[case::octal("https://0177.0.0.1/", &[], "address")]
    #[case::hexadecimal("https://0x7f000001/", &[], "address")]
    #[case::short("https://127.1/", &[], "address")]
    #[case::full_width("https://１２７.0.0.1/", &[], "address")]
    #[case::v6("https://[::1]/", &[], "address")]
    #[case::mapped("https://[::ffff:169.254.169.254]/", &[], "address")]
    #[case::metadata("https://169.254.169.254/", &[], "address")]
    #[case::named("https://10.0.0.1:5000/", &["10.0.0.1:5000"], "")]
    #[case::named_v6("https://[fd00::1]:5000/", &["[fd00::1]:5000"], "")]
    #[case::named_other_spelling("https://10.1:5000/", &["10.0.0.1:5000"], "")]
    #[case::named_other_port("https://10.0.0.1:5001/", &["10.0.0.1:5000"], "port")]
    #[case::named_default_port("https://registry.corp/", &["registry.corp"], "")]
    #[case::named_dot("https://registry.corp./", &["registry.corp"], "")]
    #[case::named_capitals("https://Registry.Corp/", &["REGISTRY.corp"], "")]
    #[case::named_not_plain("http://registry.corp:443/", &["registry.corp:443"], "plain")]
    #[case::named_plain("http://registry.corp:5000/", &["http://registry.corp:5000"], "")]
    #[case::named_plain_port("http://registry.corp/", &["http://registry.corp"], "")]
    #[case::named_both_ways("http://r.corp:5000/", &["r.corp:5000", "http://r.corp:5000"], "")]
    #[case::plain_other_port("http://registry.corp:81/", &["http://registry.corp"], "plain")]
    #[case::other_name("https://auth.corp/", &["registry.corp"], "")]
    fn a_url_is_allowed_or_refused_with_a_reason(
        #[case] url: &str,
        #[case] allowed: &[&str],
        #[case] expected: &str,
    ) {
        let word = match policy(allowed).check(&url.parse().unwrap()) {
            Ok(()) => "",
            Err(HostRefusal::PrivateAddress { .. }) => "address",
            Err(HostRefusal::OtherPort { .. }) => "port",
            Err(HostRefusal::NoTls { .. }) => "plain",
            Err(HostRefusal::NotListed { .. }) => "unnamed",
            Err(HostRefusal::Notifications { .. }) => "notifications",
            Err(HostRefusal::InvalidUrl) => "form",
        };
        assert_eq!(word, expected);
    }

    #[rstest]
    #[case("https://ghcr.io/", true)]
    #[case("https://harbor.corp/", true)]
    #[case("http://ghcr.io/", false)]
    #[case("https://10.0.0.1/", false)]
    #[case("https://169.254.10.1/", false)]
    #[case("https://localhost:5000/", false)]
    #[case("https://registry.localhost/", false)]
    #[case("https://proxy.corp:5000/", false)]
    fn behind_a_trusted_proxy_only_what_is_visibly_private_is_refused(
        #[case] url: Url,
        #[case] is_allowed: bool,
    ) {
        let proxy = Proxy::new(&"http://proxy.corp:3128".parse().unwrap(), &[], None);
        let policy = HostPolicy::default().trusting(&proxy);
        assert_eq!(policy.check_registry_request(&url, RequestKind::Tags).is_ok(), is_allowed);
    }

    #[rstest]
    #[case("registry.corp", "10.0.0.1", true)]
    #[case("Registry.Corp.", "10.0.0.1", true)]
    #[case("other.corp", "10.0.0.1", false)]
    #[case("localhost", "127.0.0.1", false)]
    #[case("ghcr.io", "8.8.8.8", true)]
    fn only_a_listed_name_may_resolve_to_a_private_address(
        #[case] host: &str,
        #[case] address: &str,
        #[case] is_allowed: bool,
    ) {
        let policy = policy(&["registry.corp:5000"]);
        assert_eq!(policy.check_address(host, address.parse().unwrap()).is_ok(), is_allowed);
    }

    #[rstest]
    #[case("registry.corp", "registry.corp:443")]
    #[case("https://registry.corp:5000", "registry.corp:5000")]
    #[case("http://registry.corp", "http://registry.corp:80")]
    #[case("[::1]:5000", "[::1]:5000")]
    fn an_allowed_host_is_parsed_with_its_default_port(#[case] text: &str, #[case] printed: &str) {
        assert_eq!(text.parse::<AllowedHost>().unwrap().to_string(), printed);
    }

    #[rstest]
    #[case("")]
    #[case(":5000")]
    #[case("a/b")]
    #[case("*.corp")]
    #[case("a@b")]
    #[case("a:99999")]
    #[case("ftp://a")]
    fn an_invalid_host_is_refused(#[case] text: &str) {
        text.parse::<AllowedHost>().unwrap_err();
    }
}
