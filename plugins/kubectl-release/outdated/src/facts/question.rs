//! Asks the operator's selection which versions follow an image.
//!
//! The question is put as the annotations that a user would write, so the answer is that of an
//! operator which has those annotations.

use std::collections::BTreeMap;

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::{
    Timestamp,
    annotations::{
        AnnotatedWorkload, EnabledFeatures, LiveContainer, ParsedAnnotations, TargetSettings,
        parse_annotations,
    },
    image::ImageRef,
    selection::{
        ImageFlaw, RunningImage, Selection, SelectionContext, TagFilter, Versions,
        build_date::is_long_before, select,
    },
    version::{TagParts, TagPattern, Version, suffix::is_commit},
    workload::{AppliedContainers, WorkloadKind},
};

/// A tag with a single number from here on counts builds or days. A lower one, as in `16-alpine`,
/// is a major version, whose tag moves with each patch.
const FIRST_BUILD_NUMBER: u64 = 100;

/// What there is to find out about one image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Question {
    pub image: ImageRef,
    pub(super) kind: TagStyle,
    /// The settings that follow the running major version, and those that follow every version.
    pub(super) in_major: Option<Box<TargetSettings>>,
    pub(super) in_all: Option<Box<TargetSettings>>,
    /// For a tag with two numbers, it finds the tags that have a third.
    pub(super) patch_filter: Option<TagFilter>,
    prefix: AnnotationPrefix,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TagStyle {
    /// `1.6.2-alpine`
    Version {
        major: u64,
        minor: u64,
    },
    /// `16.2-alpine`, which may be a release, or may move with each patch.
    Minor {
        major: u64,
        minor: u64,
    },
    /// `main-4f1c9a2-58`
    Build {
        number: u64,
    },
    /// `16-alpine`
    Major,
    /// `latest`
    Mutable,
    Commit,
    /// The image has only a digest.
    Absent,
}

/// What a registry has said about one repository.
#[derive(Debug, Default)]
pub(crate) struct RepositoryFacts {
    pub lists: Vec<(TagFilter, Versions)>,
    /// Why the tags could not be listed.
    pub list_failure: Option<String>,
    /// What the tags that may move point to, or why that is unknown.
    pub digests: BTreeMap<String, Result<TagDigests, String>>,
    pub contents: BTreeMap<String, ImageContent>,
}

/// The digest of a tag, and then those of its platforms, because a node may report either.
pub(crate) type TagDigests = Vec<String>;

/// What a tag names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ImageContent {
    Image {
        built: Option<Timestamp>,
    },
    /// Another artifact, such as a Helm chart.
    NoImage,
    Unread,
}

impl TagStyle {
    fn from_image(image: &ImageRef) -> Self {
        let Some(tag) = image.tag() else {
            return if image.digest().is_some() { Self::Absent } else { Self::Mutable };
        };
        let has_commit = tag.split(['-', '_', '.']).any(is_commit);
        let Some((parts, version)) = TagParts::parse(tag).zip(Version::find(tag)) else {
            return if has_commit { Self::Commit } else { Self::Mutable };
        };

        let number = version.major();
        if version.is_only_a_commit(&TagPattern::default()) {
            Self::Commit
        } else if parts.numbers.split('.').count() == 2 && !has_commit {
            Self::Minor { major: number, minor: version.number(1) }
        } else if parts.is_dotted() {
            Self::Version { major: number, minor: version.number(1) }
        } else if has_commit || number >= FIRST_BUILD_NUMBER || !parts.product().is_empty() {
            Self::Build { number }
        } else {
            Self::Major
        }
    }
}

impl Question {
    /// `rules` are further annotations, such as the workload's `tag-pattern`.
    pub(crate) fn new(
        image: ImageRef,
        rules: &[(AnnotationKey, String)],
        prefix: &AnnotationPrefix,
    ) -> Self {
        let kind = TagStyle::from_image(&image);
        let mut question = Self {
            image,
            kind,
            in_major: None,
            in_all: None,
            patch_filter: None,
            prefix: prefix.clone(),
        };

        if let TagStyle::Version { major, minor } | TagStyle::Minor { major, minor } = kind {
            question.in_major = question.parse_settings(&major_range(major, minor), rules);
        }
        if !matches!(kind, TagStyle::Mutable | TagStyle::Commit | TagStyle::Absent) {
            question.in_all = question.parse_settings("*", rules);
        }
        if let TagStyle::Minor { major, minor } = kind {
            question.patch_filter = question.filter_for_patches(major, minor);
        }
        question
    }

    fn filter_for_patches(&self, major: u64, minor: u64) -> Option<TagFilter> {
        let TagParts { prefix, numbers, suffix } = TagParts::parse(self.tag())?;
        let settings = self.parse_settings(&format!("~{major}.{minor}"), &[])?;
        Some(TagFilter::new(&settings, &format!("{prefix}{numbers}.0{suffix}")))
    }

    pub(crate) fn tag(&self) -> &str {
        self.image.tag().unwrap_or("latest")
    }

    /// Whether publishers point such a tag to new images.
    pub(crate) fn may_move(&self) -> bool {
        matches!(self.kind, TagStyle::Minor { .. } | TagStyle::Major | TagStyle::Mutable)
    }

    pub(super) fn source(&self) -> String {
        let repository = self.image.repository();
        format!("oci://{}/{}", repository.host(), repository.path())
    }

    fn parse_settings(
        &self,
        range: &str,
        rules: &[(AnnotationKey, String)],
    ) -> Option<Box<TargetSettings>> {
        let own = [(AnnotationKey::Repo, self.source()), (AnnotationKey::Range, range.to_owned())];
        let annotations =
            own.iter().chain(rules).map(|(key, value)| (self.prefix.key(*key), value.clone()));
        let workload = AnnotatedWorkload {
            kind: WorkloadKind::Deployment.as_str(),
            name: "any",
            annotations: &annotations.collect(),
            containers: &[LiveContainer {
                name: "any".parse().ok()?,
                image: self.image.to_string(),
            }],
            applied: &AppliedContainers::default(),
            progress_deadline: None,
        };

        match parse_annotations(&self.prefix, workload, EnabledFeatures::default()) {
            ParsedAnnotations::Followed { settings, .. } => Some(settings),
            ParsedAnnotations::NotFollowed | ParsedAnnotations::Problems(_) => None,
        }
    }

    fn all_settings(&self) -> impl Iterator<Item = &TargetSettings> {
        self.in_major.as_deref().into_iter().chain(self.in_all.as_deref())
    }

    pub(crate) fn filters(&self) -> impl Iterator<Item = TagFilter> {
        let filters = self.all_settings().map(|settings| TagFilter::new(settings, self.tag()));
        filters.chain(self.patch_filter.clone())
    }

    /// For each candidate, the next tag whose image the operator would read before it deploys.
    pub(crate) fn unread_tags(&self, facts: &RepositoryFacts, now: Timestamp) -> Vec<String> {
        let tags = self.all_settings().filter_map(|settings| {
            let chosen = self.select(settings, facts, now)?.chosen()?.image_tag.clone();
            let is_old = facts.built(&chosen).is_some_and(|built| is_long_before(built, now));
            let needed = if is_old { self.tag().to_owned() } else { chosen };
            if facts.contents.contains_key(&needed) { None } else { Some(needed) }
        });
        tags.collect()
    }

    /// Whether the image of a newer tag is known not to be far older than the running one.
    pub(super) fn is_date_checked(
        &self,
        tag: &str,
        facts: &RepositoryFacts,
        now: Timestamp,
    ) -> bool {
        let Some(built) = facts.built(tag) else { return false };
        !is_long_before(built, now) || facts.built(self.tag()).is_some()
    }

    /// Returns `None` if the tags have not been listed.
    pub(super) fn select(
        &self,
        settings: &TargetSettings,
        facts: &RepositoryFacts,
        now: Timestamp,
    ) -> Option<Selection> {
        let versions = facts.list(&TagFilter::new(settings, self.tag()))?;

        let running = RunningImage { release_tag: None, image_tag: Some(self.tag()) };
        let context = SelectionContext::without_history(versions, running, &self.prefix, now);
        Some(select(settings, &SelectionContext { flaws: &facts.flaws(self.tag()), ..context }))
    }

    /// Names the tags that may be newer, although the operator would skip them. An image that is
    /// known to be older is not among those.
    pub(super) fn describe_unclear_tags(
        &self,
        settings: &TargetSettings,
        facts: &RepositoryFacts,
        now: Timestamp,
    ) -> Option<String> {
        let flaws = facts.flaws(self.tag());
        let mut versions = facts.list(&TagFilter::new(settings, self.tag()))?.clone();
        versions.items.retain(|item| !flaws.contains_key(item.tag.as_str()));

        let running = RunningImage { release_tag: None, image_tag: Some(self.tag()) };
        let context = SelectionContext::without_history(&versions, running, &self.prefix, now);
        let selection = select(settings, &context);
        if selection.obstacle.is_some() { None } else { selection.unclear_note }
    }
}

/// As for approvals, the major version is the first number that is not 0.
pub(super) fn major_range(major: u64, minor: u64) -> String {
    if major == 0 { format!("^0.{minor}") } else { format!("^{major}") }
}

impl RepositoryFacts {
    pub(super) fn list(&self, filter: &TagFilter) -> Option<&Versions> {
        let (_, versions) = self.lists.iter().find(|(listed, _)| listed == filter)?;
        Some(versions)
    }

    fn built(&self, tag: &str) -> Option<Timestamp> {
        let ImageContent::Image { built } = self.contents.get(tag)? else { return None };
        *built
    }

    fn flaws(&self, running: &str) -> BTreeMap<String, ImageFlaw> {
        let mut flaws = BTreeMap::new();
        for (tag, content) in &self.contents {
            let dates = self.built(tag).zip(self.built(running));
            if *content == ImageContent::NoImage {
                flaws.insert(tag.clone(), ImageFlaw::NoImage("it is no image".to_owned()));
            } else if dates.is_some_and(|(built, running)| is_long_before(built, running)) {
                let message = "its image is far older than the running one".to_owned();
                flaws.insert(tag.clone(), ImageFlaw::Older(message));
            }
        }
        flaws
    }
}
