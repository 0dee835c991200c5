//! Checks that every direct dependency has a written reason. `.cargo/deny.toml` has the other
//! rules.

use super::Finding;

const CHECK: &str = "dependencies";

/// Checks that each entry of `[workspace.dependencies]` is named in a decision, or has a comment
/// above it or above its block of lines. This workspace's own crates are exempt.
pub(super) fn check(manifest: &str, decisions: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut is_in_table = false;
    let mut is_explained = false;
    let mut open_brackets = 0_usize;

    for line in manifest.lines().map(str::trim) {
        // Inside brackets, the line continues the value of an earlier one.
        let is_continuation = open_brackets > 0;
        if !is_continuation && line.starts_with('[') {
            is_in_table = line.starts_with("[workspace.dependencies]");
            is_explained = false;
        } else if is_in_table && !is_continuation {
            if line.is_empty() || line.starts_with('#') {
                // A blank line ends a block, and an empty comment explains nothing.
                is_explained = line.len() > 1;
            } else if !is_explained
                && let Some(name) = external_dependency(line)
                && !decisions.contains(&format!("`{name}`"))
            {
                findings.push(Finding::new(
                    CHECK,
                    format!("no reason is given for the dependency {name}"),
                    "write one as a comment above it in the top Cargo.toml, or in docs/decisions",
                ));
            }
        }

        if is_in_table && !line.starts_with('#') {
            open_brackets += line.matches(['[', '{']).count();
            open_brackets = open_brackets.saturating_sub(line.matches([']', '}']).count());
        }
    }
    findings
}

/// Returns the name that a line of the table declares, unless it is a crate of this workspace.
fn external_dependency(line: &str) -> Option<&str> {
    let (key, value) = line.split_once('=')?;
    if value.contains("path =") || value.contains("path=") {
        return None;
    }

    // The key may be dotted, as in `serde.version = "1"`.
    let name = key.split('.').next().unwrap_or(key);
    Some(name.trim().trim_matches('"'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(findings: &[Finding]) -> Vec<&str> {
        findings.iter().map(|finding| finding.what.as_str()).collect()
    }

    const MANIFEST: &str = r#"
[workspace.lints.rust]
unsafe_code = "forbid"

[workspace.dependencies]
belay-api = { path = "operator/shared/api" }
bare = "1"

# Reads things.
reader = { version = "1", features = [
  "a",
] }
beside = "2"

after-a-blank-line = "3"
#
empty-comment = "4"
decided.version = "5"

[profile.dev]
debug = "line-tables-only"
"#;

    #[test]
    fn a_dependency_needs_a_reason_above_it_or_above_its_group_or_in_a_decision() {
        let names = ["bare", "after-a-blank-line", "empty-comment", "decided"];
        let all = names.map(|name| format!("no reason is given for the dependency {name}"));
        assert_eq!(problems(&check(MANIFEST, "")), all);
        assert_eq!(problems(&check(MANIFEST, "We take `decided`.")), all[..3]);
    }
}
