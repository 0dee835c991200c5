//! Files that hold a token, a key or a password.

use std::{io, path::Path};

use belay_connect::file::decode_text;

/// Reads the file and strips the byte order mark and the surrounding white space that editors add.
///
/// # Errors
/// The file cannot be read, or is not text ([`io::ErrorKind::InvalidData`]). Errors never quote
/// its content.
pub async fn read(path: &Path) -> io::Result<String> {
    trimmed_text(&tokio::fs::read(path).await?)
}

/// Like [`read`], for a caller that is not async. It blocks the thread.
pub fn read_blocking(path: &Path) -> io::Result<String> {
    trimmed_text(&std::fs::read(path)?)
}

fn trimmed_text(bytes: &[u8]) -> io::Result<String> {
    match decode_text(bytes) {
        Ok(text) => Ok(text.trim().to_owned()),
        Err(error) => Err(io::Error::new(io::ErrorKind::InvalidData, error)),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::bare(b"s3cret", Ok("s3cret"))]
    #[case::echo(b"s3cret\n", Ok("s3cret"))]
    #[case::notepad(b"\xef\xbb\xbfs3cret\r\n", Ok("s3cret"))]
    #[case::two_lines(b" one\r\ntwo \r\n", Ok("one\r\ntwo"))]
    #[case::only_a_mark(b"\xef\xbb\xbf\r\n", Ok(""))]
    #[case::powershell(b"\xff\xfes\0\r\0\n\0", Ok("s"))]
    #[case::latin1(b"s3cr\xe9t", Err(io::ErrorKind::InvalidData))]
    #[tokio::test]
    async fn a_byte_order_mark_and_surrounding_space_are_removed(
        #[case] content: &[u8],
        #[case] expected: Result<&str, io::ErrorKind>,
    ) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, content).unwrap();
        assert_eq!(read(file.path()).await.as_deref().map_err(io::Error::kind), expected);
    }
}
