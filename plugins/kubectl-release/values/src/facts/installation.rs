//! Joins Helm's record of a release with what Belay knows about its workloads.

use std::sync::Arc;

use belay_api::{
    AnnotationPrefix,
    shell::{ClusterFlags, quote},
};
use belay_engine::{
    history,
    image::{ImageRef, Repository},
    version::Rank,
};
use belay_plugin_core::{
    Error,
    facts::{
        chart_values::{
            chart::{Chart, ChartContainer},
            slot::{HealthyVersion, Role},
        },
        helm::{DeclaredImage, HelmRelease, Record},
        live::{LiveWorkload, shorten_image},
        obstacle::why_read_only,
        snapshot::Snapshot,
        summary::TargetSummary,
    },
};

use super::{
    blocked,
    healthy::{self, Unhealthy},
};

/// A Helm release, with the state of the targets among its workloads.
#[derive(Debug)]
pub(crate) struct Installation {
    pub(super) name: String,
    pub(super) chart: Chart,
    pub(super) images: Vec<ContainerImage>,
    /// What is wrong or unusual about its targets.
    pub(super) notes: Vec<String>,
    /// One sentence for each target that gets no version, although nothing is wrong with it.
    pub(super) left_out: Vec<String>,
    pub(super) cluster_flags: ClusterFlags,
}

/// The image of one container of the release.
#[derive(Debug)]
pub(super) struct ContainerImage {
    pub(super) container: ChartContainer,
    /// What Belay knows about it, or `None` if Belay does not update it.
    pub(super) followed: Option<FollowedImage>,
}

/// What Belay knows about an image that it updates.
#[derive(Debug, Clone)]
pub(super) struct FollowedImage {
    pub(super) target: String,
    pub(super) role: Role,
    pub(super) live: Option<ImageRef>,
    pub(super) version: Result<HealthyVersion, Unhealthy>,
    /// Where that version stands among those of its target.
    pub(super) rank: Rank,
}

impl ContainerImage {
    /// The target whose container this is.
    pub(super) fn target(&self) -> Option<&str> {
        let followed = self.followed.as_ref()?;
        if followed.role == Role::Copy { None } else { Some(&followed.target) }
    }

    pub(super) fn role(&self) -> Option<Role> {
        Some(self.followed.as_ref()?.role)
    }

    pub(super) fn version(&self) -> Option<&HealthyVersion> {
        self.followed.as_ref()?.version.as_ref().ok()
    }

    /// The repository to look for in the values.
    pub(super) fn repository(&self) -> Option<&Repository> {
        match &self.container.rendered {
            Some(rendered) => Some(rendered.repository()),
            None => Some(self.followed.as_ref()?.live.as_ref()?.repository()),
        }
    }
}

impl Installation {
    /// Joins a release with its targets. `containers` are those of `record`. Each snapshot needs
    /// its workload and its Releases.
    pub(crate) fn new(
        record: &Record,
        chart: Chart,
        containers: Vec<ChartContainer>,
        targets: &[Snapshot],
        prefix: Option<&AnnotationPrefix>,
        flags: &ClusterFlags,
    ) -> Result<Self, Error> {
        let images =
            containers.into_iter().map(|container| ContainerImage { container, followed: None });
        let name = record.name.clone();
        let doctor = flags.kubectl(format!("release doctor -n {}", quote(&record.namespace)));
        let mut installation = Self {
            name,
            chart,
            images: images.collect(),
            notes: Vec::new(),
            left_out: Vec::new(),
            cluster_flags: flags.clone(),
        };

        let helm_release = HelmRelease::Release(Arc::new(record.clone().into()));
        for snapshot in targets {
            installation.add_target(snapshot, &helm_release, &snapshot.prefix(prefix))?;
        }
        if installation.images.iter().all(|image| image.followed.is_none()) {
            let name = &installation.name;
            let mut error =
                Error::other(format!("Belay updates no workload of the Helm release {name}"));
            error.causes = installation.left_out;
            return Err(error.with_hint(format!("to see what a workload lacks: {doctor}")));
        }

        installation.add_hooks(record);
        installation.share_versions();
        Ok(installation)
    }

    fn add_target(
        &mut self,
        snapshot: &Snapshot,
        helm_release: &HelmRelease,
        prefix: &AnnotationPrefix,
    ) -> Result<(), Error> {
        let target = &snapshot.name;
        let unknown = |why: &str| Error::other(format!("read the state of {target}: {why}"));
        // With a part of the target's records missing, the wrong version could be chosen for Git.
        snapshot.required_target()?;
        snapshot.releases.as_result().map_err(|why| unknown(why.describe()))?;
        if let Some(why) = snapshot.parse_errors.first() {
            return Err(unknown(why));
        }
        let workload = snapshot.workload.as_result().map_err(|why| unknown(why.describe()))?;
        let (Some(workload), Some(status)) = (workload, snapshot.status()) else {
            return Err(unknown("its workload does not exist"));
        };

        let was_listed =
            why_read_only(status).is_some() && snapshot.releases.values().next().is_some();
        if TargetSummary::from_status(Some(status)).is_in_observe_mode() && !was_listed {
            self.left_out.push(format!("{target} is left out, because Belay only observes it"));
            return Ok(());
        }
        if let Some(outage) = snapshot.outage() {
            self.notes.push(format!("{}, so what is healthy may have changed", outage.description));
        }

        let live = LiveWorkload::from_object(workload, prefix);
        let release = healthy::choose_release(status, snapshot.releases.values());
        let has_pods = live.has_replicas() && live.replicas.wanted > 0;
        let order = live.order(snapshot.releases.values(), prefix);
        if let Ok(release) = &release {
            let written = order.ordinary_tag(history::tag(release));
            let advice = blocked::advise_range(&live, prefix, status, written);
            self.notes.extend(advice.map(|advice| format!("{target}: {advice}")));
        }

        for running in live.followed(&status.containers, prefix) {
            let in_chart = self.images.iter_mut().find(|ContainerImage { container, .. }| {
                container.namespace == snapshot.namespace
                    && container.kind == live.kind
                    && container.workload == live.name
                    && container.name == running.name
            });
            // A container that a webhook has added is none of the chart's.
            let Some(image) = in_chart else { continue };

            let declared = DeclaredImage::find(helm_release, &live, running, prefix);
            image.container.rendered = declared.and_then(|chart| chart.image.ok()?.parse().ok());
            image.followed = Some(FollowedImage {
                target: target.clone(),
                role: if has_pods { Role::WithPods } else { Role::WithoutPods },
                live: running.image.parse().ok(),
                version: release
                    .clone()
                    .and_then(|release| healthy::container_version(release, &running.name)),
                rank: release
                    .as_ref()
                    .map(|release| order.rank(history::tag(release), None))
                    .unwrap_or_default(),
            });

            if let Ok(release) = &release
                && has_pods
                && !healthy::has_image(release, &running.image)
            {
                self.notes.push(format!(
                    "{target} is at {}, which is not known to be healthy, so the values get {}",
                    shorten_image(&running.image),
                    history::first_image(release).map_or(history::tag(release), shorten_image),
                ));
            }
        }
        Ok(())
    }
}
