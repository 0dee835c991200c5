//! Checks the Secrets of the webhooks for notifications. It never prints any part of one.

use std::ops::RangeInclusive;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use belay_connect::file::decode_text;
use belay_plugin_core::{Cluster, ErrorClass, facts::setup::OperatorDeployment};
use belay_registry::{HostPolicy, HostRefusal};
use k8s_openapi::api::core::v1::Secret;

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

pub(super) async fn check(cluster: &Cluster, operator: &OperatorDeployment) -> Vec<Finding> {
    let OperatorDeployment { namespace, values, .. } = operator;
    let secrets = cluster.namespaced::<Secret>(namespace);
    let hosts = HostPolicy::new(values.allow_hosts.iter().filter_map(|host| host.parse().ok()));

    let mut findings = Vec::new();
    for name in &values.notification_secrets {
        let attempt = format!("get secrets \"{name}\"");
        let read = cluster.request(&attempt, secrets.get_opt(name)).await;
        let flaw = read.as_ref().ok().and_then(|secret| find_flaw(secret.as_ref(), &hosts));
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

/// Describes what the operator would refuse in a Secret.
fn find_flaw(secret: Option<&Secret>, hosts: &HostPolicy) -> Option<Flaw> {
    let Some(secret) = secret else { return Some(NO_SECRET) };
    let Some(url) = text_of(secret, "url") else { return Some(NO_URL) };
    match hosts.predict(&url) {
        Ok(()) => {}
        Err(HostRefusal::InvalidUrl) => return Some(NO_URL),
        Err(_) => return Some(HOST_NOT_ALLOWED),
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

        let allowed = ["http://chat.ops.svc:8065", "10.0.0.7"].map(|host| host.parse().unwrap());
        match find_flaw(Some(&secret), &HostPolicy::new(allowed)) {
            Some(Flaw { problem, fix }) => {
                assert!(!word.is_empty() && problem.contains(word), "{problem}");
                assert!(fix.contains(word), "{fix}");
            }
            None => assert_eq!(word, ""),
        }
    }
}
