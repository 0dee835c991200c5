//! Gets an access token from Google's metadata server. Artifact Registry accepts it as a password.

use std::time::Duration;

use belay_clock::after;
use serde::Deserialize;

use super::{client::TokenClient, error::TokenError, token::Token};

/// Whether `host` belongs to Artifact Registry or to Container Registry.
pub(super) fn is_registry(host: &str) -> bool {
    let labels: Vec<_> = host.split('.').collect();
    matches!(labels[..], ["gcr", "io"] | ["docker", _, "rep", "pkg", "dev"])
        || [".gcr.io", "-docker.pkg.dev"].iter().any(|suffix| host.ends_with(suffix))
}

pub(super) async fn fetch_token(client: &TokenClient) -> Result<Token, TokenError> {
    #[derive(Deserialize)]
    struct TokenResponse {
        access_token: String,
        expires_in: u64,
    }

    let host = client.variable("GCE_METADATA_HOST").unwrap_or("metadata.google.internal");
    let url = format!("http://{host}/computeMetadata/v1/instance/service-accounts/default/token");
    let request = client.local.get(url).header("Metadata-Flavor", "Google");
    let answer: TokenResponse = client.send_for_json("Google's metadata server", request).await?;

    let expires = after(client.clock.now(), Duration::from_secs(answer.expires_in));
    Ok(Token::new("oauth2accesstoken", &answer.access_token, expires))
}
