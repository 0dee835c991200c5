//! When someone else changes the image.

use belay_api::{
    annotations::AnnotationKey, reasons::BlockedReason, rollback::InitiatorType, target::Gate,
};
use belay_engine::{
    observed::{Fact, RefusalCause},
    plan::Step,
};
use rstest::rstest;

use crate::{
    act::{applies, writes_workload},
    case::{Case, DAY, HOUR, at, held_by, image, name_of},
};

/// A version that has no Release and is lower than the running one.
const OTHER: &str = "0.9.0";

fn blocked(case: &mut Case, tag: &str) -> Option<BlockedReason> {
    case.block(tag).map(|block| block.reason)
}

#[rstest]
fn the_image_of_a_gitops_controller_is_never_overwritten(
    #[values(
        ("argocd-controller", true),
        ("argocd-application-controller", false),
        ("argocd", false),
        ("kustomize-controller", true),
        ("helm-controller", false)
    )]
    manager: (&str, bool),
    #[values("1.0.0", OTHER, "3.0.0")] version: &str,
    #[values(Some(60), Some(2 * HOUR), None)] healthy: Option<i64>,
) {
    let mut case = Case::moved(3 * HOUR, healthy);
    case.write(manager.0, manager.1, &image(version));
    case.publish("v4.0.0");
    let steps = case.work(2 * DAY);
    assert!(!writes_workload(&steps), "{steps:?}");
    assert_eq!(case.stalled().as_deref(), Some("ManagedByGitOps"));
    assert!(case.message("Stalled").contains(manager.0));
    assert_eq!(case.live(), image(version));
}

#[test]
fn a_gitops_controller_that_owns_the_image_is_reported_before_any_update() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    let now = case.now;
    case.workload().containers[0].owners.push(held_by("argocd-controller", true, now));
    case.reconcile_until_idle();
    assert_eq!(case.stalled().as_deref(), Some("ManagedByGitOps"));
}

/// Tools that Belay takes the image back from: the manager, whether it uses server-side apply, and
/// why it qualifies.
const TOOLS: [(&str, bool, &str); 5] = [
    ("helm", true, ""),
    ("helm", false, ""),
    ("kubectl-client-side-apply", false, ""),
    ("deployer", true, "take-over"),
    ("old-operator", true, "migrate-from"),
];

fn with_tool(mut case: Case, reason: &str, manager: &str) -> Case {
    match reason {
        "take-over" => case.annotate(AnnotationKey::TakeOver, &format!("other, {manager}")),
        "migrate-from" => case.settings.migrate_from = Some(manager.to_owned()),
        _ => {}
    }
    case.reconcile_until_idle();
    case
}

#[rstest]
#[case::young(Some(60))]
#[case::just_young(Some(HOUR - 1))]
#[case::not_healthy(None)]
fn an_earlier_release_put_back_by_a_tool_while_the_active_one_is_young_is_a_rollback_by_hand(
    #[values(0, 1, 2, 3, 4)] tool: usize,
    #[case] healthy: Option<i64>,
) {
    let (manager, applies_it, reason) = TOOLS[tool];
    let mut case = with_tool(Case::moved(HOUR + 60, healthy), reason, manager);
    case.write(manager, applies_it, &image("1.0.0"));
    let steps = case.work(2 * DAY);
    assert!(!writes_workload(&steps), "{steps:?}");
    let expected = if manager.starts_with("kubectl") {
        BlockedReason::RolledBackByPerson
    } else {
        BlockedReason::RolledBackByHelm
    };
    assert_eq!(blocked(&mut case, "v1.1.0"), Some(expected));
    assert_eq!(case.block("v1.1.0").unwrap().to.unwrap().tag, "v1.0.0");
    assert_eq!((case.gate("v1.1.0"), case.stalled()), (Some(Gate::Blocked), None));
    assert!(case.status().reverts.is_empty());

    // A version above the abandoned one is not blocked, and its apply is forced against the tool.
    case.publish("v1.2.0");
    let steps = case.work(100);
    assert_eq!(applies(&steps), [(image("1.2.0"), false), (image("1.2.0"), true)]);
}

#[rstest]
#[case::earlier_but_long_healthy("1.0.0", Some(HOUR))]
#[case::none_of_ours_and_young(OTHER, Some(60))]
#[case::none_of_ours_and_long_healthy(OTHER, Some(2 * HOUR))]
#[case::none_of_ours_and_not_healthy(OTHER, None)]
fn any_other_image_from_a_tool_is_repaired_after_a_while(
    #[values(0, 1, 2, 3, 4)] tool: usize,
    #[case] version: &str,
    #[case] healthy: Option<i64>,
) {
    let (manager, applies_it, reason) = TOOLS[tool];
    let mut case = with_tool(Case::moved(3 * HOUR, healthy), reason, manager);
    case.write(manager, applies_it, &image(version));
    assert!(!writes_workload(&case.work(59)));
    assert_eq!(case.reason("Progressing").as_deref(), Some("ImageReverted"));
    assert!(case.message("Progressing").contains(manager));
    assert!(case.event_reasons.contains("ImageReverted"));
    let revert = case.status().reverts.last().unwrap().clone();
    assert_eq!((revert.manager.as_str(), revert.value), (manager, image(version)));
    let steps = case.work(2);
    // The operator tries an unforced apply, then forces it against this manager only.
    assert_eq!(applies(&steps), [(image("1.1.0"), false), (image("1.1.0"), true)]);
    assert_eq!(blocked(&mut case, "v1.1.0"), None);
}

#[test]
fn a_higher_version_from_a_tool_is_not_reverted() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.write("helm", true, &image("3.0.0"));
    let steps = case.work(2 * DAY);
    assert!(!writes_workload(&steps), "{steps:?}");
    assert_eq!(case.stalled(), None);
    assert_eq!(case.reason("Ready").as_deref(), Some("Ready"));
    assert!(case.message("Ready").contains("3.0.0"));
    // A higher version is not blocked.
    case.publish("v3.1.0");
    assert_eq!(applies(&case.work(100)).last(), Some(&(image("3.1.0"), true)));
}

#[rstest]
#[case::a_failed_upgrade(10, None)]
#[case::a_rollback(600, Some(BlockedReason::RolledBackByHelm))]
fn helm_may_take_its_own_choice_back(#[case] seconds: i64, #[case] block: Option<BlockedReason>) {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.write("helm", false, &image("3.0.0"));
    case.work(seconds);
    case.write("helm", false, &image("1.1.0"));
    assert!(!writes_workload(&case.work(DAY)));
    assert_eq!(blocked(&mut case, "3.0.0"), block);
}

#[test]
fn a_refused_release_that_a_tool_puts_back_is_taken_away_again() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.request_rollback("by-hand", "", InitiatorType::User);
    // Run until the Release that was rolled back to counts as healthy for a long time.
    case.work(2 * HOUR);
    assert_eq!(case.live(), image("1.0.0"));
    case.write("helm", false, &image("1.1.0"));
    let steps = case.work(100);
    assert_eq!(applies(&steps), [(image("1.0.0"), false), (image("1.0.0"), true)]);
}

#[rstest]
#[case::first(0, Some(60))]
#[case::second(1, Some(120))]
#[case::third(2, Some(240))]
#[case::fourth(3, None)]
fn each_repair_waits_twice_as_long_and_there_is_no_fourth(
    #[case] before: i64,
    #[case] wait: Option<i64>,
) {
    let mut case = Case::moved(30 * HOUR, Some(29 * HOUR));
    for _ in 0..before {
        case.write("helm", false, &image(OTHER));
        case.work(2 * HOUR);
        assert_eq!(case.live(), image("1.1.0"));
    }
    case.write("helm", false, &image(OTHER));
    if let Some(wait) = wait {
        assert!(!writes_workload(&case.work(wait - 1)));
        assert!(writes_workload(&case.work(1)));
    } else {
        assert!(!writes_workload(&case.work(HOUR)));
        assert_eq!(case.stalled().as_deref(), Some("TugOfWar"));
        // The operator tries again a day after the oldest revert.
        assert!(writes_workload(&case.work(DAY)));
    }
}

#[rstest]
#[case::elsewhere("1.0.5", "Mismatch")]
#[case::here("true", "OnHold")]
#[case::at_what_was_lost("v1.1.0", "OnHold")]
fn a_hold_stops_no_repair(#[case] hold: &str, #[case] reason: &str) {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.annotate(AnnotationKey::Hold, hold);
    case.reconcile_until_idle();
    case.write("helm", false, &image(OTHER));
    case.work(HOUR);
    assert_eq!(case.live(), image("1.1.0"));
    assert_eq!(case.reason("Held").as_deref(), Some(reason));
}

/// `belay` marks an upgrade whose rollback would restore the `restorable` version.
fn mark(case: &mut Case, restorable: Option<&str>, accepted: Option<&str>) {
    let mark = serde_json::json!({
        "images": Vec::from_iter(restorable.map(image)),
        "accepted": Vec::from_iter(accepted),
        "until": at(case.now + 60),
        "start": { "time": at(case.now), "keeps": [case.live()], "atomic": true },
    });
    case.annotate(AnnotationKey::HelmUpgrade, &mark.to_string());
}

#[rstest]
#[case::marked("helm", "1.0.0", true)]
#[case::another_image("helm", OTHER, false)]
#[case::a_person("kubectl-set", "1.0.0", false)]
fn a_marked_accident_is_repaired_at_once_and_every_time(
    #[case] manager: &str,
    #[case] marked: &str,
    #[case] is_accident: bool,
    #[values(None, Some(60))] healthy: Option<i64>,
) {
    let mut case = Case::moved(120, healthy);
    for _ in 0..5 {
        mark(&mut case, Some(marked), None);
        case.write(manager, false, &image("1.0.0"));
        assert_eq!(writes_workload(&case.work(0)), is_accident);
        case.work(10);
    }
    assert_eq!(case.block("v1.1.0").is_none(), is_accident);
}

#[test]
fn two_accidents_before_a_repair_lose_no_version() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.publish("v1.2.0");
    case.work(2 * HOUR);
    case.annotate(AnnotationKey::Hold, "true");
    for version in ["1.0.0", "1.1.0"] {
        case.write("helm", false, &image(version));
        case.work(10);
    }
    case.work(HOUR);
    assert_eq!(case.live(), image("1.2.0"));
}

/// All other field managers.
#[rstest]
fn an_image_that_a_person_sets_stays(
    #[values(
        ("kubectl-edit", false),
        ("kubectl-set", false),
        ("kubectl-client-side-apply", true),
        ("kubectl", true),
        ("Lens", false),
        ("Helm", false),
        ("helm-deployer", true),
        ("belay-operator", false)
    )]
    manager: (&str, bool),
    #[values("1.0.0", OTHER, "3.0.0", "main")] version: &str,
    #[values(Some(60), Some(2 * HOUR))] healthy: Option<i64>,
) {
    let mut case = Case::moved(3 * HOUR, healthy);
    case.write(manager.0, manager.1, &image(version));
    case.publish("v4.0.0");
    let steps = case.work(2 * DAY);
    assert!(!writes_workload(&steps), "{steps:?}");
    assert_eq!(case.stalled().as_deref(), Some("ChangedByPerson"));
    let message = case.message("Stalled");
    let adopt = format!("belay.dev/adopt: {}={}", manager.0, image(version));
    assert!(message.contains(&adopt), "{message}");
    // Only a change to a lower version counts as a rejection of Belay's Release.
    let is_lower = ["1.0.0", OTHER].contains(&version);
    let expected = is_lower.then_some(BlockedReason::RolledBackByPerson);
    assert_eq!(blocked(&mut case, "v1.1.0"), expected);

    // After adoption, the next apply is forced against this manager only.
    let adopt = format!("{}={}", manager.0, image(version));
    case.annotate(AnnotationKey::Adopt, &adopt);
    let mut steps = case.work(100);
    if version == "main" {
        // The versions cannot be compared, which is reported with its own reason.
        assert_eq!((steps.len(), case.stalled().as_deref()), (0, Some("CannotCompare")));
        case.annotate(AnnotationKey::Range, ">=4.0.0");
        steps = case.work(100);
    }
    assert_eq!(applies(&steps), [(image("4.0.0"), false), (image("4.0.0"), true)]);
    assert_eq!(case.stalled(), None);
}

#[rstest]
#[case::another_value("kubectl-edit", "1.0.1")]
#[case::another_manager("kubectl-set", OTHER)]
fn permission_to_adopt_covers_only_that_manager_and_value(
    #[case] manager: &str,
    #[case] version: &str,
) {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.write("kubectl-edit", false, &image(OTHER));
    case.publish("v4.0.0");
    let adopt = format!("{manager}={}", image(version));
    case.annotate(AnnotationKey::Adopt, &adopt);
    assert!(!writes_workload(&case.work(DAY)));
    assert_eq!(case.stalled().as_deref(), Some("ChangedByPerson"));
}

#[test]
fn permission_to_adopt_is_used_once() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.write("kubectl-edit", false, &image(OTHER));
    let adopt = format!("kubectl-edit={}", image(OTHER));
    case.annotate(AnnotationKey::Adopt, &adopt);
    case.publish("v1.2.0");
    case.work(100);
    assert_eq!(case.live(), image("1.2.0"));
    case.write("kubectl-edit", false, &image("1.1.5"));
    case.publish("v1.3.0");
    assert!(!writes_workload(&case.work(DAY)));
    assert_eq!(case.stalled().as_deref(), Some("ChangedByPerson"));
}

#[test]
fn a_person_who_changes_one_of_two_containers_can_be_adopted_from() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.follow_two();
    case.publish("v1.2.0");
    let now = case.now;
    let second = &mut case.workload().containers[1];
    second.live.image = image(OTHER);
    second.owners = vec![held_by("kubectl-edit", false, now)];
    case.changed();
    assert!(!writes_workload(&case.work(HOUR)));
    let adopt = format!("kubectl-edit={}", image(OTHER));
    assert!(case.message("Stalled").contains(&adopt), "{}", case.message("Stalled"));
    case.annotate(AnnotationKey::Adopt, &adopt);
    assert_eq!(applies(&case.work(100)).last(), Some(&(image("1.2.0"), true)));
}

#[test]
fn an_undo_is_respected_and_the_target_keeps_following() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.undo("v1.0.0");
    let steps = case.work(DAY);
    assert!(!writes_workload(&steps), "{steps:?}");
    assert_eq!(case.stalled(), None);
    assert_eq!(blocked(&mut case, "v1.1.0"), Some(BlockedReason::RolledBackByPerson));
    let active = case.status().active.clone();
    assert_eq!(active, Some(name_of("v1.0.0")));
    assert_eq!(case.last("v1.0.0").initiator.as_deref(), Some("kubectl"));
    case.publish("v1.2.0");
    let steps = case.work(100);
    assert_eq!(applies(&steps), [(image("1.2.0"), false), (image("1.2.0"), true)]);
}

#[test]
fn an_undo_permits_force_only_against_its_own_manager() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.undo("v1.0.0");
    case.work(HOUR);
    let now = case.now;
    case.workload().annotation_owners.push(held_by("auditor", false, now));
    case.changed();
    case.publish("v1.2.0");
    let steps = case.work(HOUR);
    assert_eq!(applies(&steps), [(image("1.2.0"), false)]);
    assert_eq!(case.stalled().as_deref(), Some("FieldConflict"));
    assert!(case.message("Stalled").contains("auditor"));
}

#[rstest]
#[case::annotation_of_another("v1.1.0")]
#[case::no_annotation("")]
fn an_image_of_ours_without_its_annotation_is_no_undo(#[case] annotated: &str) {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.write("kubectl", false, &image("1.0.0"));
    if annotated.is_empty() {
        case.workload().annotations.remove("belay.dev/release");
    }
    case.publish("v1.2.0");
    assert!(!writes_workload(&case.work(DAY)));
    assert_eq!(case.stalled().as_deref(), Some("ChangedByPerson"));
}

#[test]
fn going_back_from_an_image_that_belay_did_not_write_is_no_undo() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    for tag in ["v1.0.0", "v1.1.0"] {
        let status = case.release_mut(tag).status.as_mut().unwrap();
        status.activations[0].initiator = Some("helm".to_owned());
    }
    case.write("kubectl-edit", false, &image("1.0.0"));
    case.workload().annotations.remove("belay.dev/release");
    case.publish("v1.2.0");
    assert!(!writes_workload(&case.work(DAY)));
    assert_eq!(case.stalled().as_deref(), Some("ChangedByPerson"));
}

#[test]
fn a_hotfix_that_helm_sets_is_not_replaced_while_github_is_down() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.request_rollback("back", "", InitiatorType::User);
    case.work(2 * HOUR);
    case.publish("v1.0.1");
    let down = Fact::Unknown { reason: "timeout".to_owned(), read: at(case.now) };
    let answer = std::mem::replace(&mut case.observed.source, down);
    case.write("helm", false, &image("1.0.1"));
    assert!(!writes_workload(&case.work(HOUR)));
    case.observed.source = answer;
    assert!(!writes_workload(&case.work(HOUR)));
}

#[test]
fn an_image_that_nobody_owns_counts_as_a_manual_change() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.workload().containers[0].owners.clear();
    case.workload().containers[0].live.image = image(OTHER);
    case.changed();
    assert!(!writes_workload(&case.work(HOUR)));
    assert_eq!(case.stalled().as_deref(), Some("ChangedByPerson"));
    assert!(case.message("Stalled").contains("unknown="));
}

#[rstest]
#[case::another_path("ghcr.io/evil/web:1.1.0")]
#[case::no_image("1.1.0+b")]
fn an_image_that_somebody_wrote_into_a_release_is_not_put_in_place(#[case] asked: &str) {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.write("helm", false, &image(OTHER));
    case.reconcile_until_idle();
    let images = &mut case.release_mut("v1.1.0").status.as_mut().unwrap().images;
    asked.clone_into(&mut images[0].asked);
    assert!(!writes_workload(&case.work(HOUR)));
    assert_eq!(case.stalled().as_deref(), Some("RepositoryDiffers"));
}

#[test]
fn lost_ownership_of_our_own_image_is_no_change() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.workload().containers[0].owners.clear();
    case.workload().annotation_owners.clear();
    case.changed();
    assert_eq!(case.work(DAY), []);
    assert_eq!((case.stalled(), case.reason("Ready").as_deref()), (None, Some("Ready")));
}

#[test]
fn a_conflict_with_an_unknown_manager_is_reported_and_not_forced() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.publish("v1.2.0");
    case.refusals = vec![RefusalCause::Conflict { managers: vec!["auditor".to_owned()] }];
    let steps = case.work(DAY);
    assert_eq!(applies(&steps), [(image("1.2.0"), false)]);
    assert_eq!(case.stalled().as_deref(), Some("FieldConflict"));
    let message = case.message("Stalled");
    assert!(message.contains("auditor"), "{message}");
}

#[rstest]
#[case::both_may(&["helm", "kubectl-client-side-apply"], true)]
#[case::one_may_not(&["helm", "kubectl-edit"], false)]
#[case::a_gitops_controller(&["helm", "argocd-controller"], false)]
#[case::nobody(&[], false)]
fn force_needs_permission_for_every_conflicting_manager(
    #[case] managers: &[&str],
    #[case] forced: bool,
    #[values(true, false)] share_the_image: bool,
) {
    // Belay's own annotation needs nobody's permission.
    let forced = forced || (!share_the_image && managers.contains(&"kubectl-edit"));
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    let now = case.now;
    let owners = managers.iter().filter(|manager| !manager.starts_with("argocd"));
    let owners: Vec<_> = owners.map(|manager| held_by(manager, false, now)).collect();
    if share_the_image {
        case.workload().containers[0].owners.extend(owners.clone());
    }
    case.workload().annotation_owners.extend(owners);
    case.reconcile_until_idle();
    case.publish("v1.2.0");
    let managers = managers.iter().map(|manager| (*manager).to_owned()).collect();
    case.refusals = vec![RefusalCause::Conflict { managers }];
    let steps = case.work(HOUR);
    assert_eq!(applies(&steps).iter().any(|(_, forced)| *forced), forced, "{steps:?}");
}

#[rstest]
#[case::kubectl_apply_server_side("kubectl", true, true)]
#[case::kubectl_rollout_undo("kubectl", false, false)]
#[case::pulumi("pulumi-resource-kubernetes", false, true)]
#[case::pulumi_on_windows("pulumi-resource-kubernetes.exe", false, true)]
fn a_tool_that_applied_the_running_image_does_not_stop_the_next_update(
    #[case] manager: &str,
    #[case] applies_it: bool,
    #[case] forced: bool,
) {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    let now = case.now;
    case.workload().containers[0].owners.push(held_by(manager, applies_it, now));
    case.reconcile_until_idle();
    case.publish("v1.2.0");
    case.refusals = vec![RefusalCause::Conflict { managers: vec![manager.to_owned()] }];
    let steps = case.work(HOUR);
    assert_eq!(applies(&steps).iter().any(|(_, forced)| *forced), forced, "{steps:?}");
}

#[test]
fn a_change_in_mid_rollout_ends_it_at_once_without_a_rollback() {
    let mut case = Case::moved(60, None);
    case.write("kubectl-edit", false, &image(OTHER));
    case.hang();
    let steps = case.work(2 * HOUR);
    assert!(case.rollbacks().is_empty(), "{steps:?}");
    let last = case.last("v1.1.0");
    assert_eq!(last.changed_by(), Some("kubectl-edit"));
    assert_eq!(case.verdict("v1.1.0"), Some(belay_api::release::Verdict::Superseded));
    assert_eq!(case.status().active, Some(name_of(OTHER)), "what runs is recorded");
}

#[test]
fn a_failed_release_is_blocked_even_if_its_image_changes_first() {
    let mut case = Case::moved(700, None);
    // The operator records the verdict and crashes. Meanwhile Helm writes its own image.
    case.annotate(AnnotationKey::OnFailure, "stop");
    case.wait(600);
    while case.verdict("v1.1.0").is_none() {
        case.reconcile();
    }
    assert_eq!(case.block("v1.1.0"), None);
    case.write("helm", false, &image(OTHER));
    assert!(!writes_workload(&case.work(2 * HOUR)));
    assert_eq!(blocked(&mut case, "v1.1.0"), Some(BlockedReason::RolloutFailed));
    assert_eq!(case.gate("v1.1.0"), Some(Gate::Blocked));
}

#[test]
fn an_image_that_admission_rewrote_is_followed() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    // Belay still owns the field and the annotation matches, so the image counts as Belay's.
    let stored = "mirror.local/acme/web:1.1.0".to_owned();
    case.workload().containers[0].live.image = stored.clone();
    case.changed();
    let steps = case.work(DAY);
    assert!(!writes_workload(&steps), "{steps:?}");
    let images = case.release_mut("v1.1.0").status.clone().unwrap().images;
    assert_eq!((images[0].asked.as_str(), &images[0].stored), (&*image("1.1.0"), &Some(stored)));
    assert_eq!(case.reason("ChangedByAdmission").as_deref(), Some("ChangedByAdmission"));
    // The next apply still uses the original host.
    case.publish("v1.2.0");
    assert_eq!(applies(&case.work(100)), [(image("1.2.0"), false)]);
}

/// An upgrade with `--accept-image` and `--atomic`, whose rollback would restore 1.0.0.
fn accept(case: &mut Case, version: &str) {
    mark(case, Some("1.0.0"), Some(&image(version)));
    case.write("helm", false, &image(version));
}

#[rstest]
#[case::higher("2.0.0", false)]
#[case::lower("1.0.0", true)]
#[case::lower_and_new_here(OTHER, true)]
fn an_accepted_version_stays_and_updates_go_on(#[case] version: &str, #[case] is_rollback: bool) {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    accept(&mut case, version);
    assert!(!writes_workload(&case.work(HOUR)));
    // A later upgrade makes the mark obsolete.
    case.write("helm", false, &image(version));
    assert!(!writes_workload(&case.work(DAY)));
    assert_eq!(case.block("v1.1.0").is_some(), is_rollback);
    assert_eq!(case.stalled(), None);
    case.publish("v2.0.1");
    case.work(HOUR);
    assert_eq!(case.live(), image("2.0.1"));
}

#[test]
fn a_blocked_version_can_be_accepted() {
    let mut case = Case::moved(120, Some(60));
    case.write("helm", false, &image("1.0.0"));
    case.work(HOUR);
    assert_eq!(blocked(&mut case, "v1.1.0"), Some(BlockedReason::RolledBackByHelm));
    accept(&mut case, "1.1.0");
    assert!(!writes_workload(&case.work(HOUR)));
    case.strip(AnnotationKey::HelmUpgrade);
    assert!(!writes_workload(&case.work(DAY)));
}

#[rstest]
fn the_rollback_of_an_accepting_upgrade_ends_on_the_version_before_it(
    #[values(0, 30)] seconds: i64,
) {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    accept(&mut case, "2.0.0");
    case.work(seconds);
    case.write("helm", false, &image("1.0.0"));
    case.work(1);
    assert_eq!(case.live(), image("1.1.0"));
    assert!(!writes_workload(&case.work(DAY)));
    assert!(case.status().blocked.is_empty());
}

#[rstest]
#[case::on_an_earlier_release("1.0.0", "helm", None, true)]
#[case::on_another_version(OTHER, "helm", None, false)]
#[case::another_image("tools", "helm", None, false)]
#[case::set_by_a_person("1.0.0", "kubectl-set", None, false)]
#[case::left_out_on_purpose("1.0.0", "helm", Some("app"), false)]
fn a_container_that_was_left_behind_joins_the_next_update(
    #[case] version: &str,
    #[case] manager: &str,
    #[case] listed: Option<&str>,
    #[case] joins: bool,
) {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    let mut init = case.workload().containers[0].clone();
    init.live.name = "init:copy".parse().unwrap();
    init.live.image = image(version);
    init.owners = vec![held_by(manager, false, case.now - DAY)];
    case.workload().containers.push(init);
    if let Some(listed) = listed {
        case.annotate(AnnotationKey::Container, listed);
    }
    assert!(!writes_workload(&case.work(DAY)));
    case.publish("v1.2.0");
    case.work(HOUR);
    let images: Vec<_> =
        case.workload().containers.iter().map(|state| state.live.image.clone()).collect();
    assert_eq!(images, [image("1.2.0"), image(if joins { "1.2.0" } else { version })]);
    assert_eq!(case.reason("Ready").as_deref(), Some("Ready"));
}

#[rstest]
fn an_accepted_repository_is_recorded_and_brought_up_to_date(
    #[values("ghcr.io/acme/store", "mirror.example/acme/web")] repository: &str,
    #[values("1.0.0", "1.1.0")] version: &str,
) {
    let mut case = Case::moved(120, Some(60));
    let moved = format!("{repository}:{version}");
    let latest = format!("{repository}:1.1.0");
    let answer = case.registry[&image("1.1.0")].clone();
    case.registry.insert(latest.clone(), answer);
    mark(&mut case, None, Some(&moved));
    case.write("helm", false, &moved);
    case.work(HOUR);
    assert_eq!(case.live(), latest);
    assert_eq!(case.reason("Ready").as_deref(), Some("Ready"));
    assert!(case.status().blocked.is_empty());
}

#[test]
fn an_apply_keeps_the_order_of_the_pod() {
    let mut case = Case::new();
    for name in ["timer", "worker"] {
        let mut container = case.workload().containers[0].clone();
        container.live.name = name.parse().unwrap();
        case.workload().containers.push(container);
    }
    case.annotate(AnnotationKey::Container, "worker,timer,app");
    case.publish("v1.1.0");
    let steps = case.work(HOUR);
    let Some(Step::Apply(intent)) = steps.iter().find(|step| matches!(step, Step::Apply(_))) else {
        panic!("{steps:?}")
    };
    let names: Vec<_> = intent.images.iter().map(|image| image.container.to_string()).collect();
    assert_eq!(names, ["app", "timer", "worker"]);
}

/// The target was installed with `kubectl apply` at 1.0.0, and Belay has just updated it twice.
fn from_a_file(manager: &str, applies: bool) -> Case {
    let mut case = Case::bare("1.0.0");
    case.workload().containers[0].owners = vec![held_by(manager, applies, case.now)];
    for tag in ["v1.0.0", "v1.1.0", "v1.2.0"] {
        case.publish(tag);
        case.work(200);
    }
    assert_eq!(case.live(), image("1.2.0"));
    case
}

#[rstest]
fn applying_an_unchanged_file_chooses_nothing(
    #[values(("kubectl-client-side-apply", false), ("kubectl", true))] writer: (&str, bool),
) {
    let (manager, applies) = writer;
    let mut case = from_a_file(manager, applies);
    for _ in 0..3 {
        case.write(manager, applies, &image("1.0.0"));
        case.work(2);
        assert_eq!((case.live(), case.status().blocked.len()), (image("1.2.0"), 0));
        case.work(200);
    }

    case.write(manager, applies, &image("1.0.0"));
    case.work(200);
    assert_eq!(case.stalled().as_deref(), Some("TugOfWar"));
}

#[rstest]
fn an_unchanged_file_is_recognised_after_old_releases_are_deleted(
    #[values(("kubectl-client-side-apply", false), ("kubectl", true))] writer: (&str, bool),
) {
    let (manager, applies) = writer;
    let mut case = from_a_file(manager, applies);
    case.limit_releases("3");
    for minor in 3..9 {
        case.publish(&format!("v1.{minor}.0"));
        case.work(HOUR);
    }
    assert!(case.releases().len() <= 4);

    case.write(manager, applies, &image("1.0.0"));
    case.work(200);

    assert_eq!((case.live(), case.status().blocked.len()), (image("1.8.0"), 0));
}

#[test]
fn lowering_the_image_in_a_file_is_a_rollback_and_not_by_helm() {
    let manager = "kubectl-client-side-apply";
    let mut case = from_a_file(manager, false);

    case.write(manager, false, &image("1.1.0"));
    case.work(HOUR);

    assert_eq!(case.live(), image("1.1.0"));
    assert_eq!(case.status().blocked[0].reason.known(), Some(BlockedReason::RolledBackByPerson));
}
