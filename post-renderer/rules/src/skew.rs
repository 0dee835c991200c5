//! Names the places that get another version than a followed container, although the chart gives
//! both the same image. [`jobs`](crate::jobs) names the Jobs and CronJobs among them.

use std::{cmp::Ordering, collections::BTreeMap};

use belay_api::annotations::AnnotationKey;
use belay_workload::LiveContainer;

use super::{
    chart::{Chart, Runs, Workload},
    history::Change,
    kept::{ACCEPT, KeptImage, compare, is_same_version, leader},
    review::kind_limit,
};

/// A place that runs another version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Skew {
    /// Whether this upgrade takes the place ahead of the followed workload.
    pub is_harm: bool,
    pub sentence: String,
}

impl Chart<'_> {
    /// The containers of lasting workloads.
    pub fn skews(self, kept: &[KeptImage]) -> Vec<Skew> {
        let mut by_image: BTreeMap<&str, Vec<&KeptImage>> = BTreeMap::new();
        for image in kept {
            by_image.entry(&image.chart).or_default().push(image);
        }
        let mut skews = Vec::new();
        for workload in self.workloads {
            if workload.runs != Runs::Always || workload.kind == "CronJob" {
                continue;
            }
            for container in &workload.containers {
                let Some(kept) = by_image.get(container.image.as_str()) else { continue };
                skews.extend(self.skew(workload, container, kept));
            }
        }
        skews
    }

    /// `kept` are the places at which the container's image in the chart is replaced.
    fn skew(
        self,
        workload: &Workload,
        container: &LiveContainer,
        kept: &[&KeptImage],
    ) -> Option<Skew> {
        let is_here = |image: &&KeptImage| is_of(image, workload);
        let own = kept
            .iter()
            .copied()
            .filter(is_here)
            .find(|image| image.container == container.name.name);
        let runs = own.map_or(&container.image, |own| &own.live);
        let followed = || kept.iter().copied().filter(|image| image.target.is_some());
        let neighbour =
            followed().find(is_here).filter(|_| own.is_none_or(|own| own.target.is_none()));
        let leader =
            neighbour.or_else(|| leader(&container.image, &workload.namespace, followed()))?;
        let leading = self.workloads.iter().find(|other| is_of(leader, other))?;
        // The operator reports on the containers and members that it follows. Of another kind than
        // Deployment that is certain only once it has updated the workload.
        let is_member = leading.is_in_group_with(workload);
        let is_watched =
            workload.kind == "Deployment" || own.is_some_and(|own| own.target.is_some());
        let is_reported = neighbour.is_none() && (leading == workload || (is_member && is_watched));
        if is_reported || is_same_version(runs, &leader.live) {
            return None;
        }
        let (problem, advice) = if neighbour.is_some() {
            let mut names: Vec<_> = workload.followed().iter().map(|other| &other.name).collect();
            let same = workload.containers.iter().filter(|other| other.image == container.image);
            let missing: Vec<_> =
                same.map(|other| &other.name).filter(|name| !names.contains(name)).collect();
            names.extend(missing);
            let names: Vec<_> = names.iter().map(ToString::to_string).collect();
            let line = self.line(AnnotationKey::Container, &names.join(","));
            (
                format!(
                    "its container {} runs {runs} and {} runs {}",
                    container.name, leader.container, leader.live
                ),
                format!("To move them together from now on, set {line}"),
            )
        } else {
            let advice = if let Some(limit) = kind_limit(&workload.kind).filter(|_| is_member) {
                limit
            } else if workload.is_followable() && workload.namespace == leading.namespace {
                self.how_to_group(leading, &[workload])
            } else {
                "Belay cannot move them together, so set the chart's tag to the running one"
                    .to_owned()
            };
            (format!("it runs {runs} and {leading} runs {}", leader.live), advice)
        };
        let is_ahead = compare(runs, &leader.live) == Some(Ordering::Greater);
        Some(Skew {
            is_harm: is_ahead && own.is_none() && leader.change != Change::No,
            sentence: format!(
                "{workload}: {problem}, although the chart gives both the same image. {advice}"
            ),
        })
    }
}

fn is_of(image: &KeptImage, workload: &Workload) -> bool {
    image.name == workload.name
        && image.kind == workload.kind
        && image.namespace == workload.namespace
}

/// Names a hook that Helm 3 keeps from the post-renderer, and that gets the chart's image in place
/// of a kept one. `hook` is from the deployed revision, and so may have an earlier version.
pub fn hidden_hook(hook: &Workload, kept: &[KeptImage]) -> Option<Skew> {
    let kept = kept.iter().find(|kept| {
        kept.target.is_some()
            && !is_same_version(&kept.chart, &kept.live)
            && hook.runs_a_version_of(&kept.chart)
    })?;
    let accept = if kept.is_behind_chart() { format!(", or {ACCEPT}") } else { String::new() };
    Some(Skew {
        is_harm: kept.is_behind_chart(),
        sentence: format!(
            "the hook {} {} runs {} and {} runs {}, because Helm 3 hides hooks from post-renderers. \
             To run one version, use Helm 4, or set the chart's tag to the running one{accept}",
            hook.kind,
            hook.name,
            kept.chart,
            kept.workload(),
            kept.live,
        ),
    })
}

#[cfg(test)]
mod tests {
    use belay_api::AnnotationPrefix;
    use rstest::rstest;

    use super::*;
    use crate::chart::tests::workloads;

    /// The container `app` of the Deployment `web` keeps 4.2. `expected` has some words of the only
    /// line, and whether `--strict` refuses it.
    #[rstest]
    #[case::another_image("Deployment web FOLLOW app=:4.0 shell=:tools", None)]
    #[case::the_chart_has_caught_up(
        "Deployment web FOLLOW app=:4.2; Deployment worker app=:4.2",
        None
    )]
    #[case::left_out(
        "Deployment web FOLLOW @container=app app=:4.0 init:copy=:4.0",
        Some(("`belay.dev/container: app,init:copy`", false)),
    )]
    #[case::a_worker_behind("Deployment web FOLLOW app=:4.0; Deployment worker run=:4.0", Some(("worker also", false)))]
    #[case::a_worker_ahead("Deployment web FOLLOW app=:4.5; Deployment worker run=:4.5", Some(("`belay.dev/group: till`", true)))]
    #[case::a_member(
        "Deployment web FOLLOW @group=g app=:4.0; Deployment worker FOLLOW @group=g run=:4.0",
        None
    )]
    #[case::a_member_of_another_kind(
        "Deployment web FOLLOW @group=g app=:4.0; StatefulSet queue FOLLOW @group=g run=:4.0",
        Some(("`kinds` lists StatefulSet", false)),
    )]
    #[case::a_scaled_job("Deployment web FOLLOW app=:4.0; ScaledJob batch run=:4.0", Some(("set the chart's tag", false)))]
    #[case::a_hook_behind("Deployment web FOLLOW app=:4.0; hook schema run=:4.0", Some(("hook Job schema", false)))]
    #[case::a_hook_ahead("Deployment web FOLLOW app=:4.5; hook schema run=:4.2", Some(("runs r.example/till:4.5", true)))]
    #[case::a_hook_of_another_image("Deployment web FOLLOW app=:4.5; hook wait run=:tools", None)]
    fn a_place_with_another_version_is_named(
        #[case] chart: &str,
        #[case] expected: Option<(&str, bool)>,
    ) {
        let workloads = workloads(chart);
        let kept = [KeptImage {
            kind: "Deployment".to_owned(),
            namespace: "shop".to_owned(),
            name: "web".to_owned(),
            container: "app".to_owned(),
            chart: workloads[0].containers[0].image.clone(),
            live: "r.example/till:4.2".to_owned(),
            target: Some("web".to_owned()),
            group: None,
            change: Change::Yes,
        }];
        let prefix = AnnotationPrefix::default();
        let mut skews =
            Chart { workloads: &workloads, prefix: &prefix, release: Some("till") }.skews(&kept);
        let hooks = workloads.iter().filter(|hook| hook.runs == Runs::AtUpgrades);
        skews.extend(hooks.filter_map(|hook| hidden_hook(hook, &kept)));
        assert_eq!(skews.len(), usize::from(expected.is_some()), "{skews:?}");
        if let Some((words, is_harm)) = expected {
            assert!(skews[0].sentence.contains(words) && skews[0].is_harm == is_harm, "{skews:?}");
        }
    }
}
