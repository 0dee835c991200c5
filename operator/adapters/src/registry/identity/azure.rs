//! Gets an Azure Container Registry password. Entra ID exchanges the pod's token for an access
//! token, and the registry exchanges that for a refresh token.

use belay_connect::error_chain;
use jiff::Timestamp;
use jsonwebtoken::dangerous::insecure_decode;
use serde_json::Value;

use super::{
    Token,
    call::{Calls, form, no_token},
};
use crate::registry::{Registry, Stage};

const ENTRA: &str = "Microsoft Entra ID";
/// This user name tells the registry that the password is a refresh token.
const USER: &str = "00000000-0000-0000-0000-000000000000";

pub(super) fn owns(host: &str) -> bool {
    [".azurecr.io", ".azurecr.cn", ".azurecr.us"].iter().any(|end| host.ends_with(end))
}

pub(super) async fn token(calls: &Calls, registry: &Registry, host: &str) -> Result<Token, String> {
    let mut exchange = registry.base(host, Stage::Token).map_err(|error| error_chain(&error))?;
    exchange.set_path("/oauth2/exchange");
    let (authority, tenant) =
        (calls.variable("AZURE_AUTHORITY_HOST")?, calls.variable("AZURE_TENANT_ID")?);
    let assertion = calls.token_in("AZURE_FEDERATED_TOKEN_FILE").await?;
    let request = form(
        calls
            .remote
            .post(format!("{}/{tenant}/oauth2/v2.0/token", authority.trim_end_matches('/'))),
        &[
            ("grant_type", "client_credentials"),
            ("client_id", calls.variable("AZURE_CLIENT_ID")?),
            ("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"),
            ("client_assertion", &assertion),
            // This scope grants access only to registries, unlike the Resource Manager's.
            ("scope", "https://containerregistry.azure.net/.default"),
        ],
    );
    let answer: Value = calls.json(ENTRA, request).await?;
    let access_token = answer["access_token"].as_str().ok_or_else(|| no_token(ENTRA))?;
    let request = form(
        registry.http.post(exchange),
        &[
            ("grant_type", "access_token"),
            ("service", host),
            ("tenant", tenant),
            ("access_token", access_token),
        ],
    );
    let answer: Value = calls.json(host, request).await?;
    answer["refresh_token"].as_str().and_then(read).ok_or_else(|| no_token(host))
}

/// Reads the expiry from the token, because the response has none. The registry verifies the
/// signature, so Belay need not.
fn read(token: &str) -> Option<Token> {
    let expires = insecure_decode::<Value>(token).ok()?.claims["exp"].as_i64()?;
    Some(Token::new(USER, token, Timestamp::from_second(expires).ok()?))
}
