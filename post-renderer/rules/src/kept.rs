//! The consequences of keeping a live image: the warning that a change in the chart is not applied,
//! and the image that a new container or a new member starts with.

use std::cmp::Ordering;

use belay_api::shell::quote;
use belay_workload::{image::ImageRef, version::Version};

use super::{
    Decision, Live, Question, Settings, Verdict, accept, history::Change, is_writable, reference,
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
    /// The group that it is in after this upgrade.
    pub group: Option<String>,
    /// Whether the chart has changed the image since the deployed revision.
    pub change: Change,
}

/// The advice that lets the chart's images arrive.
pub(crate) const ACCEPT: &str = "upgrade once with `--post-renderer-args=--accept-image`";

impl KeptImage {
    /// For example `Deployment shop/web`.
    pub fn workload(&self) -> String {
        format!("{} {}/{}", self.kind, self.namespace, self.name)
    }

    /// Whether the chart names a higher version than the one that is kept.
    pub fn is_behind_chart(&self) -> bool {
        compare(&self.chart, &self.live) == Some(Ordering::Greater)
    }

    /// Returns a warning if the chart has changed the image and that change is not applied. There
    /// is none for a placeholder that is not an image reference, which was never meant to run.
    /// `unapproved` are the target's versions that wait for an approval.
    pub(crate) fn warning(&self, unapproved: &[String], settings: &Settings) -> Option<String> {
        let doubt = match &self.change {
            Change::No => return None,
            Change::Yes => String::new(),
            Change::Unknown(why) => format!(" (the chart's earlier image is unknown: {why})"),
        };
        let chart = reference(&self.chart)?;
        let (wanted, running) = (self.chart.trim(), &self.live);
        // A version tag names the same image with or without its digest, but a fixed tag may point to a
        // newer digest by now.
        if wanted == running || is_pinned(wanted, running) && version(wanted).is_some() {
            return None;
        }
        if let Some(live) =
            reference(running).filter(|live| live.repository() != chart.repository())
        {
            return Some(self.unapplied_move(&chart, &live));
        }

        let order = compare(wanted, running);
        let versions = reference(running).filter(|_| order.is_some_and(Ordering::is_ne));
        let overridden = match (chart.tag(), versions.as_ref().and_then(ImageRef::tag)) {
            (Some(wanted), Some(running)) => {
                format!("version {wanted} is overridden by the live {running}")
            }
            _ => format!("image {wanted} is overridden by the live {running}"),
        };
        let place = format!("-n {}{}", quote(&self.namespace), settings.cluster_flags);
        let waiting = unapproved.iter().find(|tag| {
            let named = Version::find(tag);
            chart.tag() == Some(tag)
                || named.zip(version(wanted)).is_some_and(|(named, own)| named.cmp(&own).is_eq())
        });
        // Among several images, the bare option lowers only a tag that the same upgrade changes.
        let accept = if settings.has_several_images && !self.is_behind_chart() {
            format!("upgrade once with `{}`", accept::option_for(&self.name))
        } else {
            ACCEPT.to_owned()
        };
        let mut advice = match (self.target.as_deref().map(quote), waiting) {
            (Some(target), Some(tag)) => format!(
                "That version waits for an approval: `kubectl release approve {target} {} {place}`",
                quote(tag)
            ),
            // `rollback --to` knows only the versions that have run under Belay.
            (Some(target), None) if !self.is_behind_chart() => format!(
                "To run the chart's image, {accept}. To go back to the last healthy version, use \
                 `kubectl release rollback {target} {place}`"
            ),
            _ => format!("To run the chart's image, {accept}"),
        };
        if settings.hides_hooks && self.is_behind_chart() {
            advice.push_str(
                ". Under Helm 3, a hook of this image gets the chart's version all the same",
            );
        }
        Some(format!("{}: the chart's {overridden}{doubt}. {advice}", self.workload()))
    }

    /// With the running tag, the move changes no version.
    fn unapplied_move(&self, chart: &ImageRef, live: &ImageRef) -> String {
        let other_tag = live.tag().filter(|tag| Some(*tag) != chart.tag());
        let set_tag = other_tag.map(|tag| format!("set the chart's tag to {tag} and "));
        format!(
            "{}: the chart's image {} is overridden by the live {}. To move it to {}, {}{ACCEPT}",
            self.workload(),
            self.chart.trim(),
            self.live,
            chart.repository(),
            set_tag.unwrap_or_default(),
        )
    }
}

/// Compares the versions of two images. Commits, branches and digests have no order.
pub fn compare(one: &str, other: &str) -> Option<Ordering> {
    let (one, other) = (version(one)?, version(other)?);
    (one.product() == other.product()).then(|| one.cmp(&other)).filter(|order| order.is_ne())
}

/// In an image tag, `_` stands for the `+` before build metadata.
fn version(image: &str) -> Option<Version> {
    let tag = reference(image)?.tag()?.to_owned();
    Version::parse(&tag.replacen('_', "+", 1))
        .or_else(|| Version::find(&tag))
        .filter(|it| !it.may_be_commit())
}

/// Whether `live` is the chart's bare tag with a digest.
pub(crate) fn is_pinned(chart: &str, live: &str) -> bool {
    reference(chart).zip(reference(live)).is_some_and(|(chart, live)| {
        chart.digest().is_none()
            && live.digest().is_some()
            && live.tag() == Some(chart.tag().unwrap_or("latest"))
    })
}

/// Whether two images are the same, but for a digest that only one of them has.
pub(crate) fn is_same_version(one: &str, other: &str) -> bool {
    one == other || is_pinned(one, other) || is_pinned(other, one)
}

/// Among the workloads for which the chart renders `image`, returns the one whose live image hooks, Jobs and
/// new group members get. Workloads in the same namespace are preferred. Among those the lowest version
/// wins, so that a Job is never newer than a workload's code.
pub fn leader<'k>(
    image: &str,
    namespace: &str,
    kept: impl IntoIterator<Item = &'k KeptImage>,
) -> Option<&'k KeptImage> {
    let same = kept.into_iter().filter(|one| one.chart == image);
    same.min_by_key(|one| (one.namespace != namespace, version(&one.live)))
}

/// Decides the image of a group's member that Belay has not updated yet, and that would otherwise
/// get the chart's. `leader` is a followed member with the same image in the chart.
///
/// A member that this upgrade adds starts on the leader's image, because the group's migrations have
/// run. From then on it keeps what it runs, and the operator moves it.
pub fn joining(question: &Question<'_>, is_new: bool, leader: &KeptImage) -> Option<Verdict> {
    let (image, reason) = match &question.live {
        _ if leader.live == leader.chart => return None,
        _ if is_new => (&leader.live, "starts as"),
        Live::Found(object) => (&object.container.as_ref()?.image, "in a group with"),
        _ => return None,
    };
    let (decision, reason) =
        (Decision::Preserve { image: image.clone() }, format!("{reason} {}", leader.workload()));
    is_writable(image).then(|| Verdict::new(question, decision, &reason))
}

/// Whether Belay follows a container after this upgrade, and why.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Following {
    No,
    ByImage,
    /// The annotation `container` lists it.
    ByName,
}

/// Decides the image of a container that would get the chart's, while its pod keeps `leader` in
/// place of that image. The container may be new, renamed, or left behind by an earlier update.
pub fn beside(
    question: &Question<'_>,
    following: Following,
    is_init: bool,
    leader: &str,
) -> Option<Verdict> {
    let chart = question.chart_image?;
    let is_ahead = compare(chart, leader) == Some(Ordering::Greater);
    let joins = match following {
        Following::No => is_init && is_ahead,
        // Otherwise the first upgrade with a newer `belay` would start a rollout.
        Following::ByImage => is_ahead || question.live_image() != Some(chart),
        Following::ByName => true,
    };
    let decision = Decision::Preserve { image: leader.to_owned() };
    (joins && is_writable(leader))
        .then(|| Verdict::new(question, decision, "as the rest of its pod"))
}

/// What to say of an accepted image that replaces `running`. `migration` is the CronJob that the
/// workload, or a member of its group, names in the annotation `before`.
pub fn acceptance(
    question: &Question<'_>,
    running: &str,
    migration: Option<&str>,
    settings: &Settings,
) -> String {
    let Question { kind, namespace, name, .. } = question;
    let chart = question.chart_image.unwrap_or_default().trim();
    let repository = |image| reference(image).map(|image| image.repository().clone());
    let consequence = match (compare(chart, running), migration) {
        // The operator brings another repository up to date.
        (Some(Ordering::Less), _) if repository(chart) != repository(running) => String::new(),
        (Some(Ordering::Less), _) => {
            ". That counts as a rollback, so Belay blocks the version that ran".to_owned()
        }
        (_, Some(migration)) => format!(
            ". Belay's migration, the CronJob {migration}, does not run for it. Unless a hook \
             migrates, run `kubectl create job {} --from={} -n {}{}` after this upgrade",
            job_name(migration, chart),
            quote(&format!("cronjob/{migration}")),
            quote(namespace),
            settings.cluster_flags,
        ),
        _ => String::new(),
    };
    format!(
        "{kind} {namespace}/{name}: the chart's {chart} is accepted in place of {running}{consequence}"
    )
}

/// A valid name of a Job, such as `migrate-3-0-0`.
fn job_name(cron_job: &str, image: &str) -> String {
    let tag = image.rsplit(':').next().unwrap_or_default();
    let name = format!("{cron_job:.40}-{tag:.20}").to_lowercase();
    name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-").trim_matches('-').to_owned()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn image(tag: &str) -> String {
        format!("acme/till:{}", tag.replace('#', &format!("@sha256:{}", "c".repeat(63))))
    }

    /// `#` starts a digest. `expected` holds whether the line offers a rollback.
    #[rstest]
    #[case::lower("4.1.0", "4.2.0", Change::Yes, Some(true))]
    #[case::higher("4.10.0", "4.2.0", Change::Yes, Some(false))]
    #[case::a_commit("9be01fa", "07c3d1e", Change::Yes, Some(true))]
    #[case::another_digest("main#1", "main#2", Change::Yes, Some(true))]
    #[case::the_bare_tag("main", "main#2", Change::Yes, Some(true))]
    #[case::in_doubt("4.1.0", "4.2.0", Change::Unknown("no record".into()), Some(true))]
    #[case::unchanged("4.10.0", "4.2.0", Change::No, None)]
    #[case::what_runs("4.2.0", "4.2.0", Change::Yes, None)]
    #[case::what_runs_with_a_digest("4.2.0", "4.2.0#1", Change::Yes, None)]
    #[case::a_placeholder("TO BE SET", "4.2.0", Change::Yes, None)]
    fn a_change_that_does_not_arrive_gets_a_line(
        #[case] chart: &str,
        #[case] live: &str,
        #[case] change: Change,
        #[case] expected: Option<bool>,
    ) {
        let [kind, namespace, name, container, target] =
            ["StatefulSet", "shop", "till", "app", "tills"].map(str::to_owned);
        let (chart, live, target) = (image(chart), image(live), Some(target));
        let kept = KeptImage {
            kind,
            namespace,
            name,
            container,
            chart,
            live,
            target,
            group: None,
            change,
        };
        let settings = Settings { cluster_flags: " --context=a".into(), ..Settings::default() };
        let line = kept.warning(&[], &settings);
        assert!(line.as_ref().is_none_or(|line| line.contains(ACCEPT)), "{line:?}");
        let approve = "`kubectl release approve tills v4.10.0 -n shop --context=a`";
        let waiting = kept.warning(&["v4.10.0".to_owned()], &settings);
        let is_waiting = line.is_some() && kept.is_behind_chart();
        assert_eq!(waiting.is_some_and(|line| line.contains(approve)), is_waiting);
        let rollback = "`kubectl release rollback tills -n shop --context=a`";
        assert_eq!(line.map(|line| line.contains(rollback)), expected);
    }

    #[test]
    fn a_move_to_another_registry_is_advised_with_the_running_tag() {
        let kept = KeptImage {
            chart: "new.example/acme/till:4.0.0".to_owned(),
            live: "old.example/acme/till:4.2.0".to_owned(),
            target: Some("till".to_owned()),
            change: Change::Yes,
            ..KeptImage::default()
        };

        let line = kept.warning(&[], &Settings::default()).unwrap();

        let advice = format!("new.example/acme/till, set the chart's tag to 4.2.0 and {ACCEPT}");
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
        #[case] one: &str,
        #[case] other: &str,
        #[case] expected: Option<Ordering>,
    ) {
        assert_eq!(compare(&image(one), &image(other)), expected);
    }

    #[rstest]
    #[case::the_lowest_version("shop", "web:1.9.0")]
    #[case::its_own_namespace("stage", "web:2.0.0")]
    fn of_workloads_that_differ_one_leads(#[case] namespace: &str, #[case] expected: &str) {
        let kept = [("shop", "1.10.0"), ("stage", "2.0.0"), ("shop", "1.9.0")];
        let kept = kept.map(|(namespace, tag)| KeptImage {
            namespace: namespace.to_owned(),
            chart: "web:1.0.0".to_owned(),
            live: format!("web:{tag}"),
            ..KeptImage::default()
        });
        assert_eq!(leader("web:1.0.0", namespace, &kept).unwrap().live, expected);
    }
}
