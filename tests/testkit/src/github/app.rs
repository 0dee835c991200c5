//! GitHub Apps and their installations.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Mutex, PoisonError},
};

use jiff::Timestamp;
use rcgen::{KeyPair, PKCS_RSA_SHA256, RsaKeySize};

use super::{auth::Grants, error::GitHubError};

#[derive(Debug, Clone)]
pub(crate) struct App {
    pub(crate) id: u64,
    pub(crate) slug: String,
    pub(crate) client_id: String,
    pub(crate) owner: String,
    /// PKCS#1 DER.
    pub(crate) public_key: Vec<u8>,
    pub(crate) created_at: Timestamp,
}

#[derive(Debug, Clone)]
pub(crate) struct Installation {
    pub(crate) id: u64,
    pub(crate) app: u64,
    pub(crate) account: String,
    pub(crate) grants: Grants,
    pub(crate) created_at: Timestamp,
    pub(crate) suspended_at: Option<Timestamp>,
    /// The number of tokens issued so far.
    pub(crate) tokens: u64,
}

/// An App's IDs and private key, as its owner has them. The server keeps only the public key.
#[derive(Clone)]
pub struct AppCredentials {
    /// The App's id, the issuer of its JWTs.
    pub id: u64,
    /// Its name in URLs.
    pub slug: String,
    /// The client ID, which is also accepted as the issuer.
    pub client_id: String,
    /// PEM, PKCS#8.
    pub private_key: PrivateKey,
}

impl fmt::Debug for AppCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AppCredentials").field("id", &self.id).finish_non_exhaustive()
    }
}

/// A private key that `Debug` does not print.
#[derive(Clone)]
pub struct PrivateKey(String);

impl PrivateKey {
    pub fn pem(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey(..)")
    }
}

/// Returns an App's private key as PEM, and its public key as PKCS#1 DER.
///
/// Generating a key is slow, so the mocks of one process give Apps with the same slug the same key.
pub(crate) fn key_pair(slug: &str) -> Result<(PrivateKey, Vec<u8>), GitHubError> {
    static PAIRS: Mutex<BTreeMap<String, KeyPair>> = Mutex::new(BTreeMap::new());

    let mut pairs = PAIRS.lock().unwrap_or_else(PoisonError::into_inner);
    if !pairs.contains_key(slug) {
        let pair = KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_2048)
            .map_err(|source| GitHubError::Key { slug: slug.to_owned(), source })?;
        pairs.insert(slug.to_owned(), pair);
    }

    let pair = &pairs[slug];
    Ok((PrivateKey(pair.serialize_pem()), pair.public_key_raw().to_vec()))
}
