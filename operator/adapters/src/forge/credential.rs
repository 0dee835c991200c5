//! Loads the credential for GitHub.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use octocrab::auth::EncodingKey;
use secrecy::SecretString;
use sha2::{Digest as _, Sha256};

use super::ForgeError;
use crate::credential_file;

/// The size limit of a token or key file. Real ones are much shorter.
const MAX_FILE_BYTES: usize = 64 << 10;

/// How Belay authenticates to GitHub. Files are read before each use, because a mounted Secret can
/// be rotated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ForgeCredential {
    /// GitHub allows 60 anonymous requests per hour for each IP address.
    Anonymous,
    TokenFile(PathBuf),
    App(AppKey),
}

/// A GitHub App, one of its installations, and the file with its private key (PEM).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppKey {
    pub app: u64,
    /// Without an installation, a client authenticates as the App itself, and a `Forge` looks up
    /// each owner's installation.
    pub installation: Option<u64>,
    pub key_file: PathBuf,
}

/// A loaded credential, with a hash that shows when it changes.
pub(crate) struct LoadedCredential {
    pub(crate) secret: LoadedSecret,
    pub(crate) fingerprint: [u8; 32],
}

pub(crate) enum LoadedSecret {
    None,
    Token(SecretString),
    Key { app: u64, installation: Option<u64>, key: EncodingKey },
}

impl ForgeCredential {
    pub fn is_anonymous(&self) -> bool {
        *self == Self::Anonymous
    }

    /// Reads the credential. An unreadable file is an error, never a reason to go on anonymously.
    pub(crate) async fn load(&self) -> Result<LoadedCredential, ForgeError> {
        match self {
            Self::Anonymous => {
                // This credential never changes, so any constant serves as its fingerprint.
                Ok(LoadedCredential { secret: LoadedSecret::None, fingerprint: [0; 32] })
            }
            Self::TokenFile(path) => {
                let token = read(path).await?;
                if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
                    return Err(malformed(path, "expected one line of visible ASCII"));
                }
                let fingerprint = Sha256::digest(&token).into();
                Ok(LoadedCredential { secret: LoadedSecret::Token(token.into()), fingerprint })
            }
            Self::App(AppKey { app, installation, key_file }) => {
                let text = read(key_file).await?;
                let fingerprint = Sha256::digest(&text).into();
                let Ok(key) = EncodingKey::from_rsa_pem(text.as_bytes()) else {
                    return Err(malformed(key_file, "expected an RSA private key in PEM"));
                };
                let secret = LoadedSecret::Key { app: *app, installation: *installation, key };
                Ok(LoadedCredential { secret, fingerprint })
            }
        }
    }
}

async fn read(path: &Path) -> Result<String, ForgeError> {
    match credential_file::read(path).await {
        Ok(text) if text.len() <= MAX_FILE_BYTES => Ok(text),
        Ok(_) => Err(malformed(path, "it is too long")),
        Err(error) if error.kind() == ErrorKind::InvalidData => {
            Err(malformed(path, "it is not text"))
        }
        Err(source) => Err(ForgeError::Credential { path: path.to_owned(), source }),
    }
}

fn malformed(path: &Path, problem: &'static str) -> ForgeError {
    ForgeError::MalformedCredential { path: path.to_owned(), problem }
}
