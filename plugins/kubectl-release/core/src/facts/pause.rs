//! Describes Belay's pause of a ScaledObject.

use belay_api::{
    annotations::PauseMode,
    target::{Note, PauseStatus, TargetStatus},
};
use belay_engine::history::{name, tag};
use jiff::Timestamp;

use super::{age, snapshot::Snapshot, summary::find_true};

const NOTES: [Note; 3] = [Note::RolledUnpaused, Note::ResumeUnproven, Note::PauseOverdue];

/// Says what is paused for which version: `ScaledObject web, scale-in held for v1.1.0`.
pub fn describe(pause: &PauseStatus, snapshot: &Snapshot) -> String {
    let effect = match pause.mode.known() {
        Some(PauseMode::ScaleIn) => "scale-in held".to_owned(),
        Some(PauseMode::Full) => "scaling held both ways".to_owned(),
        // With this mode the operator pauses nothing, so no status should have it.
        Some(PauseMode::None) => "nothing held".to_owned(),
        None => format!("held ({})", pause.mode.as_str()),
    };

    let release = snapshot.releases.values().find(|release| name(release) == pause.release);
    let version = release.map(|release| format!(" for {}", tag(release))).unwrap_or_default();
    format!("ScaledObject {}, {effect}{version}", pause.scaled_object)
}

/// Whether the pause should have ended by now.
pub fn is_overdue(pause: &PauseStatus, now: Timestamp) -> bool {
    pause.expires.0 <= now
}

/// Says when the pause expires, or since when it is overdue.
pub fn describe_expiry(pause: &PauseStatus, now: Timestamp) -> String {
    let expires = pause.expires.0;
    if is_overdue(pause, now) {
        format!("should have ended {} ago", age::format_between(expires, now))
    } else {
        format!("expires in {}", age::format_between(now, expires))
    }
}

/// Whether the pause is overdue, or the status has a note about a pause.
pub fn has_problem(status: &TargetStatus, now: Timestamp) -> bool {
    status.pause.as_ref().is_some_and(|pause| is_overdue(pause, now))
        || NOTES.iter().any(|note| find_true(&status.conditions, *note).is_some())
}

/// Describes the pause, and any notes about it, in one sentence.
pub fn describe_with_notes(
    status: &TargetStatus,
    snapshot: &Snapshot,
    now: Timestamp,
) -> Option<String> {
    let mut parts = Vec::new();
    if let Some(pause) = &status.pause {
        let expiry = describe_expiry(pause, now);
        parts.push(format!("{}, {expiry}", describe(pause, snapshot)));
    }
    for note in NOTES {
        if let Some(condition) = find_true(&status.conditions, note) {
            parts.push(format!("{}: {}", condition.reason, condition.message));
        }
    }

    if parts.is_empty() { None } else { Some(parts.join("; ")) }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
    use rstest::rstest;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn pause(mode: &str) -> PauseStatus {
        PauseStatus {
            scaled_object: "web".to_owned(),
            mode: serde_json::from_value(serde_json::json!(mode)).unwrap(),
            release: "web-abc1234".to_owned(),
            expires: Time(at(1000)),
        }
    }

    #[rstest]
    #[case("scale-in", "ScaledObject web, scale-in held")]
    #[case("full", "ScaledObject web, scaling held both ways")]
    #[case("sideways", "ScaledObject web, held (sideways)")]
    fn description_of_a_pause_follows_its_mode(#[case] mode: &str, #[case] expected: &str) {
        assert_eq!(describe(&pause(mode), &Snapshot::default()), expected);
    }

    #[rstest]
    #[case(880, "expires in 2m", false)]
    #[case(1000, "should have ended 0s ago", true)]
    #[case(1130, "should have ended 2m10s ago", true)]
    fn pause_is_overdue_from_its_expiry_on(
        #[case] now: i64,
        #[case] expected: &str,
        #[case] is_over: bool,
    ) {
        assert_eq!(describe_expiry(&pause("scale-in"), at(now)), expected);
        assert_eq!(is_overdue(&pause("scale-in"), at(now)), is_over);
    }

    #[test]
    fn sentence_includes_the_notes_about_the_pause() {
        let mut status = TargetStatus::default();
        assert_eq!(describe_with_notes(&status, &Snapshot::default(), at(0)), None);

        status.conditions.push(Condition {
            type_: "RolledUnpaused".to_owned(),
            status: "True".to_owned(),
            reason: "RolledUnpaused".to_owned(),
            message: "there is no ScaledObject web".to_owned(),
            last_transition_time: Time(at(0)),
            observed_generation: None,
        });
        let unpaused = "RolledUnpaused: there is no ScaledObject web";
        assert_eq!(
            describe_with_notes(&status, &Snapshot::default(), at(0)).as_deref(),
            Some(unpaused)
        );

        status.pause = Some(pause("full"));
        let text = describe_with_notes(&status, &Snapshot::default(), at(940)).unwrap();
        assert!(text.starts_with("ScaledObject web, scaling held") && text.ends_with(unpaused));
    }
}
