//! Finds the workloads of a chart that must run one version, and what they need for that.
//!
//! Users put Belay's settings on one workload. But a chart often gives the same image to several,
//! and many products ship several images with one version. Belay would update one of them and leave
//! the others behind. So an application includes every container of the followed image, and every
//! *sibling*: an image in the same registry folder with the same tag. Siblings are only a guess.

use std::collections::BTreeSet;

use belay_api::annotations::AnnotationKey;
use belay_workload::{
    LiveContainer, WorkloadKind,
    annotations::{AGREED_SETTINGS, Source},
    image::ImageRef,
    version::Version,
};

use super::{Hint, Topic, followed_image};
use crate::{
    chart::{Chart, ChartWorkload, Runs},
    kept::KeptImage,
    parse_image,
};

/// The further settings that a workload takes from the one that is already followed.
const INHERITED_SETTINGS: [AnnotationKey; 3] =
    [AnnotationKey::Image, AnnotationKey::TagTemplate, AnnotationKey::Bake];

/// A workload, and those of its images that belong to an application.
#[derive(Debug)]
pub(crate) struct ApplicationPart<'a> {
    pub(crate) workload: &'a ChartWorkload,
    pub(crate) containers: Vec<&'a LiveContainer>,
    /// Images in arguments or variables, which Belay never changes.
    pub(crate) arguments: Vec<&'a str>,
}

/// The workloads of a chart that must run one version.
#[derive(Debug)]
pub(crate) struct Application<'a> {
    chart: Chart<'a>,
    /// A followed workload, by which messages name the application. It is also the first part.
    pub(crate) main_workload: &'a ChartWorkload,
    pub(crate) parts: Vec<ApplicationPart<'a>>,
    /// The name to suggest for its group.
    group: String,
}

/// An annotation to add, and the names of the workloads that lack it.
struct Addition<'a> {
    line: String,
    workloads: Vec<&'a str>,
}

impl<'a> Application<'a> {
    /// Divides a chart into applications. `candidates` are the followed workloads whose settings
    /// fit their image.
    pub(crate) fn find_all(chart: Chart<'a>, mut candidates: Vec<&'a ChartWorkload>) -> Vec<Self> {
        sort_workloads(&mut candidates);
        let followed: BTreeSet<_> = candidates
            .iter()
            .flat_map(|candidate| candidate.followed())
            .map(|container| container.image.as_str())
            .collect();
        let mut unassigned = possible_parts(chart);

        let mut applications = Vec::new();
        for main_workload in candidates {
            // A workload that an earlier application has taken in starts none of its own.
            let Some(position) =
                unassigned.iter().position(|other| std::ptr::eq(*other, main_workload))
            else {
                continue;
            };
            let Some(product) = Product::new(main_workload, &followed) else { continue };

            unassigned.remove(position);
            let mut parts = Vec::from_iter(product.find_part(main_workload));
            unassigned.retain(|workload| {
                let Some(part) = product.find_part(workload) else { return true };
                // An argument does not tie the workload's own image to this application.
                let stays_unassigned = part.containers.is_empty();
                parts.push(part);
                stays_unassigned
            });
            applications.push(Self {
                chart,
                main_workload,
                parts,
                group: main_workload.name.clone(),
            });
        }

        // The release's name suits a group only if no other application would get it too.
        if let [only] = &mut applications[..]
            && let Some(release) = chart.release
        {
            release.clone_into(&mut only.group);
        }
        applications
    }

    /// Returns the hints for everything that the application needs.
    pub(crate) fn find_hints(&self) -> Vec<Hint> {
        let mut hints = Vec::from_iter(self.ungrouped_hint().or_else(|| self.left_out_hint()));
        hints.extend(self.out_of_reach_hint());

        let mut members = self.updatable_parts().map(|part| part.workload);
        let hook = members.find_map(|member| self.chart.skipped_hook_hint(member));
        hints.extend(hook.map(|hint| Hint { workload: self.main_workload.to_string(), ..hint }));
        hints
    }

    fn hint(&self, topic: Topic, problem: String, fix: String) -> Hint {
        Hint::new(topic, self.main_workload, problem, fix)
    }

    /// The parts whose containers Belay could update together with those of the main workload.
    fn updatable_parts(&self) -> impl Iterator<Item = &ApplicationPart<'a>> {
        self.parts
            .iter()
            .filter(|part| self.can_update(part.workload) && !part.containers.is_empty())
    }

    fn can_update(&self, workload: &ChartWorkload) -> bool {
        workload.is_followable() && workload.namespace == self.main_workload.namespace
    }

    /// The parts that could be in the main workload's group, but are not.
    fn outsiders(&self) -> Vec<&ApplicationPart<'a>> {
        self.updatable_parts()
            .filter(|part| part.workload != self.main_workload)
            .filter(|part| !self.main_workload.is_in_group_with(part.workload))
            .collect()
    }

    /// The part that has a kept image.
    pub(crate) fn workload_of(&self, image: &KeptImage) -> Option<&'a ChartWorkload> {
        self.parts.iter().map(|part| part.workload).find(|workload| workload.has_kept_image(image))
    }

    /// Whether only its folder and its tag say that an image belongs to the application.
    pub(crate) fn is_guess(&self, workload: &ChartWorkload, image: &str) -> bool {
        let follows = |workload: &ChartWorkload| {
            workload.followed().iter().any(|container| container.image == image)
        };
        !follows(self.main_workload) && !follows(workload)
    }

    fn is_guessed_part(&self, part: &ApplicationPart<'_>) -> bool {
        part.containers.iter().all(|container| self.is_guess(part.workload, &container.image))
    }

    fn ungrouped_hint(&self) -> Option<Hint> {
        let outsiders = self.outsiders();
        if outsiders.is_empty() {
            return None;
        }

        let names = outsiders.iter().map(|part| part.workload.short_name()).collect::<Vec<_>>();
        let problem = format!(
            "the {} gives it the same version as {}, but they are not in a group, so Belay does \
             not update them together",
            self.chart.applier.source(),
            names.join(", ")
        );
        let hint = self.hint(Topic::Ungrouped, problem, self.how_to_add(&self.group_settings()));
        Some(Hint { is_note: outsiders.iter().all(|part| self.is_guessed_part(part)), ..hint })
    }

    /// The containers of followed workloads that Belay would leave behind.
    fn left_out_hint(&self) -> Option<Hint> {
        let mut names = Vec::new();
        for ApplicationPart { workload, containers, .. } in self.updatable_parts() {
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
            "the {} gives the container {} the same version, but Belay does not update it",
            self.chart.applier.source(),
            names.join(" and ")
        );
        // This is only a note, because the operator itself reports a container of the followed
        // image that it leaves behind.
        Some(Hint { is_note: true, ..self.hint(Topic::LeftOut, problem, self.how_to_add(&[])) })
    }

    /// The images that only Helm can change.
    fn out_of_reach_hint(&self) -> Option<Hint> {
        let mut names = Vec::new();
        for ApplicationPart { workload, containers, arguments } in &self.parts {
            if !self.can_update(workload) && !containers.is_empty() {
                let is_elsewhere = workload.namespace != self.main_workload.namespace;
                names.push(if is_elsewhere { workload.to_string() } else { workload.short_name() });
            }
            for image in arguments.iter().filter_map(|image| parse_image(image)) {
                let repository = image.repository().spelled();
                names.push(format!("{repository} in an argument of {}", workload.short_name()));
            }
        }
        if names.is_empty() {
            return None;
        }

        let problem = format!(
            "the {} gives the same version to {}, which Belay cannot update with it",
            self.chart.applier.source(),
            names.join(" and ")
        );
        let advice = self.chart.how_to_deploy_with_helm(self.main_workload);
        let fix = format!("If the versions must match, {advice}");
        Some(Hint { is_note: true, ..self.hint(Topic::OutOfReach, problem, fix) })
    }

    /// Lists the annotations to add, grouped by the workloads that need them. `shared` are the
    /// settings that every part must have.
    fn how_to_add(&self, shared: &[(AnnotationKey, String)]) -> String {
        let mut additions: Vec<Addition<'_>> = Vec::new();
        for part in self.updatable_parts() {
            for line in self.missing_lines(part, shared) {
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
        // The name of a Helm release or a workload may have dots, but that of a group may not.
        let mut settings = vec![(AnnotationKey::Group, group.replace('.', "-"))];
        for key in AGREED_SETTINGS {
            settings.extend(self.setting(key).map(|value| (key, value.to_owned())));
        }
        settings
    }

    fn missing_lines(
        &self,
        part: &ApplicationPart<'a>,
        shared: &[(AnnotationKey, String)],
    ) -> Vec<String> {
        let mut wanted = shared.to_vec();
        if part.workload.setting(AnnotationKey::Repo).is_none() {
            for key in INHERITED_SETTINGS {
                // Another image keeps its own repository.
                if key != AnnotationKey::Image || !self.is_guessed_part(part) {
                    wanted.extend(
                        self.main_workload.setting(key).map(|value| (key, value.to_owned())),
                    );
                }
            }
        }

        // List the containers only if the operator would not choose exactly these by itself.
        let mut changed = part.workload.clone();
        changed.settings.extend(wanted.iter().map(|(key, value)| (key.to_string(), value.clone())));
        let followed = changed.followed();
        let is_complete = part.containers.iter().all(|container| followed.contains(container));
        if !is_complete || followed.len() != part.containers.len() {
            let names = part.containers.iter().map(|container| container.name.to_string());
            wanted.push((AnnotationKey::Container, names.collect::<Vec<_>>().join(",")));
        }

        wanted.retain(|(key, value)| part.workload.setting(*key) != Some(value));
        wanted.iter().map(|(key, value)| self.chart.annotation_line(*key, value)).collect()
    }

    /// The main workload's value of a setting, or else that of another part.
    fn setting(&self, key: AnnotationKey) -> Option<&'a str> {
        self.updatable_parts().find_map(|part| part.workload.setting(key))
    }
}

/// The workloads that may belong to an application.
fn possible_parts(chart: Chart<'_>) -> Vec<&ChartWorkload> {
    // A CronJob that is the template of a migration never runs by itself.
    let migrations: BTreeSet<_> = chart
        .workloads
        .iter()
        .filter_map(|workload| workload.setting(AnnotationKey::Before))
        .collect();
    let mut workloads: Vec<_> = chart
        .workloads
        .iter()
        .filter(|workload| matches!(workload.runs, Runs::Always | Runs::AtUpgrades))
        .filter(|workload| !(is_cron_job(workload) && migrations.contains(&*workload.name)))
        .collect();
    sort_workloads(&mut workloads);
    workloads
}

/// Sorts by name, because Helm 3 and Helm 4 order a chart's documents differently, and the messages
/// must not depend on that. CronJobs come last, so that one becomes an application's main workload
/// only if no other kind can.
fn sort_workloads(workloads: &mut [&ChartWorkload]) {
    workloads.sort_by_key(|&workload| (is_cron_job(workload), &workload.name, &workload.kind));
}

fn is_cron_job(workload: &ChartWorkload) -> bool {
    workload.kind == WorkloadKind::CronJob.as_str()
}

/// Tells which images belong with those of an application's main workload.
struct Product<'a, 'f> {
    main_workload: &'a ChartWorkload,
    /// The containers that the main workload follows.
    containers: Vec<&'a LiveContainer>,
    /// The image of the first of them.
    image: ImageRef,
    /// Whether images of the same folder and tag count.
    has_siblings: bool,
    /// The images that any workload of the chart follows.
    followed: &'f BTreeSet<&'a str>,
}

impl<'a, 'f> Product<'a, 'f> {
    fn new(main_workload: &'a ChartWorkload, followed: &'f BTreeSet<&'a str>) -> Option<Self> {
        let image = followed_image(main_workload)?;
        let source: Source = main_workload.setting(AnnotationKey::Repo)?.parse().ok()?;
        // A GitHub repository needs a tag pattern if it releases several products.
        let is_monorepo =
            !source.is_registry() && main_workload.setting(AnnotationKey::TagPattern).is_some();
        let has_version =
            source.fixed_tag().is_none() && image.tag().and_then(Version::find).is_some();
        let has_siblings = has_version && !is_monorepo;
        Some(Self {
            main_workload,
            containers: main_workload.followed(),
            image,
            has_siblings,
            followed,
        })
    }

    /// Returns the images of a workload that belong to this product, if there are any.
    fn find_part(&self, workload: &'a ChartWorkload) -> Option<ApplicationPart<'a>> {
        // A tag pattern selects one of a repository's products, so another pattern means another
        // product, even with the same source.
        if self.differs_in(workload, AnnotationKey::TagPattern) {
            return None;
        }

        let containers = self.containers_of(workload);
        let arguments: Vec<_> = workload
            .argument_images
            .iter()
            .map(String::as_str)
            .filter(|image| self.has_siblings && self.includes(workload, image))
            .collect();
        if containers.is_empty() && arguments.is_empty() {
            return None;
        }
        Some(ApplicationPart { workload, containers, arguments })
    }

    fn containers_of(&self, workload: &'a ChartWorkload) -> Vec<&'a LiveContainer> {
        // A workload that follows the same source at the same tag brings all that it follows.
        let has_other_source = self.differs_in(workload, AnnotationKey::Repo);
        let followed = if has_other_source { Vec::new() } else { workload.followed() };
        let follows_same_version =
            followed.iter().any(|container| self.has_same_tag(&container.image));
        // Whoever lists a pod's containers has decided about the others.
        let has_list = workload.setting(AnnotationKey::Repo).is_some()
            && workload.setting(AnnotationKey::Container).is_some();

        let mut containers = Vec::new();
        for container in &workload.containers {
            let is_left_out = has_list && !self.is_main_image(&container.image);
            if (follows_same_version && followed.contains(&container))
                || (!is_left_out && self.includes(workload, &container.image))
            {
                containers.push(container);
            }
        }
        containers
    }

    /// Whether an image of this workload belongs to the product.
    fn includes(&self, workload: &ChartWorkload, image: &str) -> bool {
        // A hook of the followed image gets the running version, and has a hint of its own.
        let is_hook = workload.runs != Runs::Always;
        // Whoever gives a workload a source of its own has said that it is another product.
        let has_other_source = self.differs_in(workload, AnnotationKey::Repo);
        (!is_hook && self.is_main_image(image)) || (!has_other_source && self.is_sibling(image))
    }

    /// Whether a workload has a source, and another value of this setting than the main workload.
    fn differs_in(&self, workload: &ChartWorkload, key: AnnotationKey) -> bool {
        workload.setting(AnnotationKey::Repo).is_some()
            && workload.setting(key) != self.main_workload.setting(key)
    }

    fn has_same_tag(&self, image: &str) -> bool {
        parse_image(image).is_some_and(|image| image.tag() == self.image.tag())
    }

    fn is_main_image(&self, image: &str) -> bool {
        self.containers.iter().any(|container| container.image == image)
    }

    fn is_sibling(&self, image: &str) -> bool {
        self.has_siblings && !self.followed.contains(image) && are_siblings(&self.image, image)
    }
}

/// Whether two images are in one registry folder and have the same tag.
pub(crate) fn are_siblings(left: &ImageRef, right: &str) -> bool {
    // This runs for every image of the chart and every application. Most images have another tag,
    // and a search of the text rules them out much faster than parsing does.
    if left.tag().is_some_and(|tag| !right.contains(tag)) {
        return false;
    }

    let Some(right) = parse_image(right) else { return false };
    // Docker Hub's official images share the folder `library`, but no publisher.
    left.tag() == right.tag()
        && left.repository().host() == right.repository().host()
        && folder(left) == folder(&right)
        && folder(left) != "library"
}

/// The path of an image's repository, without its last name.
fn folder(image: &ImageRef) -> &str {
    image.repository().path().rsplit_once('/').map_or("", |(folder, _)| folder)
}
