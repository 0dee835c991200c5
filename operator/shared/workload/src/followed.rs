//! Decides which containers of a workload Belay follows.
//!
//! A pod often runs the application's image more than once, for example in an init container that
//! copies assets, and next to sidecars with other images. All containers of the application must
//! move together, and the sidecars must stay. So Belay follows the containers that the annotation
//! `container` lists, or else all that run the followed image. If several images could be that
//! image, it reports an error and does not guess.
//!
//! The parameter `applied` names the containers to which the operator last applied an image. It
//! tells those whose image the operator still owns from those that a person has edited since.

use std::cmp::Reverse;

use belay_api::{annotations::AnnotationKey, limits};

use crate::{
    AppliedContainers, ContainerName, InvalidContainerName, LiveContainer,
    annotations::Source,
    image::{ImageRef, Repository},
    version::{TagPattern, TagTemplate, Version},
};

/// A message lists at most this many containers, in at most this many characters.
const MAX_LISTED_NAMES: usize = 10;
const MAX_LIST_LENGTH: usize = 300;

/// Why Belay cannot choose the containers. Each message is printed after the annotation's name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ContainerError {
    #[error("{0}")]
    InvalidName(InvalidContainerName),
    #[error("{0} is listed twice")]
    ListedTwice(ContainerName),
    #[error("more than {} containers", limits::CONTAINERS)]
    TooMany,
    #[error("there is no container {name}; it has {present}")]
    Missing { name: ContainerName, present: String },
    #[error("the workload has no containers")]
    NoContainers,
    #[error("it is needed, because there are several images to choose from, in {0}")]
    Ambiguous(String),
}

/// What a workload's annotations say about the containers to follow.
#[derive(Debug, Clone)]
pub struct ContainerChoice<'a> {
    /// The value of the annotation `container`.
    listed: Option<&'a str>,
    /// The image repository from the annotation `image`, or else from `repo`.
    repository: Option<Repository>,
    /// The tag in `repo`, if that names a mutable tag.
    mutable_tag: Option<String>,
    /// The value of the annotation `tag-template`.
    template: Option<TagTemplate>,
}

/// A container, with its image parsed.
struct ParsedContainer<'p> {
    container: &'p LiveContainer,
    /// `None` if the image is not a valid reference.
    image: Option<ImageRef>,
}

impl<'p> ParsedContainer<'p> {
    fn parse_all(pod: &'p [LiveContainer]) -> Vec<Self> {
        pod.iter()
            .map(|container| Self { container, image: container.image.parse().ok() })
            .collect()
    }

    fn name(&self) -> &'p ContainerName {
        &self.container.name
    }

    /// Whether Belay follows both if it follows one. An invalid image joins no two containers.
    fn moves_with(&self, other: &Self) -> bool {
        self.name() == other.name() || (self.image.is_some() && self.image == other.image)
    }
}

/// The signs that a container runs the followed image. They compare field by field, so an earlier
/// field outweighs all later ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Likelihood {
    /// The image is from the repository that the annotations name.
    has_named_repository: bool,
    /// The image has the mutable tag or a version as its tag, or it has only a digest.
    has_expected_tag: bool,
    /// The tag has the form of `tag-template`.
    matches_template: bool,
    is_owned_by_operator: bool,
    is_regular_container: bool,
}

impl<'a> ContainerChoice<'a> {
    /// Reads the choice from a workload's annotations. An invalid `repo`, `image` or `tag-template`
    /// counts as absent.
    pub fn from_annotations(annotation: impl Fn(AnnotationKey) -> Option<&'a str>) -> Self {
        let source = annotation(AnnotationKey::Repo).and_then(|text| text.parse::<Source>().ok());
        let image = annotation(AnnotationKey::Image).and_then(|text| text.parse().ok());

        Self {
            listed: annotation(AnnotationKey::Container),
            repository: image.or_else(|| source.as_ref()?.repository().cloned()),
            mutable_tag: source.as_ref().and_then(Source::mutable_tag).map(str::to_owned),
            template: annotation(AnnotationKey::TagTemplate).and_then(|text| text.parse().ok()),
        }
    }

    /// The image repository that the annotations name.
    pub fn repository(&self) -> Option<&Repository> {
        self.repository.as_ref()
    }

    /// Returns the followed containers. The first one's image gives the running version. Which one
    /// comes first does not depend on the order of the names in the annotation.
    pub fn followed(
        &self,
        pod: &[LiveContainer],
        applied: &AppliedContainers,
    ) -> Result<Vec<ContainerName>, ContainerError> {
        let containers = ParsedContainer::parse_all(pod);
        let mut followed = match self.listed {
            Some(listed) => listed_containers(listed, pod)?,
            None => self.choose_by_image(&containers, applied)?,
        };
        if followed.len() > limits::CONTAINERS {
            return Err(ContainerError::TooMany);
        }

        // `false` sorts first, so this moves the main container to the front.
        let main_container = self.main_container(&containers, &followed, applied);
        followed.sort_by_key(|name| Some(name) != main_container);
        Ok(followed)
    }

    /// Returns the followed container whose image gives the running version.
    fn main_container<'p>(
        &self,
        containers: &[ParsedContainer<'p>],
        followed: &[ContainerName],
        applied: &AppliedContainers,
    ) -> Option<&'p ContainerName> {
        containers
            .iter()
            .filter(|container| followed.contains(container.name()))
            // Among equals this picks the first in the pod. `max_by_key` would pick the last.
            .min_by_key(|container| {
                // A person's edit says which version is meant to run, so it comes first in the
                // tuple and outweighs all other signs.
                let name = container.name();
                let is_edited = applied.edited.contains(name) && !name.is_init;
                Reverse((is_edited, self.likelihood(container, applied)))
            })
            .map(ParsedContainer::name)
    }

    /// Like [`Self::followed`], but returns every container that might be followed if the choice is
    /// invalid or ambiguous. The post-renderer needs this: the operator may have updated an image
    /// earlier, and keeping an image does less harm than resetting it.
    pub fn possibly_followed(
        &self,
        pod: &[LiveContainer],
        applied: &AppliedContainers,
    ) -> Vec<ContainerName> {
        if let Ok(followed) = self.followed(pod, applied) {
            return followed;
        }

        // Without a list, an init container counts too if the operator has updated it.
        pod.iter()
            .map(|container| &container.name)
            .filter(|name| {
                may_be_followed(self.listed, name)
                    || (self.listed.is_none() && applied.owned.contains(name))
            })
            .cloned()
            .collect()
    }

    /// Returns the containers that use the repository of a followed container, but are not followed
    /// themselves.
    pub fn left_out(
        &self,
        pod: &[LiveContainer],
        followed: &[ContainerName],
    ) -> Vec<ContainerName> {
        let (followed_containers, others): (Vec<_>, Vec<_>) = ParsedContainer::parse_all(pod)
            .into_iter()
            .partition(|container| followed.contains(container.name()));

        others
            .iter()
            .filter(|container| self.is_left_out(container, &followed_containers))
            .map(|container| container.name().clone())
            .collect()
    }

    /// Whether a container that is not followed runs an image like a followed one. Without the
    /// annotation `container`, a tag such as `tools` counts as an unrelated image, even in the
    /// followed repository.
    fn is_left_out(
        &self,
        container: &ParsedContainer<'_>,
        followed: &[ParsedContainer<'_>],
    ) -> bool {
        let Some(image) = &container.image else { return false };

        let mut followed_images = followed.iter().filter_map(|container| container.image.as_ref());
        followed_images.any(|followed_image| {
            followed_image.repository().is_mirror_of(image.repository())
                && (self.listed.is_some()
                    || followed_image.tag() == image.tag()
                    || self.has_source_tag(image))
        })
    }

    /// Returns all containers that run the same image as the likeliest ones.
    fn choose_by_image(
        &self,
        containers: &[ParsedContainer<'_>],
        applied: &AppliedContainers,
    ) -> Result<Vec<ContainerName>, ContainerError> {
        // After `kubectl set image` the images no longer show which containers belong together.
        if !applied.edited.is_empty() {
            return Ok([&applied.edited[..], &applied.owned].concat());
        }

        let likeliest = self.likeliest(containers, applied);
        let first = likeliest.first().ok_or(ContainerError::NoContainers)?;
        if !likeliest.iter().all(|container| container.moves_with(first)) {
            let names = join_names(likeliest.iter().map(|container| container.name()));
            return Err(ContainerError::Ambiguous(names));
        }

        Ok(containers
            .iter()
            .filter(|container| container.moves_with(first))
            .map(|container| container.name().clone())
            .collect())
    }

    /// Returns the containers that most likely run the followed image.
    fn likeliest<'c, 'p>(
        &self,
        containers: &'c [ParsedContainer<'p>],
        applied: &AppliedContainers,
    ) -> Vec<&'c ParsedContainer<'p>> {
        let mut regular: Vec<_> =
            containers.iter().filter(|container| !container.name().is_init).collect();
        // A pod's only regular container wins, even if an init container has a likelier tag.
        if let [only] = regular[..]
            && self.has_named_repository(only)
        {
            return regular;
        }

        let mut from_named_repository: Vec<_> =
            containers.iter().filter(|container| self.has_named_repository(container)).collect();
        if !from_named_repository.is_empty() {
            let highest = from_named_repository
                .iter()
                .map(|container| self.likelihood(container, applied))
                .max();
            from_named_repository
                .retain(|container| Some(self.likelihood(container, applied)) == highest);
            return from_named_repository;
        }

        // The annotations point to no container, so prefer those that the operator updated before.
        if regular.iter().any(|container| applied.owned.contains(container.name())) {
            regular.retain(|container| applied.owned.contains(container.name()));
        }
        regular
    }

    fn likelihood(
        &self,
        container: &ParsedContainer<'_>,
        applied: &AppliedContainers,
    ) -> Likelihood {
        let image = container.image.as_ref();
        let has_expected_tag = image.is_some_and(|image| {
            // A rollback by digest leaves no tag.
            let has_only_digest = image.tag().is_none() && image.digest().is_some();
            self.has_source_tag(image) || has_only_digest
        });

        Likelihood {
            has_named_repository: self.has_named_repository(container),
            has_expected_tag,
            matches_template: image.is_some_and(|image| self.matches_template(image)),
            is_owned_by_operator: applied.owned.contains(container.name()),
            is_regular_container: !container.name().is_init,
        }
    }

    /// Whether the container's image is from the repository that the annotations name.
    fn has_named_repository(&self, container: &ParsedContainer<'_>) -> bool {
        match (&self.repository, &container.image) {
            (Some(named), Some(image)) => named.is_mirror_ignoring_prefix(image.repository()),
            _ => false,
        }
    }

    /// Whether an image has the kind of tag that the source publishes: the mutable tag, or a
    /// version.
    fn has_source_tag(&self, image: &ImageRef) -> bool {
        let tag = image.pulled_tag();
        match &self.mutable_tag {
            Some(mutable_tag) => tag == mutable_tag,
            None => Version::find(tag).is_some(),
        }
    }

    fn matches_template(&self, image: &ImageRef) -> bool {
        match (&self.template, image.tag()) {
            (Some(template), Some(tag)) => {
                template.version_in(tag, &TagPattern::default()).is_some()
            }
            _ => false,
        }
    }
}

/// The containers that a value of the annotation `container` lists, in its order.
pub fn listed_containers(
    annotation: &str,
    pod: &[LiveContainer],
) -> Result<Vec<ContainerName>, ContainerError> {
    let mut listed: Vec<ContainerName> = Vec::new();
    for name in parse_names(annotation) {
        let name = name.map_err(ContainerError::InvalidName)?;
        if listed.contains(&name) {
            return Err(ContainerError::ListedTwice(name));
        }
        if listed.len() == limits::CONTAINERS {
            return Err(ContainerError::TooMany);
        }
        if !pod.iter().any(|container| container.name == name) {
            let present = join_names(pod.iter().map(|container| &container.name));
            return Err(ContainerError::Missing { name, present });
        }
        listed.push(name);
    }
    Ok(listed)
}

/// Whether the annotation `container` lists a container, even if its other names are invalid.
/// Without the annotation, any container but an init container may be followed.
pub fn may_be_followed(annotation: Option<&str>, container: &ContainerName) -> bool {
    match annotation {
        Some(annotation) => parse_names(annotation).any(|name| name.as_ref() == Ok(container)),
        None => !container.is_init,
    }
}

fn parse_names(
    annotation: &str,
) -> impl Iterator<Item = Result<ContainerName, InvalidContainerName>> {
    annotation.split(',').map(|name| name.trim().parse())
}

/// Joins names for a message.
fn join_names<'n>(names: impl Iterator<Item = &'n ContainerName>) -> String {
    let names: Vec<_> = names.take(MAX_LISTED_NAMES).map(ToString::to_string).collect();
    limits::clip(&names.join(", "), MAX_LIST_LENGTH)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const OCI: &str = "repo=oci://r.example/till";

    /// `settings` and `pod` are words of the form `KEY=VALUE`. An image that starts with `:` is of
    /// the repository in [`OCI`]. `*` after a name says that the operator owns the image, and `!`
    /// that a person has changed it.
    fn follow(settings: &str, pod: &str) -> Result<String, ContainerError> {
        let mut applied = AppliedContainers::default();
        let mut containers = Vec::new();
        for (word, image) in pod.split(' ').filter_map(|word| word.split_once('=')) {
            let name: ContainerName = word.trim_end_matches(['*', '!']).parse().unwrap();
            if word.ends_with('*') {
                applied.owned.push(name.clone());
            }
            if word.ends_with('!') {
                applied.edited.push(name.clone());
            }
            let repository = if image.starts_with(':') { "r.example/till" } else { "" };
            containers.push(LiveContainer { name, image: format!("{repository}{image}") });
        }

        let choice = ContainerChoice::from_annotations(|key| {
            settings.split(' ').find_map(|word| word.strip_prefix(&format!("{key}=")))
        });
        let followed = choice.followed(&containers, &applied)?;
        let left_out = choice.left_out(&containers, &followed);

        let left_out = left_out.iter().map(|name| format!("({name})"));
        Ok(followed.iter().map(ToString::to_string).chain(left_out).collect::<Vec<_>>().join(" "))
    }

    /// In `expected`, the containers that are left out stand in parentheses.
    #[rstest]
    #[case::the_only_one("repo=acme/till", "app=till:main", "app")]
    #[case::its_init_container(
        "repo=acme/till",
        "init:copy=:4.0 init:wait=sh:1 app=:4.0",
        "app init:copy"
    )]
    #[case::twice_the_same("repo=acme/till", "app=:4.0 cron=:4.0", "app cron")]
    #[case::another_spelling(
        "repo=acme/till",
        "init:copy=docker.io/library/a:4 app=a:4",
        "app init:copy"
    )]
    #[case::an_exporter(OCI, "stats=stats:1.0 app=:4.0", "app")]
    #[case::named_by_image(
        "repo=acme/till image=r.example/till",
        "stats=stats:1.0 app=:4.0",
        "app"
    )]
    #[case::from_a_mirror(OCI, "stats=stats:1.0 app=cache.example/r/till:4.0", "app")]
    #[case::only_an_init_container(OCI, "init:assets=:4.0 nginx=nginx:1.29", "init:assets")]
    #[case::a_renamed_copy(OCI, "app=cache.example/pos:4.0", "app")]
    #[case::tools(OCI, "shell=:tools app=:4.0 init:copy=:4.0", "app init:copy")]
    #[case::a_mutable_tag("repo=oci://r.example/till:main", "old=:4.0 app=:main", "app")]
    #[case::a_variant(
        "repo=oci://r.example/till tag-template={version}-fpm",
        "a=:4.0-web b=:4.0-fpm",
        "b (a)"
    )]
    #[case::left_behind(OCI, "init:copy=:4.0 app=:4.2", "app (init:copy)")]
    #[case::left_behind_beside_it(OCI, "cron=:4.0 app*=:4.2", "app (cron)")]
    #[case::a_sidecar_came_later("repo=acme/till", "stats=stats:1.0 app*=:4.2", "app")]
    #[case::edited(OCI, "init:copy*=:4.2 cron*=:4.2 app!=debug:x", "app init:copy cron")]
    #[case::listed(
        "container=app",
        "init:copy=:4.0 app=:4.0 b=m.example/till:2 c={{",
        "app (init:copy) (b)"
    )]
    #[case::in_any_order(
        "container=init:copy,cron,app",
        "init:copy=:4.0 app=:4.0 cron=:4.0",
        "app init:copy cron"
    )]
    #[case::of_two_repositories(
        "repo=oci://r.example/till container=ui,app",
        "ui=ui:4.0 app=:4.0",
        "app ui"
    )]
    fn containers_are_followed_by_their_image(
        #[case] settings: &str,
        #[case] pod: &str,
        #[case] expected: &str,
    ) {
        assert_eq!(follow(settings, pod).as_deref(), Ok(expected));
    }

    #[rstest]
    #[case(
        "repo=acme/till",
        "app=:4.0 stats=stats:1.0",
        "several images to choose from, in app, stats"
    )]
    #[case(OCI, "a=:4.0 b=:3.0 stats=stats:1.0", "in a, b")]
    #[case(OCI, "a=a:4.0 b=b:3.0", "in a, b")]
    #[case("repo=acme/till", "init:copy=:4.0", "no containers")]
    #[case("container=", "app=:4.0", "not a valid container name")]
    #[case("container=app,", "app=:4.0", "not a valid container name")]
    #[case("container=app;cron", "app=:4.0", "not a valid container name")]
    #[case("container=init:init:app", "app=:4.0", "not a valid container name")]
    #[case("container=App", "app=:4.0", "not a valid container name")]
    #[case("container=app,app", "app=:4.0", "twice")]
    #[case("container=copy", "init:copy=:4.0", "no container copy")]
    #[case("container=init:app", "app=:4.0", "no container init:app")]
    fn invalid_or_ambiguous_choice_is_refused(
        #[case] settings: &str,
        #[case] pod: &str,
        #[case] expected: &str,
    ) {
        let problem = follow(settings, pod).unwrap_err().to_string();
        assert!(problem.contains(expected), "{problem}");
    }
}
