//! Which containers of a workload Belay follows: those that the annotation `container` lists, or
//! else all that run the followed image.

use std::cmp::Reverse;

use belay_api::{annotations::AnnotationKey, limits};
use belay_ownership::{FieldPath, Operation, Ownership};
use serde::{Deserialize, Serialize};

use crate::{
    ContainerName, LiveContainer, WorkloadKind,
    annotations::Source,
    image::{ImageRef, Repository},
    managers::writes_manifests,
    version::{TagPattern, TagTemplate, Version},
};

/// Why no containers can be followed. It reads as the rest of a sentence about the annotation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ContainerError {
    #[error("{0}")]
    InvalidName(String),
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

/// The containers to which the operator last applied an image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// Those whose image it still owns.
    pub owned: Vec<ContainerName>,
    /// Those whose image a person has changed since.
    pub edited: Vec<ContainerName>,
}

impl Applied {
    /// The operator is the field manager that applied the annotation `release_key`.
    pub fn of(
        kind: WorkloadKind,
        pod: &[LiveContainer],
        ownership: &Ownership,
        release_key: &str,
    ) -> Self {
        let release = FieldPath::of_fields(["metadata", "annotations", release_key]);
        let operator = ownership.entries().find(|entry| {
            entry.operation() == Operation::Apply
                && !writes_manifests(entry.manager())
                && entry.has(&release)
        });
        let mut applied = Self::default();
        let Some(operator) = operator else { return applied };
        for LiveContainer { name, .. } in pod {
            let image = kind.image_path(name);
            if operator.has(&image) {
                applied.owned.push(name.clone());
            } else if operator.has(&kind.container_path(name))
                && ownership
                    .entries()
                    .any(|entry| entry.has(&image) && !writes_manifests(entry.manager()))
            {
                applied.edited.push(name.clone());
            }
        }
        applied
    }
}

/// What a workload's annotations say about the containers to follow.
#[derive(Debug, Clone)]
pub struct ContainerChoice<'a> {
    listed: Option<&'a str>,
    repository: Option<Repository>,
    fixed_tag: Option<String>,
    template: Option<TagTemplate>,
}

/// A container, with its image parsed.
struct Candidate<'p> {
    container: &'p LiveContainer,
    image: Option<ImageRef>,
}

impl<'p> Candidate<'p> {
    fn all(pod: &'p [LiveContainer]) -> Vec<Self> {
        pod.iter()
            .map(|container| Self { container, image: container.image.parse().ok() })
            .collect()
    }

    fn name(&self) -> &'p ContainerName {
        &self.container.name
    }

    fn has_same_image(&self, other: &Self) -> bool {
        match (&self.image, &other.image) {
            (Some(own), Some(other)) => own == other,
            _ => self.name() == other.name(),
        }
    }
}

impl<'a> ContainerChoice<'a> {
    /// An invalid `repo`, `image` or `tag-template` counts as absent.
    pub fn of(annotation: impl Fn(AnnotationKey) -> Option<&'a str>) -> Self {
        let source = annotation(AnnotationKey::Repo).and_then(|text| text.parse::<Source>().ok());
        let image = annotation(AnnotationKey::Image).and_then(|text| text.parse().ok());
        Self {
            listed: annotation(AnnotationKey::Container),
            repository: image.or_else(|| source.as_ref()?.repository().cloned()),
            fixed_tag: source.as_ref().and_then(Source::fixed_tag).map(str::to_owned),
            template: annotation(AnnotationKey::TagTemplate).and_then(|text| text.parse().ok()),
        }
    }

    /// The image repository that the annotations name.
    pub fn repository(&self) -> Option<&Repository> {
        self.repository.as_ref()
    }

    /// The followed containers. The first gives the running version, and does not depend on the
    /// order of names in the annotation.
    pub fn followed(
        &self,
        pod: &[LiveContainer],
        applied: &Applied,
    ) -> Result<Vec<ContainerName>, ContainerError> {
        let all = Candidate::all(pod);
        let mut followed = match self.listed {
            Some(listed) => listed_containers(listed, pod)?,
            None => self.by_image(&all, applied)?,
        };
        if followed.len() > limits::CONTAINERS {
            return Err(ContainerError::TooMany);
        }
        let first = all.iter().filter(|candidate| followed.contains(candidate.name())).min_by_key(
            |candidate| {
                // A person's edit says which version is meant to run.
                let is_edited = applied.edited.contains(candidate.name());
                Reverse((is_edited && !candidate.name().is_init, self.rank(candidate, applied)))
            },
        );
        followed.sort_by_key(|name| Some(name) != first.map(Candidate::name));
        Ok(followed)
    }

    /// The post-renderer's cautious form of [`Self::followed`]. If the choice is invalid or
    /// ambiguous, the operator may have moved an image before, and keeping an image does less harm
    /// than resetting it.
    pub fn possibly_followed(
        &self,
        pod: &[LiveContainer],
        applied: &Applied,
    ) -> Vec<ContainerName> {
        self.followed(pod, applied).unwrap_or_else(|_| {
            let names = pod.iter().map(|container| &container.name);
            let is_possible = |name: &&ContainerName| {
                may_be_followed(self.listed, name)
                    || (self.listed.is_none() && applied.owned.contains(name))
            };
            names.filter(is_possible).cloned().collect()
        })
    }

    /// The other containers of a followed repository. Unless the annotation has left it out, a tag
    /// such as `tools` is simply another image.
    pub fn left_out(
        &self,
        pod: &[LiveContainer],
        followed: &[ContainerName],
    ) -> Vec<ContainerName> {
        let (followed, others): (Vec<_>, Vec<_>) = Candidate::all(pod)
            .into_iter()
            .partition(|candidate| followed.contains(candidate.name()));
        let is_left_out = |other: &&Candidate<'_>| {
            let Some(image) = &other.image else { return false };
            let mut images = followed.iter().filter_map(|candidate| candidate.image.as_ref());
            images.any(|own| {
                own.repository().is_mirror_of(image.repository())
                    && (self.listed.is_some() || own.tag() == image.tag() || self.fits(image))
            })
        };
        others.iter().filter(is_left_out).map(|other| other.name().clone()).collect()
    }

    fn by_image(
        &self,
        all: &[Candidate<'_>],
        applied: &Applied,
    ) -> Result<Vec<ContainerName>, ContainerError> {
        // After `kubectl set image` the images no longer show which containers belong together.
        if !applied.edited.is_empty() {
            return Ok([&applied.edited[..], &applied.owned].concat());
        }
        let ordinary = || all.iter().filter(|candidate| !candidate.name().is_init);
        let mut best: Vec<_> = all.iter().filter(|candidate| self.is_named(candidate)).collect();
        if best.is_empty() {
            best = ordinary().collect();
            if best.iter().any(|candidate| applied.owned.contains(candidate.name())) {
                best.retain(|candidate| applied.owned.contains(candidate.name()));
            }
        } else if ordinary().count() == 1 && ordinary().all(|only| self.is_named(only)) {
            best = ordinary().collect();
        } else {
            let highest = best.iter().map(|candidate| self.rank(candidate, applied)).max();
            best.retain(|candidate| Some(self.rank(candidate, applied)) == highest);
        }
        let first = best.first().ok_or(ContainerError::NoContainers)?;
        if !best.iter().all(|candidate| candidate.has_same_image(first)) {
            return Err(ContainerError::Ambiguous(list(best.iter().map(|rival| rival.name()))));
        }
        let same = all.iter().filter(|candidate| candidate.has_same_image(first));
        Ok(same.map(|candidate| candidate.name().clone()).collect())
    }

    /// How surely a container runs the followed image. Earlier criteria weigh more.
    fn rank(&self, candidate: &Candidate<'_>, applied: &Applied) -> [bool; 5] {
        let image = candidate.image.as_ref();
        let has_form = self.template.as_ref().zip(image.and_then(ImageRef::tag)).is_some_and(
            |(template, tag)| template.version_in(tag, &TagPattern::default()).is_some(),
        );
        [
            self.is_named(candidate),
            // A rollback by digest leaves no tag.
            image.is_some_and(|image| {
                self.fits(image) || (image.tag().is_none() && image.digest().is_some())
            }),
            has_form,
            applied.owned.contains(candidate.name()),
            !candidate.name().is_init,
        ]
    }

    fn is_named(&self, candidate: &Candidate<'_>) -> bool {
        let both = self.repository.as_ref().zip(candidate.image.as_ref());
        both.is_some_and(|(named, image)| named.is_copy_of(image.repository()))
    }

    /// Whether an image has a tag of the kind that the source publishes.
    fn fits(&self, image: &ImageRef) -> bool {
        let tag = image.tag().unwrap_or("latest");
        match &self.fixed_tag {
            Some(fixed) => tag == fixed,
            None => Version::find(tag).is_some(),
        }
    }
}

/// The containers that a value of the annotation `container` lists, in its order.
pub fn listed_containers(
    annotation: &str,
    pod: &[LiveContainer],
) -> Result<Vec<ContainerName>, ContainerError> {
    let mut listed: Vec<ContainerName> = Vec::new();
    for name in names(annotation) {
        let name = name.map_err(ContainerError::InvalidName)?;
        if listed.contains(&name) {
            return Err(ContainerError::ListedTwice(name));
        }
        if listed.len() == limits::CONTAINERS {
            return Err(ContainerError::TooMany);
        }
        if !pod.iter().any(|container| container.name == name) {
            let present = list(pod.iter().map(|container| &container.name));
            return Err(ContainerError::Missing { name, present });
        }
        listed.push(name);
    }
    Ok(listed)
}

/// Whether the annotation `container` lists a container, however invalid the rest of it is. Without
/// the annotation, every container counts but an init container.
pub fn may_be_followed(annotation: Option<&str>, container: &ContainerName) -> bool {
    annotation.map_or(!container.is_init, |annotation| {
        names(annotation).any(|name| name.as_ref() == Ok(container))
    })
}

fn names(annotation: &str) -> impl Iterator<Item = Result<ContainerName, String>> {
    annotation.split(',').map(|name| name.trim().parse())
}

fn list<'n>(names: impl Iterator<Item = &'n ContainerName>) -> String {
    let names: Vec<_> = names.take(10).map(ToString::to_string).collect();
    limits::clip(&names.join(", "), 300)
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
        let mut applied = Applied::default();
        let mut containers = Vec::new();
        for (word, image) in pod.split(' ').filter_map(|word| word.split_once('=')) {
            let name: ContainerName = word.trim_end_matches(['*', '!']).parse().unwrap();
            applied.owned.extend(word.ends_with('*').then(|| name.clone()));
            applied.edited.extend(word.ends_with('!').then(|| name.clone()));
            let repository = if image.starts_with(':') { "r.example/till" } else { "" };
            containers.push(LiveContainer { name, image: format!("{repository}{image}") });
        }
        let choice = ContainerChoice::of(|key| {
            settings.split(' ').find_map(|word| word.strip_prefix(&format!("{key}=")))
        });
        let followed = choice.followed(&containers, &applied)?;
        let left_out = choice.left_out(&containers, &followed);
        let left_out = left_out.iter().map(|name| format!("({name})"));
        Ok(followed.iter().map(ToString::to_string).chain(left_out).collect::<Vec<_>>().join(" "))
    }

    /// `expected` has the containers that are left out in parentheses.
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
    #[case::a_fixed_tag("repo=oci://r.example/till:main", "old=:4.0 app=:main", "app")]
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
    fn what_cannot_be_followed_is_refused(
        #[case] settings: &str,
        #[case] pod: &str,
        #[case] expected: &str,
    ) {
        let problem = follow(settings, pod).unwrap_err().to_string();
        assert!(problem.contains(expected), "{problem}");
    }
}
