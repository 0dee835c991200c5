//! `kubectl rollout undo` changes the pod template, and never Belay's settings.

use std::collections::BTreeMap;

use belay_api::target::Gate;
use belay_engine::{observed::Undo, plan::Step, workload::Revision};
use rstest::rstest;

use crate::{
    act::writes_workload,
    case::{Case, DAY, HOUR, at, image},
};

type Annotations = BTreeMap<String, String>;
/// Annotations without the prefix. An empty value removes one.
type Edits<'a> = &'a [(&'a str, &'a str)];

/// A Deployment, and the annotations of the ReplicaSet that an undo goes to.
struct Story {
    case: Case,
    replica_set: Annotations,
}

impl Story {
    /// Belay has recorded 1.0.0, whose ReplicaSet has seen these edits.
    fn after(edits: Edits<'_>) -> Self {
        let mut story = Self { case: Case::bare("1.0.0"), replica_set: Annotations::new() };
        story.case.settle(HOUR);
        story.copy_annotations();
        for edit in edits {
            story.edit(&[*edit]);
            story.copy_annotations();
        }
        story
    }

    /// Like `after`, and then Belay has updated to 1.1.0.
    fn updated_after(edits: Edits<'_>) -> Self {
        let mut story = Self::after(edits);
        story.case.publish("v1.1.0");
        story.case.settle(HOUR);
        assert!(story.case.live().starts_with(&image("1.1.0")));
        story
    }

    /// The Deployment controller never removes an annotation from a ReplicaSet.
    fn copy_annotations(&mut self) {
        self.replica_set.extend(self.case.workload().annotations.clone());
    }

    fn edit_unseen(&mut self, edits: Edits<'_>) {
        let change = |(name, value): &(&str, &str)| {
            (format!("belay.dev/{name}"), (!value.is_empty()).then(|| (*value).to_owned()))
        };
        self.case.annotate_workload(&edits.iter().map(change).collect());
    }

    fn edit(&mut self, edits: Edits<'_>) {
        self.edit_unseen(edits);
        self.case.settle(60);
    }

    fn undo(&mut self) {
        self.case.wait(1);
        let time = at(self.case.now);
        self.case.write("kubectl", false, &image("1.0.0"));
        let workload = self.case.workload();
        let before = std::mem::replace(&mut workload.annotations, self.replica_set.clone());
        let changed =
            self.replica_set.iter().filter(|(key, value)| before.get(*key) != Some(value));
        let written = changed.map(|(key, _)| key.replace("belay.dev/", "")).collect();
        workload.undo = Some(Box::new(Undo { time, written }));
        workload.annotation_owners.clear();
    }

    fn settings(&mut self) -> Annotations {
        let mut settings = self.case.workload().annotations.clone();
        settings.retain(|key, _| {
            !["belay.dev/held", "belay.dev/release", "belay.dev/followed"].contains(&key.as_str())
        });
        settings
    }
}

const SIGNED: &str = r#"{"hold":"true","by":"ida","time":"2026-03-01T00:00:00Z"}"#;

/// `earlier` edits come before the update that is undone, and `later` ones after it.
#[rstest]
#[case::nothing_edited(&[], &[], true)]
#[case::approval_added(&[], &[("approval", "major")], false)]
#[case::range_narrowed(&[("range", ">=1")], &[("range", "^1")], false)]
#[case::held(&[], &[("hold", "true"), ("held-by", SIGNED)], false)]
#[case::observed(&[], &[("mode", "observe")], false)]
#[case::misspelt_gate(&[], &[("aproval", "all")], false)]
#[case::invalid_value(&[], &[("bake", "5 min")], false)]
#[case::unknown_added(&[], &[("dry-run", "true")], false)]
#[case::unknown_removed(&[("dry-run", "true"), ("dry-run", "")], &[], true)]
#[case::misplaced_removed(&[("release-limit", "5"), ("release-limit", "")], &[], true)]
#[case::hooks_skipped(&[], &[("hooks", "skip")], true)]
#[case::hold_ended(&[("hold", "true"), ("held-by", SIGNED), ("hold", "")], &[], true)]
#[case::observing_ended(&[("mode", "observe"), ("mode", "")], &[], true)]
#[case::typo_corrected(&[("bake", "soon"), ("bake", "")], &[], true)]
#[case::approval_removed(&[("approval", "major")], &[("approval", "")], true)]
fn the_settings_from_before_an_undo_decide_the_next_update(
    #[case] earlier: Edits<'_>,
    #[case] later: Edits<'_>,
    #[case] deploys: bool,
) {
    let mut story = Story::updated_after(earlier);
    story.edit(later);
    let before = story.settings();

    story.undo();
    story.case.publish("v2.0.0");
    story.case.settle(HOUR);
    assert_eq!(story.settings(), before);
    assert!(story.case.live().starts_with(&image(if deploys { "2.0.0" } else { "1.0.0" })));
    assert_eq!(story.case.settle(DAY), []);
}

#[rstest]
#[case::its_own_copy_is_older(&[("bake", "20s")])]
#[case::it_has_no_copy(&[])]
fn an_undo_that_leaves_no_field_manager_removes_no_setting(#[case] earlier: Edits<'_>) {
    // The ReplicaSet is that of 1.1.0 before a `rollout restart`.
    let mut story = Story::updated_after(earlier);
    story.copy_annotations();
    story.edit(&[("approval", "all")]);

    story.case.workload().annotations.clone_from(&story.replica_set);
    story.case.publish("v1.2.0");
    assert!(!writes_workload(&story.case.settle(HOUR)));
    assert_eq!(story.case.gate("v1.2.0"), Some(Gate::Approval));
}

/// The file is an export, so each apply also writes the copy that it has, or removes it.
#[rstest]
#[case::the_copy_stays_in_the_file(true)]
#[case::the_copy_is_dropped_too(false)]
fn a_setting_that_an_apply_removes_stays_removed(
    #[case] keeps_copy: bool,
    #[values("approval", "hold")] dropped: &str,
) {
    let mut story = Story::updated_after(&[]);
    story.edit(&[("min-age", "1h"), ("approval", "all"), ("hold", "true")]);
    let exported = story.case.workload().annotations["belay.dev/held"].clone();
    story.case.workload().has_held_in_file = true;
    story.edit(&[("min-age", "")]);

    story.case.workload().has_held_in_file = keeps_copy;
    story.edit(&[(dropped, ""), ("held", if keeps_copy { &exported } else { "" })]);

    let mut left = vec!["approval", "hold", "repo"];
    left.retain(|name| *name != dropped);
    let names: Vec<_> = story.settings().keys().map(|key| key.replace("belay.dev/", "")).collect();
    assert_eq!(names, left);
    assert_eq!(story.case.settle(DAY), []);
}

#[test]
fn an_undo_puts_the_settings_of_an_exported_file_back() {
    let mut story = Story::updated_after(&[("bake", "20s")]);
    story.case.workload().has_held_in_file = true;
    story.edit(&[("approval", "all")]);
    let before = story.settings();

    story.undo();
    story.case.settle(HOUR);
    assert_eq!(story.settings(), before);
}

#[test]
fn an_undo_to_a_replica_set_from_before_belay_keeps_the_workload_followed() {
    let mut story = Story::updated_after(&[]);
    let before = story.settings();
    story.replica_set.clear();
    story.undo();
    story.case.settle(HOUR);
    assert_eq!(story.settings(), before);
    assert!(story.case.block("v1.1.0").is_some());
}

#[rstest]
#[case::for_good(false)]
#[case::until_a_person_returns_it(true)]
fn a_workload_that_has_left_stays_out(#[case] returns: bool) {
    let mut story = Story::updated_after(&[]);
    story.edit(&[("hold", "true")]);
    story.case.workload().annotations.clear();
    story.case.settle(60);

    story.undo();
    story.case.publish("v2.0.0");
    assert!(!writes_workload(&story.case.settle(HOUR)));
    assert_eq!(story.settings(), Annotations::new());

    if returns {
        story.edit(&[("repo", "acme/web")]);
        assert_eq!(story.case.live(), image("2.0.0"));
    }
}

#[test]
fn edits_after_an_undo_count_although_the_operator_was_down() {
    let mut story = Story::updated_after(&[("range", ">=1")]);
    story.edit(&[("range", "^1"), ("bake", "20s")]);
    story.undo();
    story.edit(&[("range", "~1.0"), ("hold", "true")]);

    let settings = story.settings();
    let values = ["range", "hold", "bake"].map(|name| &*settings[&format!("belay.dev/{name}")]);
    assert_eq!(values, ["~1.0", "true", "20s"]);
}

#[rstest]
#[case::narrowed(("range", "^1"))]
#[case::left(("repo", ""))]
fn an_undo_of_an_edit_that_the_operator_never_saw_holds_the_target(#[case] edit: (&str, &str)) {
    let mut story = Story::updated_after(&[("range", ">=1")]);
    story.edit_unseen(&[edit]);
    story.undo();
    story.case.publish("v2.0.0");
    assert!(!writes_workload(&story.case.settle(DAY)));
    let held = story.case.message("Held");
    assert!(held.contains(&format!("reverted an edit of belay.dev/{}", edit.0)), "{held}");

    story.edit(&[("hold", "")]);
    assert_eq!(story.case.live(), image("2.0.0"));
}

#[test]
fn a_replaced_workload_keeps_its_hold_and_takes_the_manifests_settings() {
    let mut story = Story::updated_after(&[]);
    story.edit(&[("hold", "true"), ("range", "^1")]);
    story.case.workload().annotations.retain(|key, _| key == "belay.dev/repo");
    story.case.settle(HOUR);
    assert_eq!(story.settings().keys().collect::<Vec<_>>(), ["belay.dev/hold", "belay.dev/repo"]);
}

#[rstest]
#[case::lost(false, true)]
#[case::ended(true, false)]
fn the_copy_of_a_hold_from_an_earlier_version_still_counts(
    #[case] is_on_workload: bool,
    #[case] is_held: bool,
) {
    let copy = r#"{"hold":"true","version":"41","workload":"uid-web"}"#;
    let mut case = Case::new();
    let annotations = case.release_mut("v1.0.0").metadata.annotations.get_or_insert_default();
    annotations.insert("belay.dev/held".to_owned(), copy.to_owned());
    if is_on_workload {
        case.workload().annotations.insert("belay.dev/held".to_owned(), copy.to_owned());
    }
    case.settle(HOUR);
    assert_eq!(case.reason("Held").is_some(), is_held);
}

#[test]
fn unchanged_settings_cost_no_write() {
    let mut case = Case::bare("1.0.0");
    let mut steps = case.settle(HOUR);
    case.publish("v1.1.0");
    steps.extend(case.settle(HOUR));
    steps.retain(|step| matches!(step, Step::Annotate { .. } | Step::AnnotateWorkload { .. }));
    assert_eq!(steps, []);
}

/// Somebody has restarted the pods, and kubectl has set the settings only afterwards.
#[rstest]
#[case::all_settings(&[], true)]
#[case::one_setting(&["belay.dev/repo"], true)]
#[case::a_person_removes_them(&[], false)]
fn the_undo_of_a_restart_removes_no_setting(#[case] kept: &[&str], #[case] is_undo: bool) {
    let mut story = Story { case: Case::bare("1.0.0"), replica_set: Annotations::new() };
    story.case.workload().revision = Some(Revision { number: 2, is_restarted: true });
    story.edit(&[("approval", "major")]);
    story.case.settle(HOUR);
    let before = story.settings();

    let workload = story.case.workload();
    workload.annotations.retain(|key, _| kept.contains(&key.as_str()));
    if is_undo {
        workload.revision = Some(Revision { number: 3, is_restarted: false });
    }
    story.case.settle(HOUR);
    assert_eq!(story.settings(), if is_undo { before } else { Annotations::new() });
}
