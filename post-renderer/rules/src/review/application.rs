//! Finds the workloads of a chart that must run one version, and what they need for that.
//!
//! Users put Belay's settings on one workload. But a chart often gives the same image to several,
//! and many products ship several images with one version. Belay would update one of them and leave
//! the others behind. So an application includes every container of the followed image, and every
//! *sibling*: an image in the same registry folder with the same tag. Siblings are only a guess.

use std::collections::BTreeSet;

use belay_api::annotations::AnnotationKey;
use belay_workload::{
    WorkloadKind,
    annotations::{AGREED_SETTINGS, MayDiffer},
};

use super::{ApplicationPart, Hint, Topic, product::Unassigned};
use crate::{
    chart::{Chart, ChartWorkload, Runs},
    object::versions::parse_image,
    problem::{Addition, Annotation, Condition, Harm, Place, Problem, Way},
};

/// The further settings that a workload takes from the one that is already followed.
const INHERITED_SETTINGS: [AnnotationKey; 3] =
    [AnnotationKey::Image, AnnotationKey::TagTemplate, AnnotationKey::Bake];

/// The workloads of a chart that must run one version.
#[derive(Debug)]
pub(crate) struct Application<'a> {
    pub(crate) chart: Chart<'a>,
    /// A followed workload, by which messages name the application. It is also the first part.
    pub(crate) main_workload: &'a ChartWorkload,
    pub(crate) parts: Vec<ApplicationPart<'a>>,
    /// The name to suggest for its group.
    group: String,
}

impl<'a> Application<'a> {
    /// Divides a chart into applications. `candidates` are the followed workloads whose settings
    /// fit their image.
    pub(crate) fn find_all(chart: Chart<'a>, candidates: &[&'a ChartWorkload]) -> Vec<Self> {
        let followed: BTreeSet<_> = candidates
            .iter()
            .flat_map(|candidate| candidate.followed())
            .map(|container| container.image.as_str())
            .collect();
        let candidates: BTreeSet<_> = candidates.iter().copied().map(std::ptr::from_ref).collect();
        let workloads = possible_parts(chart);
        let mut unassigned = Unassigned::new(&workloads, &followed);

        let mut applications = Vec::new();
        for (position, &main_workload) in workloads.iter().enumerate() {
            if !candidates.contains(&std::ptr::from_ref(main_workload)) {
                continue;
            }
            let Some(mut parts) = unassigned.take_parts(position) else { continue };

            drop_parts_that_may_differ(&mut parts);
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
        let mut hints = Vec::new();
        if let Some(Problem { harm, ways, .. }) = self.refuse_left_behind() {
            hints.push(Hint { is_refused: true, ..self.hint(Topic::Ungrouped, harm, ways) });
        } else {
            hints.extend(self.ungrouped_hint().or_else(|| self.left_out_hint()));
            hints.extend(self.out_of_reach_hint());
        }

        let mut members = self.updatable_parts().map(|part| part.workload);
        let hook = members.find_map(|member| self.chart.skipped_hook_hint(member));
        hints.extend(hook.map(|hint| self.hint(hint.topic, hint.problem.harm, hint.problem.ways)));
        hints
    }

    fn hint(&self, topic: Topic, harm: Harm, ways: Vec<Way>) -> Hint {
        Hint::new(topic, self.main_workload, harm, ways)
    }

    /// The parts whose containers Belay could update together with those of the main workload.
    fn updatable_parts(&self) -> impl Iterator<Item = &ApplicationPart<'a>> {
        self.parts
            .iter()
            .filter(|part| self.can_update(part.workload) && !part.containers.is_empty())
    }

    pub(crate) fn can_update(&self, workload: &ChartWorkload) -> bool {
        workload.is_followable() && workload.namespace == self.main_workload.namespace
    }

    /// The parts that could be in the main workload's group, but are not.
    fn outsiders(&self) -> Vec<&ApplicationPart<'a>> {
        self.updatable_parts()
            .filter(|part| part.workload != self.main_workload)
            .filter(|part| !self.main_workload.is_in_group_with(part.workload))
            .collect()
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

        let workloads = outsiders.iter().map(|part| part.workload.short_name()).collect();
        let ways = vec![self.way_to_group()];
        let hint = self.hint(Topic::Ungrouped, Harm::Ungrouped { workloads }, ways);
        Some(Hint { is_note: outsiders.iter().all(|part| self.is_guessed_part(part)), ..hint })
    }

    /// The containers of followed workloads that Belay would leave behind.
    fn left_out_hint(&self) -> Option<Hint> {
        let mut places = Vec::new();
        for ApplicationPart { workload, containers, .. } in self.updatable_parts() {
            let followed = workload.followed();
            if !followed.is_empty() {
                let others = containers.iter().filter(|container| !followed.contains(container));
                places.extend(others.map(|other| Place::Container {
                    name: other.name.to_string(),
                    workload: Some(workload.name.clone()),
                }));
            }
        }
        if places.is_empty() {
            return None;
        }

        // This is only a note, because the operator itself reports a container of the followed
        // image that it leaves behind.
        let ways = vec![self.way_to_add(&[])];
        Some(Hint { is_note: true, ..self.hint(Topic::LeftOut, Harm::LeftOut { places }, ways) })
    }

    /// The images that only Helm can change.
    fn out_of_reach_hint(&self) -> Option<Hint> {
        let mut places = Vec::new();
        for ApplicationPart { workload, containers, arguments, .. } in &self.parts {
            if !self.can_update(workload) && !containers.is_empty() {
                let is_elsewhere = workload.namespace != self.main_workload.namespace;
                let name = if is_elsewhere { workload.to_string() } else { workload.short_name() };
                places.push(Place::Workload(name));
            }
            for image in arguments.iter().filter_map(|image| parse_image(image)) {
                let repository = image.repository().spelled().to_owned();
                places.push(Place::Argument { repository, workload: workload.short_name() });
            }
        }
        if places.is_empty() {
            return None;
        }

        let ways = vec![self.main_workload.way_to_deploy_with_helm(Condition::VersionsMustMatch)];
        let hint = self.hint(Topic::OutOfReach, Harm::OutOfReach { places }, ways);
        Some(Hint { is_note: true, ..hint })
    }

    /// The way to put all the parts that Belay can update into one group.
    pub(crate) fn way_to_group(&self) -> Way {
        self.way_to_add(&self.group_settings())
    }

    /// Lists the annotations to add, each with the workloads that need it. `shared` are the
    /// settings that every part must have.
    fn way_to_add(&self, shared: &[(AnnotationKey, String)]) -> Way {
        let mut additions: Vec<Addition> = Vec::new();
        for part in self.updatable_parts() {
            for annotation in self.missing_annotations(part, shared) {
                let name = part.workload.name.clone();
                match additions.iter_mut().find(|addition| addition.annotation == annotation) {
                    Some(addition) => addition.workloads.push(name),
                    None => additions.push(Addition { annotation, workloads: vec![name] }),
                }
            }
        }
        Way::MoveTogether(additions)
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

    fn missing_annotations(
        &self,
        part: &ApplicationPart<'a>,
        shared: &[(AnnotationKey, String)],
    ) -> Vec<Annotation> {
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
        wanted.into_iter().map(|(key, value)| Annotation { key, value }).collect()
    }

    /// The main workload's value of a setting, or else that of another part.
    fn setting(&self, key: AnnotationKey) -> Option<&'a str> {
        self.updatable_parts().find_map(|part| part.workload.setting(key))
    }
}

/// Leaves out the workloads that a followed part names in its annotation `may-differ`.
fn drop_parts_that_may_differ(parts: &mut Vec<ApplicationPart<'_>>) {
    let followed = parts.iter().filter(|part| part.workload.setting(AnnotationKey::Repo).is_some());
    let texts: BTreeSet<_> =
        followed.filter_map(|part| part.workload.setting(AnnotationKey::MayDiffer)).collect();
    let lists: Vec<MayDiffer> = texts.iter().filter_map(|text| text.parse().ok()).collect();

    // The first part is the main workload, which annotations that all parts share may name too.
    let others = parts.split_off(parts.len().min(1));
    parts.extend(others.into_iter().filter(|ApplicationPart { workload, .. }| {
        !lists.iter().any(|list| list.contains(&workload.kind, &workload.name))
    }));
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
