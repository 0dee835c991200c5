//! Checks the Secrets of the webhooks for notifications. It never prints any part of one.

use std::{net::Ipv4Addr, ops::RangeInclusive};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use belay_connect::file::decode_text;
use belay_plugin_core::{
    Cluster, ErrorClass,
    facts::{setup::OperatorDeployment, snapshot::slim::Deployment},
};
use http::Uri;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;

use crate::facts::{Check, Finding, Level, NO_OBJECT};

/// The lengths that the Standard Webhooks specification allows for a signing key.
const SIGNING_KEY_LENGTHS: RangeInclusive<usize> = 24..=64;

/// What the Standard Webhooks specification puts before the base64 of a signing key.
const SIGNING_KEY_PREFIX: &str = "whsec_";

/// What the operator would refuse in a Secret, and what helps.
#[derive(Debug, Clone, Copy)]
struct Flaw {
    problem: &'static str,
    fix: &'static str,
}

const NO_SECRET: Flaw =
    Flaw { problem: "does not exist", fix: "create the Secret, with the webhook's address as url" };
const NO_URL: Flaw = Flaw {
    problem: "has no valid url",
    fix: "set url to the webhook's address, without a user or a password",
};
const HOST_NOT_ALLOWED: Flaw = Flaw {
    problem: "has a url that is internal or without TLS, which Belay's value allowHosts does not list",
    fix: "add the url's HOST:PORT to allowHosts in Belay's values, or http://HOST:PORT if it has no TLS",
};
const INVALID_KEY: Flaw =
    Flaw { problem: "has no valid key", fix: "set key to 24 to 64 bytes in base64, or remove it" };

/// The server that an address names.
#[derive(Debug)]
struct Endpoint {
    has_tls: bool,
    host: String,
    port: u16,
}

pub(super) async fn check(cluster: &Cluster, operator: &Deployment) -> Vec<Finding> {
    let namespace = operator.namespace().unwrap_or_default();
    let secrets = cluster.namespaced::<Secret>(&namespace);
    let operator = OperatorDeployment(operator);
    let allowed_hosts = operator.option_values("allow-host");

    let mut findings = Vec::new();
    for folder in operator.option_values("notify-dir") {
        // The chart mounts each Secret in a folder of its name.
        let name = folder.rsplit('/').next().unwrap_or(folder);
        let attempt = format!("get secrets \"{name}\"");
        let read = cluster.request(&attempt, secrets.get_opt(name)).await;
        let flaw = read.as_ref().ok().and_then(|secret| find_flaw(secret.as_ref(), &allowed_hosts));
        let (level, state) = match read {
            Ok(_) => match flaw {
                Some(flaw) => (Level::Error, format!("{}, so nothing is sent", flaw.problem)),
                None => (Level::Ok, "is valid".to_owned()),
            },
            Err(error) if error.class == ErrorClass::Forbidden => {
                (Level::Note, "is not checked, because you lack the permission".to_owned())
            }
            Err(error) => (Level::Warning, format!("is unknown: {}", error.message)),
        };

        let message = format!("the Secret {namespace}/{name} for notifications {state}");
        let finding = Finding::new(Check::Notifications, level, NO_OBJECT, message);
        findings.push(match flaw {
            Some(flaw) => finding.with_fix(flaw.fix),
            None => finding,
        });
    }
    findings
}

/// Describes what the operator would refuse in a Secret. A name that looks public may still resolve
/// to a private address, which only the operator can tell.
fn find_flaw(secret: Option<&Secret>, allowed_hosts: &[&str]) -> Option<Flaw> {
    let Some(secret) = secret else { return Some(NO_SECRET) };
    let Some(endpoint) = text_of(secret, "url").as_deref().and_then(Endpoint::parse) else {
        return Some(NO_URL);
    };

    let needs_permission = !endpoint.has_tls || endpoint.looks_internal();
    if needs_permission && !allowed_hosts.iter().any(|entry| endpoint.is_allowed_by(entry)) {
        return Some(HOST_NOT_ALLOWED);
    }

    if !secret.data.as_ref()?.contains_key("key") {
        return None;
    }

    // The Secret holds several keys while one is being replaced.
    match text_of(secret, "key") {
        Some(keys) if keys.split_whitespace().all(is_signing_key) => None,
        _ => Some(INVALID_KEY),
    }
}

fn text_of(secret: &Secret, key: &str) -> Option<String> {
    let bytes = &secret.data.as_ref()?.get(key)?.0;
    let text = decode_text(bytes).ok()?.trim().to_owned();
    if text.is_empty() { None } else { Some(text) }
}

fn is_signing_key(text: &str) -> bool {
    let bytes = STANDARD.decode(text.strip_prefix(SIGNING_KEY_PREFIX).unwrap_or(text));
    bytes.is_ok_and(|bytes| SIGNING_KEY_LENGTHS.contains(&bytes.len()))
}

impl Endpoint {
    /// Parses an address. Returns `None` for one with a user or a password, which the operator
    /// refuses.
    fn parse(address: &str) -> Option<Self> {
        let uri: Uri = address.parse().ok()?;
        if uri.authority()?.as_str().contains('@') {
            return None;
        }

        let (has_tls, default_port) = match uri.scheme_str()? {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return None,
        };
        Some(Self {
            has_tls,
            host: uri.host()?.trim_end_matches('.').to_ascii_lowercase(),
            port: uri.port_u16().unwrap_or(default_port),
        })
    }

    fn looks_internal(&self) -> bool {
        if let Ok(address) = self.host.parse::<Ipv4Addr>() {
            return address.is_private() || address.is_loopback() || address.is_link_local();
        }
        // A name without a dot, such as that of a Service, resolves only inside the cluster. A host
        // with a colon is an IPv6 address, and not such a name.
        !self.host.contains(['.', ':'])
            || [".svc", ".local"].iter().any(|suffix| self.host.ends_with(suffix))
    }

    /// Whether an entry of the chart's `allowHosts` allows this server. Only an entry with
    /// `http://` allows plain HTTP.
    fn is_allowed_by(&self, entry: &str) -> bool {
        let allowed = Self::parse(entry).or_else(|| Self::parse(&format!("https://{entry}")));
        allowed.is_some_and(|allowed| {
            (self.has_tls || !allowed.has_tls)
                && allowed.host == self.host
                && allowed.port == self.port
        })
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;
    use rstest::rstest;

    use super::*;

    const KEY: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n";
    const ABSENT: &str = "absent";

    #[rstest]
    #[case("https://chat.example/hooks/1\n", KEY, "")]
    #[case("http://chat.ops.svc:8065/hooks/1", KEY, "")]
    #[case("https://10.0.0.7/hooks/1", KEY, "")]
    #[case("http://10.0.0.7:443/hooks/1", KEY, "allowHosts")]
    #[case("https://other.ops.svc/hooks/1", KEY, "allowHosts")]
    #[case("http://chat.example/hooks/1", KEY, "allowHosts")]
    #[case("chat.example/hooks/1", KEY, "url")]
    #[case("https://me:secret@chat.example/", KEY, "url")]
    #[case("https://chat.example/hooks/1", "", "key")]
    #[case("https://chat.example/hooks/1", ABSENT, "")]
    #[case("https://chat.example/hooks/1", "c2hvcnQ=", "key")]
    fn a_secret_is_judged_as_the_operator_does(
        #[case] url: &str,
        #[case] key: &str,
        #[case] word: &str,
    ) {
        let data = [("url", url), ("key", key)]
            .into_iter()
            .filter(|(_, text)| *text != ABSENT)
            .map(|(name, text)| (name.to_owned(), ByteString(text.into())));
        let secret = Secret { data: Some(data.collect()), ..Secret::default() };

        match find_flaw(Some(&secret), &["http://chat.ops.svc:8065", "10.0.0.7"]) {
            Some(Flaw { problem, fix }) => {
                assert!(!word.is_empty() && problem.contains(word), "{problem}");
                assert!(fix.contains(word), "{fix}");
            }
            None => assert_eq!(word, ""),
        }
    }
}
