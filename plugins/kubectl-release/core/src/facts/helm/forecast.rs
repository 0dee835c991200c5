//! Forecasts a target's next `helm upgrade` under Helm 3 and 4, with and without the post-renderer.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::annotations::{COPIES_LOST, is_helm};
use belay_ownership::Identity;

use super::{
    chart::{ChartImage, ContainerId, UnknownChartImage, annotation},
    hooks::has_risky_hook,
    predict::{HelmVersion, PostRenderer, UpgradeInputs, UpgradeOutcome, predict},
    release::HelmRelease,
};
use crate::facts::live::{LiveContainer, LiveWorkload, tag};

/// What Helm will do to the image of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forecast {
    pub container: String,
    pub live_image: String,
    /// Helm 3 without the post-renderer.
    pub helm3: UpgradeOutcome,
    /// Helm 4 without the post-renderer.
    pub helm4: UpgradeOutcome,
    /// Helm 3 with `--post-renderer belay`.
    pub helm3_with_belay: UpgradeOutcome,
    /// Helm 4 with `--post-renderer belay`.
    pub helm4_with_belay: UpgradeOutcome,
}

impl Forecast {
    /// Forecasts for a container with its current image and owners.
    pub fn new(
        helm_release: &HelmRelease,
        live: &LiveWorkload,
        container: &LiveContainer,
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        Self::assuming(helm_release, live, container, &container.image, &container.owners, prefix)
    }

    /// Forecasts for the time after the operator has applied `image`. The operator then owns the
    /// image alone, whoever owns it now.
    pub fn after_apply(
        helm_release: &HelmRelease,
        live: &LiveWorkload,
        container: &LiveContainer,
        image: &str,
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        let owners = [Identity::applier(&live.operator_manager)];
        Self::assuming(helm_release, live, container, image, &owners, prefix)
    }

    /// Forecasts for a container as if it had `image` and `owners`. Returns `None` if Helm did not
    /// install the workload.
    pub fn assuming(
        helm_release: &HelmRelease,
        live: &LiveWorkload,
        container: &LiveContainer,
        image: &str,
        owners: &[Identity],
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        let wanted = ContainerId::new(live, container);
        let (chart, record) = match helm_release {
            HelmRelease::NotHelm => return None,
            HelmRelease::Unreadable { why, .. } => (Err(UnknownChartImage(why.clone())), None),
            HelmRelease::Release(record) => {
                (Ok(ChartImage::infer(record, wanted)), Some(&**record))
            }
        };
        let image_key = prefix.key(AnnotationKey::Image);
        let chart_annotation = record.and_then(|record| annotation(record, wanted, &image_key));

        // The search for hooks is slow, and `belay` strips no image that only Helm owns.
        let may_be_stripped = owners.iter().any(|owner| !is_helm(owner.manager()));
        let inputs = UpgradeInputs {
            has_risky_hook: may_be_stripped
                && record.is_some_and(|record| has_risky_hook(record, live, prefix)),
            chart,
            method: record.map(|record| record.method),
            live_image: image,
            owners,
            // The loan ends if the operator is no longer among the owners.
            is_lent: container.is_lent && owners == container.owners,
            operator_manager: &live.operator_manager,
            // After an upgrade without the post-renderer, `repo` may be only on the pod template.
            // The annotation `copies` then says so, and Belay reads it there.
            has_repo: live.annotation(prefix, AnnotationKey::Repo).is_some()
                || live.annotation(prefix, AnnotationKey::Copies) == Some(COPIES_LOST),
            is_belays: live.is_belays(prefix),
            chart_annotation: chart_annotation.as_deref(),
            image_annotation: live.annotation(prefix, AnnotationKey::Image),
        };

        Some(Self {
            container: container.name.to_string(),
            live_image: image.to_owned(),
            helm3: predict(&inputs, HelmVersion::Three, PostRenderer::None),
            helm4: predict(&inputs, HelmVersion::Four, PostRenderer::None),
            helm3_with_belay: predict(&inputs, HelmVersion::Three, PostRenderer::Belay),
            helm4_with_belay: predict(&inputs, HelmVersion::Four, PostRenderer::Belay),
        })
    }

    /// Whether both Helms keep the image without the post-renderer.
    pub fn is_kept_by_plain_helm(&self) -> bool {
        self.helm3.keeps_image() && self.helm4.keeps_image()
    }

    /// Whether both Helms keep the image with the post-renderer.
    pub fn is_kept_with_belay(&self) -> bool {
        self.helm3_with_belay.keeps_image() && self.helm4_with_belay.keeps_image()
    }

    /// Formats the forecast, merging equal outcomes into one line.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = self.plain_helm_lines();
        lines.extend(self.post_renderer_lines());
        lines
    }

    /// Formats the outcomes without the post-renderer.
    pub fn plain_helm_lines(&self) -> Vec<String> {
        command_lines("", &self.describe([&self.helm3, &self.helm4]))
    }

    /// Formats the outcomes with the post-renderer. There are no lines if all four outcomes are the
    /// same, because the line about plain Helm then says it all.
    pub fn post_renderer_lines(&self) -> Vec<String> {
        let plain = self.describe([&self.helm3, &self.helm4]);
        let with_belay = self.describe([&self.helm3_with_belay, &self.helm4_with_belay]);

        let [helm3, helm4] = &plain;
        if helm3 == helm4 && plain == with_belay {
            return Vec::new();
        }
        command_lines(" --post-renderer belay", &with_belay)
    }

    /// Describes the outcomes under Helm 3 and Helm 4.
    fn describe(&self, outcomes: [&UpgradeOutcome; 2]) -> [String; 2] {
        let live_tag = tag(&self.live_image);
        outcomes.map(|outcome| outcome.describe(&live_tag))
    }
}

/// Formats one command's outcomes: one line if Helm 3 and 4 agree, otherwise two.
fn command_lines(flag: &str, [helm3, helm4]: &[String; 2]) -> Vec<String> {
    let command = format!("next `helm upgrade{flag}`");
    if helm3 == helm4 {
        return vec![format!("{command} {helm3}")];
    }
    vec![format!("{command} of Helm 3 {helm3}"), format!("{command} of Helm 4 {helm4}")]
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use UpgradeOutcome::{Conflicts, Keeps, Resets};

    fn forecast(outcomes: [UpgradeOutcome; 4]) -> Forecast {
        let [helm3, four, helm3_with_belay, helm4_with_belay] = outcomes;
        Forecast {
            container: "app".to_owned(),
            live_image: "acme/web:1.9.2".to_owned(),
            helm3,
            helm4: four,
            helm3_with_belay,
            helm4_with_belay,
        }
    }

    #[rstest]
    #[case([Keeps, Keeps, Keeps, Keeps], &["next `helm upgrade` keeps 1.9.2"])]
    #[case(
        [Resets(None), Resets(None), Keeps, Keeps],
        &["next `helm upgrade` resets it to the chart's image",
          "next `helm upgrade --post-renderer belay` keeps 1.9.2"]
    )]
    #[case(
        [Resets(None), Conflicts(vec!["belay-operator".into()]), Keeps, Keeps],
        &["next `helm upgrade` of Helm 3 resets it to the chart's image",
          "next `helm upgrade` of Helm 4 fails: conflict with belay-operator",
          "next `helm upgrade --post-renderer belay` keeps 1.9.2"]
    )]
    fn equal_outcomes_share_one_line(
        #[case] outcomes: [UpgradeOutcome; 4],
        #[case] lines: &[&str],
    ) {
        assert_eq!(forecast(outcomes).lines(), lines);
    }
}
