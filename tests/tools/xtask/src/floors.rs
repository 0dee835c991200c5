//! The minimum number of tests that each group must run.
//!
//! The numbers are stored as JSON in [`FILE`]. Lowering one takes a manual edit, which shows in
//! review.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

/// The file's path from the top of the repository.
pub const FILE: &str = "tests/tools/xtask/test-floor.json";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Floors(BTreeMap<String, u64>);

impl Floors {
    /// Reads the content of [`FILE`].
    pub fn parse(text: &str) -> Result<Self> {
        serde_json::from_str(text).with_context(|| format!("read {FILE}"))
    }

    /// Formats the content of [`FILE`].
    pub fn print(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self).context("print the floors")? + "\n")
    }

    /// Returns a message for each group whose number of passed tests does not meet its floor.
    ///
    /// With `whole`, a group that has a floor but did not run is also reported.
    pub fn compare(&self, passed: &BTreeMap<String, u64>, whole: bool) -> Vec<String> {
        let ran = passed.iter().map(|(group, count)| (group, Some(*count)));
        let absent = self.0.keys().filter(|group| whole && !passed.contains_key(*group));
        let all: BTreeMap<_, _> = ran.chain(absent.map(|group| (group, None))).collect();
        all.into_iter()
            .filter_map(|(group, count)| match (count, self.0.get(group)) {
                (Some(count), Some(floor)) if count < *floor => Some(format!(
                    "group {group} passed {count} tests, and its floor is {floor}: where tests were merged or \
                     moved on purpose, lower it in {FILE} and say so in the commit"
                )),
                (Some(_), None) => Some(format!(
                    "group {group} has no floor in {FILE}: `cargo xtask test --bless` writes one"
                )),
                (None, Some(floor)) => Some(format!(
                    "group {group} did not run, and its floor is {floor}: remove it from {FILE} if it is gone"
                )),
                _ => None,
            })
            .collect()
    }

    /// Raises floors to the numbers that passed, and returns the groups that changed. Never lowers
    /// one.
    pub fn raise(&mut self, passed: &BTreeMap<String, u64>) -> BTreeSet<String> {
        let mut raised = BTreeSet::new();
        for (group, count) in passed {
            let before = self.0.get(group).copied();
            if before.is_none_or(|floor| floor < *count) {
                self.0.insert(group.clone(), *count);
                raised.insert(group.clone());
            }
        }
        raised
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn counts(of: &[(&str, u64)]) -> BTreeMap<String, u64> {
        of.iter().map(|(group, count)| ((*group).to_owned(), *count)).collect()
    }

    fn floors() -> Floors {
        Floors::parse(r#"{"operator": 7, "units": 100}"#).unwrap()
    }

    #[rstest]
    #[case::the_same(&[("operator", 7), ("units", 100)], true, None)]
    #[case::more(&[("operator", 8), ("units", 101)], true, None)]
    #[case::fewer(&[("operator", 6), ("units", 100)], true, Some("group operator passed 6 tests"))]
    #[case::none(&[("operator", 0)], false, Some("group operator passed 0 tests"))]
    #[case::new(&[("operator", 7), ("units", 100), ("demo", 1)], true, Some("group demo has no floor"))]
    #[case::gone(&[("units", 100)], true, Some("group operator did not run"))]
    #[case::one_group_alone(&[("units", 100)], false, None)]
    fn counts_are_compared_with_the_floor(
        #[case] passed: &[(&str, u64)],
        #[case] whole: bool,
        #[case] told: Option<&str>,
    ) {
        let wrong = floors().compare(&counts(passed), whole);
        match told {
            None => assert_eq!(wrong, Vec::<String>::new()),
            Some(start) => assert!(wrong.len() == 1 && wrong[0].starts_with(start), "{wrong:?}"),
        }
    }

    #[test]
    fn floors_are_raised_and_never_lowered() {
        let mut floors = floors();
        let raised = floors.raise(&counts(&[("operator", 3), ("units", 120), ("demo", 0)]));
        assert_eq!(raised.into_iter().collect::<Vec<_>>(), ["demo", "units"]);
        let expected = Floors(counts(&[("demo", 0), ("operator", 7), ("units", 120)]));
        assert_eq!(floors, expected);
    }

    #[test]
    fn what_is_printed_is_read_back() {
        let text = floors().print().unwrap();
        assert!(text.ends_with("}\n"), "{text}");
        assert_eq!(Floors::parse(&text).unwrap(), floors());
    }

    #[rstest]
    #[case("")]
    #[case("[1]")]
    #[case(r#"{"units": -1}"#)]
    #[case(r#"{"units": "many"}"#)]
    fn another_content_is_refused(#[case] text: &str) {
        Floors::parse(text).unwrap_err();
    }
}
