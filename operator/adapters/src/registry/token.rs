//! Fetches bearer tokens for registries.

use http::Method;
use oci_client::secrets::RegistryAuth;
use reqwest::Url;
use serde::Deserialize;

use super::{
    Access, Image, PullCredential, Registry, RegistryError, Stage,
    challenge::BearerChallenge,
    exchange::{RegistryRequest, host_name},
    realm::{self, RealmError},
};
use crate::json_object::JsonObject;

/// The size limit of a token. Real ones are much shorter.
const MAX_TOKEN_BYTES: usize = 64 << 10;

impl Registry {
    /// Fetches a token to pull an image. A rejection is an error: Belay never falls back to
    /// anonymous access.
    pub(crate) async fn token(
        &self,
        registry: &Url,
        challenge: &BearerChallenge,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Result<RegistryAuth, RegistryError> {
        let stage = Stage::Token;
        let host = host_name(registry);
        let Ok(mut url) = challenge.realm.parse::<Url>() else {
            let problem = "its challenge has no valid token realm";
            return Err(RegistryError::Unreadable { host, stage, problem });
        };
        match realm::check(&self.hosts, registry, &url, credential.is_some()) {
            Ok(()) => {}
            Err(RealmError::NotAllowed(why)) => {
                return Err(RegistryError::NotAllowed { host: host_name(&url), stage, why });
            }
            Err(RealmError::OtherOwner) => {
                return Err(RegistryError::RealmRefused { host, realm: host_name(&url) });
            }
        }

        if let Some(service) = &challenge.service {
            url.query_pairs_mut().append_pair("service", service);
        }
        // A redirect may have changed the repository's name.
        let repository = repository_in(registry).unwrap_or(image.repository());
        url.query_pairs_mut().append_pair("scope", &read_only_scope(repository, challenge));

        let access = Access {
            auth: credential.map_or(RegistryAuth::Anonymous, PullCredential::basic_auth),
            issued_for: url.clone().into(),
            credential_id: credential.map(PullCredential::fingerprint),
        };
        let request = RegistryRequest {
            stage,
            method: Method::GET,
            url,
            accept: "",
            access: &access,
            follow: false,
        };
        let reply = self.request(request).await?.ok()?;
        match read(&reply.body) {
            Some(token) => Ok(RegistryAuth::Bearer(token)),
            None => Err(reply.unreadable("the answer holds no token")),
        }
    }
}

/// Returns the repository in the URL of a manifest or of a list of tags.
fn repository_in(url: &Url) -> Option<&str> {
    let path = url.path().strip_prefix("/v2/")?;
    let (repository, _) =
        path.rsplit_once("/manifests/").or_else(|| path.rsplit_once("/tags/list"))?;
    Some(repository)
}

/// Returns the scope to ask for. The token must never grant more than reading this repository, so
/// the challenge's scope is ignored, except for the action that Azure requires for a list of tags.
fn read_only_scope(repository: &str, challenge: &BearerChallenge) -> String {
    let resource = format!("repository:{repository}:");
    let scopes = challenge.scope.as_deref().unwrap_or_default().split(' ');
    let needs_metadata = scopes
        .filter_map(|scope| scope.strip_prefix(&resource))
        .flat_map(|actions| actions.split(','))
        .any(|action| action == "metadata_read");
    if needs_metadata { format!("{resource}pull,metadata_read") } else { format!("{resource}pull") }
}

fn read(body: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Body {
        token: Option<String>,
        access_token: Option<String>,
    }
    let JsonObject(Body { token, access_token }) = serde_json::from_slice(body).ok()?;
    let token = token.filter(|token| !token.is_empty()).or(access_token)?;
    let is_valid = (1..=MAX_TOKEN_BYTES).contains(&token.len())
        && token.bytes().all(|byte| byte.is_ascii_graphic());
    is_valid.then_some(token)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::read;

    #[rstest]
    #[case(r#"{"token":"a"}"#, Some("a"))]
    #[case(r#"{"access_token":"a"}"#, Some("a"))]
    #[case(r#"{"token":"a","access_token":"b","expires_in":60}"#, Some("a"))]
    #[case(r#"{"token":"","access_token":"b"}"#, Some("b"))]
    #[case(r#"{"token":null,"access_token":"b"}"#, Some("b"))]
    #[case("{}", None)]
    #[case(r#"{"token":""}"#, None)]
    #[case(r#"{"token":7}"#, None)]
    #[case(r#"{"token":"a b"}"#, None)]
    #[case(r#"{"token":"a\r\nx: y"}"#, None)]
    #[case("", None)]
    #[case("[]", None)]
    #[case(r#"["a"]"#, None)]
    fn only_a_valid_token_is_read_from_a_response(#[case] body: &str, #[case] token: Option<&str>) {
        assert_eq!(read(body.as_bytes()).as_deref(), token);
    }
}
