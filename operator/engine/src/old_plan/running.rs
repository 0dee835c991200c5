//! What the running image says about the next one.

use belay_api::{
    NamedValue as _,
    conditions::{ConditionStatus, carry_transition_times, find},
    gates::SelectionNote,
    limits,
    target::TargetStatus,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::{
    fields::{image_for, tag},
    planner::Planner,
};
use crate::{
    image::ImageRef,
    observed::Forge,
    selection::{GithubReleases, Running, RunningVersion, TagForm},
    version::TagTemplate,
};

/// The type of a revision that was recorded from an image, because no release fitted it.
const FROM_IMAGE: &str = "container_image";

impl<'a> Planner<'a> {
    /// The running image as it was asked for: admission or a Rollback by digest may have changed it.
    pub(super) fn asked_image(&self) -> Option<ImageRef> {
        let recorded = self.active.zip(self.wants.containers.first());
        let recorded = recorded.and_then(|(active, container)| image_for(active, container));
        recorded.map_or(self.live_image(), |image| &image.asked).parse().ok()
    }

    pub(super) fn running<'i>(&self, image: Option<&'i ImageRef>) -> Running<'i>
    where
        'a: 'i,
    {
        let release = self.active.filter(|active| {
            active.config().revisions.iter().all(|one| one.type_.as_deref() != Some(FROM_IMAGE))
        });
        Running { release_tag: release.map(tag), image_tag: image.and_then(ImageRef::tag) }
    }

    pub(super) fn tag_form(&self) -> TagForm {
        let none = GithubReleases::default();
        let releases = match self.forge() {
            Some(Forge::Found { releases, .. }) => releases,
            _ => &none,
        };
        RunningVersion::of(self.running(self.asked_image().as_ref()), releases, self.wants).form
    }

    /// The image tag that a release tag would get.
    pub(super) fn image_tag(&self, form: &TagForm, tag: &str) -> Option<String> {
        let commit = self.github_release(tag).and_then(|one| one.commit.as_deref());
        form.image_tag(tag, commit, &self.wants.tag_pattern)
    }

    pub(super) fn pins_digest(&self) -> bool {
        let is_pinned = || self.asked_image().is_some_and(|image| image.digest().is_some());
        self.wants.digest.unwrap_or_else(is_pinned)
    }

    /// The derived form, unless it is the plain `{version}`.
    fn derived_form(&self) -> Option<String> {
        let form = self.tag_form();
        let template = form.template()?;
        let is_derived = self.wants.tag_template.is_none() && *template != TagTemplate::default();
        if self.wants.digest.is_none() && self.pins_digest() {
            return Some(format!("{template}, pinned by digest"));
        }
        is_derived.then(|| template.to_string())
    }

    pub(super) fn selection_notes(&self, old: Option<&TargetStatus>) -> Vec<Condition> {
        let old = old.map(|old| old.conditions.as_slice()).unwrap_or_default();
        let is_known = matches!(self.forge(), Some(Forge::Found { .. }));
        let note = |note: SelectionNote, message: Option<String>| {
            if !is_known {
                return find(old, note.as_str()).cloned();
            }
            Some(Condition {
                type_: note.to_string(),
                status: ConditionStatus::True.to_string(),
                reason: note.to_string(),
                message: limits::clip(&message?, limits::CONDITION_MESSAGE),
                observed_generation: None,
                last_transition_time: Time(self.now),
            })
        };
        let derived = note(SelectionNote::TagFormDerived, self.derived_form());
        let unclear = note(SelectionNote::NextReleaseUnclear, self.draft.unclear.clone());
        let mut notes: Vec<_> = derived.into_iter().chain(unclear).collect();
        carry_transition_times(&mut notes, old);
        notes
    }
}
