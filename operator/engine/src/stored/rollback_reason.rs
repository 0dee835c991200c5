//! The `spec.reason` of an automatic Rollback, which is the only record of the failure once the
//! failed Release is deleted or runs again.

/// The reason that the operator gives for a rollback: `2.0.0 failed: no such image`.
pub(crate) fn rollback_reason(version: &str, cause: &str) -> String {
    format!("{version} failed: {cause}")
}

/// The cause in the operator's reason for a rollback. Returns `None` for any other reason, such as
/// one that a person has given.
pub fn cause_in_reason<'a>(version: &str, reason: &'a str) -> Option<&'a str> {
    reason.strip_prefix(&rollback_reason(version, ""))
}
