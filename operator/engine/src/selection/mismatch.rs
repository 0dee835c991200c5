//! Explains why a tag cannot follow the running one, and whether it may be an update all the same.
//!
//! A tag's *product* is the name before its version, as `cli` in `cli-v3.0.0`. Its *shape* is the
//! part that stays the same from one version to the next, as `-alpine` does in `1.6.0-alpine`.

use belay_api::{annotations::AnnotationKey, target::Gate};

use super::{
    gates::{Concern, GateRefusal, Gates, Ranked},
    running::Mismatch,
    shape::{Difference, Shape},
};
use crate::version::{Rank, Version, is_plain};

impl Gates<'_> {
    pub(super) fn check_mismatch(&self, candidate: &Ranked<'_>) -> Option<GateRefusal> {
        let refusal = match candidate.mismatch? {
            Mismatch::Pattern => {
                let message = format!("the tag does not match {}", self.settings.tag_pattern);
                GateRefusal::new(Gate::Pattern, message)
            }
            Mismatch::NoVersion => {
                let running = self.running_tag();
                let message = format!("the tag has no version, unlike {running}, which runs");
                GateRefusal::new(Gate::Pattern, message)
            }
            Mismatch::Product => self.refuse_other_product(candidate),
            Mismatch::Shape(Difference::Length) if self.is_patch_of_short_tag(candidate) => {
                let tag = self.running_tag();
                let message = format!(
                    "the patches of {tag} arrive only if Belay follows it as a mutable tag, \
                     instead of newer versions; for that, {}",
                    self.how_to_follow(&tag)
                );
                GateRefusal::new(Gate::Pattern, message).with_concern(Concern::Similar)
            }
            Mismatch::Shape(difference) => {
                let message = self.describe_difference(candidate, difference);
                let concern = self.concern(candidate, difference);
                GateRefusal { gate: Gate::Pattern, message, concern }
            }
        };
        Some(refusal)
    }

    /// Whether the annotations rule the candidate out, whatever its shape.
    pub(super) fn is_excluded(&self, candidate: &Ranked<'_>) -> bool {
        self.check_prerelease(candidate).is_some() || self.check_range(candidate).is_some()
    }

    /// Whether the candidate is one such as `7.4.2`, while `7.4` runs.
    fn is_patch_of_short_tag(&self, candidate: &Ranked<'_>) -> bool {
        let versions = candidate.rank.comparable_versions(&self.running.rank);
        self.context.chosen.is_none()
            && self.running.shape.as_ref().is_some_and(|shape| shape.number_count() == 2)
            && versions.is_some_and(|(version, running)| version.is_same_minor_as(running))
    }

    fn refuse_other_product(&self, candidate: &Ranked<'_>) -> GateRefusal {
        let message = format!(
            "the tag has a different prefix from {}, which runs; set {} to say which tags count",
            self.running_tag(),
            self.key(AnnotationKey::TagPattern)
        );
        let refusal = GateRefusal::new(Gate::Pattern, message);

        // The project may have started or stopped prefixing its tags. If both tags have a prefix,
        // they name different products.
        let is_latest = self.context.releases.latest.as_deref() == Some(&candidate.release.tag);
        let both_have_prefixes = has_prefix(&candidate.rank) && has_prefix(&self.running.rank);
        if is_latest && !both_have_prefixes {
            return refusal.with_concern(Concern::MayBeNewer);
        }
        refusal
    }

    fn describe_difference(&self, candidate: &Ranked<'_>, difference: Difference) -> String {
        let running = self.running_tag();
        let key = self.key(AnnotationKey::TagPattern);
        let versions = candidate.rank.comparable_versions(&self.running.rank);
        // Only the tags of a registry need the shape of the running one.
        let follows_registry = self.running.shape.is_some();

        if difference == Difference::Scheme {
            format!(
                "it is numbered differently from {running}, which runs: a date follows only a \
                 date; exclude it with {}, or to follow it, {}",
                self.key(AnnotationKey::Range),
                self.how_to_allow(candidate)
            )
        } else if versions.is_some_and(|(version, running)| version.may_be_build_of(running)) {
            format!(
                "the number in its suffix may name another variant than {running}, which runs; in \
                 {key}, end with {{build}} if it counts builds, or else spell the suffix out"
            )
        } else if follows_registry {
            format!(
                "it has a different form from {running}, which runs; to follow such tags, {}",
                self.how_to_change_form(&candidate.release.tag)
            )
        } else {
            format!(
                "its suffix may name another variant than {running}, which runs; to follow such \
                 tags, set {key}"
            )
        }
    }

    /// `deploy` keeps the form of the tags that a target follows, unless a plain version ends a
    /// suffix that newer versions do not have.
    pub(super) fn how_to_change_form(&self, tag: &str) -> &'static str {
        let running = self.running.rank.version.as_ref();
        let has_form = self.settings.has_tag_pattern || self.settings.tag_template.is_some();
        if is_plain(tag) && running.is_some_and(Version::has_suffix) && !has_form {
            "name it once with kubectl release deploy"
        } else {
            "set the image yourself once"
        }
    }

    /// Whether a tag of another shape may still be a newer version, so that the status should
    /// mention it.
    fn concern(&self, candidate: &Ranked<'_>, difference: Difference) -> Option<Concern> {
        if self.is_excluded(candidate) {
            return None;
        }

        let Some((version, running)) = candidate.rank.comparable_versions(&self.running.rank)
        else {
            return match difference {
                Difference::Nightly | Difference::Unrelated => None,
                _ => Some(Concern::MayBeNewer),
            };
        };
        if version <= running {
            return None;
        }

        let may_be_newer = match difference {
            Difference::Nightly | Difference::Unrelated => false,
            // Versions of two schemes have no order, so only the times of publication can tell.
            Difference::Scheme => match (candidate.rank.published, self.running.rank.published) {
                (Some(published), Some(running_published)) => published >= running_published,
                _ => true,
            },
            // A short tag such as `1.6` is only another name for `1.6.3`. So compare only as many
            // numbers as the running tag has.
            Difference::Length => {
                let count = self.running.shape.as_ref().map_or(0, Shape::number_count);
                version.is_above_in_first_numbers(running, count)
            }
            // `1.6.0-slim` beside `1.6.0` is only another variant of the running version. It may be
            // newer only if its numbers are higher, or if its suffix may count builds.
            Difference::Base
            | Difference::VariantNumber
            | Difference::System
            | Difference::WithoutFix
            | Difference::Variant
            | Difference::Build => {
                !version.has_same_numbers_or_is_commit(running) || version.may_be_build_of(running)
            }
        };
        if may_be_newer { Some(Concern::MayBeNewer) } else { Some(Concern::Similar) }
    }
}

fn has_prefix(rank: &Rank) -> bool {
    rank.version.as_ref().is_some_and(|version| !version.product().is_empty())
}
