//! A written reason for every direct dependency. `.cargo/deny.toml` has the other rules.

use super::Finding;

const CHECK: &str = "dependencies";

/// Checks that each entry of `[workspace.dependencies]` is named in a decision, or has a comment
/// above it or above its block of lines. This workspace's own crates are exempt.
pub(super) fn check(manifest: &str, decisions: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut inside = false;
    let mut explained = false;
    let mut open = 0_usize;
    for line in manifest.lines().map(str::trim) {
        if open == 0 && line.starts_with('[') {
            inside = line.starts_with("[workspace.dependencies]");
            explained = false;
        } else if inside && open == 0 && line.is_empty() {
            explained = false;
        } else if inside && open == 0 && line.starts_with('#') {
            explained = line.len() > 1;
        } else if inside
            && open == 0
            && let Some((name, value)) = line.split_once('=')
        {
            let name = name.split('.').next().unwrap_or(name).trim().trim_matches('"');
            let ours = value.contains("path =") || value.contains("path=");
            if !explained && !ours && !decisions.contains(&format!("`{name}`")) {
                findings.push(Finding::new(
                    CHECK,
                    format!("no reason is given for the dependency {name}"),
                    "write one as a comment above it in the top Cargo.toml, or in docs/decisions",
                ));
            }
        }
        if inside && !line.starts_with('#') {
            open += line.matches(['[', '{']).count();
            open = open.saturating_sub(line.matches([']', '}']).count());
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn whats(findings: &[Finding]) -> Vec<&str> {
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
        assert_eq!(whats(&check(MANIFEST, "")), all);
        assert_eq!(whats(&check(MANIFEST, "We take `decided`.")), all[..3]);
    }
}
