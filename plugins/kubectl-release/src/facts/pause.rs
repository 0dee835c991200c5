//! Describes Belay's pause of a ScaledObject.

use belay_api::{
    annotations::PauseMode,
    target::{Note, PauseStatus, TargetStatus},
};
use jiff::Timestamp;

use super::{age, summary::find_true};

/// Says what is paused for which Release: `ScaledObject web, scale-in held for web-abc1234`.
pub fn describe(pause: &PauseStatus) -> String {
    let effect = match pause.mode.known() {
        Some(PauseMode::ScaleIn) => "scale-in held".to_owned(),
        Some(PauseMode::Full) => "scaling held both ways".to_owned(),
        // With this mode the operator pauses nothing, so no status should have it.
        Some(PauseMode::None) => "nothing held".to_owned(),
        None => format!("held ({})", pause.mode.as_str()),
    };
    format!("ScaledObject {}, {effect} for {}", pause.scaled_object, pause.release)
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

/// Describes the pause, and any notes about it, in one sentence.
pub fn describe_with_notes(status: &TargetStatus, now: Timestamp) -> Option<String> {
    let mut parts = Vec::new();
    if let Some(pause) = &status.pause {
        let expiry = describe_expiry(pause, now);
        parts.push(format!("{}, {expiry}", describe(pause)));
    }
    for note in [Note::RolledUnpaused, Note::ResumeUnproven, Note::PauseOverdue] {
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
    #[case("scale-in", "ScaledObject web, scale-in held for web-abc1234")]
    #[case("full", "ScaledObject web, scaling held both ways for web-abc1234")]
    #[case("sideways", "ScaledObject web, held (sideways) for web-abc1234")]
    fn description_of_a_pause_follows_its_mode(#[case] mode: &str, #[case] expected: &str) {
        assert_eq!(describe(&pause(mode)), expected);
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
        assert_eq!(describe_with_notes(&status, at(0)), None);

        status.conditions.push(Condition {
            type_: "RolledUnpaused".to_owned(),
            status: "True".to_owned(),
            reason: "RolledUnpaused".to_owned(),
            message: "there is no ScaledObject web".to_owned(),
            last_transition_time: Time(at(0)),
            observed_generation: None,
        });
        let unpaused = "RolledUnpaused: there is no ScaledObject web";
        assert_eq!(describe_with_notes(&status, at(0)).as_deref(), Some(unpaused));

        status.pause = Some(pause("full"));
        let text = describe_with_notes(&status, at(940)).unwrap();
        assert!(text.starts_with("ScaledObject web, scaling held") && text.ends_with(unpaused));
    }
}
