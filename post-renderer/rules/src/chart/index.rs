//! Looks up the workloads of a chart by name and by group.
//!
//! The rules ask about the group of each workload, and a chart may have thousands. So what concerns
//! a whole group is worked out once.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
};

use belay_api::annotations::AnnotationKey;

use super::{ChartWorkload, Runs};
use crate::object::ObjectName;

/// The settings that say who migrates. One member can have them for its group.
const MIGRATION_SETTINGS: [AnnotationKey; 4] =
    [AnnotationKey::Before, AnnotationKey::Hooks, AnnotationKey::Approval, AnnotationKey::Mode];

/// The workloads, hooks and Jobs of a chart. All numbers in it are positions in their list.
#[derive(Debug, Clone, Default)]
pub struct Workloads {
    all: Vec<ChartWorkload>,
    /// Sorted by the objects' names.
    by_name: Vec<usize>,
    /// The hooks and Jobs that an upgrade may run.
    jobs: Vec<usize>,
    /// By namespace and name.
    groups: BTreeMap<(String, String), Group>,
}

#[derive(Debug, Clone, Default)]
struct Group {
    members: Vec<usize>,
    /// The first member with each combination of [`MIGRATION_SETTINGS`].
    with_own_settings: Vec<usize>,
    /// The hooks and Jobs that run the image of a member.
    jobs: BTreeSet<usize>,
}

impl From<Vec<ChartWorkload>> for Workloads {
    fn from(all: Vec<ChartWorkload>) -> Self {
        let mut by_name: Vec<_> = (0..all.len()).collect();
        by_name.sort_by_key(|&position| all[position].object_name());
        let mut jobs: Vec<_> = (0..all.len()).collect();
        jobs.retain(|&position| !matches!(all[position].runs, Runs::Always | Runs::Once));

        let mut groups = BTreeMap::<_, Group>::new();
        let mut seen = BTreeSet::new();
        for (position, member) in all.iter().enumerate().filter(|(_, member)| member.is_annotated())
        {
            let Some((namespace, name)) = member.group_key() else { continue };
            let group = groups.entry((namespace.to_owned(), name.to_owned())).or_default();

            group.members.push(position);
            if seen.insert((namespace, name, MIGRATION_SETTINGS.map(|key| member.setting(key)))) {
                group.with_own_settings.push(position);
            }
            for &job in &jobs {
                if !group.jobs.contains(&job) && is_updated_without(member, &all[job]) {
                    group.jobs.insert(job);
                }
            }
        }
        Self { all, by_name, jobs, groups }
    }
}

impl Deref for Workloads {
    type Target = [ChartWorkload];

    fn deref(&self) -> &[ChartWorkload] {
        &self.all
    }
}

impl Workloads {
    pub fn find(&self, name: ObjectName<'_>) -> Option<&ChartWorkload> {
        let first = self.by_name.partition_point(|&other| self.all[other].object_name() < name);
        self.all.get(*self.by_name.get(first)?).filter(|found| found.object_name() == name)
    }

    /// The hooks and Jobs that an upgrade may run.
    pub(crate) fn jobs(&self) -> impl Iterator<Item = &ChartWorkload> {
        self.at(&self.jobs)
    }

    /// Those of them that run the image of a workload or its group.
    pub(crate) fn jobs_of(&self, workload: &ChartWorkload) -> Vec<&ChartWorkload> {
        let group = self.group_of(workload);
        let jobs = self.jobs.iter().filter(|&&job| {
            group.is_some_and(|group| group.jobs.contains(&job))
                || is_updated_without(workload, &self.all[job])
        });
        jobs.map(|&job| &self.all[job]).collect()
    }

    /// The members of a workload's group.
    pub(crate) fn members(
        &self,
        workload: &ChartWorkload,
    ) -> impl Iterator<Item = &ChartWorkload> + use<'_> {
        self.at(self.group_of(workload).map_or(&[], |group| &group.members))
    }

    /// A workload, and enough members of its group to tell who migrates.
    pub(crate) fn deciding_migration<'w>(
        &'w self,
        workload: &'w ChartWorkload,
    ) -> impl Iterator<Item = &'w ChartWorkload> {
        let members =
            self.at(self.group_of(workload).map_or(&[], |group| &group.with_own_settings));
        [workload].into_iter().chain(members)
    }

    fn group_of(&self, workload: &ChartWorkload) -> Option<&Group> {
        let (namespace, name) = workload.group_key()?;
        self.groups.get(&(namespace.to_owned(), name.to_owned()))
    }

    fn at<'w>(&'w self, positions: &'w [usize]) -> impl Iterator<Item = &'w ChartWorkload> {
        positions.iter().map(|&position| &self.all[position])
    }
}

/// Whether Belay updates a workload whose image `job` runs too.
fn is_updated_without(workload: &ChartWorkload, job: &ChartWorkload) -> bool {
    !workload.followed().is_empty() && workload.shares_image_with(job)
}
