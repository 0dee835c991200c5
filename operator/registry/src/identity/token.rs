//! A password for a cloud's registry, which expires.

use jiff::Timestamp;

use crate::PullCredential;

/// Takes the place of a Secret's name in messages: "the pull secret of the operator".
const SECRET_NAME: &str = "of the operator (registry.identity)";

pub(super) struct Token {
    pub(super) credential: PullCredential,
    pub(super) expires: Timestamp,
}

impl Token {
    pub(super) fn new(username: &str, password: &str, expires: Timestamp) -> Self {
        Self { credential: PullCredential::new(SECRET_NAME, username, password), expires }
    }
}
