//! Decides which of the chart's images `--accept-image` lets replace the running ones.
//!
//! A chart's tags are usually behind the running versions. Somebody who raises the tag of `shop`
//! and accepts it does not want `search`, in the same chart, to return to its old tag as well. So
//! in a chart with several images, an option that names no workload accepts only the images that
//! this upgrade changes or that are newer than the running ones. Among those, a tag that has been
//! healthy gives way to the others, because `kubectl release values` may have written it.
//! Even a chart's only image goes down only if this upgrade changes it.

use belay_workload::image::{has_same_repository, is_pinned_as};

use super::{ImageDecision, ImageQuestion, ImageVerdict, chart_tag::ChartTag, kept::Following};
use crate::{
    object::versions::parse_image,
    problem::{AcceptReason, Difference, Harm, Problem, Way},
    settings::{Settings, accept_image::AcceptImage},
};

/// A followed image of the chart that an option without a name may be meant for.
#[derive(Debug, Clone, Copy)]
pub struct Candidate<'a> {
    pub chart: &'a str,
    /// Whether it is a higher version than the running one.
    pub is_higher: bool,
    /// Whether it is known to be an earlier image than the running one.
    pub goes_back: bool,
    /// Whether this upgrade is known to change the chart's image.
    pub is_changed: bool,
    pub tag: ChartTag,
}

/// The signs that a person wants an image, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Sign {
    CatchesUp,
    WasRolledBack,
    IsLowered,
    IsUntried,
}

impl Candidate<'_> {
    fn sign(&self) -> Option<Sign> {
        match self.tag {
            _ if !self.is_higher && !self.is_changed => None,
            ChartTag::Untried => Some(Sign::IsUntried),
            ChartTag::Healthy if self.is_higher => Some(Sign::WasRolledBack),
            ChartTag::Healthy => Some(Sign::IsLowered),
            ChartTag::CatchingUp => Some(Sign::CatchesUp),
        }
    }

    /// The few candidates that decide as all of them do: two images for each kind of sign, so that
    /// one is left beside any image.
    pub fn representatives(all: &[Self]) -> Vec<Self> {
        let mut chosen: Vec<Self> = Vec::new();
        for candidate in all {
            let alike = chosen.iter().filter(|other| {
                other.sign() == candidate.sign() && other.is_changed == candidate.is_changed
            });
            if alike.clone().count() < 2
                && alike.clone().all(|other| other.chart != candidate.chart)
            {
                chosen.push(*candidate);
            }
        }
        chosen
    }

    /// Whether an option without a name is meant for this image. `all` are the chart's candidates,
    /// or their [representatives](Self::representatives).
    pub fn is_meant(&self, all: &[Self], settings: &Settings) -> bool {
        if !settings.has_several_images && !self.goes_back {
            return true;
        }

        let Some(sign) = self.sign() else { return false };
        let others = all.iter().filter(|other| other.chart != self.chart);
        let is_only_change = self.is_changed && !others.clone().any(|other| other.is_changed);
        let strongest_other = others.filter_map(Self::sign).max();

        if sign == Sign::CatchesUp {
            return is_only_change && strongest_other != Some(Sign::IsUntried);
        }
        is_only_change || strongest_other <= Some(sign)
    }
}

/// Lets the chart's image pass if the option accepts it in place of the running image. The running
/// image is the one that the verdict keeps, or else the live image of a followed container.
///
/// `is_meant` says, for a running image, whether an option without a name is meant for this one.
/// Returns a hint if the option skips an image that its user may have meant.
pub fn decide(
    question: &ImageQuestion<'_>,
    verdict: &mut ImageVerdict,
    following: Following,
    is_meant: impl FnOnce(&str) -> bool,
    settings: &Settings,
) -> Option<Problem> {
    let ImageQuestion { kind, name, .. } = question;
    let chart = question.chart_image?.trim();
    // A placeholder that is not an image reference was never meant to run.
    let is_placeholder = parse_image(chart).is_none();
    if is_placeholder {
        return None;
    }

    let running = match &verdict.decision {
        ImageDecision::Pass if following != Following::No => question.live_image()?,
        decision => decision.image()?,
    };

    if verdict.is_accepted || !settings.accept_image.covers(kind, name) {
        return None;
    }

    // The operator may have added a digest to the chart's tag. That is still the chart's version,
    // so there is nothing to accept. Helm's revision needs the image all the same: once a later
    // upgrade has accepted another one, a rollback to a revision without an image would fail.
    // A mirror's copy does not count here, because the option is how users move to another host.
    if chart == running || (is_pinned_as(chart, running) && has_same_repository(chart, running)) {
        if let ImageDecision::Strip { image } = &verdict.decision {
            let decision = ImageDecision::Preserve { image: image.clone() };
            *verdict =
                ImageVerdict::new(question, decision, "--accept-image keeps it in the revision");
        }
        return None;
    }

    if settings.accept_image == AcceptImage::Unnamed && !is_meant(running) {
        // If the verdict lets the chart's image pass anyway, nothing is kept, and so there is no
        // hint.
        let kept = verdict.decision.image()?;
        let harm = Harm::NotAccepted { versions: Difference::of_versions(kept, chart) };
        let needs_name = true;
        let way = Way::accept_image(AcceptReason::Run, name, needs_name);
        return Some(Problem::new(question.object_name(), harm, vec![way]));
    }

    let reason = format!("--accept-image lets it replace {running}");
    *verdict = ImageVerdict {
        is_accepted: true,
        ..ImageVerdict::new(question, ImageDecision::Pass, &reason)
    };
    None
}

#[cfg(test)]
mod tests {
    use belay_workload::order::Order;
    use rstest::rstest;

    use super::{ChartTag::*, *};
    use crate::history::ChartChange;
    use crate::versions::is_higher;

    fn of(value: &str) -> AcceptImage {
        AcceptImage::Named(vec![value.to_owned()])
    }

    /// The Deployment `till` runs 4.2.0.
    #[rstest]
    #[case::the_only_image_lags("4.1.0", ChartChange::No, false, AcceptImage::Unnamed, false)]
    #[case::the_only_image_is_lowered("4.1.0", ChartChange::Yes, false, AcceptImage::Unnamed, true)]
    #[case::the_only_image_is_named("4.1.0", ChartChange::No, false, of("till"), true)]
    #[case::the_only_commit("9be01fa", ChartChange::No, false, AcceptImage::Unnamed, true)]
    #[case::higher("4.3.0", ChartChange::No, true, AcceptImage::Unnamed, true)]
    #[case::lowered_now("4.1.0", ChartChange::Yes, true, AcceptImage::Unnamed, true)]
    #[case::merely_behind("4.1.0", ChartChange::No, true, AcceptImage::Unnamed, false)]
    #[case::without_an_order("9be01fa", ChartChange::No, true, AcceptImage::Unnamed, false)]
    #[case::in_doubt(
        "4.1.0",
        ChartChange::Unknown(String::new()),
        true,
        AcceptImage::Unnamed,
        false
    )]
    #[case::named("4.1.0", ChartChange::No, true, of("till"), true)]
    #[case::named_with_its_kind("4.1.0", ChartChange::No, true, of("deployment/till"), true)]
    #[case::another_kind_is_named("4.3.0", ChartChange::Yes, true, of("statefulset/till"), false)]
    #[case::another_workload_is_named("4.3.0", ChartChange::Yes, true, of("scale"), false)]
    fn an_image_is_lowered_only_on_purpose(
        #[case] tag: &str,
        #[case] change: ChartChange,
        #[case] has_several_images: bool,
        #[case] accept_image: AcceptImage,
        #[case] is_accepted: bool,
    ) {
        let chart = format!("till:{tag}");
        let question = ImageQuestion::of_till(&chart);
        let kept = ImageDecision::Preserve { image: "till:4.2.0".to_owned() };
        let mut verdict = ImageVerdict::new(&question, kept, "followed by Belay");
        let settings = Settings { accept_image, has_several_images, ..Settings::default() };

        let is_changed = change == ChartChange::Yes;
        let is_meant = |live: &str| {
            let goes_back = is_higher(&Order::default(), live, &chart);
            let is_higher = is_higher(&Order::default(), &chart, live);
            let candidate =
                Candidate { chart: &chart, is_higher, goes_back, is_changed, tag: Untried };
            candidate.is_meant(&[], &settings)
        };

        let hint = decide(&question, &mut verdict, Following::ByImage, is_meant, &settings);

        assert_eq!(verdict.is_accepted, is_accepted);
        let needs_hint = !is_accepted && settings.accept_image == AcceptImage::Unnamed;
        let by_name = vec![Way::accept_image(AcceptReason::Run, "till", true)];
        assert_eq!(hint.map(|hint| hint.ways), needs_hint.then_some(by_name));
    }

    #[rstest]
    #[case::named(of("till"), true)]
    #[case::unnamed(AcceptImage::Unnamed, true)]
    #[case::another_workload_is_named(of("scale"), false)]
    fn the_revision_gets_an_image_that_the_operator_already_runs(
        #[case] accept_image: AcceptImage,
        #[case] is_stored: bool,
    ) {
        let question = ImageQuestion::of_till("till:4.2.0");
        let stripped = ImageDecision::Strip { image: "till:4.2.0".to_owned() };
        let mut verdict = ImageVerdict::new(&question, stripped, "followed by Belay");
        let settings = Settings { accept_image, ..Settings::default() };

        decide(&question, &mut verdict, Following::ByImage, |_| false, &settings);

        assert_eq!(matches!(verdict.decision, ImageDecision::Preserve { .. }), is_stored);
        assert!(!verdict.is_accepted);
    }

    #[rstest]
    #[case::the_same_host("old.example/till:4.2.0", false)]
    #[case::another_host("new.example/till:4.2.0", true)]
    #[case::another_host_and_folder("new.example/copies/till:4.2.0", true)]
    fn a_running_digest_does_not_hide_a_move(#[case] chart: &str, #[case] is_accepted: bool) {
        let question = ImageQuestion::of_till(chart);
        let image = format!("old.example/till:4.2.0@sha256:{}", "c".repeat(64));
        let mut verdict = ImageVerdict::new(&question, ImageDecision::Strip { image }, "followed");
        let settings = Settings { accept_image: AcceptImage::Unnamed, ..Settings::default() };

        decide(&question, &mut verdict, Following::ByImage, |_| true, &settings);

        assert_eq!(verdict.is_accepted, is_accepted);
    }

    /// Both workloads run 4.2. A tag has a `+` if this upgrade changes it.
    #[rstest]
    #[case::beside_a_new_one([("4.1+", CatchingUp), ("5.0+", Untried)], [false, true])]
    #[case::beside_a_second_try([("4.1+", CatchingUp), ("5.0", Untried)], [false, true])]
    #[case::beside_a_lowered_one([("4.1+", CatchingUp), ("4.0+", Healthy)], [false, true])]
    #[case::both_written([("4.1+", CatchingUp), ("4.1+", CatchingUp)], [false, false])]
    #[case::rolled_back([("4.3", Healthy), ("5.0+", Untried)], [false, true])]
    #[case::both_lowered([("4.0+", Healthy), ("4.1+", Healthy)], [true, true])]
    #[case::the_only_change([("4.1+", CatchingUp), ("4.0", Untried)], [true, false])]
    #[case::the_only_change_is_blocked([("4.3+", Healthy), ("4.0", Untried)], [true, false])]
    fn a_written_tag_gives_way_to_the_one_that_a_person_means(
        #[case] tags: [(&str, ChartTag); 2],
        #[case] expected: [bool; 2],
    ) {
        let images = [0, 1].map(|index| format!("app{index}:{}", tags[index].0));
        let all = [0, 1].map(|index| Candidate {
            chart: images[index].trim_end_matches('+'),
            is_higher: is_higher(&Order::default(), images[index].trim_end_matches('+'), "app:4.2"),
            goes_back: false,
            is_changed: images[index].ends_with('+'),
            tag: tags[index].1,
        });

        let others = Candidate::representatives(&all.repeat(3));
        let settings = Settings { has_several_images: true, ..Settings::default() };

        assert_eq!(all.map(|candidate| candidate.is_meant(&others, &settings)), expected);
    }
}
