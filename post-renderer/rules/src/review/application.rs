//! Finds the workloads of a chart that must run one version, and what they need for that.
//!
//! Users put Belay's settings on one workload. But a chart often gives the same image to several,
//! and many products ship several images with one version. Belay would update one of them and leave
//! the others behind. So the parts of an application are: every container of the followed image,
//! and every image of the same registry folder with the same tag. The second is only a guess.

use std::collections::BTreeSet;

use belay_api::annotations::AnnotationKey;
use belay_workload::{
    LiveContainer, WorkloadKind, annotations::Source, image::ImageRef, version::Version,
};

use super::{Hint, Topic, followed_image, kind_limit};
use crate::{
    chart::{Chart, Runs, Workload},
    reference,
};

/// The settings in which the members of a group must agree.
const AGREED: [AnnotationKey; 7] = [
    AnnotationKey::Repo,
    AnnotationKey::Range,
    AnnotationKey::Prereleases,
    AnnotationKey::TagPattern,
    AnnotationKey::MinAge,
    AnnotationKey::Approval,
    AnnotationKey::Window,
];

/// The further settings that a workload takes from the one that is already followed.
const INHERITED: [AnnotationKey; 3] =
    [AnnotationKey::Image, AnnotationKey::TagTemplate, AnnotationKey::Bake];

/// A workload, and those of its images that belong to an application.
#[derive(Debug)]
pub(crate) struct Part<'a> {
    pub(crate) workload: &'a Workload,
    pub(crate) containers: Vec<&'a LiveContainer>,
    /// Images in arguments or variables, which Belay never changes.
    pub(crate) arguments: Vec<&'a str>,
}

#[derive(Debug)]
pub(crate) struct Application<'a> {
    chart: Chart<'a>,
    /// A followed workload. It is also the first part.
    pub(crate) leader: &'a Workload,
    pub(crate) parts: Vec<Part<'a>>,
    /// The name to suggest for its group.
    group: String,
}

/// An annotation to add, and the names of the workloads that lack it.
struct Addition<'a> {
    line: String,
    workloads: Vec<&'a str>,
}

impl<'a> Application<'a> {
    /// `leaders` are the followed workloads whose settings fit their image.
    pub(crate) fn all(chart: Chart<'a>, mut leaders: Vec<&'a Workload>) -> Vec<Self> {
        // Helm 3 and Helm 4 order a chart's documents differently.
        let order = |workload: &&'a Workload| {
            (workload.kind == WorkloadKind::CronJob.as_str(), &workload.name, &workload.kind)
        };
        leaders.sort_by_key(order);
        let followed = leaders.iter().flat_map(|leader| leader.followed());
        let followed: BTreeSet<_> = followed.map(|container| container.image.as_str()).collect();

        let templates = chart.workloads.iter().filter_map(|any| any.setting(AnnotationKey::Before));
        let templates: BTreeSet<_> = templates.collect();
        let is_template = |workload: &Workload| {
            workload.kind == WorkloadKind::CronJob.as_str() && templates.contains(&*workload.name)
        };
        let mut free: Vec<_> = chart.workloads.iter().collect();
        free.retain(|workload| workload.runs != Runs::Once && !is_template(workload));
        free.sort_by_key(order);

        let mut applications = Vec::new();
        for leader in leaders {
            let Some(position) = free.iter().position(|other| std::ptr::eq(*other, leader)) else {
                continue;
            };
            let Some(product) = Product::of(leader, &followed) else { continue };

            let mut parts = Vec::from_iter(product.part(free.remove(position)));
            free.retain(|workload| match product.part(workload) {
                Some(part) => {
                    // An argument does not tie the workload's own image to this application.
                    let stays_free = part.containers.is_empty();
                    parts.push(part);
                    stays_free
                }
                None => true,
            });
            applications.push(Self { chart, leader, parts, group: leader.name.clone() });
        }

        // Two applications of one chart must not get the same group.
        if let ([only], Some(release)) = (&mut applications[..], chart.release) {
            release.clone_into(&mut only.group);
        }
        applications
    }

    /// Everything that the application needs.
    pub(crate) fn hints(&self) -> Vec<Hint> {
        let mut hints = Vec::from_iter(self.ungrouped().or_else(|| self.left_out()));
        if hints.iter().all(|hint| hint.topic != Topic::Ungrouped) {
            hints.extend(self.kinds_hint());
        }
        hints.extend(self.out_of_reach());

        let mut members = self.movable().map(|part| part.workload);
        let hook = members.find_map(|member| self.chart.skipped_hook(member));
        hints.extend(hook.map(|hint| Hint { workload: self.leader.to_string(), ..hint }));
        hints
    }

    fn hint(&self, topic: Topic, problem: String, fix: String) -> Hint {
        Hint::new(topic, self.leader, problem, fix)
    }

    /// The parts whose containers Belay could update together with the leader's.
    fn movable(&self) -> impl Iterator<Item = &Part<'a>> {
        self.parts.iter().filter(|part| self.can_move(part.workload) && !part.containers.is_empty())
    }

    fn can_move(&self, workload: &Workload) -> bool {
        workload.is_followable() && workload.namespace == self.leader.namespace
    }

    fn outsiders(&self) -> Vec<&Part<'a>> {
        let is_outside = |part: &&Part<'_>| {
            part.workload != self.leader && !self.leader.is_in_group_with(part.workload)
        };
        self.movable().filter(is_outside).collect()
    }

    /// Whether only its folder and its tag say that an image belongs to the application.
    pub(crate) fn is_guess(&self, workload: &Workload, image: &str) -> bool {
        let follows = |workload: &Workload| {
            workload.followed().iter().any(|container| container.image == image)
        };
        !follows(self.leader) && !follows(workload)
    }

    fn are_guesses(&self, part: &Part<'_>) -> bool {
        part.containers.iter().all(|container| self.is_guess(part.workload, &container.image))
    }

    fn ungrouped(&self) -> Option<Hint> {
        let outsiders = self.outsiders();
        if outsiders.is_empty() {
            return None;
        }

        let names = outsiders.iter().map(|part| part.workload.short_name()).collect::<Vec<_>>();
        let problem = format!(
            "the chart gives it the same version as {}, but they are not in a group, so Belay does \
             not update them together",
            names.join(", ")
        );
        let fix = [self.how_to_add(true)].into_iter().chain(self.kind_limits());
        let hint = self.hint(Topic::Ungrouped, problem, fix.collect::<Vec<_>>().join(". "));
        Some(Hint { is_note: outsiders.iter().all(|part| self.are_guesses(part)), ..hint })
    }

    /// The containers of followed workloads that Belay would leave behind.
    fn left_out(&self) -> Option<Hint> {
        let mut names = Vec::new();
        for Part { workload, containers, .. } in self.movable() {
            let followed = workload.followed();
            if !followed.is_empty() {
                let others = containers.iter().filter(|container| !followed.contains(container));
                names.extend(others.map(|other| format!("{} of {}", other.name, workload.name)));
            }
        }
        if names.is_empty() {
            return None;
        }

        let problem = format!(
            "the chart gives the container {} the same version, but Belay does not update it",
            names.join(" and ")
        );
        // The operator reports a container of the followed image itself.
        Some(Hint { is_note: true, ..self.hint(Topic::LeftOut, problem, self.how_to_add(false)) })
    }

    /// What the operator needs to follow the parts that are no Deployments.
    fn kind_limits(&self) -> Vec<String> {
        let kinds: BTreeSet<_> = self.movable().map(|part| part.workload.kind.as_str()).collect();
        kinds.into_iter().filter_map(kind_limit).collect()
    }

    fn kinds_hint(&self) -> Option<Hint> {
        let limits = self.kind_limits();
        let fix = "Check that value in Belay's own Helm release".to_owned();
        (!limits.is_empty()).then(|| self.hint(Topic::Kind, limits.join(", and "), fix))
    }

    /// The images that only Helm can change.
    fn out_of_reach(&self) -> Option<Hint> {
        let mut places = Vec::new();
        for Part { workload, containers, arguments } in &self.parts {
            if !self.can_move(workload) && !containers.is_empty() {
                let is_far = workload.namespace != self.leader.namespace;
                places.push(if is_far { workload.to_string() } else { workload.short_name() });
            }
            for image in arguments.iter().filter_map(|image| reference(image)) {
                let repository = image.repository().spelled();
                places.push(format!("{repository} in an argument of {}", workload.short_name()));
            }
        }
        if places.is_empty() {
            return None;
        }

        let problem = format!(
            "the chart gives the same version to {}, which Belay cannot update with it",
            places.join(" and ")
        );
        let fix = format!("If the versions must match, {}", self.chart.how_to_ship(self.leader));
        Some(Hint { is_note: true, ..self.hint(Topic::OutOfReach, problem, fix) })
    }

    /// Lists the annotations to add. Lines that go to the same workloads stand together.
    fn how_to_add(&self, with_group: bool) -> String {
        let shared = if with_group { self.group_settings() } else { Vec::new() };
        let mut additions: Vec<Addition<'_>> = Vec::new();
        for part in self.movable() {
            for line in self.missing_lines(part, &shared) {
                let name = part.workload.name.as_str();
                match additions.iter_mut().find(|addition| addition.line == line) {
                    Some(addition) => addition.workloads.push(name),
                    None => additions.push(Addition { line, workloads: vec![name] }),
                }
            }
        }

        let mut sentences = Vec::new();
        while let Some(first) = additions.first() {
            let workloads = first.workloads.clone();
            let lines = additions.extract_if(.., |addition| addition.workloads == workloads);
            let lines: Vec<_> = lines.map(|addition| addition.line).collect();
            sentences.push(format!("to {}: {}", workloads.join(", "), lines.join(", ")));
        }
        format!("To move them together, add these annotations {}", sentences.join("; "))
    }

    /// The settings that every member of the application's group needs.
    fn group_settings(&self) -> Vec<(AnnotationKey, String)> {
        let group = self.setting(AnnotationKey::Group).unwrap_or(&self.group);
        let mut settings = vec![(AnnotationKey::Group, group.replace('.', "-"))];

        let agreed = AGREED.iter().filter_map(|key| Some((*key, self.setting(*key)?.to_owned())));
        settings.extend(agreed);
        settings
    }

    fn missing_lines(&self, part: &Part<'a>, shared: &[(AnnotationKey, String)]) -> Vec<String> {
        let mut wanted = shared.to_vec();
        if part.workload.setting(AnnotationKey::Repo).is_none() {
            for key in INHERITED {
                // Another image keeps its own repository.
                if key != AnnotationKey::Image || !self.are_guesses(part) {
                    wanted.extend(self.leader.setting(key).map(|value| (key, value.to_owned())));
                }
            }
        }

        let mut changed = part.workload.clone();
        changed.settings.extend(wanted.iter().map(|(key, value)| (key.to_string(), value.clone())));
        let followed = changed.followed();
        let is_complete = part.containers.iter().all(|container| followed.contains(container));
        if !is_complete || followed.len() != part.containers.len() {
            let names = part.containers.iter().map(|container| container.name.to_string());
            wanted.push((AnnotationKey::Container, names.collect::<Vec<_>>().join(",")));
        }

        wanted.retain(|(key, value)| part.workload.setting(*key) != Some(value));
        wanted.iter().map(|(key, value)| self.chart.line(*key, value)).collect()
    }

    /// The leader's value of a setting, or else that of another part.
    fn setting(&self, key: AnnotationKey) -> Option<&'a str> {
        self.movable().find_map(|part| part.workload.setting(key))
    }
}

/// Tells which images belong with those of a followed workload.
struct Product<'a, 'f> {
    leader: &'a Workload,
    containers: Vec<&'a LiveContainer>,
    image: ImageRef,
    /// Whether images of the same folder and tag count.
    has_siblings: bool,
    /// The images that any workload of the chart follows.
    followed: &'f BTreeSet<&'a str>,
}

impl<'a, 'f> Product<'a, 'f> {
    fn of(leader: &'a Workload, followed: &'f BTreeSet<&'a str>) -> Option<Self> {
        let image = followed_image(leader)?;
        let source: Source = leader.setting(AnnotationKey::Repo)?.parse().ok()?;
        // A GitHub repository needs a tag pattern if it releases several products.
        let is_monorepo =
            !source.is_registry() && leader.setting(AnnotationKey::TagPattern).is_some();
        let has_version =
            source.fixed_tag().is_none() && image.tag().and_then(Version::find).is_some();
        let has_siblings = has_version && !is_monorepo;
        Some(Self { leader, containers: leader.followed(), image, has_siblings, followed })
    }

    fn part(&self, workload: &'a Workload) -> Option<Part<'a>> {
        let has_same = |key| workload.setting(key) == self.leader.setting(key);
        let has_source = workload.setting(AnnotationKey::Repo).is_some();
        if has_source && !has_same(AnnotationKey::TagPattern) {
            return None;
        }

        // Whoever gives a workload a source of its own has said that it is another product.
        let is_apart = has_source && !has_same(AnnotationKey::Repo);
        // A hook of the followed image gets the running version, and has a hint of its own.
        let is_hook = workload.runs != Runs::Always;
        let belongs = |image: &str| {
            (!is_hook && self.is_same(image)) || (!is_apart && self.is_sibling(image))
        };
        // Whoever lists a pod's containers has decided about the others.
        let has_list = has_source && workload.setting(AnnotationKey::Container).is_some();
        let is_wanted = |container: &&LiveContainer| {
            belongs(&container.image) && (!has_list || self.is_same(&container.image))
        };
        let mut containers: Vec<_> = workload.containers.iter().filter(is_wanted).collect();

        if has_source && !is_apart {
            let followed = workload.followed();
            let has_same_tag = |container: &&LiveContainer| {
                reference(&container.image).is_some_and(|image| image.tag() == self.image.tag())
            };
            if followed.iter().any(has_same_tag) {
                let is_own = |container: &&LiveContainer| {
                    followed.contains(container) || is_wanted(container)
                };
                containers = workload.containers.iter().filter(is_own).collect();
            }
        }

        let arguments = workload.arguments.iter().map(String::as_str);
        let arguments: Vec<_> =
            arguments.filter(|image| self.has_siblings && belongs(image)).collect();
        let is_part = !containers.is_empty() || !arguments.is_empty();
        is_part.then_some(Part { workload, containers, arguments })
    }

    fn is_same(&self, image: &str) -> bool {
        self.containers.iter().any(|container| container.image == image)
    }

    fn is_sibling(&self, text: &str) -> bool {
        self.has_siblings
            && !self.followed.contains(text)
            && self.containers.first().is_some_and(|own| are_siblings(&own.image, text))
    }
}

/// Whether two images are in one registry folder and have the same tag.
pub(super) fn are_siblings(left: &str, right: &str) -> bool {
    reference(left).zip(reference(right)).is_some_and(|(left, right)| {
        left.tag() == right.tag() && folder(&left).is_some() && folder(&left) == folder(&right)
    })
}

/// The registry, and the path without its last name. Docker Hub's official images share a folder,
/// but no publisher.
fn folder(image: &ImageRef) -> Option<(&str, &str)> {
    let repository = image.repository();
    let folder = repository.path().rsplit_once('/').map_or("", |(folder, _)| folder);
    (folder != "library").then_some((repository.host(), folder))
}
