//! Registry credentials from pull secrets.

use std::fmt;

use oci_client::secrets::RegistryAuth;
use secrecy::{ExposeSecret as _, SecretString};
use sha2::{Digest as _, Sha256};

/// This user name tells Azure's registries that the password is a refresh token.
pub const REFRESH_TOKEN_USER: &str = "00000000-0000-0000-0000-000000000000";

/// A user name and password for a registry, and the name of the Secret that holds them.
#[derive(Clone)]
pub struct PullCredential {
    secret_name: String,
    username: SecretString,
    password: SecretString,
}

impl PullCredential {
    /// Creates a credential that comes from the Secret `secret_name`.
    pub fn new(
        secret_name: impl Into<String>,
        username: impl Into<SecretString>,
        password: impl Into<SecretString>,
    ) -> Self {
        Self {
            secret_name: secret_name.into(),
            username: username.into(),
            password: password.into(),
        }
    }

    /// The name of the Secret.
    pub fn secret_name(&self) -> &str {
        &self.secret_name
    }

    pub(crate) fn username(&self) -> &str {
        self.username.expose_secret()
    }

    pub(crate) fn password(&self) -> &str {
        self.password.expose_secret()
    }

    pub(crate) fn basic_auth(&self) -> RegistryAuth {
        RegistryAuth::Basic(self.username().to_owned(), self.password().to_owned())
    }

    /// A hash that identifies the credential without containing it.
    pub(crate) fn fingerprint(&self) -> [u8; 32] {
        let mut hash = Sha256::new();
        // Without the length, `ab` with the password `c` would equal `a` with the password `bc`.
        hash.update(self.username().len().to_le_bytes());
        hash.update(self.username());
        hash.update(self.password());
        hash.finalize().into()
    }
}

/// Compares the user name and the password, but not the Secret that they come from.
impl PartialEq for PullCredential {
    fn eq(&self, other: &Self) -> bool {
        self.fingerprint() == other.fingerprint()
    }
}

impl Eq for PullCredential {}

impl fmt::Debug for PullCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PullCredential").field("secret", &self.secret_name).finish_non_exhaustive()
    }
}
