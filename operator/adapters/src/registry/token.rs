//! Fetches bearer tokens for registries.

use http::Method;
use oci_client::secrets::RegistryAuth;
use reqwest::Url;
use serde::Deserialize;

use super::{
    Access, Image, PullCredential, Registry, RegistryError, Stage,
    exchange::{Ask, name},
    realm,
};
use crate::object::Object;

/// The size limit of a token. Real ones are much shorter.
const MAX_TOKEN_BYTES: usize = 64 << 10;

impl Registry {
    /// Fetches a token to pull an image. A rejection is an error: Belay never falls back to
    /// anonymous access.
    pub(crate) async fn token(
        &self,
        registry: &Url,
        challenge: (&str, Option<&str>, Option<&str>),
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Result<RegistryAuth, RegistryError> {
        let (stage, host) = (Stage::Token, name(registry));
        let (realm, service, scope) = challenge;
        let Ok(mut url) = realm.parse::<Url>() else {
            let problem = "its challenge has no valid token realm";
            return Err(RegistryError::Unreadable { host, stage, problem });
        };
        realm::check(&self.hosts, registry, &url, credential.is_some()).map_err(
            |why| match why {
                Some(why) => RegistryError::NotAllowed { host: name(&url), stage, why },
                None => RegistryError::RealmRefused { host, realm: name(&url) },
            },
        )?;
        {
            let mut query = url.query_pairs_mut();
            if let Some(service) = service {
                query.append_pair("service", service);
            }
            // A redirect may have changed the repository's name.
            let path = registry.path().strip_prefix("/v2/").and_then(|path| {
                path.rsplit_once("/manifests/").or_else(|| path.rsplit_once("/tags/list"))
            });
            let repository = path.map_or(image.repository(), |(repository, _)| repository);
            // The token must never grant more than reading this repository. So of the challenge's
            // scope, only the action that Azure requires for a list counts.
            let resource = format!("repository:{repository}:");
            let scopes = scope.unwrap_or_default().split(' ');
            let mut actions =
                scopes.filter_map(|one| one.strip_prefix(&resource)).flat_map(|all| all.split(','));
            let more =
                if actions.any(|one| one == "metadata_read") { ",metadata_read" } else { "" };
            query.append_pair("scope", &format!("{resource}pull{more}"));
        }
        let auth = match credential {
            Some(it) => RegistryAuth::Basic(it.username().to_owned(), it.password().to_owned()),
            None => RegistryAuth::Anonymous,
        };
        let credential_id = credential.map(PullCredential::fingerprint);
        let method = Method::GET;
        let access = Access { auth, at: url.clone().into(), credential_id };
        let ask = Ask { stage, method, url, accept: "", access: &access, follow: false };
        let reply = self.ask(ask).await?.ok()?;
        match read(&reply.body) {
            Some(token) => Ok(RegistryAuth::Bearer(token)),
            None => Err(reply.unreadable("the answer holds no token")),
        }
    }
}

fn read(body: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Body {
        token: Option<String>,
        access_token: Option<String>,
    }
    let Object(Body { token, access_token }) = serde_json::from_slice(body).ok()?;
    let token = token.filter(|token| !token.is_empty()).or(access_token)?;
    let good =
        (1..=MAX_TOKEN_BYTES).contains(&token.len()) && token.bytes().all(|b| b.is_ascii_graphic());
    good.then_some(token)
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
    fn a_token_is_read(#[case] body: &str, #[case] token: Option<&str>) {
        assert_eq!(read(body.as_bytes()).as_deref(), token);
    }
}
