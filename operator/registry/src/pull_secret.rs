//! Parses pull secrets: `kubernetes.io/dockerconfigjson` and the older `kubernetes.io/dockercfg`.

use std::fmt;

use base64::{
    Engine as _, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use k8s_openapi::{ByteString, api::core::v1::Secret};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::PullCredential;
use crate::support::json_object::JsonObject;

/// Accepts base64 with or without padding, because both occur in practice.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The JSON object of a pull secret that has an entry for each registry.
type Auths = Map<String, Value>;

struct Login {
    username: String,
    password: String,
}

/// The entries of a pull secret, in order.
pub struct PullSecret {
    pub(super) entries: Vec<SecretEntry>,
}

/// The credential that a pull secret has for one registry.
pub(super) struct SecretEntry {
    /// The registry as the Secret spells it, such as `https://index.docker.io/v1/`.
    pub(super) key: String,
    pub(super) credential: PullCredential,
}

/// A malformed pull secret. A kubelet fails the pull on it too, even if another secret would work.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("read the pull secret {secret:?}: {problem}")]
pub struct UnreadableSecret {
    secret: String,
    pub problem: SecretProblem,
}

/// What is wrong with a pull secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SecretProblem {
    #[error("expected JSON, keys with entries")]
    InvalidJson,
    #[error("expected text in each entry")]
    EntryNotText,
    #[error("expected base64 of user:password in auth")]
    InvalidAuth,
}

impl UnreadableSecret {
    /// The name of the Secret.
    pub fn secret_name(&self) -> &str {
        &self.secret
    }
}

impl PullSecret {
    /// Parses a Secret. As for the kubelet, a Secret of another type has no entries.
    ///
    /// # Errors
    /// [`UnreadableSecret`], which never quotes the content.
    pub fn from_secret(secret: &Secret) -> Result<Self, UnreadableSecret> {
        let name = secret.metadata.name.as_deref().unwrap_or_default();
        let auths = match secret.type_.as_deref() {
            Some("kubernetes.io/dockerconfigjson") => {
                data(secret, ".dockerconfigjson").map(parse_dockerconfigjson)
            }
            Some("kubernetes.io/dockercfg") => data(secret, ".dockercfg").map(parse_dockercfg),
            _ => None,
        };

        match auths {
            Some(auths) => Self::from_auths(name, auths),
            None => Ok(Self { entries: Vec::new() }),
        }
    }

    /// Parses a `dockerconfigjson` file.
    pub fn parse(name: &str, text: &str) -> Result<Self, UnreadableSecret> {
        Self::from_auths(name, parse_dockerconfigjson(text.as_bytes()))
    }

    fn from_auths(
        name: &str,
        auths: Result<Auths, SecretProblem>,
    ) -> Result<Self, UnreadableSecret> {
        let unreadable = |problem| UnreadableSecret { secret: name.to_owned(), problem };

        let mut entries = Vec::new();
        for (key, entry) in auths.map_err(unreadable)? {
            let Login { username, password } = parse_entry(entry).map_err(unreadable)?;
            // The entry of a credential helper has neither.
            if !username.is_empty() || !password.is_empty() {
                let credential = PullCredential::new(name, username, password);
                entries.push(SecretEntry { key, credential });
            }
        }
        Ok(Self { entries })
    }
}

/// Shows only how many entries there are, because they hold passwords.
impl fmt::Debug for PullSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PullSecret").field("entries", &self.entries.len()).finish()
    }
}

/// Returns a value of a Secret, unless it is missing or empty.
fn data<'s>(secret: &'s Secret, key: &str) -> Option<&'s [u8]> {
    let ByteString(bytes) = secret.data.as_ref()?.get(key)?;
    if bytes.is_empty() { None } else { Some(bytes) }
}

fn parse_dockerconfigjson(bytes: &[u8]) -> Result<Auths, SecretProblem> {
    #[derive(Deserialize)]
    struct Config {
        auths: Option<Auths>,
    }

    let JsonObject(config): JsonObject<Config> =
        serde_json::from_slice(bytes).map_err(|_| SecretProblem::InvalidJson)?;
    Ok(config.auths.unwrap_or_default())
}

fn parse_dockercfg(bytes: &[u8]) -> Result<Auths, SecretProblem> {
    serde_json::from_slice(bytes).map_err(|_| SecretProblem::InvalidJson)
}

fn parse_entry(entry: Value) -> Result<Login, SecretProblem> {
    #[derive(Deserialize, Default)]
    struct AuthEntry {
        username: Option<String>,
        password: Option<String>,
        auth: Option<String>,
    }

    let entry: Option<JsonObject<AuthEntry>> =
        serde_json::from_value(entry).map_err(|_| SecretProblem::EntryNotText)?;
    let JsonObject(entry) = entry.unwrap_or_default();
    // As for the kubelet, `auth` wins if the entry also has `username` and `password`.
    match entry.auth {
        Some(auth) if !auth.is_empty() => decode_auth(&auth),
        _ => Ok(Login {
            username: entry.username.unwrap_or_default(),
            password: entry.password.unwrap_or_default(),
        }),
    }
}

fn decode_auth(auth: &str) -> Result<Login, SecretProblem> {
    let text: String = auth.split_ascii_whitespace().collect();
    let bytes = BASE64.decode(text).map_err(|_| SecretProblem::InvalidAuth)?;
    let text = String::from_utf8(bytes).map_err(|_| SecretProblem::InvalidAuth)?;
    let (username, password) = text.split_once(':').ok_or(SecretProblem::InvalidAuth)?;

    // Docker pads with NUL, and shells append a newline.
    let password = password.trim_end_matches(['\0', '\n', '\r']);
    Ok(Login { username: username.to_owned(), password: password.to_owned() })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
    use rstest::rstest;

    use super::*;

    fn secret(kind: &str, key: &str, text: &str) -> Secret {
        Secret {
            metadata: ObjectMeta { name: Some("pull".to_owned()), ..ObjectMeta::default() },
            type_: Some(kind.to_owned()),
            data: Some(BTreeMap::from([(key.to_owned(), ByteString(text.as_bytes().to_vec()))])),
            ..Secret::default()
        }
    }

    fn json(text: &str) -> Secret {
        secret("kubernetes.io/dockerconfigjson", ".dockerconfigjson", text)
    }

    fn entries_of(secret: &Secret) -> Result<Vec<(String, String, String)>, UnreadableSecret> {
        let secret = PullSecret::from_secret(secret)?;
        let entries = secret.entries.iter().map(|SecretEntry { key, credential }| {
            (key.clone(), credential.username().to_owned(), credential.password().to_owned())
        });
        Ok(entries.collect())
    }

    #[rstest]
    #[case::padded(r#"{"auth":"dTpwYTpz"}"#, Some(("u", "pa:s")))]
    #[case::needs_padding(r#"{"auth":"dTpw"}"#, Some(("u", "p")))]
    #[case::has_padding(r#"{"auth":"dTpwdw=="}"#, Some(("u", "pw")))]
    #[case::lacks_padding(r#"{"auth":"dTpwdw"}"#, Some(("u", "pw")))]
    #[case::newline(r#"{"auth":"dTpwdwo=\n"}"#, Some(("u", "pw")))]
    #[case::nul(r#"{"auth":"dTpwdwA="}"#, Some(("u", "pw")))]
    #[case::fields(r#"{"username":"u","password":"pw"}"#, Some(("u", "pw")))]
    #[case::auth_wins(r#"{"username":"a","password":"b","auth":"dTpw"}"#, Some(("u", "p")))]
    #[case::empty_auth(r#"{"username":"u","password":"pw","auth":""}"#, Some(("u", "pw")))]
    #[case::no_password(r#"{"auth":"dTo="}"#, Some(("u", "")))]
    #[case::unknown_fields(r#"{"username":"u","email":"e","x":{"y":1}}"#, Some(("u", "")))]
    #[case::identity_token(r#"{"identitytoken":"t"}"#, None)]
    #[case::nothing("{}", None)]
    #[case::null("null", None)]
    fn an_entry_is_read_as_a_kubelet_reads_it(
        #[case] entry: &str,
        #[case] expected: Option<(&str, &str)>,
    ) {
        let text = format!(r#"{{"auths":{{"ghcr.io":{entry}}},"credsStore":"desktop"}}"#);
        let expected: Vec<_> = expected
            .into_iter()
            .map(|(user, pass)| ("ghcr.io".to_owned(), user.to_owned(), pass.to_owned()))
            .collect();
        assert_eq!(entries_of(&json(&text)).unwrap(), expected);
        let old = format!(r#"{{"ghcr.io":{entry}}}"#);
        let old = secret("kubernetes.io/dockercfg", ".dockercfg", &old);
        assert_eq!(entries_of(&old).unwrap(), expected);
    }

    #[rstest]
    #[case("hunter2")]
    #[case("[]")]
    #[case(r#"{"auths":"hunter2"}"#)]
    #[case(r#"{"auths":{"a":"hunter2"}}"#)]
    #[case(r#"{"auths":{"a":{"username":7}}}"#)]
    #[case(r#"{"auths":{"a":{"auth":"hunter2!"}}}"#)]
    #[case(r#"{"auths":{"a":{"auth":"aHVudGVyMg=="}}}"#)]
    #[case(r#"{"auths":{"a":{"auth":"//8="}}}"#)]
    fn a_secret_that_cannot_be_read_is_named_and_not_quoted(#[case] text: &str) {
        let error = entries_of(&json(text)).unwrap_err();
        assert_eq!(error.secret_name(), "pull");
        let printed = format!("{error} {error:?}");
        assert!(!printed.contains("hunter2"), "{printed}");
    }

    #[test]
    fn another_type_or_an_empty_one_has_no_entries() {
        let text = r#"{"auths":{"ghcr.io":{"username":"u"}}}"#;
        let other = secret("Opaque", ".dockerconfigjson", text);
        let wrong_key = secret("kubernetes.io/dockercfg", ".dockerconfigjson", text);
        for secret in [other, wrong_key, json(""), json("{}"), json(r#"{"auths":null}"#)] {
            assert_eq!(entries_of(&secret).unwrap(), []);
        }
        PullSecret::from_secret(&json(" ")).unwrap_err();
    }

    #[test]
    fn debug_output_contains_no_credential() {
        let text = r#"{"auths":{"ghcr.io":{"username":"robot","password":"hunter2"}}}"#;
        let secret = PullSecret::from_secret(&json(text)).unwrap();
        let text = format!("{secret:?} {:?}", secret.entries[0].credential);
        assert!(!text.contains("hunter2") && !text.contains("robot"), "{text}");
        assert!(text.contains("pull"), "{text}");
    }
}
