//! Forecasts a target's next `helm upgrade` under Helm 3 and 4, with and without the post-renderer.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::annotations::COPIES_LOST;
use belay_ownership::Identity;
use belay_render_rules::hooks::runs_first;

use super::{
    chart::{ChartImage, ContainerId, annotation, readable_objects},
    predict::{HelmVersion, PostRenderer, UpgradeInputs, UpgradeOutcome, predict},
    record::Record,
    source::HelmRelease,
};
use crate::facts::live::{LiveContainer, LiveWorkload, tag};

/// What Helm will do to the image of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forecast {
    pub container: String,
    /// The live image.
    pub live: String,
    /// Helm 3 without the post-renderer.
    pub three: UpgradeOutcome,
    /// Helm 4 without the post-renderer.
    pub four: UpgradeOutcome,
    /// Helm 3 with `--post-renderer belay`.
    pub helm3_with_belay: UpgradeOutcome,
    /// Helm 4 with `--post-renderer belay`.
    pub helm4_with_belay: UpgradeOutcome,
}

impl Forecast {
    /// Forecasts for a container with its current image and owners.
    pub fn of(
        source: &HelmRelease,
        live: &LiveWorkload,
        container: &LiveContainer,
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        Self::after(source, live, container, &container.image, &container.owners, prefix)
    }

    /// Forecasts for a container as if it had `image` and `owners`. Returns `None` if Helm did not
    /// install the workload.
    pub fn after(
        source: &HelmRelease,
        live: &LiveWorkload,
        container: &LiveContainer,
        image: &str,
        owners: &[Identity],
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        let wanted = ContainerId::of(live, container);
        let (chart, record) = match source {
            HelmRelease::NotHelm => return None,
            HelmRelease::Unread { why, .. } => (Err(why.clone()), None),
            HelmRelease::Release(record) => (Ok(ChartImage::of(record, wanted)), Some(&**record)),
        };
        let image_key = prefix.key(AnnotationKey::Image);
        let chart_annotation = record.and_then(|record| annotation(record, wanted, &image_key));

        let inputs = UpgradeInputs {
            has_hook: record.is_some_and(has_hook_before_upgrade),
            chart,
            method: record.map(|record| record.method),
            live: image,
            owners,
            operator: &live.operator,
            has_repo: live.annotation(prefix, AnnotationKey::Repo).is_some()
                || live.annotation(prefix, AnnotationKey::Copies) == Some(COPIES_LOST),
            has_release: live.annotation(prefix, AnnotationKey::Release).is_some(),
            chart_annotation: chart_annotation.as_deref(),
            image_annotation: live.annotation(prefix, AnnotationKey::Image),
        };

        Some(Self {
            container: container.name.to_string(),
            live: image.to_owned(),
            three: predict(&inputs, HelmVersion::Three, PostRenderer::None),
            four: predict(&inputs, HelmVersion::Four, PostRenderer::None),
            helm3_with_belay: predict(&inputs, HelmVersion::Three, PostRenderer::Belay),
            helm4_with_belay: predict(&inputs, HelmVersion::Four, PostRenderer::Belay),
        })
    }

    /// Formats the forecast, merging equal outcomes into one line.
    pub fn lines(&self) -> Vec<String> {
        let shown = tag(&self.live);
        let plain = [&self.three, &self.four].map(|outcome| outcome.describe(&shown));
        let rendered = [&self.helm3_with_belay, &self.helm4_with_belay]
            .map(|outcome| outcome.describe(&shown));

        let mut lines = command_lines("", &plain);
        if lines.len() > 1 || plain != rendered {
            lines.extend(command_lines(" --post-renderer belay", &rendered));
        }
        lines
    }
}

fn has_hook_before_upgrade(record: &Record) -> bool {
    let is_upgrade = Some(true);
    let mut hooks = record.upgrade_hooks.iter().flat_map(|hook| readable_objects(hook));
    hooks.any(|hook| runs_first(&hook, is_upgrade))
}

/// Formats one command's outcomes: one line if Helm 3 and 4 agree, otherwise two.
fn command_lines(flag: &str, [three, four]: &[String; 2]) -> Vec<String> {
    let command = format!("next `helm upgrade{flag}`");
    if three == four {
        return vec![format!("{command} {three}")];
    }
    vec![format!("{command} of Helm 3 {three}"), format!("{command} of Helm 4 {four}")]
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use UpgradeOutcome::{Conflicts, Keeps, Resets};

    fn forecast(outcomes: [UpgradeOutcome; 4]) -> Forecast {
        let [three, four, helm3_with_belay, helm4_with_belay] = outcomes;
        Forecast {
            container: "app".to_owned(),
            live: "acme/web:1.9.2".to_owned(),
            three,
            four,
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
