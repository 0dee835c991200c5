//! Which `kubectl apply` is an accident after Keel, or in a pipe through `belay`.

use belay_api::annotations::AnnotationKey;
use belay_engine::advice::{AFTER_KUBECTL_APPLY, AFTER_RACE_IN_PIPE};
use rstest::rstest;
use serde_json::json;

use crate::case::{Case, HOUR, digest, held_by, image};

/// A field manager, and whether it uses server-side apply.
type Writer = (&'static str, bool);

const CLIENT_SIDE: Writer = ("kubectl-client-side-apply", false);
const SERVER_SIDE: Writer = ("kubectl", true);

/// Marks the workload as a pipe does whose file has this version.
fn mark(case: &mut Case, version: &str, is_accepted: bool) {
    let accepted = Vec::from_iter(is_accepted.then(|| image(version)));
    let piped = json!({ "images": { "app": image(version) }, "accepted": accepted });
    case.annotate(AnnotationKey::Piped, &piped.to_string());
}

/// Plays one step, such as `apply 1.0.0`. Four steps go through `belay`: `pipe` writes an image
/// that `belay` has read, `keep` leaves the running one in place of the file's, and `pass` and
/// `accept` write the file's.
fn play(case: &mut Case, (manager, applies): Writer, step: &str) {
    let (verb, argument) = step.split_once(' ').unwrap();
    match verb {
        "publish" => case.publish(&format!("v{argument}")),
        "apply" => {
            case.strip(AnnotationKey::Piped);
            case.write(manager, applies, &image(argument));
        }
        "pipe" => {
            mark(case, "1.0.0", false);
            case.write(manager, applies, &image(argument));
        }
        "keep" => mark(case, argument, false),
        "pass" | "accept" => {
            mark(case, argument, verb == "accept");
            case.write(manager, applies, &image(argument));
        }
        "old-pipe" => {
            case.annotate(AnnotationKey::Piped, "true");
            case.write(manager, applies, &image(argument));
        }
        "keel" => case.write("keel", false, &image(argument)),
        "undo" => case.undo(&format!("v{argument}")),
        "mode" => case.annotate(AnnotationKey::Mode, argument),
        "limit" => case.limit_releases(argument),
        _ => panic!("no such step: {step}"),
    }
    case.settle(200);
}

/// The workload runs 1.0.0, which `first` has deployed. Belay may take any image from Keel.
fn start(first: Writer) -> Case {
    let mut case = Case::bare("1.0.0");
    case.workload().containers[0].owners = vec![held_by(first.0, first.1, case.now)];
    case.annotate(AnnotationKey::TakeOver, "keel");
    case.publish("v1.0.0");
    case.work(200);
    case
}

/// Keel has deployed 1.0.0, and Belay 1.1.0 and 1.2.0.
fn after_keel(writer: Writer, steps: &str) -> Case {
    let mut case = start(("keel", false));
    for step in ["publish 1.1.0", "publish 1.2.0"].into_iter().chain(steps.split(", ")) {
        play(&mut case, writer, step);
    }
    case
}

#[rstest]
#[case::the_version_of_keel("apply 1.0.0", "1.2.0")]
#[case::twice("apply 1.0.0, apply 1.0.0", "1.2.0")]
#[case::a_race("pipe 1.1.0", "1.2.0")]
#[case::a_race_of_an_earlier_belay("old-pipe 1.1.0", "1.2.0")]
#[case::a_race_with_a_current_file("pass 1.1.0", "1.2.0")]
#[case::a_current_file("keep 1.2.0, publish 1.3.0, apply 1.2.0", "1.3.0")]
#[case::a_file_that_has_caught_up("keep 1.0.0, keep 1.1.0, apply 1.1.0, apply 1.1.0", "1.2.0")]
#[case::the_release_of_the_file_is_deleted(
    "limit 3, keep 1.2.0, publish 1.3.0, publish 1.4.0, publish 1.5.0, publish 1.6.0, apply 1.2.0",
    "1.6.0"
)]
#[case::an_acceptance_counts_once("accept 1.3.0, publish 1.4.0, apply 1.3.0", "1.4.0")]
#[case::a_race_deploys_nothing("pipe 1.1.0, apply 1.0.0", "1.2.0")]
#[case::old_releases_are_deleted(
    "limit 3, publish 1.3.0, publish 1.4.0, publish 1.5.0, publish 1.6.0, apply 1.0.0",
    "1.6.0"
)]
fn an_apply_that_nobody_meant_blocks_nothing(
    #[case] steps: &str,
    #[case] expected: &str,
    #[values(CLIENT_SIDE, SERVER_SIDE)] writer: Writer,
) {
    let mut case = after_keel(writer, steps);
    assert_eq!((case.live(), case.status().blocked.len()), (image(expected), 0));
}

#[rstest]
#[case::an_edited_file("apply 1.1.0", "1.1.0")]
#[case::after_a_race("pipe 1.1.0, apply 1.1.0", "1.1.0")]
#[case::kubectl_has_deployed_another_since("apply 1.1.0, apply 1.0.0", "1.0.0")]
#[case::edited_after_the_last_pipe("keep 1.2.0, apply 1.1.0", "1.1.0")]
#[case::accepted("accept 1.1.0", "1.1.0")]
#[case::the_first_version_is_accepted("keep 1.0.0, accept 1.0.0, keep 1.0.0", "1.0.0")]
#[case::a_later_pipe_changes_no_choice("apply 1.1.0, pipe 1.1.0", "1.1.0")]
fn a_person_still_goes_back_with_a_file(
    #[case] steps: &str,
    #[case] expected: &str,
    #[values(CLIENT_SIDE, SERVER_SIDE)] writer: Writer,
) {
    let mut case = after_keel(writer, steps);
    case.work(2 * HOUR);
    assert_eq!(case.live(), image(expected));
    assert!(case.block("v1.2.0").is_some());
}

#[rstest]
fn a_digest_that_a_person_adds_to_the_files_tag_stays(
    #[values("latest", "1.1.0")] tag: &str,
    #[values(CLIENT_SIDE, SERVER_SIDE)] writer: Writer,
) {
    let pinned = format!("{tag}@{}", digest('7'));

    let mut case = after_keel(writer, &format!("keep {tag}, apply {pinned}"));
    case.work(2 * HOUR);

    assert_eq!(case.live(), image(&pinned));
}

#[rstest]
#[case::lower("1.0.0")]
#[case::higher("1.2.5")]
fn updates_go_on_after_an_accepted_image(
    #[case] version: &str,
    #[values(CLIENT_SIDE, SERVER_SIDE)] writer: Writer,
) {
    let mut case = after_keel(writer, &format!("accept {version}, keep {version}"));
    assert_eq!((case.live(), case.stalled()), (image(version), None));

    play(&mut case, writer, "publish 1.3.0");
    assert_eq!(case.live(), image("1.3.0"));
}

#[test]
fn until_the_first_update_a_pipe_may_go_back() {
    let mut case = start(CLIENT_SIDE);
    for step in ["pass 1.0.1", "pass 1.0.2", "pass 1.0.1"] {
        play(&mut case, CLIENT_SIDE, step);
    }
    case.work(2 * HOUR);
    assert_eq!(case.live(), image("1.0.1"));
}

#[rstest]
fn an_undo_is_not_what_the_file_says(#[values(CLIENT_SIDE, SERVER_SIDE)] writer: Writer) {
    let mut case = after_keel(writer, "undo 1.1.0, publish 1.3.0, apply 1.0.0");
    assert_eq!((case.live(), case.block("v1.3.0")), (image("1.3.0"), None));
}

#[test]
fn after_the_mode_observe_the_file_names_what_kubectl_has_deployed_meanwhile() {
    let steps = "mode observe, apply 1.3.0, mode apply, publish 1.4.0, apply 1.3.0";
    let mut case = after_keel(CLIENT_SIDE, steps);
    assert_eq!((case.live(), case.status().blocked.len()), (image("1.4.0"), 0));
}

/// kubectl has deployed 1.0.0, and Keel 1.1.0, before Belay's first update.
#[rstest]
#[case::the_version_of_kubectl("apply 1.0.0")]
#[case::the_version_of_keel("apply 1.1.0")]
#[case::both("apply 1.0.0, apply 1.1.0")]
fn the_file_may_name_either_version(
    #[case] applies: &str,
    #[values(CLIENT_SIDE, SERVER_SIDE)] writer: Writer,
) {
    let mut case = start(writer);
    for step in ["keel 1.1.0", "publish 1.2.0"].into_iter().chain(applies.split(", ")) {
        play(&mut case, writer, step);
    }
    assert_eq!((case.live(), case.status().blocked.len()), (image("1.2.0"), 0));
}

#[rstest]
#[case::a_forgotten_pipe("apply 1.0.0", true)]
#[case::a_race("pipe 1.1.0", false)]
fn only_an_apply_without_belay_is_told_to_use_the_pipe(#[case] step: &str, #[case] is_told: bool) {
    let mut case = after_keel(CLIENT_SIDE, "mode apply");
    let (verb, version) = step.split_once(' ').unwrap();
    if verb == "pipe" {
        mark(&mut case, "1.0.0", false);
    }
    case.write(CLIENT_SIDE.0, CLIENT_SIDE.1, &image(version));
    while case.status().reverts.is_empty() {
        case.reconcile();
    }

    let message = case.message("Progressing");
    assert!(message.contains("kubectl release rollback"), "{message}");
    assert_eq!(message.contains("pipe the file"), is_told, "{message}");
}

#[rstest]
#[case::without_belay("apply 1.0.0", AFTER_KUBECTL_APPLY)]
#[case::a_race("pipe 1.1.0", AFTER_RACE_IN_PIPE)]
fn the_advice_after_an_apply_is_not_about_helm(#[case] step: &str, #[case] advice: &str) {
    let mut case = after_keel(CLIENT_SIDE, &[step; 4].join(", "));
    assert_eq!(case.stalled().as_deref(), Some("TugOfWar"));

    assert_eq!(crate::forward::steps_for_stall(&mut case)[0], advice);
}
