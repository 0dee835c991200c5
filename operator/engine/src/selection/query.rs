//! Works out what must be read of a target's source before a version can be selected.
//!
//! Listing all releases of every repository would use up GitHub's rate limit. Usually the latest
//! release and the running one are enough, so Belay asks for more only if those do not decide.

use std::collections::BTreeSet;

use belay_api::{Release, annotations::AnnotationKey, release::ContainerImage};
use jiff::Timestamp;

use super::{ListedVersion, RunningImage, RunningVersion, TagFilter, Versions, scope::Scope};
use crate::{
    annotations::{ParsedAnnotations, RepoSlug, Source, TargetSettings},
    fallback::settings_in_force,
    group::Group,
    history::{end_time, images, last_activation, open_activation},
    image::{ImageRef, Repository},
    order::Order,
    settings::Settings,
    stored::deploy::DeployRequest,
    version::{
        TagParts, TagTemplate, Version, possible_tags,
        suffix::{SEPARATORS, is_commit},
    },
    workload::facts::WorkloadFacts,
};

/// What to read of a target's source.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a query is dropped after one reconcile")]
pub enum SourceQuery {
    Releases(ReleaseQuery),
    Tags(TagQuery),
}

/// What to read of a GitHub repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReleaseQuery {
    pub repo: RepoSlug,
    pub wanted: WantedReleases,
}

impl ReleaseQuery {
    /// Also asks for the releases that the other members of the group run, so that this one can
    /// catch up.
    #[must_use]
    pub fn with_group(mut self, group: &Group) -> Self {
        // The list of all releases has those tags already.
        if self.wanted.needs_all_pages {
            return self;
        }

        let source = Source::Github(self.repo.clone());
        let tags: BTreeSet<_> = group
            .members()
            .iter()
            .flat_map(|peer| &peer.releases)
            .filter(|release| open_activation(release).is_some())
            .filter_map(|release| tag_from(release, &source))
            .collect();
        self.wanted.tags.extend(tags.into_iter().map(str::to_owned));
        self
    }
}

/// What to read of a registry's repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagQuery {
    pub repository: Repository,
    pub filter: TagFilter,
    /// If set, only the digest of this tag is needed, and no list.
    pub mutable_tag: Option<String>,
}

/// The parts of a repository that must be read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WantedReleases {
    /// Whether the release that GitHub calls the latest is needed.
    pub needs_latest: bool,
    /// Whether all pages of releases are needed.
    pub needs_all_pages: bool,
    /// Whether the first page is needed, because the latest release alone does not decide the next
    /// version.
    pub needs_first_page: bool,
    /// Whether the first page is needed if it shows that the latest release is a backport.
    pub needs_backport_check: bool,
    /// Whether the commits of the releases are needed.
    pub needs_commits: bool,
    /// A few more tags whose releases are needed: the running or last release, or those that could
    /// have produced the running image. It is empty if all pages are listed.
    pub tags: BTreeSet<String>,
}

impl WantedReleases {
    /// Adds what `other` needs.
    pub fn merge(&mut self, other: &Self) {
        self.needs_latest |= other.needs_latest;
        self.needs_all_pages |= other.needs_all_pages;
        self.needs_first_page |= other.needs_first_page;
        self.needs_backport_check |= other.needs_backport_check;
        self.needs_commits |= other.needs_commits;
        for tag in &other.tags {
            // Most followers of a repository want the same tags.
            if !self.tags.contains(tag) {
                self.tags.insert(tag.clone());
            }
        }
    }

    /// Asks for more if the `latest` release does not decide the next version.
    fn widen(
        &mut self,
        latest: ListedVersion,
        running: RunningImage<'_>,
        target: &TargetSettings,
        now: Timestamp,
    ) {
        let unexplained = unexplained_tag(running);

        // The running release's tag may have a prefix or a suffix like the latest one, even though
        // its image tag has none. The product is a name in that prefix, as `cli` in `cli-v3.0.0`.
        let parts = TagParts::parse(&latest.tag);
        let is_plain =
            parts.is_none_or(|parts| parts.product().is_empty() && parts.suffix.is_empty());
        if let Some(latest_parts) = parts
            && !latest_parts.product().is_empty()
            && let Some(running_parts) = unexplained.and_then(TagParts::parse)
        {
            self.tags.insert(format!("{}{}", latest_parts.prefix, running_parts.numbers));
        }

        // The guessed tags may miss the running release. It is then looked for on the first page.
        let is_hard_to_guess =
            unexplained.is_some_and(|tag| self.needs_commits || !is_plain || has_build_suffix(tag));

        let tag = Some(latest.tag.to_string());
        let known = Versions { items: vec![latest], latest: tag, truncated: false };
        let running = RunningVersion::identify(running, &known, target);
        self.needs_first_page =
            is_hard_to_guess || Scope::choose(target, &running, &known, now) != Scope::Latest;
    }
}

impl SourceQuery {
    /// Returns `None` if the workload is not followed, has no settings in force, or is in the mode
    /// `manual`. `releases` are those of its namespace. `latest` returns a repository's latest
    /// release once it has been read. If that release does not decide the next version, the query
    /// asks for more.
    pub fn for_workload<'r>(
        workload: &WorkloadFacts,
        releases: impl IntoIterator<Item = &'r Release, IntoIter: Clone>,
        settings: &Settings,
        latest: impl FnOnce(&RepoSlug) -> Option<ListedVersion>,
        now: Timestamp,
    ) -> Option<Self> {
        let releases = releases.into_iter();
        let ParsedAnnotations::Followed { settings: target, .. } =
            settings_in_force(workload, releases.clone(), settings)
        else {
            return None;
        };
        if target.is_manual {
            return None;
        }

        let live_image = target.containers.first().and_then(|name| workload.image(name));
        let live_image = live_image.unwrap_or_default();
        let query = match &target.repo {
            Source::Github(repo) => {
                let annotated = workload.annotation(&settings.prefix, AnnotationKey::Release);
                let mut wanted =
                    wanted_releases(releases, live_image, annotated, &target, || latest(repo), now);
                if let Some(request) = DeployRequest::from_workload(workload, &settings.prefix)
                    && request.refusal().is_none()
                    && now < request.expires()
                    && !wanted.needs_all_pages
                {
                    wanted.tags.extend(guess_release_tags(&request.tag, &target));
                    wanted.tags.insert(request.tag);
                }
                Self::Releases(ReleaseQuery { repo: repo.clone(), wanted })
            }
            Source::Registry(repository) => Self::Tags(TagQuery {
                repository: repository.clone(),
                filter: tag_filter(releases, live_image, settings, &target),
                mutable_tag: None,
            }),
            Source::MutableTag(repository, tag) => Self::Tags(TagQuery {
                repository: repository.clone(),
                filter: TagFilter::default(),
                mutable_tag: Some(tag.clone()),
            }),
        };
        Some(query)
    }
}

/// What a target that runs `live_image` needs of its GitHub repository. `annotated` is the
/// Release that the workload's annotation `release` names.
fn wanted_releases<'r>(
    releases: impl IntoIterator<Item = &'r Release>,
    live_image: &str,
    annotated: Option<&str>,
    target: &TargetSettings,
    latest: impl FnOnce() -> Option<ListedVersion>,
    now: Timestamp,
) -> WantedReleases {
    let needs_commits = target.tag_template.as_ref().is_some_and(TagTemplate::needs_commit);
    if target.needs_release_list() {
        return WantedReleases {
            needs_all_pages: true,
            needs_commits,
            ..WantedReleases::default()
        };
    }

    let RecordedTags { tags, live_tag } = recorded_tags(releases, live_image, annotated, target);
    let image = live_image.parse::<ImageRef>().ok();
    let running =
        RunningImage { release_tag: live_tag, image_tag: image.as_ref().and_then(ImageRef::tag) };

    let mut wanted = WantedReleases {
        needs_latest: true,
        needs_backport_check: true,
        needs_commits,
        tags,
        ..WantedReleases::default()
    };
    if let Some(image_tag) = unexplained_tag(running) {
        wanted.tags.extend(guess_release_tags(image_tag, target));
    }
    if let Some(latest) = latest() {
        wanted.widen(latest, running, target, now);
    }
    wanted
}

/// Whether the tag has a suffix that is not a prerelease. A build has many spellings, so a guess
/// may miss its release.
fn has_build_suffix(tag: &str) -> bool {
    Version::find(tag).is_some_and(|version| version.has_suffix() && version.is_final())
}

/// The running image's tag, if no Release says which release it belongs to.
fn unexplained_tag(running: RunningImage<'_>) -> Option<&str> {
    if running.release_tag.is_none() { running.image_tag } else { None }
}

/// Selects the tags that resemble that of `live_image` as Belay wrote it, because admission may
/// have replaced the tag with a digest. For a chosen tag, they resemble the one that it counts as.
fn tag_filter<'r>(
    releases: impl IntoIterator<Item = &'r Release>,
    live_image: &str,
    settings: &Settings,
    target: &TargetSettings,
) -> TagFilter {
    let releases: Vec<_> = releases.into_iter().collect();
    let applied = releases.iter().filter_map(|release| {
        let is_live =
            |image: &&ContainerImage| image.stored.as_ref().unwrap_or(&image.asked) == live_image;
        Some((release, images(release).iter().find(is_live)?.asked.as_str()))
    });
    // If several Releases have this image, the one that ran last wins.
    let last = applied.max_by_key(|(release, image)| {
        (last_activation(release).map(|last| last.start_time.0), *image)
    });

    let image = last.map_or(live_image, |(_, image)| image).parse::<ImageRef>().ok();

    let name = last.map(|(release, _)| &release.config().target_name);
    let own =
        releases.iter().copied().filter(|release| Some(&release.config().target_name) == name);
    let order = Order::new(own, &settings.prefix, target.tag_pattern.clone());
    let tag = order.ordinary_image_tag(image.as_ref().and_then(ImageRef::tag).unwrap_or_default());
    TagFilter::new(target, tag).with_shorter(order.shorter_tag(tag), target)
}

/// The release tags that a target's Releases record.
struct RecordedTags<'r> {
    /// The tags of the running Release, or else the tag of the one that ran last.
    tags: BTreeSet<String>,
    /// The tag of the Release that has the live image.
    live_tag: Option<&'r str>,
}

fn recorded_tags<'r>(
    releases: impl IntoIterator<Item = &'r Release>,
    live_image: &str,
    annotated: Option<&str>,
    target: &TargetSettings,
) -> RecordedTags<'r> {
    let mut tags = BTreeSet::new();
    let mut live_tag = None;
    let mut last: Option<(Timestamp, &str)> = None;
    for release in releases {
        if release.config().target_name != target.target.as_str() {
            continue;
        }
        let Some(tag) = tag_from(release, &target.repo) else { continue };

        let is_live = images(release)
            .iter()
            .any(|image| image.stored.as_deref() == Some(live_image) || image.asked == live_image);
        let is_named = annotated.is_some() && release.metadata.name.as_deref() == annotated;
        if (is_named && is_live) || open_activation(release).is_some() {
            tags.insert(tag.to_owned());
        }
        if is_live && (is_named || live_tag.is_none()) {
            live_tag = Some(tag);
        }
        if let Some(ended) = last_activation(release).and_then(end_time)
            && last.is_none_or(|(newest, _)| newest < ended)
        {
            last = Some((ended, tag));
        }
    }

    if tags.is_empty()
        && let Some((_, tag)) = last
    {
        tags.insert(tag.to_owned());
    }
    RecordedTags { tags, live_tag }
}

/// Guesses up to four release tags that could have produced an image tag.
fn guess_release_tags(image_tag: &str, target: &TargetSettings) -> BTreeSet<String> {
    let pattern = &target.tag_pattern;
    if let Some(template) = &target.tag_template
        && !template.needs_commit()
    {
        return possible_tags(image_tag, pattern, template);
    }

    let Some(parts) = TagParts::parse(image_tag) else {
        // The tag has no version, but a commit in it may be the release's tag.
        let mut tags = possible_tags(image_tag, pattern, &TagTemplate::default());
        tags.extend(image_tag.split(SEPARATORS).find(|word| is_commit(word)).map(Into::into));
        return tags;
    };

    // A suffix either belongs to the release or names a variant, so both are tried. An image tag
    // cannot contain `+`, so its `_` may stand for that.
    let with_suffix = image_tag[parts.prefix.len()..].replacen('_', "+", 1);
    let versions = [parts.numbers, with_suffix.as_str()];
    versions.into_iter().flat_map(|version| [version.to_owned(), format!("v{version}")]).collect()
}

/// The tag of a Release, if it is from this source.
fn tag_from<'r>(release: &'r Release, source: &Source) -> Option<&'r str> {
    let revision = release.config().revisions.iter().find(|revision| {
        revision.source.as_ref().is_some_and(|recorded| source.is_named_by(recorded))
    })?;
    Some(&revision.id)
}
