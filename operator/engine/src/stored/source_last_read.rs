//! The note `SourceLastRead` of a ReleaseTarget, whose message is two values and no sentence.
//!
//! The operator forgets at a restart when it has last read a source. While the source cannot be
//! read, this note keeps that time.

use std::fmt;

use jiff::Timestamp;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SourceLastRead {
    /// The source that was read, as the annotation `repo` names it.
    pub(crate) repo: String,
    pub(crate) time: Timestamp,
}

impl SourceLastRead {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (repo, time) = text.split_once(' ')?;
        Some(Self { repo: repo.to_owned(), time: time.parse().ok()? })
    }
}

impl fmt::Display for SourceLastRead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.repo, self.time.strftime("%FT%TZ"))
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("acme/web 2027-01-15T07:59:00Z", true)]
    #[case("oci://ghcr.io/acme/web:main 2027-01-15T07:59:00Z", true)]
    #[case("acme/web yesterday", false)]
    #[case("acme/web", false)]
    #[case("", false)]
    fn a_stored_note_is_read_whole_or_not_at_all(#[case] text: &str, #[case] is_valid: bool) {
        let written = SourceLastRead::parse(text).map(|read| read.to_string());
        assert_eq!(written.as_deref(), is_valid.then_some(text));
    }
}
