//! Checks that the plugin's `facts` use nothing from its `read`.
//!
//! Both are modules of one crate, so cargo cannot keep the I/O out of `facts`.

use super::Finding;

/// The folder whose files are checked.
pub(super) const FOLDER: &str = "plugins/kubectl-release/src/facts/";

/// Checks the text of one file.
pub(super) fn check(path: &str, text: &str) -> Option<Finding> {
    let index = text.lines().position(names_read)?;
    Some(Finding::new(
        "layers",
        format!("{path}:{} uses the module `read`", index + 1),
        "move the plain type into facts/snapshot, and let `read` fill it",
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
