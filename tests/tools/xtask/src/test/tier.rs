//! CI's two tiers. The tests on a control plane take too long to run before every commit, so the
//! first tier has only those that a list names, and the second has the rest.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context as _, Result, ensure};
use clap::ValueEnum;

use super::{Group, job::Listed};

const FILE: &str = "tests/first-tier.txt";

/// A part of the tests that CI runs after the default tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Tier {
    /// What `.ci/run` runs: the examples, the searches, and the tests in tests/first-tier.txt.
    First,
    /// What `.ci/run full` adds: the other tests of the same groups.
    Second,
}

impl Tier {
    pub(super) fn groups(self) -> Vec<Group> {
        let whole: &[Group] = match self {
            Self::First => &[Group::Examples, Group::Searches, Group::Oldest],
            Self::Second => &[],
        };
        [whole, &DIVIDED].concat()
    }
}

/// The groups whose tests are divided between the tiers.
const DIVIDED: [Group; 6] =
    [Group::PostRenderer, Group::Testbed, Group::Operator, Group::Keda, Group::Pod, Group::Browser];

/// The modules, tests and cases that the list names, for each executable.
#[derive(Debug)]
pub(super) struct FirstTier(BTreeMap<String, Vec<String>>);

impl FirstTier {
    pub(super) fn read(root: &Path) -> Result<Self> {
        let text = fs::read_to_string(root.join(FILE)).with_context(|| format!("read {FILE}"))?;
        Self::parse(&text)
    }

    fn parse(text: &str) -> Result<Self> {
        let mut names = BTreeMap::<_, Vec<_>>::new();
        let mut executable = None;
        let lines = text.lines().map(str::trim);
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if let Some(heading) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
                executable = Some(heading);
                continue;
            }

            let executable = executable.with_context(|| {
                format!("{FILE} has {line} before the first executable: move the line down")
            })?;
            names.entry(executable.to_owned()).or_default().push(line.to_owned());
        }
        Ok(Self(names))
    }

    pub(super) fn tier_of(&self, executable: &str, group: Group, test: &str) -> Tier {
        let mut names = self.0.get(executable).into_iter().flatten();
        let is_listed = names.any(|name| covers(name, test));
        if is_listed || !DIVIDED.contains(&group) { Tier::First } else { Tier::Second }
    }

    /// Fails if a line names no test, because a renamed test would otherwise leave the first tier
    /// unnoticed.
    pub(super) fn check(&self, listed: &[Listed]) -> Result<()> {
        for (executable, names) in &self.0 {
            let tests: Vec<_> = listed
                .iter()
                .filter(|part| part.binary.name == *executable && DIVIDED.contains(&part.group))
                .flat_map(|part| &part.tests)
                .collect();

            for name in names {
                ensure!(
                    tests.iter().any(|test| covers(name, test)),
                    "{FILE} names {name}, but {executable} has no such test in CI's groups: \
                     correct that line"
                );
            }
        }
        Ok(())
    }
}

/// Whether `name` is that of the test, or of its module or function.
fn covers(name: &str, test: &str) -> bool {
    test.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use rstest::rstest;

    use super::{super::TestBinary, *};

    const LIST: &str = "# A comment.\n[chart]\nguard\n\n[plugin]\nwhy::a_crash::case_1\n";

    #[rstest]
    #[case::module("chart", Group::Operator, "guard::refuses", Tier::First)]
    #[case::longer_name("chart", Group::Operator, "guarded::refuses", Tier::Second)]
    #[case::other_executable("plugin", Group::Operator, "guard::refuses", Tier::Second)]
    #[case::one_case("plugin", Group::Keda, "why::a_crash::case_1", Tier::First)]
    #[case::other_case("plugin", Group::Keda, "why::a_crash::case_10", Tier::Second)]
    #[case::whole_group("engine", Group::Searches, "searches::cuts", Tier::First)]
    fn the_list_divides_the_tests_that_need_servers(
        #[case] executable: &str,
        #[case] group: Group,
        #[case] test: &str,
        #[case] expected: Tier,
    ) {
        assert_eq!(FirstTier::parse(LIST).unwrap().tier_of(executable, group, test), expected);
    }

    #[rstest]
    #[case::found("chart", Group::Operator, "guard::refuses", true)]
    #[case::renamed("chart", Group::Operator, "deny::refuses", false)]
    #[case::moved("plugin", Group::Operator, "guard::refuses", false)]
    #[case::outside_ci("chart", Group::Exhaustive, "guard::exhaustive_refuses", false)]
    fn each_line_must_name_a_test(
        #[case] executable: &str,
        #[case] group: Group,
        #[case] test: &str,
        #[case] passes: bool,
    ) {
        let binary = TestBinary {
            name: executable.to_owned(),
            executable: PathBuf::new(),
            folder: PathBuf::new(),
            groups: vec![group],
        };
        let listed = Listed { binary: &binary, group, tests: vec![test.to_owned()] };

        let list = FirstTier::parse("[chart]\nguard\n").unwrap();
        assert_eq!(list.check(&[listed]).is_ok(), passes);
    }
}
