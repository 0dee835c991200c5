//! Checks that every path in a code span of docs/architecture.md exists.

use std::collections::BTreeSet;

use super::Finding;

pub(super) const MAP: &str = "docs/architecture.md";

/// Signs of a pattern or a placeholder rather than a path.
const PLACEHOLDERS: [&str; 8] = ["<", "{", "*", "…", "...", "$", "NNNN", " "];

pub(super) fn check(files: &BTreeSet<String>, page: &str) -> Vec<Finding> {
    let is_folder = |path: &str| files.iter().any(|file| file.starts_with(&format!("{path}/")));
    let is_missing = |code: &&str| {
        let path = code.trim_end_matches('/');
        code.split_once('/').is_some_and(|(top, _)| is_folder(top))
            && !PLACEHOLDERS.iter().any(|sign| code.contains(sign))
            && !files.contains(path)
            && !is_folder(path)
    };

    let code_spans = page.lines().flat_map(|line| line.split('`').skip(1).step_by(2));
    let fix = "correct it, or write a pattern with <name> if it is one";
    let finding = |code| Finding::new("paths", format!("{MAP}: {code} does not exist"), fix);
    code_spans.filter(is_missing).map(finding).collect()
}

#[test]
fn the_map_names_only_paths_that_exist() {
    let files = BTreeSet::from(["docs/a/b.md".to_owned()]);
    let page = "`docs/a/b.md` `docs/a/` `docs/*.md` `a/b` `docs` docs/text `docs/none`";
    let found: Vec<_> = check(&files, page).into_iter().map(|finding| finding.what).collect();
    assert_eq!(found, ["docs/architecture.md: docs/none does not exist"]);
}
