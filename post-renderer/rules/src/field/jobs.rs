//! Gives hooks, Jobs and CronJobs the same image as their workload.
//!
//! A chart often gives one image to a Deployment and to its migration Job. If `belay` kept only the
//! Deployment's image, the Job would run another version than the pods, and might migrate the data
//! ahead of them.

use belay_ownership::FieldPath;
use belay_workload::{
    image::{is_pinned_as, is_same_version, is_tag_pinned_as},
    version::Version,
};
use serde_json::Value;

use super::{FetchError, FieldDecision, FieldVerdict};
use crate::{
    helm::{
        chart_value::ChartValue,
        history::{ChartChange, PreviousObject},
        hooks::is_hook,
    },
    image::{chart_tag::ChartTag, kept::KeptImage, kept_index::KeptIndex},
    object::{
        ObjectName,
        job::is_named_after,
        kind_and_name,
        pod::{Image, images},
        versions::{compare, is_higher, parse_image, without_needless_digest},
    },
    problem::{Difference, FieldHarm, short_version_of},
};

const UNREADABLE: &str = "the Job could not be read";

/// Whether an object takes its image from a workload.
pub fn takes_image_from_workload(object: &Value) -> bool {
    is_hook(object) || object["apiVersion"] == "batch/v1"
}

/// Whether the object is a Job whose image cannot change, so that the decision needs the live
/// object. A Job's template is immutable, and Helm recreates only hooks.
pub fn is_immutable(object: &Value) -> bool {
    object["kind"] == "Job" && !is_hook(object)
}

/// A hook, a Job or a CronJob in the manifest, with what is needed to decide its images.
#[derive(Debug, Clone, Copy)]
pub struct HookOrJob<'a> {
    pub object: &'a Value,
    pub namespace: &'a str,
    /// The object in the deployed revision, and then in a failed one after it.
    pub revisions: &'a [PreviousObject<'a>],
    /// The live images that the chart's workloads keep.
    pub kept: &'a KeptIndex<'a>,
    /// Whether a hook may delete the live object before Helm applies this one.
    pub may_be_deleted: bool,
}

impl<'a> HookOrJob<'a> {
    /// Whether the object needs a decision. It does if the chart gives it the same image as a
    /// workload whose live image is kept, or if it is a Job that may already exist with another
    /// image than the chart's.
    pub fn needs_decision(self) -> bool {
        images(self.object).iter().any(|image| {
            self.kept.replaces(image.image)
                || (is_immutable(self.object) && self.may_have_had_another_image(image))
        })
    }

    fn may_have_had_another_image(self, image: &Image<'_>) -> bool {
        self.revisions.is_empty()
            || self.revisions.iter().any(|revision| revision.stored(&image.path) != image.image)
    }

    /// Decides the image of each container. None is ever stripped, since Helm is its only owner.
    /// `live` is the live object, if it [is immutable](is_immutable).
    pub fn decide(self, live: Result<Option<&Value>, &FetchError>) -> Vec<FieldVerdict> {
        let mut verdicts = Vec::new();
        for image in images(self.object) {
            let Some(choice) = self.choose(&image, live) else { continue };
            let JobChoice { decision, image: kept, reason, harm } = choice;
            let Image { path, container, image: chart, .. } = image;

            // A YAML comment records the chart's image for the next upgrade. Helm stores hooks
            // apart from the manifest, so no later run could read such a comment in a hook.
            let is_edited = kept.is_some_and(|kept| kept != chart);
            let chart_value = if is_edited && !is_hook(self.object) {
                Some(ChartValue::in_object(self.object, &path, &chart.into()))
            } else {
                None
            };

            verdicts.push(FieldVerdict {
                container: Some(container.to_owned()),
                chart_value,
                harm,
                ..FieldVerdict::new(decision, path, chart.into(), kept.into(), reason)
            });
        }
        verdicts
    }

    fn choose(
        self,
        Image { path, container, image, .. }: &Image<'_>,
        live: Result<Option<&'a Value>, &FetchError>,
    ) -> Option<JobChoice<'a>> {
        let to_copy = if self.has_own_verdict(container) {
            None
        } else {
            self.kept.image_to_copy(image, self.namespace)
        };

        match live {
            Ok(job) => {
                if let Some(job) = job
                    && let Some(live_image) = path.value_in(job).and_then(Value::as_str)
                    && let Some(choice) = self.keep_existing_job(path, image, live_image)
                {
                    return Some(choice);
                }
                to_copy.map(|to_copy| self.copy_image(path, image, to_copy))
            }
            // The permission to read Jobs is optional. Without it, a Job gets the chart's image, as
            // it would from plain Helm. Any other failure of the read is an error.
            Err(FetchError::Forbidden(why)) => {
                let version = short_version_of(&to_copy?.live);
                let harm = FieldHarm::JobNotUpdated { version, cause: why.clone() };
                Some(JobChoice::pass(UNREADABLE.to_owned(), Some(harm)))
            }
            Err(FetchError::Failed(why)) => Some(JobChoice {
                decision: FieldDecision::Fail,
                image: None,
                reason: UNREADABLE.to_owned(),
                harm: Some(FieldHarm::UnknownJob { cause: why.clone() }),
            }),
        }
    }

    /// Whether the container keeps a live image of its own, as in a CronJob that Belay follows.
    fn has_own_verdict(self, container: &str) -> bool {
        let (kind, name) = kind_and_name(self.object);
        let own = self.kept.of_workload(ObjectName { kind, namespace: self.namespace, name });
        own.iter().any(|kept| kept.container == container)
    }

    /// Keeps the image of an existing Job, because a Job's template is immutable.
    ///
    /// If the chart has changed the image, it is not kept. Then either Helm fails, as it would
    /// without `belay`, or a hook deletes the Job, which must not be recreated with its old image.
    /// A change to a version that the workload has already run must not make Helm fail, however.
    fn keep_existing_job(
        self,
        path: &FieldPath,
        image: &str,
        live: &'a str,
    ) -> Option<JobChoice<'a>> {
        let reason = "the Job exists, and its template cannot change".to_owned();
        let versions = Difference::of_images(live, image);
        let to_copy = self.kept.image_to_copy(image, self.namespace);
        let change = self.revisions.first().map(|deployed| deployed.change_of(path, image));
        if let Some(to_copy) = to_copy
            && to_copy.has_passed_chart()
            && !self.may_be_deleted
        {
            // Helm 3 hides its hooks, so `may_be_deleted` does not know of every one.
            let is_old = !is_same_version(live, image) && !is_same_version(live, &to_copy.live);
            let is_news = is_old && change == Some(ChartChange::Yes);
            let harm = is_news.then_some(FieldHarm::JobStaysOld { versions });
            return Some(JobChoice::preserve(live, reason, harm));
        }

        let has_image_to_copy = to_copy.is_some();
        // A revision in which the chart said the same as now has given the Job its image.
        let is_unchanged = self.revisions.iter().any(|revision| {
            revision.stored(path) == live && revision.change_of(path, image) == ChartChange::No
        });

        // A Job that has the chart's image needs a decision only so that it does not get the
        // workload's. A Job with another image keeps it if the chart has not changed its own, or if
        // no revision has the Job. If the change is unknown, it keeps it only if a workload keeps
        // its live image too, since `belay` may then have given the Job that image.
        let stays = if live == image {
            has_image_to_copy
        } else {
            is_unchanged
                || change.is_none()
                || (has_image_to_copy && change != Some(ChartChange::Yes))
        };
        if !stays {
            return None;
        }

        let is_in_doubt = live != image && !is_unchanged && change != Some(ChartChange::No);
        let order = to_copy.map(|to_copy| to_copy.order.clone()).unwrap_or_default();
        let is_behind_chart = is_higher(&order, image, live);
        let harm = (is_in_doubt || is_behind_chart).then_some(FieldHarm::JobStays { versions });
        Some(JobChoice::preserve(live, reason, harm))
    }

    /// Gives the container the live image of `to_copy`, unless that would do harm.
    fn copy_image(self, path: &FieldPath, image: &str, to_copy: &'a KeptImage) -> JobChoice<'a> {
        let live = &to_copy.live;
        let workload = to_copy.workload_name();
        let versions = Difference::of_images(live, image);
        let own_change = self.own_change(path, image);
        let change = own_change.as_ref().unwrap_or(&to_copy.change);
        let is_same_version = is_tag_pinned_as(image, live) || image == live;
        let is_untried = to_copy.chart_tag == ChartTag::Untried;

        // A CronJob resolves its tag again for each run, whereas a digest would stay until the next
        // Helm upgrade.
        if is_pinned_as(image, live) && self.object["kind"] == "CronJob" && !is_hook(self.object) {
            let reason = "a CronJob outside a group keeps its bare tag".to_owned();
            let harm = None;
            return JobChoice::pass(reason, harm);
        }

        // A Job that is named after its version runs once for each version. With the old image, it
        // would count as done for the new one.
        let may_be_newer = match compare(&to_copy.order, image, live) {
            Some(order) => order.is_gt(),
            None => !is_same_version && *change == ChartChange::Yes,
        };
        if may_be_newer
            && is_untried
            && is_immutable(self.object)
            && is_named_after(self.object, image, live)
        {
            let running_image = without_needless_digest(live, image).to_owned();
            let harm = FieldHarm::JobNamedAfterVersion { versions, workload, running_image };
            let reason = "the Job has the version in its name".to_owned();
            return JobChoice::pass(reason, Some(harm));
        }

        let reason = format!("as {workload}");
        if let Some(other) = self.kept.differing_from(to_copy) {
            let versions = Difference::of_images(live, &other.live);
            let harm = FieldHarm::JobBetweenVersions {
                version: versions.running,
                workload: other.workload_name(),
                other: versions.chart,
            };
            return JobChoice::preserve(live, reason, Some(harm));
        }

        // With an unchanged chart, the warning would be repeated at every upgrade.
        let is_news = !is_same_version && is_untried && *change != ChartChange::No;
        let harm = is_news.then_some(FieldHarm::JobGetsRunningImage { versions, workload });
        JobChoice::preserve(live, reason, harm)
    }

    /// Whether the chart has changed this object's image, if its own history can tell.
    fn own_change(self, path: &FieldPath, image: &str) -> Option<ChartChange> {
        let revision = self.revisions.first()?;
        let change = revision.change_of(path, image);
        // If only a failed upgrade had the object, the retry must decide as that upgrade did.
        if change == ChartChange::No && revision.record().has_failed() {
            return None;
        }
        Some(change)
    }
}

/// What to do with the image of one container.
struct JobChoice<'a> {
    decision: FieldDecision,
    /// The image to write in place of the chart's.
    image: Option<&'a str>,
    reason: String,
    harm: Option<FieldHarm>,
}

impl<'a> JobChoice<'a> {
    fn preserve(image: &'a str, reason: String, harm: Option<FieldHarm>) -> Self {
        Self { decision: FieldDecision::Preserve, image: Some(image), reason, harm }
    }

    fn pass(reason: String, harm: Option<FieldHarm>) -> Self {
        Self { decision: FieldDecision::Pass, image: None, reason, harm }
    }
}

/// Whether a hook that bypasses the post-renderer runs a different version than its workload.
/// `chart` is the workload's image in the chart. If the release record does not show it, any
/// version in the same repository counts.
pub fn is_skewed(hook: &str, chart: Option<&str>, live: &str) -> bool {
    if hook == live {
        return false;
    }
    if let Some(chart) = chart {
        return chart == hook;
    }

    let Some(hook) = parse_image(hook) else { return false };
    let Some(live) = parse_image(live) else { return false };
    if hook.repository() != live.repository() {
        return false;
    }

    // Without a tag, the hook runs `latest`.
    let Some(tag) = hook.tag() else { return true };
    // The hook and the workload can differ although they have the same tag, if only the workload
    // has a digest. A tag such as `tools` is not a version of the application, and does not count.
    // In a tag, `_` stands for the `+` before a version's build metadata.
    let without_build = tag.split('_').next().unwrap_or(tag);
    tag == "latest" || live.tag() == Some(tag) || Version::parse(without_build).is_some()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::history::History;

    const PINNED: &str =
        "main@sha256:7777777777777777777777777777777777777777777777777777777777777777";

    /// `kind` is `CronJob`, `hook`, `Job`, or `Job SUFFIX` for a Job with that suffix in its name.
    fn object(kind: &str, tag: &str) -> Value {
        let containers = json!([{ "name": "run", "image": format!("till:{tag}") }]);
        let mut spec = json!({ "template": { "spec": { "containers": containers } } });
        let mut metadata = json!({ "name": "tidy" });
        match kind {
            "CronJob" => spec = json!({ "jobTemplate": { "spec": spec } }),
            "hook" => metadata["annotations"] = json!({ "helm.sh/hook": "pre-upgrade" }),
            _ => {}
        }
        if let Some(suffix) = kind.strip_prefix("Job ") {
            metadata["name"] = format!("tidy-{suffix}").into();
        }
        let kind = if kind == "CronJob" { kind } else { "Job" };
        json!({ "apiVersion": "batch/v1", "kind": kind, "metadata": metadata, "spec": spec })
    }

    fn warns(verdict: &FieldVerdict) -> bool {
        let job = ObjectName { kind: "Job", namespace: "shop", name: "tidy" };
        verdict.problems(job).iter().any(|problem| problem.is_harmful)
    }

    #[test]
    fn a_hook_that_lacks_the_digest_of_a_mutable_tag_is_skewed() {
        assert!(is_skewed("till:main", None, &format!("till:{PINNED}")));
    }

    /// `chart` holds the tag in the deployed revision, and now. `own` is the tag that the object
    /// got in that revision, and `runs` that of a kept workload. `expected` holds the tag and
    /// whether it warns.
    #[rstest]
    #[case::follows("hook", ["4.0.0", "4.0.0"], None, Some("4.3.0"), ("4.3.0", false))]
    #[case::a_lowered_chart("hook", ["4.1.0", "4.0.0"], None, Some("4.3.0"), ("4.3.0", true))]
    #[case::no_hook_runs_ahead("hook", ["4.0.0", "5.0.0"], None, Some("4.3.0"), ("4.3.0", true))]
    #[case::nor_later("hook", ["5.0.0", "5.0.0"], None, Some("4.3.0"), ("4.3.0", false))]
    #[case::nor_a_cron_job("CronJob", ["4.0.0", "5.0.0"], Some("4.2.0"), Some("4.3.0"), ("4.3.0", true))]
    #[case::nor_a_job_of_each_revision("Job 7", ["4.0.0", "5.0.0"], None, Some("4.3.0"), ("4.3.0", true))]
    #[case::a_job_of_each_version("Job 5-0-0", ["4.0.0", "v5.0.0-slim"], None, Some("v4.3.0-slim"), ("v5.0.0-slim", true))]
    #[case::a_job_of_each_minor_version("Job v4-7", ["4.0.0", "4.7.1"], None, Some("4.3.0"), ("4.7.1", true))]
    #[case::a_job_of_each_commit("Job e1d07c3", ["9be01fa", "e1d07c3aa"], None, Some("c3d1e07"), ("e1d07c3aa", true))]
    #[case::a_new_commit("hook", ["9be01fa", "e1d07c3"], None, Some("c3d1e07"), ("c3d1e07", true))]
    #[case::the_same_commit("hook", ["9be01fa", "9be01fa"], None, Some("c3d1e07"), ("c3d1e07", false))]
    #[case::a_hook_is_pinned("hook", ["main", "main"], None, Some(PINNED), (PINNED, false))]
    #[case::a_cron_job_is_not("CronJob", ["main", "main"], Some(PINNED), Some(PINNED), ("main", false))]
    #[case::a_cron_job_follows("CronJob", ["4.0.0", "4.0.0"], Some("4.2.0"), Some("4.3.0"), ("4.3.0", false))]
    #[case::immutable("Job", ["4.0.0", "4.0.0"], Some("4.2.0"), Some("4.3.0"), ("4.2.0", false))]
    #[case::its_workload_is_gone("Job", ["4.0.0", "4.0.0"], Some("4.2.0"), None, ("4.2.0", false))]
    #[case::left_behind("Job", ["5.0.0", "5.0.0"], Some("4.2.0"), Some("5.0.0"), ("4.2.0", true))]
    #[case::a_hook_may_delete_it("Job", ["4.0.0", "5.0.0"], Some("4.2.0"), Some("4.3.0"), ("4.3.0", true))]
    fn a_job_runs_the_version_of_its_workload_or_gets_a_warning(
        #[case] kind: &str,
        #[case] chart: [&str; 2],
        #[case] own: Option<&str>,
        #[case] runs: Option<&str>,
        #[case] expected: (&str, bool),
    ) {
        let [before, now] = chart.map(|tag| format!("till:{tag}"));
        let change = if before == now { ChartChange::No } else { ChartChange::Yes };
        let rendered = object(kind, chart[1]);
        let stored = own.map(|tag| object(kind, tag));
        let chart_value =
            ChartValue::in_object(&rendered, &images(&rendered)[0].path, &before.into());
        let record = json!({ "name": "till", "version": 6, "manifest": chart_value.to_comment() });
        let records = [serde_json::from_value(record).unwrap()];
        let history = History::new("shop", records, |_| Vec::from_iter(stored.clone()));
        let kept = Vec::from_iter(runs.map(|tag| KeptImage {
            chart: now.clone(),
            live: format!("till:{tag}"),
            change,
            ..KeptImage::default()
        }));
        let revisions = &history.find_all(&rendered).collect::<Vec<_>>();
        let job = HookOrJob {
            object: &rendered,
            namespace: "shop",
            revisions,
            kept: &KeptIndex::new(&kept),
            may_be_deleted: false,
        };
        assert!(job.needs_decision());

        let verdicts = job.decide(Ok(stored.as_ref().filter(|job| is_immutable(job))));

        let image = verdicts[0].live.as_str().unwrap_or(&now);
        assert_eq!((&image["till:".len()..], warns(&verdicts[0])), expected);
    }

    #[rstest]
    #[case::a_lowered_chart("Job 4-0-0", "4.0.0", "4.3.0", FieldDecision::Preserve)]
    #[case::a_new_commit("Job e1d07c3", "e1d07c3", "c3d1e07", FieldDecision::Pass)]
    fn a_new_job_gets_the_same_verdict_when_a_failed_upgrade_is_retried(
        #[case] kind: &str,
        #[case] chart: &str,
        #[case] runs: &str,
        #[case] expected: FieldDecision,
    ) {
        let object = &object(kind, chart);
        let kept = &[KeptImage {
            chart: format!("till:{chart}"),
            live: format!("till:{runs}"),
            change: ChartChange::Yes,
            ..KeptImage::default()
        }];
        let chart_value =
            ChartValue::in_object(object, &images(object)[0].path, &kept[0].chart.as_str().into());
        let failed = json!({
            "name": "till", "version": 6, "manifest": chart_value.to_comment(),
            "info": { "status": "failed" },
        });
        let records = [serde_json::from_value(failed).unwrap()];
        let history = History::new("shop", records, |_| vec![object.clone()]);

        for revisions in [&[][..], &[history.find(object).unwrap()]] {
            let verdicts = HookOrJob {
                object,
                namespace: "shop",
                revisions,
                kept: &KeptIndex::new(kept),
                may_be_deleted: false,
            }
            .decide(Ok(None));
            assert_eq!((verdicts[0].decision, warns(&verdicts[0])), (expected, true));
        }
    }
}
