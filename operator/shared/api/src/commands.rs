//! The commands and instructions that several reasons suggest as a next step.
//!
//! `{t}` stands for the target, and a word in capitals, such as `TAG`, for another name. A program
//! that cannot fill in a name does not show that command.

/// Stands for the target's name in a next step.
pub(crate) const TARGET_PLACEHOLDER: &str = "{t}";

pub(crate) const WHY: &str = "kubectl release why {t}";
pub(crate) const STATUS: &str = "kubectl release status {t}";
pub(crate) const WATCH: &str = "kubectl release status {t} -w";
pub(crate) const HISTORY: &str = "kubectl release history {t}";
pub(crate) const OWNERS: &str = "kubectl release owners {t} --path image";
pub(crate) const RESUME: &str = "kubectl release resume {t}";
pub(crate) const ALLOW: &str = "kubectl release resume {t} --allow TAG";
pub(crate) const NEWER_OR_ALLOW: &str =
    "publish a newer release, or allow this one if it was not at fault";
pub(crate) const APPROVE: &str = "kubectl release approve {t} TAG";
pub(crate) const APPROVE_NOW: &str = "kubectl release approve {t} TAG --now";
pub(crate) const REJECT: &str = "kubectl release reject {t} TAG";
pub(crate) const ROLLBACK: &str = "kubectl release rollback {t}";
pub(crate) const ROLLBACK_TO_TAG: &str = "kubectl release rollback {t} --to TAG";
pub(crate) const OTHER_RELEASE: &str = "roll back to another Release of the history, with `--to`";
pub(crate) const FORCE: &str = "to go there anyway, roll back again with `--force`";
pub(crate) const DESCRIBE_JOB: &str = "kubectl describe job JOB";
pub(crate) const JOB_LOGS: &str = "kubectl logs job/JOB --all-containers";
