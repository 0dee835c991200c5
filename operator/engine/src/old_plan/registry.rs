//! What the registry says about a candidate's image.

use std::{collections::BTreeMap, ops::ControlFlow};

use belay_api::{
    annotations::{ImageCheck, TargetAnnotation},
    conditions::find,
    gates::{Gate, WaitReason},
    reasons::{Note, StalledReason},
};
use jiff::{SignedDuration, Timestamp};

use super::{Look, fields::images, planner::Planner, rollback::image_of};
use crate::{
    image::ImageRef,
    neighbours::is_healthy,
    observed::{Fact, ImageAnswer},
    selection::{Candidate, Missing},
    time,
    version::{TagTemplate, Version},
};

const MAX_IMAGE_WAIT: SignedDuration = SignedDuration::from_mins(5);

/// What the check of an image came to.
pub(super) enum Checked {
    /// It is there, with this digest if the registry gave one.
    There(Option<String>),
    /// It is not, or nobody knows; the candidate has its gate.
    NotNow,
}

impl Planner<'_> {
    /// Since when the images of candidates are waited for, by our own status.
    pub(super) fn missing(&self) -> BTreeMap<String, Missing> {
        let candidates = self.record.map(|record| record.status.candidates.as_slice());
        let repository = self.repository().ok();
        let is_there = |tag: &str| {
            let image = self
                .image_tag(&self.tag_form(), tag)
                .zip(repository.as_ref())
                .map(|(image_tag, repository)| repository.with_tag(&image_tag));
            let answer = image.and_then(|image| self.observed.images.get(&image)?.value());
            matches!(answer, Some(ImageAnswer::Present { .. }))
        };
        candidates
            .unwrap_or_default()
            .iter()
            .filter(|one| {
                one.gate.as_ref().and_then(belay_api::Open::known) == Some(Gate::WaitingForImage)
                    && !is_there(&one.tag)
            })
            .filter_map(|one| {
                let since = one.since.as_ref()?.0;
                Some((one.tag.clone(), Missing { since }))
            })
            .collect()
    }

    /// Since when the registry keeps a candidate back, by our own status.
    fn gated_since(&self, tag: &str) -> Option<Timestamp> {
        let candidates = &self.record?.status.candidates;
        let candidate = candidates.iter().find(|one| one.tag == tag)?;
        let gate = candidate.gate.as_ref().and_then(belay_api::Open::known)?;
        let is_registrys = matches!(
            gate,
            Gate::WaitingForImage
                | Gate::RegistryUnavailable
                | Gate::RegistryDenied
                | Gate::PlatformMissing
        );
        Some(candidate.since.as_ref().filter(|_| is_registrys)?.0)
    }

    /// The registry's answer about an image; asks for it if it is not there or too old.
    pub(super) fn answer(
        &mut self,
        image: &str,
        since: Option<Timestamp>,
    ) -> Option<Fact<ImageAnswer>> {
        let Some(answer) = self.observed.images.get(image) else {
            self.draft.look.push(Look::Image(image.to_owned()));
            return None;
        };
        let again = match answer.value() {
            Some(ImageAnswer::Present { .. }) => {
                time::after(answer.read(), self.settings.windows.image_answer)
            }
            Some(ImageAnswer::Throttled { until }) => *until,
            _ => {
                // Grows with the time already waited.
                let first = time::signed(self.settings.windows.image);
                let waited =
                    since.map_or(MAX_IMAGE_WAIT, |since| time::between(since, answer.read()));
                time::plus(answer.read(), waited.clamp(first, MAX_IMAGE_WAIT.max(first)))
            }
        };
        if self.now >= again {
            self.draft.look.push(Look::Image(image.to_owned()));
            if matches!(answer.value(), Some(ImageAnswer::Present { .. })) {
                return None;
            }
        } else if !matches!(answer.value(), Some(ImageAnswer::Present { .. })) {
            self.draft.wake(again);
        }
        Some(answer.clone())
    }

    /// The image that runs, under the name that Belay asked for.
    fn running_image(&self) -> String {
        self.active.and_then(image_of).unwrap_or_else(|| self.live_image().to_owned())
    }

    /// The platforms that a candidate lacks and the running image does not.
    fn lost_platforms(&mut self, missing: &[String]) -> ControlFlow<(), Vec<String>> {
        let mut lost = missing.to_vec();
        if !lost.is_empty() {
            let Some(running) = self.answer(&self.running_image(), None) else {
                self.draft.is_undecided = true;
                return ControlFlow::Break(());
            };
            if let Some(ImageAnswer::Present { missing_platforms, .. }) = running.value() {
                lost.retain(|platform| !missing_platforms.contains(platform));
            }
        }
        ControlFlow::Continue(lost)
    }

    /// Names the template that may find a missing image.
    fn template_hint(&self, candidate: &Candidate) -> String {
        let key = self.settings.prefix.key(TargetAnnotation::TagTemplate);
        if candidate.tag.contains('+') && candidate.image_tag.contains('_') {
            return format!(
                "; if the image's tag has '-' for '+' or ends before it, set {key} to {{dashed}} or \
                 {{release}}"
            );
        }
        if self.wants.tag_template.is_some() {
            return String::new();
        }
        let has_suffix = candidate.rank.version.as_ref().is_some_and(Version::has_suffix);
        match self.tag_form().template() {
            Some(template) if *template != TagTemplate::default() || has_suffix => {
                format!("; if its tag is not {template}, set {key}")
            }
            _ if self
                .asked_image()
                .as_ref()
                .and_then(ImageRef::tag)
                .and_then(Version::parse)
                .is_none() =>
            {
                format!("; if the image's tag begins with 'v', set {key} to v{{version}}")
            }
            _ => String::new(),
        }
    }

    /// Notes if the tag that runs names another image than when Belay rolled it out.
    pub(super) fn check_running_tag(&mut self) {
        let Some(interval) = self.settings.windows.running_tag else { return };
        let Some(image) =
            self.active.filter(|one| is_healthy(one)).and_then(|one| images(one).first())
        else {
            return;
        };
        let is_checked =
            self.wants.image_check == ImageCheck::Required && !image.asked.contains('@');
        let Some(before) = image.digest.as_ref().filter(|_| is_checked) else { return };
        let answer = self.observed.running_tag.as_ref().filter(|(of, _)| *of == image.asked);
        match answer.map(|(_, answer)| time::after(answer.read(), interval)) {
            Some(due) if self.now < due => self.draft.wake(due),
            _ => self.draft.look.push(Look::RunningTag(image.asked.clone())),
        }
        let named = format!("{} named {before} before", image.asked);
        let message = match answer.and_then(|(_, answer)| answer.value()) {
            Some(ImageAnswer::Present { digest: Some(now), .. }) => {
                (now != before).then(|| format!("{named}, and names {now} now"))
            }
            // While the registry does not tell, the last note stays.
            _ => self
                .record
                .and_then(|record| {
                    Some(find(&record.status.conditions, "TagMoved")?.message.clone())
                })
                .filter(|old| old.starts_with(&named)),
        };
        if let Some(message) = message {
            self.draft.note(Note::TagMoved, message);
        }
    }

    /// The digest, if the registry has the image; else the gate is set.
    pub(super) fn check_image(
        &mut self,
        index: usize,
        candidate: &Candidate,
        image: &str,
    ) -> ControlFlow<(), Checked> {
        use ControlFlow::{Break, Continue};
        let since = self.gated_since(&candidate.tag).unwrap_or(self.now);
        let Some(answer) = self.answer(image, Some(since)) else {
            // Nothing else can be decided before the registry was asked.
            self.draft.is_undecided = true;
            return Break(());
        };
        let (gate, message) = match answer.get() {
            Ok(ImageAnswer::Present { digest, missing_platforms }) => {
                let missing_platforms = self.lost_platforms(missing_platforms)?;
                if missing_platforms.is_empty() {
                    return Continue(Checked::There(digest.clone()));
                }
                self.draft.wake(time::after(answer.read(), self.settings.windows.image_answer));
                let message = format!("{image} lacks {}", missing_platforms.join(", "));
                (Gate::PlatformMissing, message)
            }
            Ok(ImageAnswer::Missing) => {
                self.draft.waiting = Some((WaitReason::ImageBackoff, None));
                (
                    Gate::WaitingForImage,
                    format!("the registry does not have {image}{}", self.template_hint(candidate)),
                )
            }
            Ok(ImageAnswer::Denied { secret: Some(secret) }) => {
                (Gate::RegistryDenied, format!("{image} is denied with the pull secret {secret}"))
            }
            Ok(ImageAnswer::Denied { secret: None }) => {
                (Gate::RegistryDenied, format!("{image} is denied without a pull secret"))
            }
            Ok(ImageAnswer::NotAllowed) => {
                let message = format!("{image} is not permitted, or does not exist");
                self.draft.stalled.get_or_insert((StalledReason::NotAllowed, message.clone()));
                (Gate::RegistryDenied, message)
            }
            Ok(ImageAnswer::Throttled { until }) => {
                self.draft.wait(WaitReason::RegistryThrottled, *until);
                (Gate::RegistryUnavailable, "the registry is rate-limiting requests".to_owned())
            }
            Err(why) => (Gate::RegistryUnavailable, why.to_owned()),
        };
        let _ = self.gate(index, gate, message);
        Continue(Checked::NotNow)
    }
}
