//! Forecasts a target's next `helm upgrade` under Helm 3 and 4, with and without the post-renderer.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::annotations::COPIES_LOST;
use belay_ownership::Identity;
use belay_render_rules::hooks::runs_first;
use k8s_openapi::api::core::v1::Secret;

use super::{
    RELEASE_NAME,
    chart::{ChartImage, ContainerId, annotation, objects},
    predict::{Major, Outcome, Renderer, UpgradeInputs, predict},
    record::{self, Record},
};
use crate::{
    facts::live::{Live, LiveContainer},
    read::Fact,
};

/// What Helm will do to the image of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forecast {
    pub container: String,
    /// The live image.
    pub live: String,
    /// Helm 3 without the post-renderer.
    pub three: Outcome,
    /// Helm 4 without the post-renderer.
    pub four: Outcome,
    /// Helm 3 with `--post-renderer belay`.
    pub three_rendered: Outcome,
    /// Helm 4 with `--post-renderer belay`.
    pub four_rendered: Outcome,
}

/// The Helm release that a workload belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// Helm did not install the workload.
    NotHelm,
    /// The release's newest record.
    Release(Box<Record>),
    /// The release's records could not be read.
    Unread { name: String, why: String },
}

impl Source {
    /// `secrets` are Helm's release Secrets, newest first.
    pub fn of(live: &Live, secrets: &Fact<Vec<Secret>>) -> Self {
        let Some(name) = live.annotations.get(RELEASE_NAME) else { return Self::NotHelm };
        let unread = |why: String| Self::Unread { name: name.clone(), why };

        let secrets = match secrets {
            Fact::Known(secrets) => secrets,
            Fact::Unknown(why) => return unread(why.describe().to_owned()),
        };
        let Some(newest) = secrets.first() else {
            return unread(format!("the release {name} has no record"));
        };

        match record::read(newest) {
            Ok(record) => Self::Release(Box::new(record)),
            Err(why) => unread(format!("the newest record of the release {name}: {why}")),
        }
    }
}

impl Forecast {
    /// Forecasts for a container with its current image and owners.
    pub fn of(
        source: &Source,
        live: &Live,
        container: &LiveContainer,
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        Self::after(source, live, container, &container.image, &container.owners, prefix)
    }

    /// Forecasts for a container as if it had `image` and `owners`. Returns `None` if Helm did not
    /// install the workload.
    pub fn after(
        source: &Source,
        live: &Live,
        container: &LiveContainer,
        image: &str,
        owners: &[Identity],
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        let (chart, method, annotation) = match source {
            Source::NotHelm => return None,
            Source::Unread { why, .. } => (Err(why.clone()), None, None),
            Source::Release(record) => {
                let wanted = ContainerId::of(live, container);
                (
                    Ok(ChartImage::of(record, wanted)),
                    Some(record.method),
                    annotation(record, wanted, &prefix.key(AnnotationKey::Image)),
                )
            }
        };

        let release_key = prefix.key(AnnotationKey::Release);
        let has_hook = match source {
            Source::Release(record) => has_hook_before_upgrade(record),
            Source::NotHelm | Source::Unread { .. } => false,
        };
        let inputs = UpgradeInputs {
            has_hook,
            chart,
            method,
            live: image,
            owners,
            operator: &live.operator,
            has_repo: live.annotation(prefix, AnnotationKey::Repo).is_some()
                || live.annotation(prefix, AnnotationKey::Copies) == Some(COPIES_LOST),
            has_release: live.annotations.contains_key(&release_key),
            chart_annotation: annotation.as_deref(),
            image_annotation: live.annotation(prefix, AnnotationKey::Image),
        };

        let outcome = |major, renderer| predict(&inputs, major, renderer);
        Some(Self {
            container: container.name.to_string(),
            live: image.to_owned(),
            three: outcome(Major::Three, Renderer::None),
            four: outcome(Major::Four, Renderer::None),
            three_rendered: outcome(Major::Three, Renderer::Belay),
            four_rendered: outcome(Major::Four, Renderer::Belay),
        })
    }

    /// Formats the forecast, merging equal outcomes into one line.
    pub fn lines(&self) -> Vec<String> {
        let shown = crate::facts::live::tag(&self.live);
        let plain = [&self.three, &self.four].map(|outcome| outcome.describe(&shown));
        let rendered =
            [&self.three_rendered, &self.four_rendered].map(|outcome| outcome.describe(&shown));

        let mut lines = command_lines("", &plain);
        if lines.len() > 1 || plain != rendered {
            lines.extend(command_lines(" --post-renderer belay", &rendered));
        }
        lines
    }
}

fn has_hook_before_upgrade(record: &Record) -> bool {
    let mut hooks = record.upgrade_hooks.iter().flat_map(|hook| objects(hook).0);
    hooks.any(|hook| runs_first(&hook, Some(true)))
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
    use Outcome::{Conflicts, Keeps, Resets};

    fn forecast(outcomes: [Outcome; 4]) -> Forecast {
        let [three, four, three_rendered, four_rendered] = outcomes;
        Forecast {
            container: "app".to_owned(),
            live: "acme/web:1.9.2".to_owned(),
            three,
            four,
            three_rendered,
            four_rendered,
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
    fn equal_outcomes_share_one_line(#[case] outcomes: [Outcome; 4], #[case] lines: &[&str]) {
        assert_eq!(forecast(outcomes).lines(), lines);
    }
}
