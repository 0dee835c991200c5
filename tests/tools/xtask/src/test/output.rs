//! Reads what a test executable printed: how many tests passed, which failed, and why.

/// Limit on the lines shown per failure.
const LINES: usize = 20;
/// Limit on the characters shown per line. Some lines hold whole objects.
const WIDTH: usize = 500;

/// A test that failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) test: String,
    pub(super) output: String,
}

impl Failure {
    /// The beginning of its output, without the backtrace.
    pub(super) fn excerpt(&self) -> Vec<String> {
        let lines = self.output.lines().filter(|line| !line.trim().is_empty());
        let lines = lines.take_while(|line| !line.trim().eq_ignore_ascii_case("stack backtrace:"));
        lines.take(LINES).map(|line| line.chars().take(WIDTH).collect()).collect()
    }
}

/// The sums of all lines like `test result: ok. 3 passed; 1 failed; …`.
pub(super) fn counts(output: &str) -> (usize, usize) {
    let sum = |word: &str| {
        let parts = output
            .lines()
            .filter_map(|line| line.strip_prefix("test result: "))
            .flat_map(|line| line.split("; "));
        parts
            .filter_map(|part| part.strip_suffix(word)?.rsplit(' ').next()?.parse::<usize>().ok())
            .sum()
    };
    (sum(" passed"), sum(" failed"))
}

/// The seconds of each line like `test a::b ... ok <1.250s>`.
pub(super) fn times(output: &str) -> Vec<(String, f64)> {
    let parse = |line: &str| {
        let (test, result) = line.strip_prefix("test ")?.split_once(" ... ")?;
        let (_, seconds) = result.strip_suffix("s>")?.rsplit_once('<')?;
        Some((test.to_owned(), seconds.parse().ok()?))
    };
    output.lines().filter_map(parse).collect()
}

pub(super) fn failures(output: &str) -> Vec<Failure> {
    let mut failures = Vec::new();
    let mut current = None;
    for line in output.lines() {
        let title = line.strip_prefix("---- ").and_then(|rest| rest.strip_suffix(" stdout ----"));
        if title.is_some() || line == "failures:" {
            failures.extend(current);
            current = title.map(|test| Failure { test: test.to_owned(), output: String::new() });
        } else if let Some(failure) = &mut current {
            failure.output.extend([line, "\n"]);
        }
    }
    failures
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_read_and_shown_without_their_backtraces() {
        let output = "\
test one ... ok

failures:

---- two stdout ----
Error: it is Tuesday

Stack backtrace:
   0: somewhere

---- three stdout ----

not three

failures:
    three
    two

test result: FAILED. 1 passed; 2 failed; 0 ignored";
        assert_eq!(counts(output), (1, 2));
        let shown = |failure: &Failure| format!("{}: {}", failure.test, failure.excerpt().concat());
        let shown: Vec<_> = failures(output).iter().map(shown).collect();
        assert_eq!(shown, ["two: Error: it is Tuesday", "three: not three"]);
    }

    #[test]
    fn each_test_has_its_time() {
        let output = "test a::b ... ok <1.250s>\ntest c has been running for over 60 seconds\n\
                      test c ... FAILED <75.000s>\ntest result: FAILED. 1 passed; 1 failed";

        assert_eq!(times(output), [("a::b".to_owned(), 1.25), ("c".to_owned(), 75.0)]);
    }

    #[test]
    fn a_long_output_is_cut() {
        let output = ("ä".repeat(1000) + "\n").repeat(100);
        assert_eq!(
            Failure { test: String::new(), output }.excerpt(),
            vec!["ä".repeat(WIDTH); LINES]
        );
    }
}
