//! Tells whether a version that a workload has been given has arrived. `deploy --wait` and
//! `status --for` both ask this.
//!
//! **A version has arrived once the operator has judged it healthy, and all pods are of the present
//! template and available.** The verdict alone is not enough, because somebody may have changed
//! the template since. For the same reason, a failure from before that change may be over.
//!
//! Like the operator, the waits do not demand a further pod for which no node has room.

use belay_api::{
    AnnotationPrefix, Release,
    conditions::ConditionStatus,
    reasons::TargetReadyReason,
    target::{Note, StalledReason},
};
use belay_engine::{
    advice::failure,
    history::{
        analysis_failure, condition, created, has_finished_rollout, is_proven, is_written_by_other,
        last_activation, must_roll_back, open_activation,
    },
    judge::{PodFacts, RolloutFacts},
    observed::WorkloadFacts,
};
use jiff::Timestamp;
use kube::{ResourceExt as _, api::DynamicObject};

use super::{
    live::{LiveWorkload, parse_workload},
    obstacle::{TroubledPod, newest_pods, note_message},
    plan::followed_containers,
    pods::pod_facts,
    snapshot::{ListedTarget, Snapshot},
    summary::TargetSummary,
};

#[derive(Debug, PartialEq, Eq)]
pub enum Arrival {
    Pending,
    Arrived,
    /// It will not arrive, for this reason.
    Failed(String),
}

/// What a workload shows beside its target's status. The default is a workload that was not read,
/// for which the status alone decides.
#[derive(Debug, Default)]
pub struct WorkloadState {
    rollout: Option<RolloutFacts>,
    /// The problem of a pod of the present template.
    trouble: Option<String>,
    /// The pods of that template, apart from those that are being replaced.
    pods: Vec<PodFacts>,
    /// When Helm last wrote the workload, or any tool last changed its pod template.
    changed: Option<Timestamp>,
    /// When the operator last judged the active Release.
    judged: Option<Timestamp>,
    /// Whether the status is still about an earlier image, or about a deleted workload.
    is_status_stale: bool,
    /// Whether the operator will never judge the image, as with one for debugging.
    gets_no_release: bool,
}

impl WorkloadState {
    pub fn from_snapshot(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> Self {
        let Some((object, status)) = snapshot.workload().zip(snapshot.status()) else {
            return Self::default();
        };
        // Who owns the annotation `release` does not matter here.
        let release_key = "";
        let WorkloadFacts { rollout, helm_wrote, uid, .. } =
            WorkloadFacts::from_object(&parse_workload(object), release_key);

        // With `Recreate`, the newest ReplicaSet is the old one until its pods are gone.
        let has_new_pods = rollout.is_observed() && rollout.updated > 0;
        let pod =
            if has_new_pods { TroubledPod::find_all(snapshot).into_iter().next() } else { None };

        let live = LiveWorkload::from_object(object, prefix);
        let followed = followed_containers(snapshot, &live, prefix);
        let reported = status.current.as_ref().and_then(|current| current.image.as_ref());
        let is_status_stale = reported != followed.first().map(|container| &container.image)
            || status.workload.as_ref().is_some_and(|reported| reported.uid != uid);

        let summary = TargetSummary::from_status(Some(status));
        let has_history = snapshot.releases.values().any(|old| last_activation(old).is_some());
        let is_at_rest = has_history && summary.reason != Some(TargetReadyReason::Progressing);
        let gets_no_release = status.active.is_none()
            && summary.progressing.is_none()
            && (is_at_rest || note_message(status, Note::SourceUnread).is_some());

        let pods = newest_pods(snapshot).map(pod_facts);
        Self {
            rollout: Some(rollout),
            pods: pods.filter(|pod| !pod.deleting && !pod.disrupted).collect(),
            judged: snapshot.active_release().and_then(time_of_verdict),
            trouble: pod.map(|pod| pod.line.log_line()),
            changed: helm_wrote.max(template_changed(snapshot, object, &live)),
            is_status_stale,
            gets_no_release,
        }
    }

    /// Whether the operator has not seen the workload's present image yet.
    pub fn is_status_stale(&self) -> bool {
        self.is_status_stale
    }

    /// Whether all pods are of the present template and available, and none has a problem.
    pub fn is_settled(&self) -> bool {
        let has_all_pods = self.rollout.as_ref().is_none_or(RolloutFacts::is_settled);
        (has_all_pods && self.trouble.is_none()) || self.only_lacks_room()
    }

    /// Whether the rollout has finished, and all pods are ready but those that fit on no node.
    fn only_lacks_room(&self) -> bool {
        let Some(rollout) = &self.rollout else { return false };
        // Kubernetes never calls a rollout finished if such a pod was added during it.
        let has_finished = has_finished(rollout) || self.judged > self.changed;
        let mut unready = self.pods.iter().filter(|pod| !pod.ready).peekable();

        has_finished
            && rollout.is_observed()
            && !rollout.is_unfinished()
            && rollout.available > 0
            && unready.peek().is_some()
            && unready.all(|pod| pod.unschedulable.is_some())
    }

    /// Whether the pods have come up `since` a failure. The operator then judges them again.
    fn has_recovered(&self, since: Option<Timestamp>) -> bool {
        let last_ready = self.pods.iter().filter_map(|pod| pod.ready_changed).max();
        self.is_settled() && since.is_some() && last_ready >= since
    }

    /// Judges the version that the workload has. `release` is its Release, if it has one.
    pub fn judge(&self, summary: &TargetSummary, release: Option<&Release>) -> Arrival {
        // If the Release's last run has ended, its verdict is that of an earlier rollout.
        let release = release.filter(|release| open_activation(release).is_some());
        if let Some(release) = release.filter(|release| must_roll_back(release)) {
            let why = describe_failure(release);
            if analysis_failure(release).is_some() {
                return Arrival::Failed(why);
            }
            // Belay rolls its own update back, whatever the pods do afterwards.
            let since = time_of_verdict(release);
            if is_written_by_other(release) && self.has_recovered(since) {
                return Arrival::Pending;
            }
            return self.fail_unless_corrected(why, since);
        }

        let is_being_judged = release.is_some_and(|release| !has_finished_rollout(release));
        if is_being_judged || self.is_status_stale {
            return Arrival::Pending;
        }
        if let Some(why) = self.reported_failure(summary) {
            if self.has_recovered(summary.since) {
                return Arrival::Pending;
            }
            return self.fail_unless_corrected(why, summary.since);
        }

        let has_passed = release.is_some() || summary.is_ready() || self.gets_no_release;
        if has_passed && self.is_settled() { Arrival::Arrived } else { Arrival::Pending }
    }

    /// Whether [`Self::judge`] can still let the version arrive if the operator judges nothing.
    pub fn needs_no_verdict(&self, release: Option<&Release>) -> bool {
        let release = release.filter(|release| open_activation(release).is_some());
        self.is_status_stale || release.map_or(self.gets_no_release, has_finished_rollout)
    }

    /// A failure that is no verdict on the version: its pods have crashed after the bake, or a
    /// rollout that the operator does not judge has passed its deadline.
    fn reported_failure(&self, summary: &TargetSummary) -> Option<String> {
        if summary.reason == Some(TargetReadyReason::Failed) {
            return Some(summary.message.clone());
        }

        let stall = summary.stalled.as_ref()?;
        if stall.reason != Some(StalledReason::Broken) || self.is_settled() {
            return None;
        }
        let cause = self.trouble.as_ref().unwrap_or(&stall.message);
        Some(format!("its rollout makes no progress: {cause}"))
    }

    /// Waits instead, if the workload has been changed `since` the failure and its pods may yet
    /// succeed.
    fn fail_unless_corrected(&self, why: String, since: Option<Timestamp>) -> Arrival {
        let is_older = since.is_some() && since < self.changed;
        let may_succeed =
            self.trouble.is_none() && !self.rollout.as_ref().is_some_and(has_lost_pods);
        if is_older && may_succeed { Arrival::Pending } else { Arrival::Failed(why) }
    }
}

/// When the pod template last changed, as far as that shows. A ReplicaSet that is reused keeps its
/// time, and a field that is removed leaves no trace in `managedFields`.
fn template_changed(
    snapshot: &Snapshot,
    object: &DynamicObject,
    live: &LiveWorkload,
) -> Option<Timestamp> {
    let writers = object.managed_fields().iter().filter(|entry| {
        let fields = entry.fields_v1.as_ref();
        entry.manager.as_ref() != Some(&live.operator_manager)
            && fields.is_some_and(|fields| fields.0.pointer("/f:spec/f:template").is_some())
    });
    let written = writers.filter_map(|entry| Some(entry.time.as_ref()?.0)).max();
    written.max(snapshot.replica_sets.items().first().and_then(|set| created(&set.metadata)))
}

fn time_of_verdict(release: &Release) -> Option<Timestamp> {
    let healthy = condition(release, "Healthy")?;
    if ConditionStatus::of(healthy) == ConditionStatus::Unknown {
        return None;
    }
    Some(healthy.last_transition_time.0)
}

/// Whether Kubernetes has called the last rollout finished. Only a Deployment has this condition.
fn has_finished(rollout: &RolloutFacts) -> bool {
    rollout
        .progressing
        .as_ref()
        .is_none_or(|condition| condition.reason == "NewReplicaSetAvailable")
}

/// Whether the rollout of the present template has finished, and too few of its pods are left.
fn has_lost_pods(rollout: &RolloutFacts) -> bool {
    rollout.progressing.is_some()
        && has_finished(rollout)
        && rollout.is_observed()
        && rollout.updated > 0
        && !rollout.is_unfinished()
        && !rollout.is_settled()
}

/// Why the last run of a Release has failed.
pub fn describe_failure(release: &Release) -> String {
    failure(release).unwrap_or("its pods did not become healthy").to_owned()
}

/// What to say in place of "is healthy", if a group has only CronJobs.
pub const UNTRIED: &str = "is in place, but no pod has tried it as far as Belay knows, because the \
    group has only CronJobs";

/// Whether the target and the other members of its group are known to be CronJobs.
pub fn has_only_cron_jobs(snapshot: &Snapshot) -> bool {
    let members = snapshot.group.as_ref().and_then(|group| group.members.value());
    let is_cron_job =
        |member: &ListedTarget| member.live().is_some_and(|live| !live.has_replicas());
    members.is_some_and(|members| !members.is_empty() && members.iter().all(is_cron_job))
}

/// What to say in place of "is healthy", if the workload has no replicas.
pub fn describe_without_replicas(
    snapshot: &Snapshot,
    prefix: &AnnotationPrefix,
) -> Option<&'static str> {
    if has_only_cron_jobs(snapshot) {
        return Some(UNTRIED);
    }
    let live = snapshot.live(prefix)?;
    if !live.has_replicas() || live.replicas.wanted > 0 {
        return None;
    }

    if snapshot.active_release().is_some_and(is_proven) {
        Some("is in place and has run before, but there are no replicas now")
    } else {
        Some("is in place, but no pod has tried it, because there are no replicas")
    }
}

#[cfg(test)]
mod tests {
    use belay_engine::judge::ProgressingFacts;
    use rstest::rstest;
    use serde_json::{from_value, json};

    use super::*;

    const REPORTED: &str = "2026-01-01T10:00:00Z";
    const BEFORE: &str = "2026-01-01T09:00:00Z";
    const AFTER: &str = "2026-01-01T11:00:00Z";

    /// `state` is the reason of `Ready`, or `Broken` for that stall.
    fn summary(state: &str) -> TargetSummary {
        let condition = |kind: &str, reason: &str| {
            json!({
                "type": kind, "status": "True", "reason": reason, "message": "",
                "lastTransitionTime": REPORTED,
            })
        };
        let conditions = match state {
            "Broken" => vec![condition("Ready", "Stalled"), condition("Stalled", state)],
            _ => vec![condition("Ready", state)],
        };
        TargetSummary::from_status(Some(&from_value(json!({ "conditions": conditions })).unwrap()))
    }

    fn release(verdict: &str) -> Release {
        let healthy = json!({
            "type": "Healthy", "status": "False", "reason": "DeadlineExceeded", "message": "",
            "lastTransitionTime": REPORTED,
        });
        let active = json!({
            "type": "Active", "status": "True", "reason": "WrittenByOther", "message": "",
            "lastTransitionTime": BEFORE,
        });
        let run = json!({ "ordinal": 1, "startTime": BEFORE, "verdict": verdict });
        let release = json!({
            "metadata": {}, "config": { "targetName": "till", "revisions": [] },
            "status": { "activations": [run], "conditions": [active, healthy] },
        });
        from_value(release).unwrap()
    }

    /// One replica is wanted. `pods` counts all of them, the new ones and the available ones.
    fn workload(pods: [i32; 3], reason: &str, changed: &str) -> WorkloadState {
        let [replicas, updated, available] = pods;
        let progressing = ProgressingFacts { reason: reason.to_owned(), last_update: None };
        let rollout = RolloutFacts {
            desired_replicas: 1,
            replicas,
            updated,
            available,
            progressing: Some(progressing),
            ..RolloutFacts::default()
        };
        let changed = changed.parse().ok();
        WorkloadState { rollout: Some(rollout), changed, ..WorkloadState::default() }
    }

    fn rolling(pods: [i32; 3], changed: &str) -> WorkloadState {
        workload(pods, "ReplicaSetUpdated", changed)
    }

    fn finished(available: i32, changed: &str) -> WorkloadState {
        workload([1, 1, available], "NewReplicaSetAvailable", changed)
    }

    fn crashing(changed: &str) -> WorkloadState {
        WorkloadState { trouble: Some(String::new()), ..rolling([2, 1, 1], changed) }
    }

    fn ready_since(time: &str) -> WorkloadState {
        let pod = PodFacts { ready: true, ready_changed: time.parse().ok(), ..PodFacts::default() };
        WorkloadState { pods: vec![pod], ..finished(1, BEFORE) }
    }

    /// Adds a replica for which no node has room, and perhaps one that is only unready.
    fn without_room(mut workload: WorkloadState, has_unready_pod: bool) -> WorkloadState {
        let rollout = workload.rollout.as_mut().unwrap();
        rollout.desired_replicas += 1;
        rollout.replicas += 1;
        rollout.updated += 1;
        workload.pods.push(PodFacts { unschedulable: Some(String::new()), ..PodFacts::default() });
        workload.pods.extend(has_unready_pod.then(PodFacts::default));
        WorkloadState { trouble: Some(String::new()), judged: REPORTED.parse().ok(), ..workload }
    }

    fn unseen() -> WorkloadState {
        WorkloadState { is_status_stale: true, ..finished(1, BEFORE) }
    }

    #[rstest]
    #[case::the_template("kubectl-set", "f:template", Some(AFTER))]
    #[case::the_replicas("kubectl-edit", "f:replicas", None)]
    #[case::belays_own_image("belay-operator", "f:template", None)]
    fn any_other_tool_that_writes_the_template_changes_it(
        #[case] manager: &str,
        #[case] field: &str,
        #[case] expected: Option<&str>,
    ) {
        let entry =
            json!({ "manager": manager, "time": AFTER, "fieldsV1": { "f:spec": { field: {} } } });
        let object = from_value(json!({ "metadata": { "managedFields": [entry] } })).unwrap();
        let live = LiveWorkload::from_object(&object, &AnnotationPrefix::default());

        let changed = template_changed(&Snapshot::default(), &object, &live);
        assert_eq!(changed, expected.map(|time| time.parse().unwrap()));
    }

    #[rstest]
    #[case::settled("Ready", Some("Healthy"), finished(1, BEFORE), Some(true))]
    #[case::only_the_old_pod_serves("Ready", Some("Healthy"), rolling([2, 1, 1], AFTER), None)]
    #[case::between_the_pods_of_recreate("Ready", Some("Healthy"), rolling([0, 0, 0], AFTER), None)]
    #[case::new_values_crash("Failed", Some("Healthy"), crashing(BEFORE), Some(false))]
    #[case::new_values_hang("Broken", Some("Healthy"), rolling([2, 1, 1], BEFORE), Some(false))]
    #[case::values_are_corrected("Broken", Some("Healthy"), rolling([2, 1, 1], AFTER), None)]
    #[case::the_correction_crashes("Broken", Some("Healthy"), crashing(AFTER), Some(false))]
    #[case::the_correction_works("Failed", Some("Healthy"), finished(1, AFTER), None)]
    #[case::helm_has_left_the_pods("Failed", Some("Healthy"), finished(0, AFTER), Some(false))]
    #[case::failed("Broken", Some("Failed"), rolling([2, 1, 1], BEFORE), Some(false))]
    #[case::failed_and_corrected("Broken", Some("Failed"), rolling([2, 1, 1], AFTER), None)]
    #[case::failed_and_recovered("Broken", Some("Failed"), ready_since(AFTER), None)]
    #[case::failed_although_ready("Broken", Some("Failed"), ready_since(BEFORE), Some(false))]
    #[case::no_room_afterwards(
        "Ready",
        Some("Healthy"),
        without_room(finished(1, AFTER), false),
        Some(true)
    )]
    #[case::no_room_since_the_update("Ready", Some("Healthy"), without_room(rolling([1, 1, 1], BEFORE), false), Some(true))]
    #[case::no_room_for_new_values("Ready", Some("Healthy"), without_room(rolling([1, 1, 1], AFTER), false), None)]
    #[case::no_room_for_any(
        "Ready",
        Some("Healthy"),
        without_room(finished(0, BEFORE), false),
        None
    )]
    #[case::no_room_and_unready(
        "Ready",
        Some("Healthy"),
        without_room(finished(1, BEFORE), true),
        None
    )]
    #[case::first_install_hangs("Broken", None, rolling([1, 1, 0], BEFORE), Some(false))]
    #[case::first_install_is_corrected("Broken", None, rolling([2, 1, 0], AFTER), None)]
    #[case::ready_on_the_earlier_image("Ready", None, unseen(), None)]
    #[case::failed_on_the_earlier_image("Failed", None, unseen(), None)]
    fn only_pods_of_the_present_template_count(
        #[case] state: &str,
        #[case] verdict: Option<&str>,
        #[case] workload: WorkloadState,
        #[case] expected: Option<bool>,
    ) {
        let arrival = workload.judge(&summary(state), verdict.map(release).as_ref());

        let has_arrived = (arrival != Arrival::Pending).then_some(arrival == Arrival::Arrived);
        assert_eq!(has_arrived, expected, "{arrival:?}");
    }
}
