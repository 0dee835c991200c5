//! The order of a target's versions, which all three programs ask.
//!
//! A person may deploy a tag such as `517-repair-checkout`, whose text says nothing about its place
//! among the releases. The operator records on its Release which version it counts as. A Release
//! stands at the version that it counts as, and then at the time of its choice.

mod miscount;
mod numbers;

use belay_api::{AnnotationPrefix, Release};
use jiff::Timestamp;

pub use self::numbers::{has_form_of, starts_with_version, version_in_choice, version_of};
use crate::{
    image::ImageRef,
    release::{first_image, tag},
    stored::chosen::{Chosen, OrdinaryTags, renumber},
    version::{Rank, TagPattern, Version},
};

/// Places tags in the order of one target. Without Releases, each tag stands for itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Order {
    pattern: TagPattern,
    choices: Vec<ChosenRelease>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct ChosenRelease {
    tag: String,
    /// The tag of its first image, which is the one that the record is about.
    image_tag: Option<String>,
    record: Chosen,
}

impl Order {
    /// Reads the records of a target's Releases. If several have one tag, the first counts.
    pub fn new<'r>(
        releases: impl IntoIterator<Item = &'r Release>,
        prefix: &AnnotationPrefix,
        pattern: TagPattern,
    ) -> Self {
        let records = releases.into_iter().filter_map(|release| {
            let chosen = Chosen::from_release(release, prefix)?;
            chosen.applies_to(release).then_some((release, chosen))
        });
        let mut records: Vec<_> = records.collect();
        miscount::correct(&mut records, &pattern);

        let choices = records.into_iter().map(|(release, record)| {
            let image = first_image(release).and_then(|image| image.parse::<ImageRef>().ok());
            let image_tag = image.as_ref().and_then(ImageRef::tag).map(str::to_owned);
            ChosenRelease { tag: tag(release).to_owned(), image_tag, record }
        });
        Self { choices: choices.collect(), pattern }
    }

    pub fn pattern(&self) -> &TagPattern {
        &self.pattern
    }

    /// The record of a version that a person has chosen.
    pub fn choice_of(&self, tag: &str) -> Option<&Chosen> {
        Some(&self.choices.iter().find(|choice| choice.tag == tag)?.record)
    }

    fn choice_of_image(&self, image_tag: &str) -> Option<&Chosen> {
        let has_tag = |choice: &&ChosenRelease| choice.image_tag.as_deref() == Some(image_tag);
        Some(&self.choices.iter().find(has_tag)?.record)
    }

    /// The tags that a version counts as, if its own are not of the kind that the target follows.
    pub fn counts_as(&self, tag: &str) -> Option<&OrdinaryTags> {
        self.choice_of(tag)?.counts_as.as_ref()
    }

    /// A version's tag, or the one that it counts as.
    pub fn ordinary_tag<'s>(&'s self, tag: &'s str) -> &'s str {
        self.counts_as(tag).map_or(tag, OrdinaryTags::tag)
    }

    /// An image's tag, or the one that it counts as.
    pub fn ordinary_image_tag<'s>(&'s self, image_tag: &'s str) -> &'s str {
        let tags = self.choice_of_image(image_tag).and_then(|chosen| chosen.counts_as.as_ref());
        tags.map_or(image_tag, |tags| &tags.image_tag)
    }

    /// Where a version stands, by the tag of its Release or of its release on GitHub.
    pub fn rank(&self, tag: &str, published: Option<Timestamp>) -> Rank {
        let Some(kind) = self.choice_of(tag).and_then(Chosen::kind) else {
            return Rank::from_tag(tag, &self.pattern, published);
        };
        Rank { kind, version: version_of(self.ordinary_tag(tag), &self.pattern), published: None }
    }

    /// Where an image stands. Its tag need not match the pattern of the releases' tags.
    pub fn rank_of_image(&self, image_tag: &str) -> Rank {
        let tag = self.ordinary_image_tag(image_tag);
        let rank = Rank::new(tag, version_of(tag, &self.pattern), None);
        Rank {
            kind: self.choice_of_image(image_tag).and_then(Chosen::kind).unwrap_or(rank.kind),
            ..rank
        }
    }

    /// Returns `7.4` for `7.4.3` and `7.4.4`, if a person has chosen such a version while tags with
    /// two numbers ran. The project may go on with 7.5.
    pub fn shorter_tag(&self, image_tag: &str) -> Option<&str> {
        let version = Version::find(image_tag)?;
        let tags = self.choices.iter().filter_map(|choice| choice.record.counts_as.as_ref());
        tags.filter_map(|tags| tags.shorter_tag.as_deref())
            .filter(|shorter| renumber(shorter, &version, 0) == *shorter && *shorter != image_tag)
            .max_by_key(|shorter| shorter.len())
    }
}

#[cfg(test)]
mod tests;
