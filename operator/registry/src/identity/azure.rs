//! Gets an Azure Container Registry password. Entra ID exchanges the pod's token for an access
//! token, and the registry exchanges that for a refresh token.

use jiff::Timestamp;
use jsonwebtoken::dangerous::insecure_decode;
use serde_json::Value;

use super::{
    client::{TokenClient, no_token, with_form},
    error::TokenError,
    token::Token,
};
use crate::{REFRESH_TOKEN_USER, RequestKind};

const ENTRA: &str = "Microsoft Entra ID";

/// Whether `host` is an Azure Container Registry.
pub(super) fn is_registry(host: &str) -> bool {
    [".azurecr.io", ".azurecr.cn", ".azurecr.us"].iter().any(|suffix| host.ends_with(suffix))
}

pub(super) async fn fetch_token(client: &TokenClient, host: &str) -> Result<Token, TokenError> {
    let mut exchange_url =
        client.hosts.base_url(host, RequestKind::Token).map_err(TokenError::Registry)?;
    exchange_url.set_path("/oauth2/exchange");

    let authority = client.variable("AZURE_AUTHORITY_HOST")?.trim_end_matches('/');
    let tenant = client.variable("AZURE_TENANT_ID")?;
    let assertion = client.read_token_file("AZURE_FEDERATED_TOKEN_FILE").await?;
    let request = with_form(
        client.remote.post(format!("{authority}/{tenant}/oauth2/v2.0/token")),
        &[
            ("grant_type", "client_credentials"),
            ("client_id", client.variable("AZURE_CLIENT_ID")?),
            ("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"),
            ("client_assertion", &assertion),
            // This scope grants access only to registries, unlike the Resource Manager's.
            ("scope", "https://containerregistry.azure.net/.default"),
        ],
    );
    let answer: Value = client.send_for_json(ENTRA, request).await?;
    let access_token = answer["access_token"].as_str().ok_or_else(|| no_token(ENTRA))?;

    let request = with_form(
        client.registries.post(exchange_url),
        &[
            ("grant_type", "access_token"),
            ("service", host),
            ("tenant", tenant),
            ("access_token", access_token),
        ],
    );
    let answer: Value = client.send_for_json(host, request).await?;
    answer["refresh_token"].as_str().and_then(parse_token).ok_or_else(|| no_token(host))
}

/// Reads the expiry from the token, because the response has none. The registry verifies the
/// signature, so Belay need not.
fn parse_token(token: &str) -> Option<Token> {
    let jwt = insecure_decode::<Value>(token).ok()?;
    let expires = jwt.claims["exp"].as_i64()?;
    Some(Token::new(REFRESH_TOKEN_USER, token, Timestamp::from_second(expires).ok()?))
}
