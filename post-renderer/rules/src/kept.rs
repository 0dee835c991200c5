//! Works out what follows from keeping a live image.
//!
//! If the chart has changed that image, the user must hear that the change is not applied. And a
//! new container or group member for which the chart renders the same image must not start on the
//! chart's old version.

use std::{cmp::Ordering, collections::BTreeMap};

use belay_api::shell::quote;
use belay_workload::{
    image::{
        ImageRef, has_same_repository, identifies, is_pinned_as, is_same_version, is_tag_pinned_as,
        is_writable,
    },
    order::Order,
};

pub use super::kept_index::KeptIndex;
pub use super::versions::{compare, is_higher};
pub(crate) use super::versions::{has_version, rank, without_needless_digest};
use super::{
    Applier, ImageDecision, ImageQuestion, ImageVerdict, ObjectName, Settings, chart_tag::ChartTag,
    history::ChartChange, parse_image, tag_of,
};

/// A workload's live image that is kept instead of the chart's.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeptImage {
    pub kind: String,
    pub namespace: String,
    pub name: String,
    pub container: String,
    pub chart: String,
    pub live: String,
    /// The name of its target, if Belay follows the container.
    pub target: Option<String>,
    /// Whether `kubectl release deploy` can give that target another tag.
    pub can_deploy: bool,
    /// The group that it is in after this upgrade.
    pub group: Option<String>,
    /// Whether the chart has changed the image since the deployed revision.
    pub change: ChartChange,
    /// The chart's image in the deployed revision, if that is known.
    pub earlier: Option<String>,
    /// Whether the live image is the chart's from an upgrade that has failed.
    pub is_from_failed_upgrade: bool,
    pub chart_tag: ChartTag,
    /// The order of its target's versions.
    pub order: Order,
}

impl KeptImage {
    pub fn object_name(&self) -> ObjectName<'_> {
        ObjectName { kind: &self.kind, namespace: &self.namespace, name: &self.name }
    }

    /// Formats the name of its workload, such as `Deployment shop/web`.
    pub fn workload_name(&self) -> String {
        format!("{} {}/{}", self.kind, self.namespace, self.name)
    }

    /// Whether the chart names a higher version than the one that is kept.
    pub fn is_behind_chart(&self) -> bool {
        is_higher(&self.order, &self.chart, &self.live)
    }

    /// Whether the chart names a higher version, which has never been healthy here.
    pub fn is_new_version(&self) -> bool {
        self.is_behind_chart() && self.chart_tag == ChartTag::Untried
    }

    /// Tells the user how to accept the chart's image. Without a workload's name, the option is
    /// certain to accept only a new version, or the change of a chart's only image.
    pub(crate) fn accept_advice(&self, settings: &Settings) -> String {
        let is_wanted = self.change == ChartChange::Yes
            || self.is_behind_chart()
            || self.is_from_failed_upgrade;
        let needs_name = !self.is_new_version() && (settings.has_several_images || !is_wanted);
        settings.applier.accept_advice(needs_name.then_some(&self.name))
    }

    /// Whether this upgrade may ask for a version that has never been healthy here. Only then does
    /// `--strict` refuse to override it.
    pub(crate) fn is_new_request(&self) -> bool {
        let is_running_version =
            is_tag_pinned_as(&self.chart, &self.live) && has_version(&self.chart);
        self.change != ChartChange::No && self.chart_tag == ChartTag::Untried && !is_running_version
    }

    /// Whether the workload has run the chart's version, or had left it behind at the last upgrade.
    pub(crate) fn has_passed_chart(&self) -> bool {
        self.chart_tag != ChartTag::Untried
            || (self.change == ChartChange::No && is_higher(&self.order, &self.live, &self.chart))
    }

    /// Returns a message if the chart has changed the image, or names a higher version, and that is
    /// not applied. There is none for a placeholder that is not an image reference, which was never
    /// meant to run.
    pub(crate) fn describe_override(&self, how_to_run: &str, applier: Applier) -> Option<String> {
        if self.chart_tag == ChartTag::CatchingUp {
            return None;
        }
        let source = applier.source();
        let doubt = match &self.change {
            ChartChange::No if !self.is_behind_chart() => return None,
            ChartChange::No | ChartChange::Yes => String::new(),
            ChartChange::Unknown(why) => {
                format!(" (the {source}'s earlier image is unknown: {why})")
            }
        };
        let chart = parse_image(&self.chart)?;
        let wanted = self.chart.trim();
        let running = &self.live;

        // A version tag names the same image with or without its digest, but a fixed tag may point
        // to a newer digest by now.
        if wanted == running || (is_pinned_as(wanted, running) && has_version(wanted)) {
            return None;
        }
        let live = parse_image(running);
        if !has_same_repository(wanted, running) {
            return Some(format!(
                "{}: the {source}'s image {wanted} is overridden by the live {running}. {}",
                self.workload_name(),
                self.how_to_move(applier),
            ));
        }

        let overridden = match (chart.tag(), live.as_ref().and_then(ImageRef::tag)) {
            (Some(chart_tag), Some(live_tag))
                if compare(&self.order, wanted, running).is_some() =>
            {
                format!("version {chart_tag} is overridden by the live {live_tag}")
            }
            _ => format!("image {wanted} is overridden by the live {running}"),
        };
        Some(format!("{}: the {source}'s {overridden}{doubt}. {how_to_run}", self.workload_name()))
    }

    /// Whether a tag names the chart's version, however it is spelled.
    fn is_charts_version(&self, tag: &str) -> bool {
        // An image's tag has `_` for the `+` before build metadata.
        let tag = tag.replace('+', "_");
        let order = self.order.rank_of_image(&tag).compare(&rank(&self.order, &self.chart));
        tag_of(&self.chart) == Some(tag) || order == Some(Ordering::Equal)
    }

    /// Says how to run the chart's image. `unapproved` are the target's versions that wait for an
    /// approval.
    pub(crate) fn how_to_run_chart_image(
        &self,
        unapproved: &[String],
        settings: &Settings,
    ) -> String {
        let waiting = unapproved.iter().find(|tag| self.is_charts_version(tag));
        let flags =
            format!("-n {}{}", quote(&self.namespace), settings.cluster_flags.for_kubectl());
        let accept = self.accept_advice(settings);

        let source = settings.applier.source();
        let other_changes = match settings.applier {
            Applier::Helm => "this upgrade's values",
            Applier::Kubectl => "the manifest's other changes",
        };
        let steps = match self.deploy_command(&flags) {
            Some(deploy) => format!(
                "use `{deploy}`, which rolls back if it fails. If it needs {other_changes}, {accept}"
            ),
            None => accept,
        };

        match (self.target.as_deref().map(quote), waiting) {
            (Some(target), Some(tag)) => format!(
                "That version waits for an approval: `kubectl release approve {target} {} {flags}`",
                quote(tag)
            ),
            // `rollback --to` knows only the versions that have run under Belay.
            (Some(target), None) if !self.is_behind_chart() => format!(
                "To go back to the last healthy version, use `kubectl release rollback {target} \
                 {flags}`. To run the {source}'s image, {steps}"
            ),
            _ if self.chart_tag == ChartTag::Healthy && self.is_behind_chart() => format!(
                "The workload was rolled back from that version, so set the {source}'s tag to the \
                 running one. To run the {source}'s image again instead, {steps}"
            ),
            _ => format!("To run the {source}'s image, {steps}"),
        }
    }

    /// The command with which the operator deploys the chart's tag, unless that is a step back.
    fn deploy_command(&self, flags: &str) -> Option<String> {
        let tag = tag_of(&self.chart)?;
        // Commits have no order, but one that has run before is older than the running one.
        let is_lower = is_higher(&self.order, &self.live, &self.chart)
            || (self.chart_tag != ChartTag::Untried && !self.is_behind_chart());
        if !self.can_deploy || is_lower || tag_of(&self.live).as_ref() == Some(&tag) {
            return None;
        }

        // The rollback from a version has blocked it.
        let force = if self.chart_tag == ChartTag::Healthy { " --force" } else { "" };
        let target = quote(self.target.as_deref()?);
        Some(format!("kubectl release deploy {target} {}{force} {flags}", quote(&tag)))
    }

    /// Says how to move the image to the chart's repository. The advice uses the running tag, so
    /// that the move changes no version.
    pub(crate) fn how_to_move(&self, applier: Applier) -> String {
        let source = applier.source();
        let set_tag = match tag_of(&self.live) {
            Some(tag) if tag_of(&self.chart).as_ref() != Some(&tag) => {
                format!("set the {source}'s tag to {tag} and ")
            }
            _ => String::new(),
        };
        let repository = parse_image(&self.chart).map(|chart| chart.repository().to_string());
        format!(
            "To move it to {}, {set_tag}{}",
            repository.unwrap_or_default(),
            applier.accept_advice(None),
        )
    }

    /// One step, such as an approval, takes all images with the same `Step` to the chart's version.
    pub(crate) fn step(&self) -> Step<'_> {
        Step {
            namespace: &self.namespace,
            group: self.group.as_deref(),
            workload: self.group.is_none().then(|| self.object_name()),
            from: tag_of(&self.live),
            to: tag_of(&self.chart),
        }
    }
}

/// The move of a group, or of a workload outside a group, from one tag to another.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Step<'k> {
    namespace: &'k str,
    group: Option<&'k str>,
    workload: Option<ObjectName<'k>>,
    from: Option<String>,
    to: Option<String>,
}

/// Decides the image of a group's member that Belay has not updated yet, and that would otherwise
/// get the chart's. `to_copy` is the image of a followed member, for which the chart renders the
/// same image.
///
/// A member that this upgrade adds starts on the live image of `to_copy`, because the group's
/// migrations have run. From then on it keeps what it runs, and the operator moves it.
pub fn decide_group_member(
    question: &ImageQuestion<'_>,
    is_new: bool,
    to_copy: &KeptImage,
) -> Option<ImageVerdict> {
    if to_copy.live == to_copy.chart {
        return None;
    }

    let (image, reason) = if is_new {
        (to_copy.live.as_str(), "starts as")
    } else {
        (question.live_image()?, "in a group with")
    };
    if !is_writable(image) {
        return None;
    }

    let decision = ImageDecision::Preserve { image: image.to_owned() };
    Some(ImageVerdict::new(question, decision, &format!("{reason} {}", to_copy.workload_name())))
}

/// Lets the chart's image pass for a member that the operator has never updated, once the chart
/// names the version that its group runs. `updated` are the members that the operator has updated.
///
/// The operator may never move such a member, for example a CronJob while the operator's `kinds`
/// lacks CronJobs. It would then keep its first image forever.
pub fn decide_member_left_behind<'k>(
    question: &ImageQuestion<'_>,
    updated: impl IntoIterator<Item = &'k KeptImage>,
) -> Option<ImageVerdict> {
    let chart = question.chart_image?;
    // The chart's image would only remove the digest, and so restart the pods for nothing.
    if is_same_version(chart, question.live_image()?) {
        return None;
    }

    let member = updated.into_iter().find(|member| identifies(chart, &member.live))?;
    let reason = format!("{} of its group runs that version", member.workload_name());
    Some(ImageVerdict::new(question, ImageDecision::PASS, &reason))
}

/// Whether Belay follows a container after this upgrade, and why. Unlike
/// [`Followed`](crate::Followed), this does not ask whether Belay has updated it yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Following {
    No,
    /// It runs the followed image.
    ByImage,
    /// The annotation `container` lists it.
    ByName,
}

/// Decides whether a container that would get the chart's image gets `pod_image` instead, which the
/// rest of its pod keeps. The container may be new, renamed, or left behind by an earlier update.
pub fn decide_like_rest_of_pod(
    question: &ImageQuestion<'_>,
    following: Following,
    is_init: bool,
    pod_image: &str,
    order: &Order,
) -> Option<ImageVerdict> {
    let chart = question.chart_image?;
    let is_ahead = is_higher(order, chart, pod_image);
    let gets_pod_image = match following {
        // An init container must not run ahead of its pod, even if Belay does not follow it.
        Following::No => is_init && is_ahead,
        // A container that already runs the chart's image is left alone, so that the first upgrade
        // with a newer `belay` starts no rollout. But it must not run ahead of its pod either.
        Following::ByImage => is_ahead || question.live_image() != Some(chart),
        Following::ByName => true,
    };
    if !gets_pod_image || !is_writable(pod_image) {
        return None;
    }

    let decision = ImageDecision::Preserve { image: pod_image.to_owned() };
    Some(ImageVerdict::new(question, decision, "as the rest of its pod"))
}

/// Formats the message about an accepted image that replaces `running`. `migration` is the CronJob
/// of the annotation `before`, if `--skip-migration` lets the image start without it.
pub fn describe_acceptance(
    question: &ImageQuestion<'_>,
    running: &str,
    migration: Option<&str>,
    order: &Order,
    settings: &Settings,
) -> String {
    let ImageQuestion { kind, namespace, name, .. } = question;
    let chart = question.chart_image.unwrap_or_default().trim();
    let repository = |image| parse_image(image).map(|image| image.repository().clone());

    let consequence = match (compare(order, chart, running), migration) {
        // The operator brings another repository up to date.
        (Some(Ordering::Less), _) if repository(chart) != repository(running) => String::new(),
        (Some(Ordering::Less), _) => {
            ". That counts as a rollback, so Belay blocks the version that ran".to_owned()
        }
        (_, Some(migration)) => format!(
            ". Belay's migration, the CronJob {migration}, does not run for it. If that version \
             needs it, run `kubectl create job {} --from={} -n {}{}` after this {}",
            job_name(migration, chart),
            quote(&format!("cronjob/{migration}")),
            quote(namespace),
            settings.cluster_flags.for_kubectl(),
            settings.applier.command(),
        ),
        _ => String::new(),
    };
    let running = without_needless_digest(running, chart);
    format!(
        "{kind} {namespace}/{name}: the {}'s {chart} is accepted in place of \
         {running}{consequence}",
        settings.applier.source()
    )
}

/// Builds a valid name for a Job, such as `migrate-3-0-0`. Both parts are cut, to 40 and to 20
/// characters, so that it stays within the limit of 63.
fn job_name(cron_job: &str, image: &str) -> String {
    let tag = image.rsplit(':').next().unwrap_or_default();
    let name = format!("{cron_job:.40}-{tag:.20}").to_lowercase();
    name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-").trim_matches('-').to_owned()
}

/// Lets a workload without pods take what is known about a tag from another one that has the same
/// images, or is in its group.
pub fn share_between_workloads(kept: &mut [KeptImage]) {
    let mut by_images = BTreeMap::new();
    let mut by_step = BTreeMap::new();
    for image in kept.iter().filter(|image| image.chart_tag != ChartTag::Untried) {
        by_images.entry((&image.chart, &image.live)).or_insert(image.chart_tag);
        by_step.entry(image.step()).or_insert(image.chart_tag);
    }

    let shared = kept.iter().map(|image| {
        let is_in_group = image.group.is_some() && has_same_repository(&image.chart, &image.live);
        let of_group = if is_in_group { by_step.get(&image.step()) } else { None };
        by_images.get(&(&image.chart, &image.live)).or(of_group).copied()
    });
    let shared: Vec<_> = shared.collect();

    for (image, shared) in kept.iter_mut().zip(shared) {
        if image.chart_tag == ChartTag::Untried {
            image.chart_tag = shared.unwrap_or_default();
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const ACCEPT_ADVICE: &str = "upgrade once with `--post-renderer-args=--accept-image";

    fn warning(kept: &KeptImage, unapproved: &[String], settings: &Settings) -> Option<String> {
        kept.describe_override(&kept.how_to_run_chart_image(unapproved, settings), settings.applier)
    }

    fn image(tag: &str) -> String {
        format!("acme/till:{}", tag.replace('#', &format!("@sha256:{}", "c".repeat(63))))
    }

    /// `#` starts a digest. `expected` says whether the warning, if any, offers a rollback.
    #[rstest]
    #[case::lower("4.1.0", "4.2.0", ChartChange::Yes, Some(true))]
    #[case::higher("4.10.0", "4.2.0", ChartChange::Yes, Some(false))]
    #[case::a_commit("9be01fa", "07c3d1e", ChartChange::Yes, Some(true))]
    #[case::another_digest("main#1", "main#2", ChartChange::Yes, Some(true))]
    #[case::the_bare_tag("main", "main#2", ChartChange::Yes, Some(true))]
    #[case::in_doubt("4.1.0", "4.2.0", ChartChange::Unknown("no record".into()), Some(true))]
    #[case::unchanged("4.1.0", "4.2.0", ChartChange::No, None)]
    #[case::unchanged_and_higher("4.10.0", "4.2.0", ChartChange::No, Some(false))]
    #[case::what_runs("4.2.0", "4.2.0", ChartChange::Yes, None)]
    #[case::what_runs_with_a_digest("4.2.0", "4.2.0#1", ChartChange::Yes, None)]
    #[case::a_placeholder("TO BE SET", "4.2.0", ChartChange::Yes, None)]
    fn a_change_that_is_not_applied_gets_a_warning(
        #[case] chart: &str,
        #[case] live: &str,
        #[case] change: ChartChange,
        #[case] expected: Option<bool>,
    ) {
        let kept = KeptImage {
            kind: "StatefulSet".to_owned(),
            namespace: "shop".to_owned(),
            name: "till".to_owned(),
            container: "app".to_owned(),
            chart: image(chart),
            live: image(live),
            target: Some("tills".to_owned()),
            change,
            ..KeptImage::default()
        };
        let cluster_flags = belay_api::shell::ClusterFlags::default().with("context", None, ["a"]);
        let settings = Settings { cluster_flags, ..Settings::default() };

        let line = warning(&kept, &[], &settings);
        assert!(line.as_ref().is_none_or(|line| line.contains(ACCEPT_ADVICE)), "{line:?}");

        let approve = "`kubectl release approve tills v4.10.0 -n shop --context=a`";
        let waiting = warning(&kept, &["v4.10.0".to_owned()], &settings);
        let is_waiting = line.is_some() && kept.is_behind_chart();
        assert_eq!(waiting.is_some_and(|line| line.contains(approve)), is_waiting);

        let rollback = "`kubectl release rollback tills -n shop --context=a`";
        assert_eq!(line.map(|line| line.contains(rollback)), expected);
    }

    #[rstest]
    #[case::higher("4.10.0", "4.2.0", ChartTag::Untried, Some("till 4.10.0 -n shop"))]
    #[case::a_commit("9be01fa", "07c3d1e", ChartTag::Untried, Some("till 9be01fa -n shop"))]
    #[case::rolled_back("4.3.0", "4.2.0", ChartTag::Healthy, Some("till 4.3.0 --force -n shop"))]
    #[case::lower("4.1.0", "4.2.0", ChartTag::Untried, None)]
    #[case::an_earlier_commit("9be01fa", "07c3d1e", ChartTag::Healthy, None)]
    #[case::another_digest("4.2.0#1", "4.2.0#2", ChartTag::Untried, None)]
    fn deploy_is_advised_first_for_a_tag_that_is_not_lower(
        #[case] chart: &str,
        #[case] live: &str,
        #[case] chart_tag: ChartTag,
        #[case] expected: Option<&str>,
    ) {
        let kept = KeptImage {
            namespace: "shop".to_owned(),
            chart: image(chart),
            live: image(live),
            target: Some("till".to_owned()),
            can_deploy: true,
            change: ChartChange::Yes,
            chart_tag,
            ..KeptImage::default()
        };

        let line = warning(&kept, &[], &Settings::default()).unwrap();

        let (before_accept, _) = line.split_once(ACCEPT_ADVICE).unwrap();
        let mut quoted = before_accept.split('`');
        assert_eq!(quoted.find_map(|text| text.strip_prefix("kubectl release deploy ")), expected);
    }

    #[test]
    fn a_move_to_another_registry_is_advised_with_the_running_tag() {
        let kept = KeptImage {
            chart: "new.example/acme/till:4.0.0".to_owned(),
            live: "old.example/acme/till:4.2.0".to_owned(),
            target: Some("till".to_owned()),
            change: ChartChange::Yes,
            ..KeptImage::default()
        };

        let line = warning(&kept, &[], &Settings::default()).unwrap();

        let advice =
            format!("new.example/acme/till, set the chart's tag to 4.2.0 and {ACCEPT_ADVICE}`");
        assert!(line.ends_with(&advice), "{line}");
    }

    #[rstest]
    #[case("5.0.0", "5.0.0-rc.1", Some(Ordering::Greater))]
    #[case("v5.2.0-alpine", "v5.10.0-alpine", Some(Ordering::Less))]
    #[case("21.0.4_7", "21.0.4_11", Some(Ordering::Less))]
    #[case("b999", "b1000", Some(Ordering::Less))]
    #[case("sha-9be01fa", "sha-07c3d1e", None)]
    #[case("9be01fa", "7e03c1d", None)]
    #[case("1234567", "7654321", None)]
    #[case("latest", "5.0.0", None)]
    fn only_versions_have_an_order(
        #[case] left: &str,
        #[case] right: &str,
        #[case] expected: Option<Ordering>,
    ) {
        assert_eq!(compare(&Order::default(), &image(left), &image(right)), expected);
    }

    #[rstest]
    #[case::the_lowest_version("shop", "web:1.9.0")]
    #[case::its_own_namespace("stage", "web:2.0.0")]
    fn the_image_to_copy_is_the_lowest_version_in_the_same_namespace(
        #[case] namespace: &str,
        #[case] expected: &str,
    ) {
        let kept = [("shop", "1.10.0"), ("stage", "2.0.0"), ("shop", "1.9.0")];
        let kept = kept.map(|(namespace, tag)| KeptImage {
            namespace: namespace.to_owned(),
            chart: "web:1.0.0".to_owned(),
            live: format!("web:{tag}"),
            ..KeptImage::default()
        });
        assert_eq!(
            KeptIndex::new(&kept).image_to_copy("web:1.0.0", namespace).unwrap().live,
            expected
        );
    }
}
