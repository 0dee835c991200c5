//! Asks `belay`'s rules whether it would refuse the next upgrade, if the chart stays the same.

use belay_api::{AnnotationPrefix, Release, shell::ClusterFlags};
use belay_plugin_core::facts::{
    helm::{
        ApplyMethod, ParsedRecord,
        declared::recorded_image,
        review::{find_workload, to_chart},
    },
    live::{LiveContainer, LiveWorkload},
};
use belay_render_rules::{
    Settings,
    chart::{Chart, Workloads},
    chart_tag::TagFacts,
    kept::KeptImage,
    message::{Prose, Wording},
    problem::Problem,
};

/// The next upgrade of a Helm release, as far as it concerns one workload.
#[derive(Debug)]
pub(crate) struct NextUpgrade<'a> {
    record: &'a ParsedRecord,
    live: &'a LiveWorkload,
    prefix: &'a AnnotationPrefix,
    workloads: &'a Workloads,
    settings: Settings,
}

impl<'a> NextUpgrade<'a> {
    pub(crate) fn new(
        record: &'a ParsedRecord,
        workloads: &'a Workloads,
        live: &'a LiveWorkload,
        prefix: &'a AnnotationPrefix,
        cluster_flags: &ClusterFlags,
    ) -> Self {
        let settings = Settings {
            release: Some(record.name.clone()),
            release_namespace: Some(record.namespace.clone()),
            // Only a record that Helm 3 wrote names no apply method.
            helm_hides_hooks: record.method == ApplyMethod::Unspecified,
            cluster_flags: cluster_flags.clone(),
            ..Settings::default()
        };
        Self { record, live, prefix, workloads, settings }
    }

    /// The refusal of a hook that Belay's updates would skip.
    pub(crate) fn skipped_hook(&self) -> Option<Prose> {
        let workload = find_workload(self.workloads, self.live)?;
        let refusal = self.chart().refuse_skipped_hook(workload, |_| true, &self.settings)?;
        Some(self.describe(&refusal))
    }

    /// The refusal of a hook that Helm 3 would run with an older image than this container's.
    pub(crate) fn hidden_hook(&self, container: &LiveContainer) -> Option<Prose> {
        if !self.settings.helm_hides_hooks || self.record.uses_belay_image() {
            return None;
        }

        let kept = self.kept_image(container, &self.live.name, &[])?;
        let refusal = self.chart().refuse_hidden_hooks(&[kept], &self.settings)?;
        Some(self.describe(&refusal))
    }

    /// The refusal of a tag that `belay` would not deploy. `releases` are those of the `target`.
    pub(crate) fn ignored_image(
        &self,
        container: &LiveContainer,
        target: &str,
        releases: &[Release],
    ) -> Option<Prose> {
        let kept = self.kept_image(container, target, releases)?;
        let mut refusal =
            self.chart().refuse_ignored_images(&[kept], |_| &[], &self.settings).pop()?;
        refusal.check_saved_versions(releases, Some(self.record));
        Some(self.describe(&refusal))
    }

    fn describe(&self, refusal: &Problem) -> Prose {
        Wording { settings: &self.settings, prefix: self.prefix }.to_prose(refusal)
    }

    fn chart(&self) -> Chart<'_> {
        to_chart(self.record, self.workloads, self.prefix)
    }

    fn kept_image(
        &self,
        container: &LiveContainer,
        target: &str,
        releases: &[Release],
    ) -> Option<KeptImage> {
        let Self { record, live, prefix, .. } = self;
        if !live.is_belays(prefix) {
            return None;
        }

        let chart = recorded_image(record, live, container, prefix)?;
        let order = live.order(releases, prefix);
        let facts = TagFacts {
            chart: &chart,
            earlier: Some(&chart),
            live: &container.image,
            releases,
            order: &order,
        };
        Some(KeptImage {
            kind: live.kind.clone(),
            namespace: find_workload(self.workloads, live)?.namespace.clone(),
            name: live.name.clone(),
            container: container.name.name.clone(),
            live: container.image.clone(),
            target: Some(target.to_owned()),
            chart_tag: facts.classify(),
            setback: facts.find_setback(prefix),
            chart,
            order,
            ..KeptImage::default()
        })
    }
}
