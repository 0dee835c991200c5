//! The authorization for requests about one image.

use std::fmt;

use oci_client::secrets::RegistryAuth;
use reqwest::Url;

use super::PullCredential;

/// The authorization that a registry accepted, for further requests about the same image.
#[derive(Clone)]
pub struct Access {
    pub(crate) auth: RegistryAuth,
    /// The only scheme, host and port that `auth` is sent to.
    pub(crate) issued_for: Box<Url>,
    /// The fingerprint of the credential whose rate limit applies, or `None` without a credential.
    pub(crate) credential_id: Option<[u8; 32]>,
}

impl Access {
    /// Returns the access for a first request, whose challenge then says how to authenticate.
    /// `credential` is not sent. It only selects the rate limit that the request waits for.
    pub(super) fn anonymous(base: &Url, credential: Option<&PullCredential>) -> Self {
        let credential_id = credential.map(PullCredential::fingerprint);
        Self { auth: RegistryAuth::Anonymous, issued_for: base.clone().into(), credential_id }
    }

    pub(super) fn is_anonymous(&self) -> bool {
        self.auth == RegistryAuth::Anonymous
    }
}

/// Shows no field, because `auth` holds a token or a password.
impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Access")
    }
}
