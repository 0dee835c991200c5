//! Keeps a workload's settings through writes that replace all of its annotations.
//!
//! `kubectl rollout undo` gives a Deployment the annotations of an old ReplicaSet. They lack every
//! later setting, and include those that were removed while that ReplicaSet was the current one.
//! The rule is that **settings change only when somebody edits them**: Belay saves them on a
//! Release, and puts them back after an undo. A recreation or `helm upgrade --force` brings the
//! settings that its author wants, so only a hold is put back then.
//!
//! `managedFields` show which settings an undo has written, but not who has removed one. So once
//! the settings change, Belay saves them on the workload too. A person who removes a setting leaves
//! that copy alone, while a write of all annotations removes it or brings back an older one. So
//! does `kubectl apply` of a file that was exported with its copy, but that is an edit.
//!
//! There are two limits. Belay cannot restore a setting that was added and undone while the
//! operator was down. And an undo that only removes fields from the pod template leaves no trace,
//! unless it undoes a restart. If it goes back to before Belay's annotations, it looks like their
//! removal.

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix, NamedValue as _, Release,
    annotations::{AnnotationKey, Mode},
};
use jiff::{SignedDuration, Timestamp};

use super::{Step, common::objects::annotate_release};
use crate::{
    annotations::{Hold, ParsedAnnotations, annotation, stops_updates},
    history::{activations, is_same},
    observed::{Undo, WorkloadFacts},
    settings::Settings,
    stored::{
        held::{HELD_BY, HOLD, REPO, SettingValues, SettingsCopy, is_saved},
        held_by::HoldRecord,
    },
    support::time,
};

/// No valid setting is longer, and a copy of a longer one might not fit on a Release.
const MAX_VALUE_LENGTH: usize = 4_096;

/// New values for some annotations, by their names without the prefix. `None` removes one.
type SettingChanges = BTreeMap<String, Option<String>>;

/// Whether Belay starts to follow a workload that gets the annotation of this name. `copies` has
/// nothing to do with this module's copies. It counts because its value `lost` makes Belay read the
/// settings, including `repo`, from the pod template.
fn starts_following(name: &str) -> bool {
    name == REPO || name == AnnotationKey::Copies.as_str()
}

fn is_held(settings: &SettingValues) -> bool {
    settings.get(HOLD).is_some_and(|hold| stops_updates(hold))
}

fn is_in_observe_mode(settings: &SettingValues) -> bool {
    let mode = settings.get(AnnotationKey::Mode.as_str());
    mode.is_some_and(|mode| mode == Mode::Observe.as_str())
}

/// The text of the copy that a Release carries, if it carries one.
fn copy_on<'r>(release: &'r Release, prefix: &AnnotationPrefix) -> Option<&'r str> {
    annotation(&release.metadata, prefix, AnnotationKey::Held).filter(|text| !text.is_empty())
}

fn write_copy_on(release: &Release, text: &str) -> Step {
    annotate_release(release, AnnotationKey::Held, text.to_owned())
}

/// Removes a Release's copy by writing an empty annotation.
fn remove_copy_from(release: &Release) -> Step {
    write_copy_on(release, "")
}

/// Where a copy is stored.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Placement {
    ReleaseOnly,
    WorkloadAndRelease,
}

/// A write that must come before anything else, because the annotations cannot be trusted.
pub(super) struct Correction {
    pub(super) step: Step,
    /// `None` if no setting changes.
    pub(super) message: Option<String>,
}

/// A workload's settings, and the copies that Belay has of them.
pub(super) struct SavedSettings<'a> {
    workload: &'a WorkloadFacts,
    releases: Vec<&'a Release>,
    operator: &'a Settings,
    prefix: &'a AnnotationPrefix,
    now: Timestamp,
    /// The settings that the workload has now.
    live: SettingValues,
    /// The newest copy, on the workload or on any Release.
    newest: Option<SettingsCopy>,
}

impl<'a> SavedSettings<'a> {
    /// `releases` are those of the workload's target.
    pub(super) fn new(
        workload: &'a WorkloadFacts,
        releases: Vec<&'a Release>,
        settings: &'a Settings,
        now: Timestamp,
    ) -> Self {
        let prefix = &settings.prefix;
        let mut live = SettingValues::new();
        for (key, value) in &workload.annotations {
            if let Some(name) = prefix.strip(key)
                && is_saved(prefix, name)
                && value.len() <= MAX_VALUE_LENGTH
            {
                live.insert(name.to_owned(), value.clone());
            }
        }

        let newest = SettingsCopy::newest(workload, releases.iter().copied(), prefix);
        Self { workload, releases, operator: settings, prefix, now, live, newest }
    }

    fn annotation(&self, key: AnnotationKey) -> Option<&'a str> {
        self.workload.annotation(self.prefix, key)
    }

    /// The newest copy, unless it is from a deleted workload.
    fn own_copy(&self) -> Option<&SettingsCopy> {
        self.newest.as_ref().filter(|saved| saved.uid == self.workload.uid)
    }

    /// An undo since the settings were saved.
    fn new_undo(&self) -> Option<&'a Undo> {
        let saved_undo = self.own_copy().and_then(|saved| saved.undo.as_ref());
        let saved_time = saved_undo.map(|undo| undo.time);
        self.workload.undo.as_deref().filter(|undo| Some(undo.time) > saved_time)
    }

    /// Whether there has been an undo since the settings were saved.
    ///
    /// The undo of a restart only removes a field from the pod template, and so leaves no entry in
    /// `managedFields`. It shows in that the very next template is no longer a restarted one, while
    /// `kubectl annotate` never changes the template. The revision rises a moment later.
    fn was_undone(&self) -> bool {
        // A forced upgrade removes that field too.
        let before_helm = self.own_copy().filter(|saved| self.workload.helm_wrote <= saved.time);
        let restarted = before_helm.and_then(|saved| saved.restarted_revision);
        let has_lost_restart =
            self.workload.revision.zip(restarted).is_some_and(|(now, saved)| {
                !now.is_restarted && now.number <= saved.saturating_add(1)
            });
        has_lost_restart || self.new_undo().is_some()
    }

    /// The settings that only the pod template has, and that the workload has never had. Belay
    /// reads none there, so an update might be one that they forbid. A setting that a person has
    /// removed from the workload stays on the pods until the next upgrade, and does not count.
    pub(super) fn never_copied(&self) -> Vec<(String, &'a str)> {
        // `belay` has copied all that the pod template had when it left one of these.
        let has_seen_belay = [AnnotationKey::Piped, AnnotationKey::HelmUpgrade]
            .into_iter()
            .any(|key| self.annotation(key).is_some());
        if has_seen_belay || self.workload.lacks_copied_settings {
            return Vec::new();
        }

        let has_had = |name: &String| {
            self.own_copy().is_some_and(|saved| {
                saved.settings.contains_key(name) || saved.removed.contains(name)
            })
        };
        let settings = self.workload.pod_only_settings.iter().filter(|(name, _)| !has_had(name));
        settings.map(|(name, value)| (self.key(name), value.as_str())).collect()
    }

    /// Whether the workload should have this copy, but has another one or none.
    fn has_lost_copy(&self, saved: &SettingsCopy) -> bool {
        !saved.only_on_release && self.annotation(AnnotationKey::Held) != Some(&saved.text)
    }

    /// Whether it was `kubectl apply` that has replaced the workload's copy with that of an
    /// exported file, or has removed it together with that one.
    fn is_copy_lost_to_apply(&self, saved: &SettingsCopy) -> bool {
        if saved.uid != self.workload.uid || self.new_undo().is_some() {
            return false;
        }

        let is_in_file = self.workload.has_held_in_file;
        match self.annotation(AnnotationKey::Held) {
            Some(_) => is_in_file,
            None => saved.in_file && !is_in_file,
        }
    }

    /// The correction for a workload that has settings, but no ReleaseTarget.
    ///
    /// If the workload had left Belay, an undo must not bring it back. If a person brings it back,
    /// it starts without its earlier settings.
    pub(super) fn before_following(&self) -> Option<Correction> {
        if let Some(undo) = self.new_undo()
            && self.was_followed()
            && undo.written.iter().any(|name| starts_following(name))
        {
            let changes = undo.written.iter().map(|name| (name.clone(), None)).collect();
            let message = "the workload had left Belay; removed the annotations that `rollout \
                           undo` brought back";
            return Some(Correction {
                step: self.annotate(changes),
                message: Some(message.into()),
            });
        }

        // The workload is new or was created again, and in the second case its hold must return.
        if self.own_copy().is_none() {
            return self.restore();
        }

        // A person has brought the workload back, so its earlier settings are forgotten.
        let holder =
            self.releases.iter().find(|release| copy_on(release, self.prefix).is_some())?;
        Some(Correction { step: remove_copy_from(holder), message: None })
    }

    /// Whether any Release has run on this workload.
    fn was_followed(&self) -> bool {
        self.releases
            .iter()
            .flat_map(|release| activations(release))
            .filter_map(|run| run.workload.as_ref())
            .any(|workload| workload.uid == self.workload.uid)
    }

    /// The correction for a workload that has lost `repo`, or names another target.
    ///
    /// An undo to a ReplicaSet from before Belay leaves none of Belay's annotations. So if some are
    /// left, a person has removed `repo` on purpose. `piped` may be older than `repo`.
    pub(super) fn before_unfollowing(&self) -> Option<Step> {
        let mut names = self.workload.annotations.keys().filter_map(|key| self.prefix.strip(key));
        if !self.live.contains_key(REPO) && names.any(|name| name != AnnotationKey::Piped.as_str())
        {
            return None;
        }

        if !self.was_undone() || !self.own_copy()?.has_all_settings() {
            return None;
        }
        self.restore().map(|correction| correction.step)
    }

    /// Puts back what a write of all annotations has changed.
    pub(super) fn restore(&self) -> Option<Correction> {
        let saved = self.newest.as_ref()?;
        let mut changes = self.differences(saved);
        let mut message = None;
        if !changes.is_empty() {
            let names = changes.keys().filter(|name| *name != HELD_BY);
            message = Some(format!(
                "the workload's annotations were replaced, as by `rollout undo`; put {} back as \
                 before",
                self.list_keys(names)
            ));
        }

        let mut settings = self.live.clone();
        apply_changes(&mut settings, &changes);
        if let Some(hold) = self.hold_for_unknown_values(&settings) {
            message.clone_from(&hold.reason);
            changes.insert(HOLD.to_owned(), Some(hold.hold.clone()));
            changes.insert(HELD_BY.to_owned(), Some(hold.to_annotation()));
            apply_changes(&mut settings, &changes);
        }

        // Without a new copy, a setting that a person removes next would be put back too. In the
        // mode `observe`, Belay writes to the workload only to correct settings, so it adds none.
        let needs_copy =
            !changes.is_empty() || self.own_copy().is_some_and(|copy| self.has_lost_copy(copy));
        if needs_copy && !is_in_observe_mode(&settings) {
            let copy = self.new_copy(settings, Placement::WorkloadAndRelease);
            if self.annotation(AnnotationKey::Held) != Some(&copy) {
                changes.insert(AnnotationKey::Held.as_str().to_owned(), Some(copy));
            }
        }

        if changes.is_empty() {
            return None;
        }
        Some(Correction { step: self.annotate(changes), message })
    }

    /// The settings that differ from the copy, although nobody has edited them.
    fn differences(&self, saved: &SettingsCopy) -> SettingChanges {
        let mut changes = SettingChanges::new();
        let is_same_workload = saved.uid == self.workload.uid;

        // First, the settings that an undo has added or changed.
        if is_same_workload && let Some(undo) = &self.workload.undo {
            for name in &undo.written {
                // If a copy has only the hold, a setting that it lacks may well have existed.
                let is_known = saved.has_all_settings() || name == HOLD || name == HELD_BY;
                let before = saved.settings.get(name);
                if is_known && self.live.get(name).is_some_and(|live| Some(live) != before) {
                    changes.insert(name.clone(), before.cloned());
                }
            }
        }

        // Then the settings that were removed, if all annotations were replaced. Without a copy on
        // the workload, only a new uid or an undo shows that.
        let was_replaced = if saved.only_on_release {
            !is_same_workload || self.was_undone()
        } else {
            self.has_lost_copy(saved) && !self.is_copy_lost_to_apply(saved)
        };
        if !was_replaced {
            return changes;
        }

        // An undo that only removes fields leaves no entry in `managedFields`. It can still be told
        // from a new manifest, because it brings Belay's own annotations back from the ReplicaSet.
        let belay_keys = [AnnotationKey::Held, AnnotationKey::Release];
        let has_belay_keys = belay_keys.into_iter().any(|key| self.annotation(key).is_some());
        let was_undone = is_same_workload && (self.was_undone() || has_belay_keys);
        for (name, value) in &saved.settings {
            // A recreation or a forced upgrade brings its own settings, so only a hold is put back.
            let is_wanted = was_undone || (name == HOLD && is_held(&saved.settings));
            if is_wanted && name != HELD_BY && !self.live.contains_key(name) {
                changes.insert(name.clone(), Some(value.clone()));
            }
        }
        if changes.contains_key(HOLD) {
            changes.insert(HELD_BY.to_owned(), saved.settings.get(HELD_BY).cloned());
        }
        changes
    }

    /// The hold to set if an undo has reverted an edit that Belay never saw.
    ///
    /// An undo owns only the settings that it has changed. If such a setting now equals the copy,
    /// somebody must have edited it while the operator was down. That edit may have forbidden the
    /// next update, so a person must decide.
    fn hold_for_unknown_values(&self, settings: &SettingValues) -> Option<HoldRecord> {
        let saved = self.own_copy()?;
        let undo = self.new_undo()?;

        // `written` still lists what earlier undos wrote. Those settings may equal the copy without
        // any edit, so they do not count.
        let written_before = saved.undo.as_ref().map(|undo| undo.written.as_slice());
        let unknown: Vec<&String> = undo
            .written
            .iter()
            .filter(|name| {
                *name != HELD_BY
                    && !written_before.unwrap_or_default().contains(name)
                    && self.live.contains_key(*name)
                    && self.live.get(*name) == saved.settings.get(*name)
            })
            .collect();

        let is_held_by_person = is_held(settings) && !unknown.iter().any(|name| *name == HOLD);
        if unknown.is_empty() || is_held_by_person {
            return None;
        }

        let reason = format!(
            "`rollout undo` reverted an edit of {} that the operator had not seen; check the \
             settings, then resume",
            self.list_keys(unknown.into_iter())
        );
        Some(HoldRecord {
            hold: Hold::Running.as_str().to_owned(),
            by: "Belay".to_owned(),
            time: self.now,
            reason: Some(reason),
            request: None,
        })
    }

    /// The copy to put on a new Release, if there is none yet. That saves a write of its own.
    pub(super) fn first_copy(&self) -> Option<String> {
        // A hold is saved on the workload too, which `save` does.
        let is_needed = self.newest.is_none() && !is_held(&self.live);
        is_needed.then(|| self.new_copy(self.live.clone(), Placement::ReleaseOnly))
    }

    /// The next write that prepares for an undo. A new copy goes on `release`.
    pub(super) fn save(&self, release: Option<&Release>) -> Option<Step> {
        self.update_copies(release).or_else(|| self.share_selector())
    }

    /// An undo can remove all of Belay's annotations. The chart's admission policy then lets the
    /// operator put them back only if it has an entry in `managedFields`, which it otherwise gets
    /// with its first update. A selector cannot change, so sharing it is in nobody's way.
    fn share_selector(&self) -> Option<Step> {
        Some(Step::ShareSelector {
            selector: self.workload.selector_to_share.as_deref()?.clone(),
            name: self.workload.name.clone(),
            precondition: self.workload.precondition(),
        })
    }

    /// The next write that brings the copies up to date.
    fn update_copies(&self, release: Option<&Release>) -> Option<Step> {
        let is_held = is_held(&self.live);
        let may_annotate = !is_in_observe_mode(&self.live);
        // If `held-by` outlived its hold, it would name the wrong person for the next one.
        if may_annotate && !is_held && self.live.contains_key(HELD_BY) {
            return Some(self.annotate([(HELD_BY.to_owned(), None)].into()));
        }

        // The workload gets a copy once it is held or a setting has changed, and then keeps one.
        let saved = self.own_copy();
        let has_ever_changed =
            saved.is_some_and(|saved| !saved.only_on_release || saved.settings != self.live);
        let needs_copy_on_workload = may_annotate && (is_held || has_ever_changed);
        let only_on_release = !needs_copy_on_workload;

        if let Some(saved) = saved
            && saved.settings == self.live
            && saved.only_on_release == only_on_release
            && saved.in_file == self.workload.has_held_in_file
            && !self.was_undone()
        {
            return self.keep_on_one_release(&saved.text, release?);
        }

        if only_on_release {
            let copy = self.new_copy(self.live.clone(), Placement::ReleaseOnly);
            return Some(write_copy_on(release?, &copy));
        }
        let copy = self.new_copy(self.live.clone(), Placement::WorkloadAndRelease);
        let name = AnnotationKey::Held.as_str().to_owned();
        Some(self.annotate([(name, Some(copy))].into()))
    }

    /// The next write that leaves the copy `text` on exactly one Release.
    ///
    /// A copy stays on its Release until that is deleted, so that an update costs no write. Only
    /// the copy of a hold moves to `active`, which is never deleted.
    fn keep_on_one_release(&self, text: &str, active: &Release) -> Option<Step> {
        let has_copy = |release: &Release| copy_on(release, self.prefix) == Some(text);
        let holder = if is_held(&self.live) {
            has_copy(active).then_some(active)
        } else {
            self.releases.iter().copied().find(|release| has_copy(release))
        };
        let Some(holder) = holder else { return Some(write_copy_on(active, text)) };

        let outdated = self
            .releases
            .iter()
            .find(|release| !is_same(release, holder) && copy_on(release, self.prefix).is_some())?;
        Some(remove_copy_from(outdated))
    }

    /// Serializes a copy that is newer than every existing one, even within the same second.
    fn new_copy(&self, settings: SettingValues, placement: Placement) -> String {
        let previous = self.newest.as_ref().and_then(|saved| saved.time);
        let earliest = previous.map(|time| time::after_signed(time, SignedDuration::from_secs(1)));
        let is_valid = matches!(
            self.workload.parse_settings(&settings, self.operator),
            ParsedAnnotations::Followed { .. }
        );
        let earlier = self.own_copy();
        let last_valid = if !is_valid && let Some(earlier) = earlier {
            Some(earlier.last_valid.as_ref().unwrap_or(&earlier.settings).clone())
        } else {
            None
        };
        // Only the settings that the pod template still has need to be remembered.
        let had = earlier.iter().flat_map(|saved| saved.settings.keys().chain(&saved.removed));
        let removed = had.filter(|name| self.workload.pod_only_settings.contains_key(*name));
        let restarted = self.workload.revision.filter(|revision| revision.is_restarted);

        let saved = SettingsCopy {
            last_valid,
            removed: removed.filter(|name| !settings.contains_key(*name)).cloned().collect(),
            restarted_revision: restarted.map(|revision| revision.number),
            settings,
            uid: self.workload.uid.clone(),
            time: earliest.max(Some(self.now)),
            undo: self.workload.undo.as_deref().cloned(),
            only_on_release: placement == Placement::ReleaseOnly,
            in_file: self.workload.has_held_in_file,
            text: String::new(),
        };
        saved.to_annotation()
    }

    fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.prefix)
    }

    fn list_keys<'n>(&self, names: impl Iterator<Item = &'n String>) -> String {
        names.map(|name| self.key(name)).collect::<Vec<_>>().join(", ")
    }

    fn annotate(&self, changes: SettingChanges) -> Step {
        let annotations = changes.into_iter().map(|(name, value)| (self.key(&name), value));
        Step::annotate_keys(self.workload, annotations.collect())
    }
}

fn apply_changes(settings: &mut SettingValues, changes: &SettingChanges) {
    for (name, value) in changes {
        match value {
            Some(value) => settings.insert(name.clone(), value.clone()),
            None => settings.remove(name),
        };
    }
}
