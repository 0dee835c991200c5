//! Parsers for the values of single options.

use std::collections::BTreeSet;

use belay_adapters::registry::Image;
use belay_api::{
    Duration, limits,
    names::{self, is_dns1123_subdomain},
};
use belay_engine::{
    annotations::{is_gitops, is_kubectl},
    workload::WorkloadKind,
};
use reqwest::Url;

/// An invalid value. clap adds the option's name and the value to the message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidValue(String);

impl InvalidValue {
    pub(crate) fn new(problem: impl Into<String>) -> Self {
        Self(problem.into())
    }
}

/// The Deployment that runs an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OperatorDeployment {
    pub namespace: String,
    pub name: String,
}

/// A value of `--registry-mirror`. Both hosts are normalized.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistryMirror {
    /// The host that images name.
    pub registry: String,
    /// The host to ask in its place, which may be followed by a path.
    pub mirror: String,
}

type Parsed<T> = Result<T, InvalidValue>;

/// The range of the poll interval, in seconds.
const POLL_INTERVAL_SECONDS: std::ops::RangeInclusive<u64> = 1..=86_400;
/// Kubernetes' limit on a DNS label, and on the name in an annotation's key.
const MAX_LABEL_LENGTH: usize = 63;

pub(super) fn workload_kind(text: &str) -> Parsed<WorkloadKind> {
    match text.parse() {
        Ok(kind) if WorkloadKind::FOLLOWABLE.contains(&kind) => Ok(kind),
        _ => Err(InvalidValue::new("expected Deployment, StatefulSet or CronJob")),
    }
}

pub(super) fn namespaces(text: &str) -> Parsed<BTreeSet<String>> {
    text.split_terminator(',').map(namespace).collect()
}

pub(super) fn namespace(text: &str) -> Parsed<String> {
    // A namespace is a single DNS label.
    if text.len() <= MAX_LABEL_LENGTH && is_dns1123_subdomain(text) && !text.contains('.') {
        return Ok(text.to_owned());
    }
    let rule = "expected the name of a namespace: at most 63 lower-case letters, digits and '-'";
    Err(InvalidValue::new(rule))
}

pub(super) fn operator_deployment(text: &str) -> Parsed<OperatorDeployment> {
    let (namespace_text, name) =
        text.split_once('/').ok_or_else(|| InvalidValue::new("expected NAMESPACE/NAME"))?;
    Ok(OperatorDeployment { namespace: namespace(namespace_text)?, name: object_name(name)? })
}

pub(super) fn object_name(text: &str) -> Parsed<String> {
    if is_dns1123_subdomain(text) {
        return Ok(text.to_owned());
    }
    let rule =
        "expected the name of an object: at most 253 lower-case letters, digits, '-' and '.'";
    Err(InvalidValue::new(rule))
}

/// Parses the name of Belay's own field manager.
pub(super) fn belay_field_manager(text: &str) -> Parsed<String> {
    let reserved = [
        names::PAUSE_FIELD_MANAGER,
        names::SELECTOR_FIELD_MANAGER,
        names::STATUS_FIELD_MANAGER,
        names::PLUGIN_FIELD_MANAGER,
    ];

    let name = field_manager(text)?;
    if reserved.contains(&name.as_str()) {
        return Err(InvalidValue::new("another part of Belay writes under this name"));
    }
    if name == "helm" {
        return Err(InvalidValue::new("Helm writes under this name, and would own Belay's fields"));
    }
    Ok(name)
}

/// Parses the name of a field manager, which must not be kubectl's or a GitOps controller's.
pub(super) fn field_manager(text: &str) -> Parsed<String> {
    let is_printable = text.chars().all(|character| character.is_ascii_graphic());
    if text.is_empty() || text.len() > limits::FIELD_MANAGER || !is_printable {
        let rule =
            "expected the name of a field manager: at most 128 visible characters without spaces";
        return Err(InvalidValue::new(rule));
    }

    if is_kubectl(text) {
        return Err(InvalidValue::new("names that begin with kubectl belong to manual edits"));
    }
    if is_gitops(text) {
        return Err(InvalidValue::new("a GitOps controller writes under this name"));
    }
    Ok(text.to_owned())
}

/// Parses the full key of the annotation with which an older operator marked the ScaledObjects that
/// it paused. The key must belong to neither KEDA nor Kubernetes.
pub(super) fn annotation_key(text: &str) -> Parsed<String> {
    let (prefix, name) = text.split_once('/').unwrap_or_default();
    if !is_annotation_name(name) || !is_dns1123_subdomain(prefix) {
        return Err(InvalidValue::new("expected the whole key of an annotation: PREFIX/NAME"));
    }

    let is_reserved = ["keda.sh", "kubernetes.io", "k8s.io"]
        .iter()
        .any(|domain| prefix == *domain || prefix.ends_with(&format!(".{domain}")));
    if is_reserved {
        let why = "a KEDA or Kubernetes annotation cannot be a mark: it also appears on objects \
                   that no operator has paused";
        return Err(InvalidValue::new(why));
    }
    Ok(text.to_owned())
}

/// Whether Kubernetes accepts this as the part of an annotation's key after the slash.
fn is_annotation_name(name: &str) -> bool {
    name.len() <= MAX_LABEL_LENGTH
        && name.chars().all(|character| {
            character.is_ascii_alphanumeric() || matches!(character, '-' | '_' | '.')
        })
        && name.starts_with(|character: char| character.is_ascii_alphanumeric())
        && name.ends_with(|character: char| character.is_ascii_alphanumeric())
}

/// Parses the base URL of an API.
pub(super) fn api_url(text: &str) -> Parsed<Url> {
    let url: Url = text
        .parse()
        .map_err(|_| InvalidValue::new("expected a URL such as https://api.github.com"))?;

    let is_http = matches!(url.scheme(), "https" | "http") && url.host_str().is_some();
    let is_plain = url.query().is_none() && url.fragment().is_none();
    if !is_http || !is_plain {
        let rule = "expected https://HOST[:PORT][/PATH] without a query";
        return Err(InvalidValue::new(rule));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(InvalidValue::new("it holds a credential; put it into --github-token-file"));
    }
    Ok(url)
}

pub(super) fn duration(text: &str) -> Parsed<Duration> {
    text.parse().map_err(|_| InvalidValue::new("expected a duration such as 90s, 30m or 1h30m"))
}

pub(super) fn interval(text: &str) -> Parsed<Duration> {
    let interval = duration(text)?;
    if POLL_INTERVAL_SECONDS.contains(&interval.as_secs()) {
        return Ok(interval);
    }
    Err(InvalidValue::new("expected a duration from 1s to 24h"))
}

/// Normalizes a registry host as image references do: `docker.io` for Docker Hub.
pub(super) fn normalize_registry_host(text: &str) -> Option<String> {
    let text = text.to_ascii_lowercase();
    // Let the parser of images normalize the host, by giving it an image with a made-up path.
    let image = Image::parse(&format!("{text}/a/b")).ok()?;

    // A name without a dot or a port parses as a path on Docker Hub, not as a host.
    if image.repository() != "a/b" {
        return None;
    }
    Some(image.registry().to_owned())
}

/// Parses `HOST=HOST[/PATH]`.
pub(super) fn mirror(text: &str) -> Parsed<RegistryMirror> {
    match parse_mirror(text) {
        Some(rule) if rule.registry == rule.mirror => {
            Err(InvalidValue::new("a registry cannot be its own mirror"))
        }
        Some(rule) => Ok(rule),
        None => Err(InvalidValue::new(
            "expected HOST[:PORT]=HOST[:PORT][/PATH], the registry as images name it and its \
             mirror",
        )),
    }
}

fn parse_mirror(text: &str) -> Option<RegistryMirror> {
    let (registry, mirror) = text.split_once('=')?;
    let (host, path) = mirror.split_at(mirror.find('/').unwrap_or(mirror.len()));
    let mirror = normalize_registry_host(host)? + path;

    // The path is valid if an image can be named below it.
    if Image::parse(&format!("{mirror}/a")).is_err() {
        return None;
    }
    Some(RegistryMirror { registry: normalize_registry_host(registry)?, mirror })
}

pub(super) fn log_filter(text: &str) -> Parsed<String> {
    match tracing_subscriber::EnvFilter::try_new(text) {
        Ok(_) => Ok(text.to_owned()),
        Err(_) => Err(InvalidValue::new(
            "expected a level (error, warn, info, debug, trace) or directives such as \
             info,belay_operator=debug",
        )),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("docker.io", Some("docker.io"))]
    #[case("index.docker.io", Some("docker.io"))]
    #[case("GHCR.io", Some("ghcr.io"))]
    #[case("localhost:5000", Some("localhost:5000"))]
    #[case("registry.corp:5000", Some("registry.corp:5000"))]
    #[case("registry", None)]
    #[case("", None)]
    #[case("ghcr.io/acme", None)]
    #[case("https://ghcr.io", None)]
    #[case("ghcr.io:port", None)]
    fn a_registry_has_one_spelling(#[case] text: &str, #[case] expected: Option<&str>) {
        assert_eq!(normalize_registry_host(text).as_deref(), expected);
    }

    #[rstest]
    #[case("belay-operator", true)]
    #[case("release.example.com/roller", true)]
    #[case("helm", false)]
    #[case("kubectl-edit", false)]
    #[case("argocd-controller", false)]
    #[case("belay-operator-status", false)]
    #[case("kubectl-release", false)]
    #[case("two words", false)]
    #[case("", false)]
    fn the_field_manager_must_not_be_that_of_another_tool(
        #[case] name: &str,
        #[case] is_valid: bool,
    ) {
        assert_eq!(belay_field_manager(name).is_ok(), is_valid);
    }

    #[rstest]
    #[case("1s", true)]
    #[case("24h", true)]
    #[case("0s", false)]
    #[case("24h1s", false)]
    #[case("60", false)]
    fn an_interval_has_bounds(#[case] text: &str, #[case] is_valid: bool) {
        assert_eq!(interval(text).is_ok(), is_valid);
    }
}
