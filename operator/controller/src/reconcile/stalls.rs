//! The events for a target that stalls or resumes.

use belay_api::{
    conditions::find_true,
    target::{EventReason, StalledReason, TargetStatus},
};
use belay_engine::plan::PlannedEvent;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

/// Returns the event for a change of the condition `Stalled`, if it has changed.
pub(super) fn stall_events(old: Option<&TargetStatus>, new: &TargetStatus) -> Vec<PlannedEvent> {
    match (old.and_then(stall), stall(new)) {
        (Some(before), Some(after)) if before.reason == after.reason => Vec::new(),
        (_, Some(after)) => match after.reason.parse::<StalledReason>() {
            Ok(reason) => vec![PlannedEvent::stalled(reason, after.message.clone())],
            // This operator has written the reason, so it is always a known one.
            Err(_) => Vec::new(),
        },
        (Some(before), None) => {
            let message = format!("not stalled any more (was {})", before.reason);
            vec![PlannedEvent::new(EventReason::Resumed, message)]
        }
        (None, None) => Vec::new(),
    }
}

/// Returns the condition `Stalled`, if it is true.
fn stall(status: &TargetStatus) -> Option<&Condition> {
    find_true(&status.conditions, "Stalled")
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn status(stalled: Option<(&str, &str)>) -> TargetStatus {
        let conditions: Vec<_> = stalled
            .into_iter()
            .map(|(status, reason)| {
                json!({
                    "type": "Stalled", "status": status, "reason": reason, "message": "because",
                    "lastTransitionTime": "2026-01-01T00:00:00Z",
                })
            })
            .collect();
        serde_json::from_value(json!({"conditions": conditions})).unwrap()
    }

    #[rstest]
    #[case::first(None, Some(("True", "TugOfWar")), Some((true, "TugOfWar")))]
    #[case::other(Some(("True", "Broken")), Some(("True", "TugOfWar")), Some((true, "TugOfWar")))]
    #[case::same(Some(("True", "Broken")), Some(("True", "Broken")), None)]
    #[case::over(Some(("True", "Broken")), Some(("False", "None")), Some((false, "Resumed")))]
    #[case::gone(Some(("True", "Broken")), None, Some((false, "Resumed")))]
    #[case::never(Some(("False", "None")), None, None)]
    fn each_change_of_a_stall_gives_one_event(
        #[case] old: Option<(&str, &str)>,
        #[case] new: Option<(&str, &str)>,
        #[case] expected: Option<(bool, &str)>,
    ) {
        let notices = stall_events(Some(&status(old)), &status(new));
        let recorded = notices.first().map(|notice| (notice.is_warning, notice.reason.as_str()));
        assert_eq!(recorded, expected);
    }
}
