//! Finds the workloads that are set up together.
//!
//! If Belay followed only one workload of an application, it would leave the others on the old
//! version. So the steps are for all workloads of a Helm release that run the same image and tag.

use std::collections::BTreeSet;

use belay_api::annotations::AnnotationKey;
use belay_engine::{
    first_update::{FirstUpdate, Unchecked},
    workload::WorkloadKind,
};
use belay_render_rules::chart::{ChartWorkload, Runs};

use super::{ImageUse, Support};

/// The workloads that one list of steps is for.
#[derive(Debug)]
pub(crate) struct Members<'a> {
    /// The named workload comes first. Either Belay follows all of them already, or none.
    pub all: Vec<&'a ImageUse>,
    /// If it follows them, the workloads that belong with them and that it does not follow.
    pub left_behind: Vec<&'a ImageUse>,
    /// The images of the other workloads of their Helm release.
    neighbours: Vec<&'a ImageUse>,
}

impl<'a> Members<'a> {
    /// `others` are the images of all other workloads.
    pub(crate) fn find(used: &'a ImageUse, others: &'a [ImageUse]) -> Self {
        let migrations = find_migrations(used, others);
        let is_migration = |other: &ImageUse| {
            other.kind == WorkloadKind::CronJob && migrations.contains(other.name.as_str())
        };

        let neighbours: Vec<_> =
            others.iter().filter(|other| used.is_in_release_with(other)).collect();
        let mut twins: Vec<_> = neighbours
            .iter()
            .copied()
            .filter(|other| used.has_tag_of(other))
            .filter(|other| can_join(used, other) && !is_migration(other))
            .filter(|other| !other.setup.is_suspended || other.support == Support::Followed)
            .collect();
        twins.dedup_by_key(|twin| twin.workload());

        // No group is ever overwritten.
        let group = [used].iter().chain(&twins).find_map(|member| member.group());
        twins.retain(|twin| twin.group().is_none() || twin.group() == group);

        let (followed, unfollowed): (Vec<_>, Vec<_>) =
            twins.into_iter().partition(|twin| twin.support == Support::Followed);
        if used.support == Support::Followed {
            Self { all: [vec![used], followed].concat(), left_behind: unfollowed, neighbours }
        } else {
            Self { all: [vec![used], unfollowed].concat(), left_behind: Vec::new(), neighbours }
        }
    }

    /// A CronJob cannot name a migration, and must have its annotations in the chart. So it comes
    /// first, and gets the settings, only if no member has pods.
    pub(crate) fn with_pods_first(&self) -> Vec<&'a ImageUse> {
        let mut members = self.all.clone();
        members.sort_by_key(|member| member.kind == WorkloadKind::CronJob);
        members
    }

    /// Names the other workloads of the Helm release that have the members' image, and that Belay
    /// will not update. `belay` refuses the chart until `may-differ` names them. `in_chart` are the
    /// workloads of Helm's record, if that could be read.
    pub(crate) fn find_staying(&self, in_chart: &[ChartWorkload]) -> Vec<String> {
        let Some(used) = self.all.first() else { return Vec::new() };
        let name = |workload: &ChartWorkload| {
            format!("{}/{}", workload.kind.to_lowercase(), workload.name)
        };
        let alike = self.neighbours.iter().filter(|other| used.has_tag_of(other));
        let mut staying: BTreeSet<_> = alike.map(|other| other.workload()).collect();

        // The running tags may differ, but the next upgrade gives these the same image again.
        let own = in_chart.iter().find(|workload| name(workload) == used.workload());
        let mut containers = own.into_iter().flat_map(|workload| &workload.containers);
        if let Some(rendered) = containers.find(|container| container.name == used.container) {
            let alike = in_chart.iter().filter(|other| {
                other.runs == Runs::Always
                    && other.containers.iter().any(|container| container.image == rendered.image)
            });
            staying.extend(alike.map(name));
        }

        let exempt = self
            .neighbours
            .iter()
            .filter(|other| other.support == Support::Followed || other.setup.is_suspended);
        for workload in self.all.iter().chain(exempt) {
            staying.remove(&workload.workload());
        }
        let allowed = used.setup.setting(AnnotationKey::MayDiffer).unwrap_or_default();
        for workload in allowed.split(',') {
            staying.remove(workload.trim());
        }
        staying.into_iter().collect()
    }

    /// Whether their first update would wait, because `belay` has never run in their pipeline.
    pub(crate) fn lack_check(&self) -> bool {
        let is_updated = self.all.iter().any(|member| member.setup.is_updated);
        self.all.iter().any(|ImageUse { setup, .. }| {
            let first_update = FirstUpdate {
                is_from_helm: setup.helm_release.is_some(),
                is_updated,
                checked: setup.checked,
                has_no_post_renderer: setup.setting(AnnotationKey::PostRenderer).is_some(),
                ..FirstUpdate::default()
            };
            first_update.why_it_waits() == Some(Unchecked::NeverChecked)
        })
    }
}

/// Marks each CronJob that needs no group from a person, because `belay` joins it to a workload
/// with pods.
pub(crate) fn mark_joining_cron_jobs(uses: &mut [ImageUse]) {
    let key = |used: &ImageUse| {
        let image = &used.question.as_ref()?.image;
        let tag = (image.repository().to_string(), image.tag().map(str::to_owned));
        Some((used.namespace.clone(), used.setup.helm_release.clone()?, tag))
    };
    let with_pods = uses.iter().filter(|used| {
        used.kind != WorkloadKind::CronJob && !matches!(used.support, Support::Impossible(_))
    });
    let with_pods: BTreeSet<_> = with_pods.filter_map(key).collect();

    for used in uses.iter_mut().filter(|used| used.support == Support::NeedsGroup) {
        let is_free = !used.setup.is_suspended && used.setup.setting(AnnotationKey::Repo).is_none();
        if is_free && key(used).is_some_and(|key| with_pods.contains(&key)) {
            used.support = Support::Possible;
        }
    }
}

/// Whoever has given a workload a source for another image, or another source, has decided on it.
fn can_join(used: &ImageUse, other: &ImageUse) -> bool {
    let source = other.setup.setting(AnnotationKey::Repo);
    let own_source = used.setup.setting(AnnotationKey::Repo);
    match other.support {
        Support::Impossible(_) => false,
        Support::Possible | Support::Manual | Support::NeedsOtherTag => source.is_none(),
        Support::NeedsGroup | Support::Observed | Support::Followed => {
            source.zip(own_source).is_none_or(|(source, own)| source == own)
        }
    }
}

/// Names the CronJobs that are the template of a migration, and so never run by themselves.
fn find_migrations<'a>(used: &'a ImageUse, others: &'a [ImageUse]) -> BTreeSet<&'a str> {
    let neighbours = others.iter().chain([used]).filter(|other| other.namespace == used.namespace);
    neighbours.filter_map(|other| other.setup.setting(AnnotationKey::Before)).collect()
}
