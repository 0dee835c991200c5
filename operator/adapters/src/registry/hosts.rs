//! Decides which hosts Belay may contact, so that a tenant cannot make it send requests into the
//! cluster's network (SSRF).

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    path::PathBuf,
    str::FromStr,
};

use reqwest::Url;

use super::Stage;
use crate::credential_file;

/// A host that the operator's configuration allows, as `HOST[:PORT]`. The default port is 443. The
/// prefix `http://` allows plain HTTP and makes the default port 80.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllowedHost {
    host: String,
    port: u16,
    /// Whether plain HTTP is allowed.
    plain: bool,
}

impl AllowedHost {
    fn is(&self, host: &str, port: u16) -> bool {
        self.host == host && self.port == port
    }

    /// Whether a closed policy that lists this host allows a request to `host` and `port`.
    fn covers(&self, host: &str, port: u16, stage: Stage) -> bool {
        let is_docker_hub =
            self.host == "docker.io" && ["index.docker.io", "registry-1.docker.io"].contains(&host);
        let is_same_endpoint = (self.host == host || is_docker_hub) && self.port == port;
        is_same_endpoint || (stage == Stage::Token && same_owner(&self.host, host))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("read {0:?} as a host: expected [http://]HOST[:PORT]")]
pub struct InvalidHost(String);

impl FromStr for AllowedHost {
    type Err = InvalidHost;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || InvalidHost(belay_api::limits::clip(text, 100));
        let (plain, rest) = match text.strip_prefix("http://") {
            Some(rest) => (true, rest),
            None => (false, text.strip_prefix("https://").unwrap_or(text)),
        };
        if rest.contains(['/', '@', '?', '#', '\\', '*']) {
            return Err(invalid());
        }

        // Requests go through the same URL parser, so every spelling of a host is normalized alike.
        let scheme = if plain { "http" } else { "https" };
        let url: Url = format!("{scheme}://{rest}").parse().map_err(|_| invalid())?;
        let (host, port) = host_and_port(&url).ok_or_else(invalid)?;
        Ok(Self { host, port, plain })
    }
}

/// Why the policy forbids a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The address is not on the public internet.
    #[error("{host} is at an address that is loopback, link-local, private or reserved")]
    Address { host: String },
    /// The host is allowed only on other ports.
    #[error("{host} is allowed, but not on port {port}")]
    Port { host: String, port: u16 },
    /// The request would not use TLS.
    #[error("{host} would be asked without TLS")]
    Plain { host: String },
    /// The policy is closed, and does not list the host.
    #[error("behind the proxy only named hosts are asked, and {host} is not named")]
    Unnamed { host: String },
    /// The host is listed only because it receives notifications.
    #[error("{host} receives notifications, and is not named as a registry")]
    Notifications { host: String },
    /// The URL is not HTTP or HTTPS, or contains user information.
    #[error("the URL must use HTTP or HTTPS and contain no user name")]
    Form,
}

/// Allows the listed hosts. All others need HTTPS and a public address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostPolicy {
    allowed: Vec<AllowedHost>,
    /// If set, only these hosts and those in `allowed` may be contacted.
    only: Option<Vec<AllowedHost>>,
    /// The files with the addresses of the webhooks for notifications.
    webhooks: Vec<PathBuf>,
    /// The hosts that the administrator has named as registries.
    registries: Vec<AllowedHost>,
}

impl HostPolicy {
    pub fn new(allowed: impl IntoIterator<Item = AllowedHost>) -> Self {
        Self { allowed: allowed.into_iter().collect(), ..Self::default() }
    }

    /// Forbids all hosts but the allowed ones and `registries`. A proxy resolves names itself, so
    /// behind a proxy this list replaces the address check.
    #[must_use]
    pub fn closed(self, registries: Vec<AllowedHost>) -> Self {
        Self { only: Some(registries), ..self }
    }

    /// Forbids the listed hosts that receive notifications, unless they are among `registries`. A
    /// tenant's registry could otherwise name any path there as its token server, and read the
    /// response.
    #[must_use]
    pub fn without_webhooks(self, webhooks: Vec<PathBuf>, registries: Vec<AllowedHost>) -> Self {
        Self { webhooks, registries, ..self }
    }

    /// Whether the URL's host is listed only because it receives notifications. A Secret can change
    /// at any time, so its file is read for each request. That is fast, because the kubelet keeps
    /// the file in memory.
    fn is_for_webhook(&self, url: &Url) -> bool {
        let read_url =
            |file: &PathBuf| credential_file::read_blocking(file).ok()?.parse::<Url>().ok();
        let mut webhooks = self.webhooks.iter().filter_map(read_url);
        self.lists_endpoint(url)
            && !lists(&self.registries, url)
            && webhooks.any(|webhook| host_and_port(&webhook) == host_and_port(url))
    }

    /// Like [`HostPolicy::check`], for a request to a registry. It also enforces the list of a
    /// closed policy. A token may come from anywhere in a listed registry's domain, because only
    /// that registry can have named the realm.
    pub(crate) fn check_at(&self, url: &Url, stage: Stage) -> Result<(), Refusal> {
        self.check(url)?;
        let (host, port) = host_and_port(url).ok_or(Refusal::Form)?;
        if self.is_for_webhook(url) {
            return Err(Refusal::Notifications { host });
        }

        let Some(only) = &self.only else { return Ok(()) };
        let is_listed =
            only.iter().chain(&self.allowed).any(|listed| listed.covers(&host, port, stage));
        if is_listed { Ok(()) } else { Err(Refusal::Unnamed { host }) }
    }

    /// Checks whether a request to this URL is allowed. [`HostPolicy::check_address`] checks a
    /// name's addresses later, when it is resolved.
    pub fn check(&self, url: &Url) -> Result<(), Refusal> {
        if !url.username().is_empty() || url.password().is_some() {
            return Err(Refusal::Form);
        }
        let (host, port) = host_and_port(url).ok_or(Refusal::Form)?;

        let listed = self.allowed.iter().find(|allowed| allowed.is(&host, port));
        match url.scheme() {
            "https" => {}
            "http" if listed.is_some_and(|allowed| allowed.plain) => {}
            "http" => return Err(Refusal::Plain { host }),
            _ => return Err(Refusal::Form),
        }

        if listed.is_some() {
            return Ok(());
        }
        if self.lists_host(&host) {
            // The resolver does not see the port, so without this check every port of the host's
            // private addresses would be open.
            return Err(Refusal::Port { host, port });
        }
        match address(&host) {
            Some(address) if !is_public(address) => Err(Refusal::Address { host }),
            _ => Ok(()),
        }
    }

    /// Checks whether Belay may connect to an address that `host` resolved to.
    pub fn check_address(&self, host: &str, address: IpAddr) -> Result<(), Refusal> {
        let host = canonical(host);
        if is_public(address) || self.lists_host(&host) {
            return Ok(());
        }
        Err(Refusal::Address { host })
    }

    /// Whether this exact host and port are listed, which permits fetching tokens there.
    pub(crate) fn lists_endpoint(&self, url: &Url) -> bool {
        lists(&self.allowed, url)
    }

    /// Returns the URL scheme to use for the registry `HOST[:PORT]`.
    pub(crate) fn scheme(&self, registry: &str) -> &'static str {
        let url = format!("http://{registry}").parse::<Url>().ok();
        let Some((host, port)) = url.as_ref().and_then(host_and_port) else { return "https" };
        let is_plain = self.allowed.iter().any(|allowed| allowed.plain && allowed.is(&host, port));
        if is_plain { "http" } else { "https" }
    }

    fn lists_host(&self, host: &str) -> bool {
        self.allowed.iter().any(|allowed| allowed.host == host)
    }
}

fn lists(hosts: &[AllowedHost], url: &Url) -> bool {
    host_and_port(url)
        .is_some_and(|(host, port)| hosts.iter().any(|allowed| allowed.is(&host, port)))
}

/// Returns the URL's canonical host and its port.
pub(crate) fn host_and_port(url: &Url) -> Option<(String, u16)> {
    let host = url.host_str().filter(|host| !host.is_empty())?;
    Some((canonical(host), url.port_or_known_default()?))
}

/// Whether two hosts are equal or share a registrable domain. An IP address has no domain.
pub(crate) fn same_owner(left: &str, right: &str) -> bool {
    left == right || domain(left).is_some_and(|shared| domain(right) == Some(shared))
}

/// Returns the registrable domain of a host, such as `acme.co.uk`.
fn domain(host: &str) -> Option<&str> {
    if address(host).is_some() { None } else { psl::domain_str(host) }
}

/// Lowercases a host name and drops its trailing dot.
fn canonical(host: &str) -> String {
    host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase()
}

/// Parses a host that is an IP address.
pub(crate) fn address(host: &str) -> Option<IpAddr> {
    let inner = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    inner.unwrap_or(host).parse().ok()
}

/// Whether an address is on the public internet.
pub(crate) fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => is_public_v4(address),
        IpAddr::V6(address) => is_public_v6(address),
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    let [a, b, c, _] = address.octets();
    let is_special = match (a, b, c) {
        // Special-purpose ranges: "this network", IETF protocol assignments, 6to4 relays,
        // carrier-grade NAT and benchmarking.
        (0, ..) | (192, 0, 0) | (192, 88, 99) => true,
        (100, b, _) => b & 0xc0 == 64,
        (198, b, _) => b & 0xfe == 18,
        _ => false,
    };
    // 224 and above are multicast and reserved.
    !(is_special
        || a >= 224
        || address.is_loopback()
        || address.is_private()
        || address.is_link_local()
        || address.is_documentation())
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    // Judges the IPv4 address that two segments hold.
    let embedded = |high: u16, low: u16| {
        is_public_v4(Ipv4Addr::from_bits(u32::from(high) << 16 | u32::from(low)))
    };
    match address.segments() {
        // The unspecified address, and IPv4-compatible and IPv4-mapped addresses.
        [0, 0, 0, 0, 0, 0 | 0xffff, high, low] if address != Ipv6Addr::LOCALHOST => {
            embedded(high, low)
        }
        // NAT64 and 6to4 embed an IPv4 address too.
        [0x64, 0xff9b, 0, 0, 0, 0, high, low] | [0x2002, high, low, ..] => embedded(high, low),
        // Teredo and the documentation range.
        [0x2001, 0 | 0xdb8, ..] => false,
        // Global unicast is 2000::/3. Everything else is local, multicast or unassigned.
        [first, ..] => first & 0xe000 == 0x2000,
    }
}

impl fmt::Display for AllowedHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.plain { "http://" } else { "" };
        write!(f, "{scheme}{}:{}", self.host, self.port)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("index.docker.io", Stage::Manifest, true)]
    #[case("auth.docker.io", Stage::Token, true)]
    #[case("auth.docker.io", Stage::Manifest, false)]
    #[case("docker.io:8443", Stage::Manifest, false)]
    #[case("auth.example.com", Stage::Token, false)]
    fn a_closed_policy_allows_its_registries_and_their_token_servers(
        #[case] host: &str,
        #[case] stage: Stage,
        #[case] expected: bool,
    ) {
        let policy = HostPolicy::default().closed(vec!["docker.io".parse().unwrap()]);
        assert_eq!(
            policy.check_at(&format!("https://{host}").parse().unwrap(), stage).is_ok(),
            expected
        );
    }

    fn policy(allowed: &[&str]) -> HostPolicy {
        HostPolicy::new(allowed.iter().map(|host| host.parse().unwrap()))
    }

    #[rstest]
    #[case("8.8.8.8", true)]
    #[case("0.0.0.0", false)]
    #[case("0.1.2.3", false)]
    #[case("10.0.0.1", false)]
    #[case("100.64.0.1", false)]
    #[case("100.63.0.1", true)]
    #[case("127.0.0.1", false)]
    #[case("127.255.0.1", false)]
    #[case("169.254.169.254", false)]
    #[case("169.254.170.23", false)]
    #[case("172.16.0.1", false)]
    #[case("172.32.0.1", true)]
    #[case("192.0.0.1", false)]
    #[case("192.0.2.1", false)]
    #[case("192.168.1.1", false)]
    #[case("198.18.0.1", false)]
    #[case("198.20.0.1", true)]
    #[case("224.0.0.1", false)]
    #[case("240.0.0.1", false)]
    #[case("255.255.255.255", false)]
    #[case("::", false)]
    #[case("::1", false)]
    #[case("::ffff:127.0.0.1", false)]
    #[case("::ffff:10.0.0.1", false)]
    #[case("::ffff:8.8.8.8", true)]
    #[case("::127.0.0.1", false)]
    #[case("64:ff9b::7f00:1", false)]
    #[case("64:ff9b::808:808", true)]
    #[case("64:ff9b:1::808:808", false)]
    #[case("2002:7f00:1::", false)]
    #[case("2002:808:808::", true)]
    #[case("2001::1", false)]
    #[case("2001:db8::1", false)]
    #[case("2606:4700::1111", true)]
    #[case("fc00::1", false)]
    #[case("fd00:ec2::254", false)]
    #[case("fe80::1", false)]
    #[case("fec0::1", false)]
    #[case("ff02::1", false)]
    #[case("4000::1", false)]
    fn public_addresses_are_told_from_all_others(#[case] address: &str, #[case] public: bool) {
        assert_eq!(is_public(address.parse().unwrap()), public);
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
    #[case::plain_other_port("http://registry.corp:81/", &["http://registry.corp"], "plain")]
    #[case::other_name("https://auth.corp/", &["registry.corp"], "")]
    fn a_url_is_allowed_or_refused_with_a_reason(
        #[case] url: &str,
        #[case] allowed: &[&str],
        #[case] expected: &str,
    ) {
        let word = match policy(allowed).check(&url.parse().unwrap()) {
            Ok(()) => "",
            Err(Refusal::Address { .. }) => "address",
            Err(Refusal::Port { .. }) => "port",
            Err(Refusal::Plain { .. }) => "plain",
            Err(Refusal::Unnamed { .. }) => "unnamed",
            Err(Refusal::Notifications { .. }) => "notifications",
            Err(Refusal::Form) => "form",
        };
        assert_eq!(word, expected);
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
