//! Checks the Secrets of the webhooks for notifications. It never prints any part of one.

use std::net::Ipv4Addr;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::Uri;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;

use crate::{
    Cluster,
    facts::{
        doctor::{Check, Finding, Level},
        setup::Installed,
    },
    read::slim::Deployment,
};

pub(super) async fn findings(cluster: &Cluster, operator: &Deployment) -> Vec<Finding> {
    let (namespace, operator) = (operator.namespace().unwrap_or_default(), Installed(operator));
    let mut findings = Vec::new();
    // The chart mounts each Secret in a folder of its name.
    for name in operator.values("notify-dir").iter().filter_map(|it| it.rsplit('/').next()) {
        let (api, attempt) =
            (cluster.namespaced::<Secret>(&namespace), format!("get secrets \"{name}\""));
        let (level, state) = match cluster.within(&attempt, api.get_opt(name)).await {
            Ok(secret) => match flaw(secret.as_ref(), &operator.values("allow-host")) {
                Some(flaw) => (Level::Error, format!("{flaw}, so nothing is sent")),
                None => (Level::Ok, "has a valid url and key".to_owned()),
            },
            Err(error) => (Level::Warning, format!("is unknown: {}", error.message)),
        };
        let message = format!("the Secret {namespace}/{name} for notifications {state}");
        let finding = Finding::new(Check::Notifications, level, "", message);
        let fix = "it needs the webhook's address as url, and 24 to 64 bytes in base64 as key";
        findings.push(if level == Level::Error { finding.fix(fix) } else { finding });
    }
    findings
}

/// What the operator would refuse. Only the operator can tell where any other name resolves to.
fn flaw(secret: Option<&Secret>, allowed: &[&str]) -> Option<&'static str> {
    let Some(secret) = secret else { return Some("does not exist") };
    let text = |key: &str| {
        let text = str::from_utf8(&secret.data.as_ref()?.get(key)?.0).ok()?;
        Some(text.trim_start_matches('\u{feff}').trim()).filter(|text| !text.is_empty())
    };
    let Some((is_plain, host, port)) = text("url").and_then(endpoint) else {
        return Some("has no valid url");
    };
    let mut listed = allowed
        .iter()
        .filter_map(|one| endpoint(one).or_else(|| endpoint(&format!("https://{one}"))));
    let is_listed = listed.any(|one| (one.0 || !is_plain) && one.1 == host && one.2 == port);
    let is_internal = host
        .parse()
        .is_ok_and(|it: Ipv4Addr| it.is_private() || it.is_loopback() || it.is_link_local())
        || !host.contains(['.', ':'])
        || [".svc", ".local"].iter().any(|end| host.ends_with(end));
    if !is_listed && (is_plain || is_internal) {
        return Some(
            "has a url that is internal or without TLS, which the chart's allowHosts does not list",
        );
    }
    let is_key = |line: &str| {
        let bytes = STANDARD.decode(line.strip_prefix("whsec_").unwrap_or(line));
        bytes.is_ok_and(|bytes| (24..=64).contains(&bytes.len()))
    };
    text("key")
        .is_none_or(|keys| !keys.split_whitespace().all(is_key))
        .then_some("has no valid key")
}

/// Whether an address is without TLS, its host and its port.
fn endpoint(address: &str) -> Option<(bool, String, u16)> {
    let uri: Uri = address
        .parse()
        .ok()
        .filter(|uri: &Uri| uri.authority().is_some_and(|it| !it.as_str().contains('@')))?;
    let (is_plain, port) = match uri.scheme_str()? {
        "http" => (true, 80),
        "https" => (false, 443),
        _ => return None,
    };
    Some((
        is_plain,
        uri.host()?.trim_end_matches('.').to_ascii_lowercase(),
        uri.port_u16().unwrap_or(port),
    ))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;
    use rstest::rstest;

    use super::*;

    const KEY: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n";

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
    #[case("https://chat.example/hooks/1", "c2hvcnQ=", "key")]
    fn a_secret_is_judged_as_the_operator_does(
        #[case] url: &str,
        #[case] key: &str,
        #[case] word: &str,
    ) {
        let data = [("url", url), ("key", key)]
            .map(|(name, text)| (name.to_owned(), ByteString(text.into())));
        let secret = Secret { data: Some(data.into()), ..Secret::default() };
        let found = flaw(Some(&secret), &["http://chat.ops.svc:8065", "10.0.0.7"]);
        assert!(
            found.map_or(word.is_empty(), |it| !word.is_empty() && it.contains(word)),
            "{found:?}"
        );
    }
}
