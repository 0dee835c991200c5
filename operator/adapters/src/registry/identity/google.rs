//! Gets an access token from Google's metadata server. Artifact Registry accepts it as a password.

use std::time::Duration;

use serde::Deserialize;

use super::{Token, call::Calls};
use crate::clock::after;

pub(super) fn owns(host: &str) -> bool {
    let labels: Vec<_> = host.split('.').collect();
    matches!(labels[..], ["gcr", "io"] | ["docker", _, "rep", "pkg", "dev"])
        || [".gcr.io", "-docker.pkg.dev"].iter().any(|end| host.ends_with(end))
}

pub(super) async fn token(calls: &Calls) -> Result<Token, String> {
    #[derive(Deserialize)]
    struct Answer {
        access_token: String,
        expires_in: u64,
    }
    let host = calls.variable("GCE_METADATA_HOST").unwrap_or("metadata.google.internal");
    let url = format!("http://{host}/computeMetadata/v1/instance/service-accounts/default/token");
    let request = calls.local.get(url).header("Metadata-Flavor", "Google");
    let answer: Answer = calls.json("Google's metadata server", request).await?;
    let expires = after(calls.clock.now(), Duration::from_secs(answer.expires_in));
    Ok(Token::new("oauth2accesstoken", &answer.access_token, expires))
}
