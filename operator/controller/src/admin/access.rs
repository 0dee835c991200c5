//! Access control for the debug pages.

use std::path::PathBuf;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use belay_adapters::credential_file;
use http::{HeaderMap, header};

/// The size limit of the token.
const MAX_TOKEN_BYTES: usize = 64 << 10;

/// Who may see the debug pages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Access {
    /// Anyone who can reach the loopback address.
    Loopback,
    /// Anyone who sends the token in this file. It is read for each request, because a mounted
    /// Secret can be rotated.
    Token(PathBuf),
}

/// Why a request is denied.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum AccessDenied {
    /// The token is missing or wrong.
    WrongToken,
    /// The token file is unreadable, empty or too long.
    UnreadableTokenFile,
}

impl Access {
    pub(super) async fn check(&self, headers: &HeaderMap) -> Result<(), AccessDenied> {
        let path = match self {
            Self::Loopback => return Ok(()),
            Self::Token(path) => path,
        };

        let sent = bearer_token(headers).ok_or(AccessDenied::WrongToken)?;
        let expected = credential_file::read(path).await.map_err(|error| {
            tracing::error!(?path, %error, "could not read the token of the debug pages");
            AccessDenied::UnreadableTokenFile
        })?;
        if expected.is_empty() || expected.len() > MAX_TOKEN_BYTES {
            tracing::error!(?path, "the token of the debug pages is empty or too long");
            return Err(AccessDenied::UnreadableTokenFile);
        }

        verify_slices_are_equal(sent, expected.as_bytes()).map_err(|_| AccessDenied::WrongToken)
    }
}

/// Returns the bearer token, if there is exactly one `Authorization` header.
fn bearer_token(headers: &HeaderMap) -> Option<&[u8]> {
    let mut values = headers.get_all(header::AUTHORIZATION).iter();
    let value = values.next()?;
    if values.next().is_some() {
        return None;
    }

    let (scheme, token) = value.as_bytes().split_at_checked("Bearer ".len())?;
    if scheme.eq_ignore_ascii_case(b"Bearer ") { Some(token.trim_ascii()) } else { None }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;
    use rstest::rstest;

    use super::*;

    fn headers(values: &[&str]) -> HeaderMap {
        let value = |text: &&str| HeaderValue::from_str(text).unwrap();
        values.iter().map(|text| (header::AUTHORIZATION, value(text))).collect()
    }

    #[rstest]
    #[case(&["Bearer s3cret"], Ok(()))]
    #[case(&["bearer  s3cret "], Ok(()))]
    #[case(&[], Err(AccessDenied::WrongToken))]
    #[case(&["Bearer "], Err(AccessDenied::WrongToken))]
    #[case(&["Bearer"], Err(AccessDenied::WrongToken))]
    #[case(&["Bearer s3cre"], Err(AccessDenied::WrongToken))]
    #[case(&["Bearer s3cret2"], Err(AccessDenied::WrongToken))]
    #[case(&["Bearer S3CRET"], Err(AccessDenied::WrongToken))]
    #[case(&["Basic s3cret"], Err(AccessDenied::WrongToken))]
    #[case(&["s3cret"], Err(AccessDenied::WrongToken))]
    #[case::two(&["Bearer wrong", "Bearer s3cret"], Err(AccessDenied::WrongToken))]
    #[tokio::test]
    async fn only_the_token_in_the_file_is_accepted(
        #[case] sent: &[&str],
        #[case] expected: Result<(), AccessDenied>,
    ) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "s3cret\n").unwrap();
        let access = Access::Token(file.path().to_owned());
        assert_eq!(access.check(&headers(sent)).await, expected);
    }

    #[rstest]
    #[case::empty(Some("\n"))]
    #[case::gone(None)]
    #[tokio::test]
    async fn an_empty_or_missing_token_file_denies_everyone(#[case] content: Option<&str>) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token");
        if let Some(content) = content {
            std::fs::write(&path, content).unwrap();
        }
        let access = Access::Token(path);
        assert_eq!(
            access.check(&headers(&["Bearer "])).await,
            Err(AccessDenied::UnreadableTokenFile)
        );
    }

    #[tokio::test]
    async fn a_rotated_token_applies_at_once() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let access = Access::Token(file.path().to_owned());
        for token in ["one", "two"] {
            std::fs::write(file.path(), token).unwrap();
            let sent = headers(&[&format!("Bearer {token}")]);
            assert_eq!(access.check(&sent).await, Ok(()));
        }
        assert_eq!(access.check(&headers(&["Bearer one"])).await, Err(AccessDenied::WrongToken));
    }
}
