//! Checks that the `facts` of the plugin's crates use nothing from a `read`, be it their own or the
//! core's.
//!
//! A crate has both as modules, so cargo cannot keep the I/O out of `facts`.

use super::Finding;

/// Whether a file is among the `facts` of one of the plugin's crates.
pub(super) fn covers(path: &str) -> bool {
    path.starts_with("plugins/kubectl-release/") && path.contains("/src/facts/")
}

/// Checks the text of one file.
pub(super) fn check(path: &str, text: &str) -> Option<Finding> {
    let index = text.lines().position(names_read)?;
    Some(Finding::new(
        "layers",
        format!("{path}:{} uses the module `read`", index + 1),
        "move the plain type into `facts`, and let `read` fill it",
    ))
}

/// Whether a line of code has a path that goes through `read`, or imports that module itself.
fn names_read(line: &str) -> bool {
    let code = line.split("//").next().unwrap_or_default();
    let is_import = code.trim_start().starts_with("use ");
    let is_in_name = |character: char| character.is_alphanumeric() || character == '_';

    code.match_indices("read").any(|(start, word)| {
        let after = &code[start + word.len()..];
        let is_whole_word = !code[..start].ends_with(is_in_name) && !after.starts_with(is_in_name);
        is_whole_word && (is_import || after.starts_with("::"))
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("plugins/kubectl-release/core/src/facts/state/mod.rs", true)]
    #[case("plugins/kubectl-release/doctor/src/facts/check.rs", true)]
    #[case("plugins/kubectl-release/outdated/src/read/images.rs", false)]
    #[case("operator/engine/src/facts/mod.rs", false)]
    fn the_facts_of_each_crate_of_the_plugin_are_checked(
        #[case] path: &str,
        #[case] is_covered: bool,
    ) {
        assert_eq!(covers(path), is_covered);
    }

    #[rstest]
    #[case("use belay_plugin_core::read::api;", true)]
    #[case("use crate::read::Depth;", true)]
    #[case("use crate::{print, read};", true)]
    #[case("    read::{Depth, api},", true)]
    #[case("let depth = super::super::read::Depth::Chart;", true)]
    #[case("use std::thread::sleep;", false)]
    #[case("let read = facts.read_time();", false)]
    #[case("/// `read::fleet` fills it.", false)]
    fn only_a_use_of_the_module_is_a_finding(#[case] line: &str, #[case] is_found: bool) {
        let finding = check("facts/a.rs", &format!("\n{line}\n"));
        let expected = is_found.then_some("facts/a.rs:2 uses the module `read`");
        assert_eq!(finding.map(|finding| finding.what).as_deref(), expected);
    }
}
