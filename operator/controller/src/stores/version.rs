//! Compares the resourceVersions of one object.

use kube::api::ObjectMeta;

/// Whether `arrived` is the same object as `stored`, and not a newer version of it.
pub(super) fn is_outdated(arrived: &ObjectMeta, stored: &ObjectMeta) -> bool {
    arrived.uid == stored.uid
        && !replaces(stored.resource_version.as_deref(), arrived.resource_version.as_deref())
}

/// Whether `new` replaces `old`. The response to our own write may arrive before older watch
/// events. The resourceVersions of one resource are increasing decimal numbers (KEP-5504). If one
/// is not a number, the later arrival wins.
pub(super) fn replaces(old: Option<&str>, new: Option<&str>) -> bool {
    match (parse_version(old), parse_version(new)) {
        (Some(old), Some(new)) => new > old,
        _ => old != new,
    }
}

fn parse_version(text: Option<&str>) -> Option<u128> {
    text?.parse().ok()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::newer(Some("9"), Some("10"), true)]
    #[case::older(Some("10"), Some("9"), false)]
    #[case::same(Some("10"), Some("10"), false)]
    #[case::first(None, Some("1"), true)]
    #[case::no_number(Some("abc"), Some("1"), true)]
    #[case::same_text(Some("abc"), Some("abc"), false)]
    #[case::beyond_64_bits(Some("18446744073709551616"), Some("18446744073709551617"), true)]
    fn the_greater_number_is_newer(
        #[case] old: Option<&str>,
        #[case] new: Option<&str>,
        #[case] expected: bool,
    ) {
        assert_eq!(replaces(old, new), expected);
    }
}
