//! Refuses an upgrade that would start a version without the migration that `before` names.
//!
//! If that is a CronJob of the chart, only the operator runs it. A version that needs both the
//! migration and a new value then takes two steps: Helm brings the value, and then the operator
//! brings the version.

use std::collections::BTreeSet;

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use belay_workload::{
    annotations::Source, image::identifies, order::Order, release::images,
    stored::migration::has_succeeded,
};

use super::name_running_version;
use crate::{
    chart::{Chart, ChartWorkload},
    image::{chart_tag::ChartTag, kept::KeptImage},
    object::versions::tag_of,
    problem::{Difference, Harm, Problem, Purpose, Request, Way},
    review::migration::needs_migration,
    settings::Settings,
};

/// A followed container's image in the chart, which would replace the running one.
#[derive(Debug, Clone, Copy)]
pub struct NewVersion<'a> {
    pub workload: &'a ChartWorkload,
    pub chart: &'a str,
    pub running: &'a str,
    pub chart_tag: ChartTag,
    pub order: &'a Order,
    /// The Releases of the workload's target, if they were read.
    pub releases: &'a [Release],
    /// The name of that target.
    pub target: &'a str,
    /// Whether the target exists before this upgrade.
    pub has_target: bool,
}

impl KeptImage {
    /// The chart's image, as it would replace this one. `None` if Belay does not follow it.
    pub(crate) fn as_new_version<'a>(
        &'a self,
        workload: &'a ChartWorkload,
    ) -> Option<NewVersion<'a>> {
        Some(NewVersion {
            workload,
            chart: self.chart.trim(),
            running: &self.live,
            chart_tag: self.chart_tag,
            order: &self.order,
            releases: &[],
            target: self.target.as_deref()?,
            has_target: true,
        })
    }
}

impl NewVersion<'_> {
    /// Whether the data is ready for this version, because the version or its migration has run.
    fn has_been_migrated(&self, prefix: &AnnotationPrefix) -> bool {
        self.chart_tag != ChartTag::Untried
            || self.releases.iter().any(|release| {
                images(release).iter().any(|image| identifies(self.chart, &image.asked))
                    && has_succeeded(release, prefix)
            })
    }

    /// The two steps that start this version after its migration.
    fn ways_to_migrate_first(&self, settings: &Settings) -> Vec<Way> {
        let namespace = self.workload.namespace.as_str();
        let images = [self.running, self.chart];
        let first = name_running_version(
            Purpose::BeforeMigration,
            images,
            namespace,
            self.has_target,
            settings,
        );

        let source = self.workload.setting(AnnotationKey::Repo).unwrap_or_default();
        let is_mutable_tag =
            source.parse::<Source>().is_ok_and(|source| source.mutable_tag().is_some());
        let then = match tag_of(self.chart) {
            Some(tag) if !is_mutable_tag => {
                Way::ask_operator(Request::MigrateAndDeploy { tag }, self.target, namespace)
            }
            _ => Way::AwaitNewestPush,
        };
        vec![first, then]
    }
}

impl<'a> Chart<'a> {
    /// The CronJob whose migration the operator would run for this version.
    fn pending_migration(self, version: &NewVersion<'a>) -> Option<&'a str> {
        if !needs_migration(version.order, version.chart, version.running)
            || version.has_been_migrated(self.prefix)
        {
            return None;
        }
        self.migration(version.workload)
    }

    /// Like [`Self::pending_migration`], unless a hook or a Job of this upgrade migrates instead.
    pub fn skipped_migration(
        self,
        version: &NewVersion<'a>,
        settings: &Settings,
    ) -> Option<&'a str> {
        let cron_job = self.pending_migration(version)?;
        if self.migration_of_upgrade(version.workload, !settings.no_hooks).is_some() {
            return None;
        }
        Some(cron_job)
    }

    /// Refuses each workload that would start without its migration.
    pub fn refuse_skipped_migrations(
        self,
        versions: &[NewVersion<'a>],
        settings: &Settings,
    ) -> Vec<Problem> {
        // The members of a group share one migration, whose result only one member's Release has.
        let unit = |workload: &'a ChartWorkload| workload.group_key().ok_or(workload.object_name());
        let migrated: BTreeSet<_> = versions
            .iter()
            .filter(|version| version.has_been_migrated(self.prefix))
            .map(|version| unit(version.workload))
            .collect();

        let mut refusals = Vec::new();
        for version in versions {
            let workload = version.workload;
            let Some(cron_job) = self.skipped_migration(version, settings) else { continue };
            if migrated.contains(&unit(workload)) {
                continue;
            }

            let harm = Harm::SkippedMigration {
                version: Difference::of_versions(version.running, version.chart).chart,
                cron_job: cron_job.to_owned(),
            };
            let mut ways = version.ways_to_migrate_first(settings);
            ways.push(Way::SkipMigration);
            refusals.push(Problem::of_workload(workload, harm, ways));
        }
        refusals
    }

    /// Says how to start a version whose migration Helm would skip. `None` if it would skip none.
    pub(crate) fn ways_to_migrate_first(
        self,
        version: &NewVersion<'a>,
        settings: &Settings,
    ) -> Option<Vec<Way>> {
        self.skipped_migration(version, settings)?;
        Some(version.ways_to_migrate_first(settings))
    }
}
