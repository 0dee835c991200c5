//! Explains why a tag cannot follow the running one, and whether it may be an update all the same.

use belay_api::{annotations::AnnotationKey, target::Gate};

use super::{
    gates::{Concern, GateRefusal, Gates, Ranked},
    running::Mismatch,
    shape::{Difference, Shape},
};
use crate::version::Rank;

impl Gates<'_> {
    pub(super) fn mismatch(&self, candidate: &Ranked<'_>) -> Option<GateRefusal> {
        let running = self.running_tag();
        let key = self.key(AnnotationKey::TagPattern);
        let (message, concern) = match candidate.mismatch? {
            Mismatch::Pattern => {
                (format!("the tag does not match {}", self.settings.tag_pattern), None)
            }
            Mismatch::NoVersion => {
                (format!("the tag has no version, unlike {running}, which runs"), None)
            }
            Mismatch::Product => {
                // The project may have started or stopped prefixing its tags.
                let has_prefix = |rank: &Rank| {
                    rank.version.as_ref().is_some_and(|version| !version.product().is_empty())
                };
                let may_be_newer = self.context.releases.latest.as_deref()
                    == Some(&candidate.release.tag)
                    && !(has_prefix(&candidate.rank) && has_prefix(&self.running.rank));
                let message = format!(
                    "the tag has a different prefix from {running}, which runs; set {key} to say \
                     which tags count"
                );
                (message, may_be_newer.then_some(Concern::MayBeNewer))
            }
            Mismatch::Shape(difference) => {
                (self.describe(candidate, difference), self.concern(candidate, difference))
            }
        };
        Some(GateRefusal::new(Gate::Pattern, message).with(concern))
    }

    fn describe(&self, candidate: &Ranked<'_>, difference: Difference) -> String {
        let running = self.running_tag();
        let key = self.key(AnnotationKey::TagPattern);
        let versions = candidate.rank.versions(&self.running.rank);
        if difference == Difference::Scheme {
            format!(
                "it is numbered differently from {running}, which runs: a date follows only a \
                 date; exclude it with {}, or to follow it: {}",
                self.key(AnnotationKey::Range),
                self.allow_command(candidate)
            )
        } else if versions.is_some_and(|(own, running)| own.may_be_build_of(running)) {
            format!(
                "the number in its suffix may name another variant than {running}, which runs; in \
                 {key}, end with {{build}} if it counts builds, or else spell the suffix out"
            )
        } else if self.running.shape.is_some() {
            format!(
                "it has a different form from {running}, which runs; to follow such tags, set the \
                 image yourself once"
            )
        } else {
            format!(
                "its suffix may name another variant than {running}, which runs; to follow such \
                 tags, set {key}"
            )
        }
    }

    /// Whether a tag of another shape may still be a newer version, so that the status should
    /// mention it.
    fn concern(&self, candidate: &Ranked<'_>, difference: Difference) -> Option<Concern> {
        let running = &self.running.rank;
        if self.prerelease(candidate).or_else(|| self.out_of_range(candidate)).is_some() {
            return None;
        }

        let Some((own, version)) = candidate.rank.versions(running) else {
            let is_release = !matches!(difference, Difference::Commit | Difference::Unrelated);
            return is_release.then_some(Concern::MayBeNewer);
        };

        let may_be_newer = match difference {
            _ if own <= version => return None,
            Difference::Commit | Difference::Unrelated => false,
            Difference::Scheme => candidate
                .rank
                .published
                .zip(running.published)
                .is_none_or(|(own, other)| own >= other),
            // A floating tag such as `1.6` is only another name for `1.6.3`. So compare only as
            // many numbers as the running tag has.
            Difference::Length => {
                own.leads(version, self.running.shape.as_ref().map_or(0, Shape::count))
            }
            Difference::Variant | Difference::VariantNumber => {
                !own.is_sibling_of(version) || own.may_be_build_of(version)
            }
        };
        Some(if may_be_newer { Concern::MayBeNewer } else { Concern::Similar })
    }
}
