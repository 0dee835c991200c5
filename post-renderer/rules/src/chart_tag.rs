//! Tells a tag that only records what has run from a tag that asks for a new version.
//!
//! `kubectl release values` writes 1.1.0 into Git, and the operator deploys 1.2.0 before Helm runs
//! again. The chart's tag has then changed, but nobody wants 1.1.0 back.

use belay_api::{Open, Release, release::Verdict};
use belay_workload::{
    image::{has_same_repository, identifies},
    order::Order,
};

use super::versions::{compare, is_higher};

/// What is known about the chart's tag for a followed container.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ChartTag {
    /// Nothing shows that it has been healthy on this workload.
    #[default]
    Untried,
    /// It has been healthy, but the chart lowers it, or it is above the running version.
    Healthy,
    /// It has been healthy, and moves towards the running version.
    CatchingUp,
    /// It moves towards the running version, but no Releases could be read. So it may also be a
    /// person's wish to go back.
    MayBeCatchingUp,
}

/// The images of one followed container.
#[derive(Debug, Clone, Copy)]
pub struct TagFacts<'a> {
    pub chart: &'a str,
    /// The chart's image in the deployed revision, if that is known.
    pub earlier: Option<&'a str>,
    pub live: &'a str,
    /// The target's Releases. There are none if they were not read.
    pub releases: &'a [Release],
    pub order: &'a Order,
}

impl<'a> TagFacts<'a> {
    pub fn classify(self) -> ChartTag {
        if identifies(self.chart, self.live) {
            return ChartTag::CatchingUp;
        }
        if !self.was_healthy() {
            return ChartTag::Untried;
        }
        if self.is_lowered() || is_higher(self.order, self.chart, self.live) {
            return ChartTag::Healthy;
        }
        if self.releases.is_empty() { ChartTag::MayBeCatchingUp } else { ChartTag::CatchingUp }
    }

    fn was_healthy(self) -> bool {
        let is_behind = is_higher(self.order, self.live, self.chart);
        if let Some(release) = self.release_of(self.chart) {
            let mut runs = release.status.iter().flat_map(|status| &status.activations);
            // A workload without pods leaves a version behind without having judged it.
            return runs.any(|run| match run.verdict.as_ref().and_then(Open::known) {
                Some(Verdict::Healthy) => true,
                Some(Verdict::Failed) => false,
                _ => is_behind,
            });
        }

        // The operator deletes old Releases, so they prove nothing about a version below them all.
        let is_covered = self
            .releases
            .iter()
            .flat_map(images)
            .any(|image| is_higher(self.order, self.chart, image));
        let rises = self.earlier.is_some_and(|earlier| {
            has_same_repository(self.chart, earlier) && is_higher(self.order, self.chart, earlier)
        });
        !is_covered && rises && is_behind
    }

    fn is_lowered(self) -> bool {
        let Some(earlier) = self.earlier else { return false };
        if let Some(order) = compare(self.order, self.chart, earlier) {
            return order.is_lt();
        }

        // Commits and digests have no order, but their Releases do.
        let created = |image| self.release_of(image)?.metadata.creation_timestamp.as_ref();
        matches!((created(self.chart), created(earlier)), (Some(now), Some(before)) if now < before)
    }

    fn release_of(self, chart: &str) -> Option<&'a Release> {
        let mut releases = self.releases.iter();
        releases.find(|release| images(release).any(|image| identifies(chart, image)))
    }
}

/// The images as the operator applied them, before admission control could change them.
pub(crate) fn images(release: &Release) -> impl Iterator<Item = &str> {
    release.status.iter().flat_map(|status| &status.images).map(|image| image.asked.as_str())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::{ChartTag::*, *};

    /// `#` starts a digest.
    fn image(tag: &str) -> String {
        let image = format!("till:{tag}").replace(":#", "#");
        image.replace('#', &format!("@sha256:{}", "c".repeat(63)))
    }

    /// `tags` are the chart's earlier tag, its present one and the live one. `runs` lists the
    /// Releases from the oldest on, with `!` after one that failed.
    #[rstest]
    #[case::written("4.0 4.1 4.2#2", "4.0 4.1#1 4.2#2", CatchingUp)]
    #[case::running("4.0 4.2 4.2#2", "", CatchingUp)]
    #[case::lowered("4.1 4.0 4.2", "4.0 4.1 4.2", Healthy)]
    #[case::rolled_back_since("4.0 4.2 4.1", "4.0 4.1 4.2", Healthy)]
    #[case::skipped("4.0 4.1 4.2", "4.0 4.2", Untried)]
    #[case::failed("4.0 4.1 4.2", "4.0 4.1! 4.2", Untried)]
    #[case::its_release_is_deleted("4.0 4.1 4.9", "4.8 4.9", CatchingUp)]
    #[case::unread_and_rising("4.0 4.1 4.2", "", MayBeCatchingUp)]
    #[case::unread_and_lowered("4.1 4.0 4.2", "", Untried)]
    #[case::unread_and_above("4.0 4.3 4.2", "", Untried)]
    #[case::only_a_digest("#0 #1 4.2#2", "4.0#0 4.1#1 4.2#2", CatchingUp)]
    #[case::a_later_digest("main#0 main#1 main#2", "main#0 main#1 main#2", CatchingUp)]
    #[case::an_earlier_digest("main#1 main#0 main#2", "main#0 main#1 main#2", Healthy)]
    #[case::a_bare_fixed_tag("main#1 main main#2", "main#1 main#2", Untried)]
    fn a_tag_that_has_run_asks_for_nothing(
        #[case] tags: &str,
        #[case] runs: &str,
        #[case] expected: ChartTag,
    ) {
        let release = |(minute, run): (usize, &str)| {
            let time = format!("2026-01-01T00:{minute:02}:00Z");
            let verdict = if run.ends_with('!') { "Failed" } else { "Healthy" };
            let release = json!({
                "metadata": { "creationTimestamp": time },
                "config": { "targetName": "till", "revisions": [] },
                "status": {
                    "images": [{ "container": "app", "asked": image(run.trim_end_matches('!')) }],
                    "activations": [{ "ordinal": 1, "startTime": time, "verdict": verdict }],
                },
            });
            serde_json::from_value(release).unwrap()
        };
        let releases: &[_] = &runs.split_whitespace().enumerate().map(release).collect::<Vec<_>>();
        let tags: Vec<_> = tags.split(' ').map(image).collect();

        let facts = TagFacts {
            earlier: Some(&tags[0]),
            chart: &tags[1],
            live: &tags[2],
            releases,
            order: &Order::default(),
        };

        assert_eq!(facts.classify(), expected);
    }
}
