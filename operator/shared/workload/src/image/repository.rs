//! The part of an image reference before the tag and digest.

use std::{
    fmt,
    hash::{Hash, Hasher},
    str::FromStr,
};

use super::InvalidImage;
use crate::text::has_only_digits;

const EXPECTED: &str = "an image repository";
/// The length limit that registries and nodes enforce on a repository, including its host.
const MAX_LENGTH: usize = 255;
const MAX_TAG_LENGTH: usize = 128;

const DOCKER_HUB: &str = "docker.io";
/// Other names of Docker Hub.
const DOCKER_HUB_ALIASES: [&str; 2] = ["index.docker.io", "registry-1.docker.io"];
/// Docker Hub's namespace for images that have no owner in their name.
const DOCKER_HUB_LIBRARY: &str = "library/";

/// An image repository: `ghcr.io/acme/web`, `nginx`, `localhost:5000/web`.
///
/// It displays as it was spelled, but compares in normalized form: `nginx` equals
/// `index.docker.io/library/nginx`.
#[derive(Debug, Clone)]
pub struct Repository {
    /// The text as the user wrote it. The other two fields are normalized.
    spelled: String,
    host: String,
    path: String,
}

impl Repository {
    /// Whether the host is written out, rather than left to default to Docker Hub.
    pub fn has_host(&self) -> bool {
        self.spelled.split_once('/').is_some_and(|(first, _)| is_host_like(first))
    }

    /// The registry's host in lower case, including any port. Defaults to `docker.io`.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The path in the registry, including Docker Hub's implicit `library/`.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// The last part of the path: `web` for `ghcr.io/acme/web`.
    pub fn name(&self) -> &str {
        self.path.rsplit_once('/').map_or(&self.path, |(_, name)| name)
    }

    /// The repository as it was spelled.
    pub fn spelled(&self) -> &str {
        &self.spelled
    }

    /// Whether `other` has the same path, on any host. Docker Hub's `library/` is optional, since
    /// many mirrors omit it.
    pub fn is_mirror_of(&self, other: &Self) -> bool {
        if self.path == other.path {
            return true;
        }

        let is_docker_hub = self.host == DOCKER_HUB || other.host == DOCKER_HUB;
        is_docker_hub && self.path_without_library() == other.path_without_library()
    }

    fn path_without_library(&self) -> &str {
        self.path.strip_prefix(DOCKER_HUB_LIBRARY).unwrap_or(&self.path)
    }

    /// Like [`Self::is_mirror_of`], but also accepts a mirror that puts a prefix before the path,
    /// as `cache.example/ghcr/acme/web` does for `ghcr.io/acme/web`. Either one may be the mirror.
    pub fn is_mirror_ignoring_prefix(&self, other: &Self) -> bool {
        if self.is_mirror_of(other) {
            return true;
        }

        // On the same host, a longer path is just another repository.
        self.host != other.host && (self.ends_with_path_of(other) || other.ends_with_path_of(self))
    }

    fn ends_with_path_of(&self, origin: &Self) -> bool {
        self.path.ends_with(&format!("/{}", origin.path))
    }

    /// Formats the reference to `tag` in this repository.
    pub fn with_tag(&self, tag: &str) -> String {
        [&self.spelled, ":", tag].concat()
    }
}

impl FromStr for Repository {
    type Err = InvalidImage;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = |problem| InvalidImage::new(EXPECTED, text, problem);
        if text.len() > MAX_LENGTH {
            return Err(invalid("it is longer than 255 characters"));
        }

        let (host, path) = match text.split_once('/') {
            Some((first, rest)) if is_host_like(first) => (first, rest),
            _ => (DOCKER_HUB, text),
        };
        if !is_host(host) {
            return Err(invalid("its host is not a host name or address with optional port"));
        }
        if let Some(problem) = find_path_problem(path) {
            return Err(invalid(problem));
        }

        let is_alias = DOCKER_HUB_ALIASES.iter().any(|alias| alias.eq_ignore_ascii_case(host));
        let host = if is_alias { DOCKER_HUB.to_owned() } else { host.to_ascii_lowercase() };
        let is_official = host == DOCKER_HUB && !path.contains('/');
        let path =
            if is_official { format!("{DOCKER_HUB_LIBRARY}{path}") } else { path.to_owned() };
        Ok(Self { spelled: text.to_owned(), host, path })
    }
}

/// Returns what is wrong with the part of a repository that follows the host, if anything.
fn find_path_problem(path: &str) -> Option<&'static str> {
    if path.contains('@') {
        Some("it must not have a digest")
    } else if path.contains(':') {
        Some("it must not have a tag")
    } else if !path.split('/').all(is_path_component) {
        Some("its path must be lower-case letters and digits, joined by '.', '_', '-' or '/'")
    } else {
        None
    }
}

/// Docker's rule for whether a name's first component is a host: it has a dot or a port, is
/// `localhost` or an IPv6 address in brackets, or has upper-case letters, which a path cannot.
fn is_host_like(component: &str) -> bool {
    component == "localhost"
        || component.bytes().any(|byte| matches!(byte, b'.' | b':' | b'[' | b'A'..=b'Z'))
}

/// Whether `text` is a host name or an IPv6 address in brackets, with an optional port.
fn is_host(text: &str) -> bool {
    if let Some((address, rest)) = text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return address.parse::<core::net::Ipv6Addr>().is_ok()
            && (rest.is_empty() || rest.strip_prefix(':').is_some_and(is_port));
    }

    match text.split_once(':') {
        Some((name, port)) => is_host_name(name) && is_port(port),
        None => is_host_name(text),
    }
}

fn is_host_name(text: &str) -> bool {
    text.split('.').all(|label| {
        !label.is_empty()
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
            && !label.starts_with('-')
            && !label.ends_with('-')
    })
}

fn is_port(text: &str) -> bool {
    has_only_digits(text) && text.parse::<u16>().is_ok()
}

/// Whether `text` consists of lower-case letters and digits, with separators only between them.
fn is_path_component(text: &str) -> bool {
    let is_alphanumeric = |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let bytes = text.as_bytes();
    let mut runs = bytes.chunk_by(|left, right| is_alphanumeric(left) == is_alphanumeric(right));

    bytes.first().is_some_and(is_alphanumeric)
        && bytes.last().is_some_and(is_alphanumeric)
        && runs.all(|run| is_alphanumeric(&run[0]) || is_separator(run))
}

/// A separator is one `.`, one or two `_`, or any number of `-`.
fn is_separator(run: &[u8]) -> bool {
    matches!(run, b"." | b"_" | b"__") || run.iter().all(|byte| *byte == b'-')
}

/// Whether `text` is a valid tag: at most 128 letters, digits, `_`, `.` and `-`, not starting with
/// `.` or `-`.
pub fn is_tag(text: &str) -> bool {
    text.len() <= MAX_TAG_LENGTH
        && !text.is_empty()
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-'))
        && !text.starts_with(['.', '-'])
}

impl PartialEq for Repository {
    fn eq(&self, other: &Self) -> bool {
        self.host == other.host && self.path == other.path
    }
}

impl Eq for Repository {}

impl Hash for Repository {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.host, &self.path).hash(state);
    }
}

impl fmt::Display for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.spelled)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("nginx", "docker.io", "library/nginx")]
    #[case("acme/web", "docker.io", "acme/web")]
    #[case("docker.io/nginx", "docker.io", "library/nginx")]
    #[case("index.docker.io/library/nginx", "docker.io", "library/nginx")]
    #[case("registry-1.docker.io/acme/web", "docker.io", "acme/web")]
    #[case("GHCR.io/acme/web", "ghcr.io", "acme/web")]
    #[case("localhost/web", "localhost", "web")]
    #[case("localhost:5000/web", "localhost:5000", "web")]
    #[case("host:5000/app", "host:5000", "app")]
    #[case("10.0.0.1:5000/a/b/c", "10.0.0.1:5000", "a/b/c")]
    #[case("[::1]:5000/web", "[::1]:5000", "web")]
    #[case("[fd00::1]/web", "[fd00::1]", "web")]
    #[case("ghcr.io/a_b__c/d.e/f--g", "ghcr.io", "a_b__c/d.e/f--g")]
    fn a_repository_has_host_and_path(#[case] text: &str, #[case] host: &str, #[case] path: &str) {
        let repository: Repository = text.parse().unwrap();
        assert_eq!((repository.host(), repository.path()), (host, path));
        assert_eq!(repository.to_string(), text);
    }

    #[rstest]
    #[case("")]
    #[case("/")]
    #[case("ghcr.io/")]
    #[case("ghcr.io//web")]
    #[case("/web")]
    #[case("ghcr.io/acme/Web")]
    #[case("ghcr.io/acme/web:1.0")]
    #[case("ghcr.io/acme/web@sha256:00")]
    #[case("localhost:5000")]
    #[case("host:port/web")]
    #[case("host:70000/web")]
    #[case("host:/web:")]
    #[case("ghcr.io:443:443/web")]
    #[case("https://ghcr.io/acme/web")]
    #[case("ghcr.io/acme/web?x=y")]
    #[case("ghcr.io/../web")]
    #[case("ghcr.io/acme/-web")]
    #[case("ghcr.io/acme/web-")]
    #[case("ghcr.io/acme/we___b")]
    #[case("ghcr.io/acme/we..b")]
    #[case("-ghcr.io/web")]
    #[case("[::g]/web")]
    #[case("[::1]x/web")]
    #[case("[::1/web")]
    #[case(" nginx")]
    #[case("nginx\n")]
    #[case("ghcr.io/acme/wéb")]
    #[case(&"a".repeat(256))]
    fn invalid_repository_is_rejected(#[case] text: &str) {
        text.parse::<Repository>().unwrap_err();
    }

    #[rstest]
    #[case("mirror.example/acme/web", "ghcr.io/acme/web", true)]
    #[case("mirror.example/library/nginx", "nginx", true)]
    #[case("mirror.example/nginx", "nginx", true)]
    #[case("nginx", "mirror.example/nginx", true)]
    #[case("mirror.example/nginx", "other.example/library/nginx", false)]
    #[case("mirror.example/hub/acme/web", "acme/web", false)]
    #[case("ghcr.io/acme/api", "ghcr.io/acme/web", false)]
    fn a_mirror_has_the_same_path(
        #[case] copy: Repository,
        #[case] origin: Repository,
        #[case] expected: bool,
    ) {
        assert_eq!(copy.is_mirror_of(&origin), expected);
    }

    #[test]
    fn spellings_of_one_repository_are_equal() {
        let parse = |text: &str| text.parse::<Repository>().unwrap();
        assert_eq!(parse("nginx"), parse("index.docker.io/library/nginx"));
        assert_ne!(parse("ghcr.io/acme/web"), parse("quay.io/acme/web"));
        assert_eq!(parse("nginx").with_tag("1.28"), "nginx:1.28");
    }
}
