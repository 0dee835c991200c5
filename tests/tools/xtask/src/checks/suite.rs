//! Checks that the suite's library has no unit tests, because nothing would run them.

use super::Finding;

pub(super) const SOURCES: &str = "tests/suite/src/";

const TEST_ATTRIBUTES: [&str; 4] = ["#[cfg(test)]", "#[test]", "#[tokio::test", "#[rstest"];

pub(super) fn check(path: &str, source: &str) -> Option<Finding> {
    if !TEST_ATTRIBUTES.iter().any(|attribute| source.contains(attribute)) {
        return None;
    }

    Some(Finding::new(
        "suite",
        format!("{path} has a test that would never run"),
        "move it to tests/suite/tests/helpers",
    ))
}

#[test]
fn only_a_source_with_a_test_is_a_finding() {
    assert_eq!(check("a.rs", "pub fn test() {}"), None);

    let finding = check("a.rs", "#[tokio::test(start_paused = true)]\nasync fn a() {}").unwrap();
    assert_eq!(finding.what, "a.rs has a test that would never run");
}
