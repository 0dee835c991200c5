//! The clause of a stored failure which says that the pod template has changed.
//!
//! A failure is stored as one message, `FAILURE; CHANGE`, which other messages quote. The note
//! `TemplateChanged` has the clause alone, but earlier versions stored no such note.

use belay_api::limits;

const START: &str = "the pod template has changed since";
/// How version 0.6.0 began the clause.
const OLDER_START: &str = "Helm has changed the pod template since";
/// How much of a failure's message stays before the change, so that a notification has both.
const MAX_FAILURE: usize = 300;

/// The clause for a change since the Release of `version` was healthy, or else began to roll out.
pub(crate) fn clause(version: &str, was_healthy: bool) -> String {
    let event = if was_healthy { "was last healthy" } else { "began to roll out" };
    format!("{START} {version} {event}")
}

/// A message about failing pods, followed by the clause if there is one.
pub(crate) fn append(failure: &str, clause: Option<&str>) -> String {
    match clause {
        Some(clause) => format!("{}; {clause}", limits::clip(failure, MAX_FAILURE)),
        None => failure.to_owned(),
    }
}

/// The clause in a stored message, in either wording.
pub(crate) fn find_in(message: &str) -> Option<&str> {
    let start = message.find(START).or_else(|| message.find(OLDER_START))?;
    message.get(start..)?.split(';').next()
}

/// The failure in a stored message that ends with this clause.
pub(crate) fn remove<'m>(message: &'m str, clause: &str) -> &'m str {
    match message.split_once(clause) {
        Some((failure, _)) => failure.trim_end_matches([';', ':', ' ']),
        None => message,
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::proven(clause("1.0.0", true))]
    #[case::unproven(clause("1.0.0", false))]
    #[case::older("Helm has changed the pod template since 1.0.0 was last healthy".to_owned())]
    fn a_stored_message_gives_back_its_failure_and_its_clause(#[case] clause: String) {
        let message = append("app crashes", Some(&clause));
        assert_eq!(find_in(&message), Some(clause.as_str()));
        assert_eq!(remove(&message, &clause), "app crashes");
        assert_eq!(find_in("app crashes"), None);
    }
}
