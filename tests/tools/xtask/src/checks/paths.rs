//! Checks that every path in a code span of docs/architecture.md exists.

use std::collections::BTreeSet;

use super::Finding;

pub(super) const PAGE: &str = "docs/architecture.md";

/// Signs of a pattern or a placeholder rather than a path.
const PLACEHOLDERS: [&str; 8] = ["<", "{", "*", "…", "...", "$", "NNNN", " "];

pub(super) fn check(files: &BTreeSet<String>, page: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    let code_spans = page.lines().flat_map(|line| line.split('`').skip(1).step_by(2));
    for code in code_spans.filter(|code| is_path(files, code)) {
        let path = code.trim_end_matches('/');
        if !files.contains(path) && !is_folder(files, path) {
            findings.push(Finding::new(
                "paths",
                format!("{PAGE}: {code} does not exist"),
                "correct it, or write a pattern with <name> if it is one",
            ));
        }
    }
    findings
}

/// Whether a code span starts with a top-level folder, and is not a pattern.
fn is_path(files: &BTreeSet<String>, code: &str) -> bool {
    let Some((top_level, _)) = code.split_once('/') else { return false };
    is_folder(files, top_level) && !PLACEHOLDERS.iter().any(|sign| code.contains(sign))
}

fn is_folder(files: &BTreeSet<String>, path: &str) -> bool {
    let prefix = format!("{path}/");
    files.iter().any(|file| file.starts_with(&prefix))
}

#[test]
fn only_a_missing_path_in_a_code_span_is_a_finding() {
    let files = BTreeSet::from(["docs/a/b.md".to_owned()]);
    let page = "`docs/a/b.md` `docs/a/` `docs/*.md` `a/b` `docs` docs/text `docs/none`";
    let found: Vec<_> = check(&files, page).into_iter().map(|finding| finding.what).collect();
    assert_eq!(found, ["docs/architecture.md: docs/none does not exist"]);
}
