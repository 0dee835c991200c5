//! Compares the resourceVersions of one kind.

use kube::api::ObjectMeta;

/// A resourceVersion. Those of one kind are increasing decimal numbers (KEP-5504). One that is not
/// a number is neither newer nor older than any other, so the later arrival wins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Version(Option<u128>);

impl Version {
    pub(super) fn parse(text: &str) -> Self {
        Self(text.parse().ok())
    }

    pub(super) fn is_newer_than(self, other: Self) -> bool {
        self.0.zip(other.0).is_some_and(|(own, other)| own > other)
    }

    /// Whether it is known to be the same as `other`, or older.
    pub(super) fn is_at_most(self, other: Self) -> bool {
        self.0.zip(other.0).is_some_and(|(own, other)| own <= other)
    }
}

/// One state of one object.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Revision {
    pub(crate) uid: String,
    pub(super) version: Version,
}

impl Revision {
    pub(super) fn new(uid: &str, resource_version: &str) -> Self {
        Self { uid: uid.to_owned(), version: Version::parse(resource_version) }
    }

    pub(crate) fn of(metadata: &ObjectMeta) -> Self {
        let uid = metadata.uid.as_deref().unwrap_or_default();
        Self::new(uid, metadata.resource_version.as_deref().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::newer("10", "9", true, false)]
    #[case::older("9", "10", false, true)]
    #[case::same("10", "10", false, true)]
    #[case::other_is_missing("1", "", false, false)]
    #[case::no_number("abc", "1", false, false)]
    #[case::beyond_64_bits("18446744073709551617", "18446744073709551616", true, false)]
    fn the_greater_number_is_newer(
        #[case] own: &str,
        #[case] other: &str,
        #[case] is_newer: bool,
        #[case] is_at_most: bool,
    ) {
        let own = Version::parse(own);
        let other = Version::parse(other);
        assert_eq!((own.is_newer_than(other), own.is_at_most(other)), (is_newer, is_at_most));
    }
}
