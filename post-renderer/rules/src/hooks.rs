//! When Helm runs a hook. Hooks run after the post-renderer, and can delete or change what it has
//! read.

use serde_json::Value;

/// Marks an object as a hook, and lists its phases.
pub const ANNOTATION: &str = "helm.sh/hook";

/// The phases that never come between the render and the apply.
const LATER: [&str; 8] = [
    "post-install",
    "post-upgrade",
    "pre-rollback",
    "post-rollback",
    "pre-delete",
    "post-delete",
    "test",
    "test-success",
];

pub fn is_hook(object: &Value) -> bool {
    object["metadata"]["annotations"].get(ANNOTATION).is_some()
}

fn phases(object: &Value) -> impl Iterator<Item = String> {
    let all = object["metadata"]["annotations"][ANNOTATION].as_str();
    all.into_iter().flat_map(|all| all.split(',')).map(|phase| phase.trim().to_lowercase())
}

/// Whether Helm may run this object as a hook before it applies the others. `is_upgrade` is `None`
/// if Helm may either install or upgrade. A newer Helm may know a phase that is unknown here.
pub fn runs_first(object: &Value, is_upgrade: Option<bool>) -> bool {
    phases(object).any(|phase| match phase.as_str() {
        "pre-install" => is_upgrade != Some(true),
        "pre-upgrade" => is_upgrade != Some(false),
        other => !LATER.contains(&other),
    })
}

/// Whether Helm runs this object as a hook before or after an upgrade.
pub(crate) fn runs_in_upgrade(object: &Value) -> bool {
    phases(object).any(|phase| phase.ends_with("-upgrade"))
}

/// Whether Helm runs this object as a hook before it rolls back to its revision.
pub fn runs_before_rollback(object: &Value) -> bool {
    phases(object).any(|phase| phase == "pre-rollback")
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    /// `expected` is for an install, an upgrade, and either.
    #[rstest]
    #[case("pre-install", [true, false, true])]
    #[case("post-install, Pre-Upgrade", [false, true, true])]
    #[case("post-upgrade,pre-rollback,pre-delete,test", [false; 3])]
    #[case("pre-apply", [true; 3])]
    #[case("", [true; 3])]
    fn only_known_phases_come_later(#[case] phases: &str, #[case] expected: [bool; 3]) {
        let hook = json!({ "metadata": { "annotations": { ANNOTATION: phases } } });
        assert_eq!([Some(false), Some(true), None].map(|it| runs_first(&hook, it)), expected);
    }
}
