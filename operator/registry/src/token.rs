//! Answers a registry's challenge, and fetches bearer tokens.

use oci_client::secrets::RegistryAuth;
use reqwest::Url;
use serde::Deserialize;

use super::{
    Access, Image, PullCredential, Registry, RegistryError, RequestKind, ResponseProblem,
    challenge::{self, BearerChallenge, Challenge},
    exchange::RegistryRequest,
    hosts::{have_same_owner, host_name},
    realm::{self, RealmError},
    reply::Reply,
};
use crate::support::json_object::JsonObject;

/// The size limit of a token. Real ones are much shorter.
const MAX_TOKEN_BYTES: usize = 64 << 10;

impl Registry {
    /// Answers the challenge of a 401.
    pub(super) async fn authenticate(
        &self,
        base: &Url,
        reply: Reply,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Result<Access, RegistryError> {
        // This only records which rate limit applies, so it takes the credential even where that
        // must not be sent.
        let access = Access::anonymous(&reply.url, credential);
        // After a redirect to another owner's host, fetch only an anonymous token.
        let credential = if have_same_owner(base, &reply.url) { credential } else { None };

        let auth = match (challenge::parse(&reply.headers), credential) {
            (Challenge::Bearer(challenge), _) => {
                self.fetch_token(&reply.url, &challenge, image, credential).await?
            }
            (Challenge::Basic, Some(credential)) => {
                let mut root = reply.url.clone();
                root.set_path("/v2/");
                root.set_query(None);
                self.check_login(&root, image, credential).await?;
                credential.basic_auth()
            }
            (Challenge::Basic, None) | (Challenge::Unsupported, _) => {
                return Err(reply.into_error());
            }
        };
        Ok(Access { auth, ..access })
    }

    /// Fetches a token to pull an image. A rejection is an error: Belay never falls back to
    /// anonymous access.
    async fn fetch_token(
        &self,
        registry: &Url,
        challenge: &BearerChallenge,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Result<RegistryAuth, RegistryError> {
        let kind = RequestKind::Token;
        let host = host_name(registry);
        let Ok(mut url) = challenge.realm.parse::<Url>() else {
            let problem = ResponseProblem::InvalidRealm;
            return Err(RegistryError::Unreadable { host, kind, problem });
        };
        match realm::check(&self.hosts, registry, &url, credential.is_some()) {
            Ok(()) => {}
            Err(RealmError::NotAllowed(refusal)) => {
                return Err(RegistryError::NotAllowed { host: host_name(&url), kind, refusal });
            }
            Err(RealmError::OtherOwner) => {
                return Err(RegistryError::RealmRefused { host, realm: host_name(&url) });
            }
        }

        if let Some(service) = &challenge.service {
            url.query_pairs_mut().append_pair("service", service);
        }
        let is_password_accepted = match credential {
            Some(credential) => self.check_login(&url, image, credential).await?,
            None => false,
        };
        // A redirect may have changed the repository's name.
        let repository = repository_in(registry).unwrap_or(image.repository());
        url.query_pairs_mut().append_pair("scope", &read_only_scope(repository, challenge));

        let auth = credential.map_or(RegistryAuth::Anonymous, PullCredential::basic_auth);
        let access = Access { auth, ..Access::anonymous(&url, credential) };
        let request =
            RegistryRequest { is_password_accepted, ..RegistryRequest::get(kind, url, &access) };
        let reply = self.request(request).await?.require_ok()?;
        match parse_token(&reply.body) {
            Some(token) => Ok(RegistryAuth::Bearer(token)),
            None => Err(reply.unreadable(ResponseProblem::NoToken)),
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

fn parse_token(body: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Body {
        token: Option<String>,
        access_token: Option<String>,
    }

    let JsonObject(Body { token, access_token }) = serde_json::from_slice(body).ok()?;
    let token = token.filter(|token| !token.is_empty()).or(access_token)?;
    let is_valid = (1..=MAX_TOKEN_BYTES).contains(&token.len())
        && token.bytes().all(|byte| byte.is_ascii_graphic());
    if is_valid { Some(token) } else { None }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::parse_token;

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
        assert_eq!(parse_token(body.as_bytes()).as_deref(), token);
    }
}
