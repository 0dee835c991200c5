//! Finds out what was wrong with a version whose Helm upgrade has been undone.
//!
//! The pods are gone by then, and the target is healthy again. Only the version's Release still has
//! the cause: its verdict, or the pods' last problem if the undo came before any verdict.

use belay_api::Release;
use belay_engine::{
    advice::last_problem,
    history::{is_begun_by_helm, is_same_tag, last_activation, tag},
    stored::failure_log::{FailureState, LogSubject},
};
use jiff::Timestamp;

use super::{age, history, snapshot::Snapshot};

/// An upgrade that had a problem, and from which a member has returned to an earlier version.
pub struct UndoneUpgrade {
    /// Names the version, the member if it is another one, and the cause.
    pub sentence: String,
    pub cause: String,
}

impl UndoneUpgrade {
    /// Looks at the target itself, and then at the other members of its group.
    pub fn find(snapshot: &Snapshot, now: Timestamp) -> Option<Self> {
        snapshot.known_members().iter().find_map(|member| {
            let (release, ended) = find_undone_release(member)?;
            let cause = last_problem(release)?.to_owned();

            let version = tag(release);
            let age = age::format_between(ended, now);
            let place = if member.name == snapshot.name {
                String::new()
            } else {
                format!(" in {}", member.name)
            };
            let sentence = format!(
                "Helm's upgrade to {version} was undone {age} ago, after this problem{place}: {cause}"
            );
            Some(Self { sentence, cause })
        })
    }
}

/// What was wrong in the last run of an image, whether or not that run got a verdict. A run that
/// had ended before `since` belongs to an earlier attempt, whose cause may have been corrected.
pub(crate) fn find_cause(member: &Snapshot, image_tag: &str, since: Timestamp) -> Option<String> {
    let release = find_release(member, image_tag)?;
    if last_activation(release)?.end_time.as_ref().is_some_and(|end| end.0 < since) {
        return None;
    }
    last_problem(release).map(str::to_owned)
}

/// The Release that has run an image last.
pub(super) fn find_release<'s>(member: &'s Snapshot, image_tag: &str) -> Option<&'s Release> {
    let releases = member.releases.values().filter(|release| {
        history::image_tag(release) == image_tag || is_same_tag(tag(release), image_tag)
    });
    releases.max_by_key(|release| last_activation(release).map(|run| run.start_time.0))
}

/// The Release of Helm's last upgrade and the end of its run, until the member gets a new version.
fn find_undone_release(member: &Snapshot) -> Option<(&Release, Timestamp)> {
    let releases: Vec<_> = member.releases.values().collect();
    let undone = releases.iter().filter_map(|release| {
        let run = last_activation(release).filter(|run| is_begun_by_helm(release, run))?;
        let ended = run.end_time.as_ref()?.0;
        let state = LogSubject::for_run(release, run).state(&releases);
        (state == Some(FailureState::Undone)).then_some((*release, ended))
    });
    undone.max_by_key(|(_, ended)| *ended)
}

#[cfg(test)]
mod tests {
    use belay_api::reasons::TargetReadyReason;
    use rstest::rstest;
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::facts::{
        scene::{NOW, Scene, at},
        snapshot::{Fact, Object},
    };

    const CRASH: &str = "pod cart-7 app keeps crashing: exit code 1 (Error)";

    fn run(ordinal: i64, start: i64, end: Option<i64>, verdict: &str) -> Value {
        json!({
            "ordinal": ordinal, "startTime": at(start), "endTime": end.map(at), "verdict": verdict,
            "initiator": "helm (accepted)",
        })
    }

    fn release(tag: &str, runs: &[Value], conditions: &[Value]) -> Object<Release> {
        let release = json!({
            "metadata": { "name": format!("cart-{tag}") },
            "config": { "targetName": "cart", "revisions": [{ "name": "application", "id": tag }] },
            "status": { "activations": runs, "conditions": conditions },
        });
        Object { value: from_value(release).unwrap(), raw: Value::Null }
    }

    /// Helm has deployed `sha-bad`, and has undone that 20 seconds ago.
    fn undone(verdict: &str, condition: Option<(&str, &str)>) -> Snapshot {
        let condition = condition.map(|(kind, status)| {
            json!({
                "type": kind, "status": status, "reason": kind, "message": CRASH,
                "lastTransitionTime": at(910),
            })
        });
        let good_runs = [run(1, 0, Some(900), "Healthy"), run(2, 1000, None, "Healthy")];
        let releases = vec![
            release("sha-bad", &[run(1, 900, Some(1000), verdict)], condition.as_slice()),
            release("sha-good", &good_runs, &[]),
        ];
        Snapshot {
            releases: Fact::Known(releases),
            ..Scene::new(TargetReadyReason::Ready).snapshot()
        }
    }

    #[rstest]
    #[case::before_a_verdict("Superseded", Some(("PodProblem", "True")), Some(CRASH))]
    #[case::after_a_verdict("Failed", Some(("Healthy", "False")), Some(CRASH))]
    #[case::without_a_problem("Superseded", None, None)]
    fn the_cause_outlives_the_pods(
        #[case] verdict: &str,
        #[case] condition: Option<(&str, &str)>,
        #[case] expected: Option<&str>,
    ) {
        let snapshot = undone(verdict, condition);

        assert_eq!(find_cause(&snapshot, "sha-bad", at(890)).as_deref(), expected);
        assert_eq!(find_cause(&snapshot, "sha-bad", at(1010)), None);
        assert_eq!(find_cause(&snapshot, "sha-good", at(890)), None);
        let upgrade = UndoneUpgrade::find(&snapshot, at(NOW));
        assert_eq!(upgrade.map(|upgrade| upgrade.cause).as_deref(), expected);
    }

    #[test]
    fn every_member_names_the_cause_until_the_next_version() {
        let mut cart = undone("Superseded", Some(("PodProblem", "True")));
        let mut web = Snapshot { name: "web".to_owned(), ..undone("Superseded", None) };
        web.members = vec![web.clone(), cart.clone()];
        assert_eq!(
            UndoneUpgrade::find(&web, at(NOW)).unwrap().sentence,
            format!(
                "Helm's upgrade to sha-bad was undone 20s ago, after this problem in cart: {CRASH}"
            )
        );

        let Fact::Known(releases) = &mut cart.releases else { unreachable!() };
        releases.push(release("sha-fix", &[run(1, 1010, None, "Healthy")], &[]));
        assert!(UndoneUpgrade::find(&cart, at(NOW)).is_none());
    }
}
