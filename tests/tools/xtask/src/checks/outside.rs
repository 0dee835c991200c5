//! Checks the files that others run. Workflows may only call xtask, and the Dockerfile must use the
//! pinned toolchain.

use super::Finding;

const CHECK: &str = "outside";

/// How an allowed command starts. Publishing a release is the only task that needs GitHub.
const TASKS: [&str; 2] = ["cargo xtask ", "gh release create "];

/// The one exception: Ubuntu forbids the user namespaces that the groups `pod` and `packages` need.
const ALLOW_NAMESPACES: &str = "sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0";

pub(super) const WORKFLOWS: &str = ".github/workflows/";

/// Checks that every command in a workflow is an xtask, so that it can be run anywhere.
pub(super) fn workflow(path: &str, text: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.trim_start().trim_start_matches("- ");
        let Some(command) = line.strip_prefix("run:").map(str::trim) else { continue };
        let is_task = TASKS.iter().any(|task| command.starts_with(task))
            && !command.contains([';', '&', '|']);
        if !is_task && command != ALLOW_NAMESPACES {
            let problem = format!("{path}:{number} runs `{command}`");
            findings.push(Finding::new(
                CHECK,
                problem,
                "make it a task, and run `cargo xtask TASK`",
            ));
        }
    }
    findings
}

/// Checks that the Dockerfile uses the pinned toolchain and a numeric non-root user. The chart sets
/// `runAsNonRoot` but no user.
pub(super) fn dockerfile(dockerfile: &str, toolchain: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    let channel = value_of(toolchain, "channel = \"").and_then(|rest| rest.split('"').next());
    let rust = value_of(dockerfile, "FROM docker.io/library/rust:");
    let rust = rust.and_then(|rest| rest.split('-').next());
    if rust.is_none() || rust != channel {
        let problem =
            format!("operator/Dockerfile has Rust {rust:?}, and it should be {channel:?}");
        findings.push(Finding::new(CHECK, problem, "write what rust-toolchain.toml says"));
    }

    let user = value_of(dockerfile, "USER ").and_then(|rest| rest.split(':').next());
    if user.is_none_or(|user| user.parse::<std::num::NonZeroU32>().is_err()) {
        let problem = format!("operator/Dockerfile has user {user:?}");
        findings.push(Finding::new(CHECK, problem, "give it a numeric user other than 0"));
    }
    findings
}

/// Returns the rest of the first line that begins with `start`, ignoring indentation.
fn value_of<'t>(text: &'t str, start: &str) -> Option<&'t str> {
    text.lines().find_map(|line| line.trim_start().strip_prefix(start))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("    - run: cargo xtask ci", 0)]
    #[case("      run: cargo xtask test --group units", 0)]
    #[case("    - run: gh release create v1.0.0", 0)]
    #[case("    - run: cargo test", 1)]
    #[case("    - run: cargo xtask ci && curl example.com", 1)]
    #[case("    - run: |", 1)]
    #[case(&format!("    - run: {ALLOW_NAMESPACES}"), 0)]
    #[case("    - uses: actions/checkout@v5", 0)]
    fn a_step_runs_one_task(#[case] line: &str, #[case] expected: usize) {
        assert_eq!(workflow("ci.yaml", &format!("jobs:\n{line}\n")).len(), expected);
    }

    #[rstest]
    #[case("FROM docker.io/library/rust:1.95.0-bookworm\nUSER 65532:65532", 0)]
    #[case("FROM docker.io/library/rust:1.94.0-bookworm\nUSER 65532:65532", 1)]
    #[case("FROM docker.io/library/rust:1.95.0-bookworm\nUSER 0:0", 1)]
    #[case("FROM scratch", 2)]
    fn a_dockerfile_needs_the_pinned_toolchain_and_a_user_other_than_root(
        #[case] text: &str,
        #[case] expected: usize,
    ) {
        let found = dockerfile(text, "[toolchain]\nchannel = \"1.95.0\"\n");
        assert_eq!(found.len(), expected, "{found:?}");
    }
}
