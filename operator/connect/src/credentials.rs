//! Tokens, client certificates and credential plugins.

use std::{fs, time::UNIX_EPOCH};

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use http::HeaderValue;
use kube::config::AuthInfo;
use secrecy::ExposeSecret as _;
use serde_json::Value;
use tower::BoxError;

use crate::plugin::Plugin;

/// Rewrites `login` so that kube authenticates as client-go would. Runs the credential plugin, if
/// it is needed.
pub(crate) fn prepare(login: &mut AuthInfo) -> Result<Option<Plugin>, BoxError> {
    prepare_token(login)?;
    let exec = login.exec.take().filter(|_| !has_credential(login));
    exec.map(|exec| Plugin::start(exec, login)).transpose()
}

/// client-go skips the plugin if the user has another credential. The plugin might authenticate as
/// somebody else.
fn has_credential(login: &AuthInfo) -> bool {
    let has_certificate = (login.client_certificate.is_some()
        || login.client_certificate_data.is_some())
        && (login.client_key.is_some() || login.client_key_data.is_some());
    has_certificate
        || login.token.is_some()
        || login.token_file.is_some()
        || login.password.is_some()
}

fn prepare_token(login: &mut AuthInfo) -> Result<(), BoxError> {
    // client-go prefers the token file to the token, and trims it. kube does neither, but reloads a
    // rotated file.
    if let Some(text) = login.token_file.as_ref().and_then(|path| fs::read_to_string(path).ok()) {
        login.token = (text.trim() != text).then(|| text.trim().into());
    }
    // Do not refresh the token: that would consume the refresh token, and only kubectl saves the
    // new one.
    if let Some(provider) = login.auth_provider.take_if(|provider| provider.name == "oidc") {
        let token = provider.config.get("id-token").filter(|token| has_expired(token) != Some(true)).ok_or(
            "the kubeconfig's OIDC id-token is missing or has expired, and Belay does not renew it: run any kubectl \
             command against this cluster, or use a credential plugin",
        )?;
        login.token = Some(token.as_str().into());
    }
    // kube panics on a token that is not a valid header value.
    if login
        .token
        .as_ref()
        .is_some_and(|token| HeaderValue::from_str(token.expose_secret()).is_err())
    {
        return Err("its token holds a line end or another character that no header may".into());
    }
    Ok(())
}

fn has_expired(jwt: &str) -> Option<bool> {
    let claims = BASE64_URL_SAFE_NO_PAD.decode(jwt.split('.').nth(1)?).ok()?;
    let expiry = serde_json::from_slice::<Value>(&claims).ok()?["exp"].as_u64()?;
    Some(expiry <= UNIX_EPOCH.elapsed().ok()?.as_secs())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn token(user: Value) -> Result<String, BoxError> {
        let mut login = serde_json::from_value(user).unwrap();
        prepare_token(&mut login).map(|()| login.token.unwrap().expose_secret().to_owned())
    }

    #[test]
    fn an_oidc_token_is_used_until_it_expires() {
        let jwt = |expiry: u64| {
            format!("a.{}.b", BASE64_URL_SAFE_NO_PAD.encode(json!({ "exp": expiry }).to_string()))
        };
        let oidc = |config| token(json!({ "auth-provider": { "name": "oidc", "config": config } }));
        assert_eq!(oidc(json!({ "id-token": jwt(1 << 40) })).unwrap(), jwt(1 << 40));
        for config in [json!({ "id-token": jwt(1000) }), json!({})] {
            assert!(oidc(config).unwrap_err().to_string().contains("run any kubectl command"));
        }
    }

    #[test]
    fn a_token_file_wins_and_may_end_in_a_line_break() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "new\r\n").unwrap();
        assert_eq!(token(json!({ "token": "old", "tokenFile": file.path() })).unwrap(), "new");
    }
}
