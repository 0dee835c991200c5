//! The fixture of the rule tests: one target and its surroundings.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use belay_api::{
    AnnotationPrefix, Duration, NamedValue as _, Release, Rollback, Signature, TargetName,
    annotations::AnnotationKey,
    names::release_name,
    reasons::ActiveReason,
    release::{
        Activation, ContainerImage, PreviousRelease, ReleaseConfig, ReleaseFields, ReleaseRef,
        ReleaseStatus, Revision, Verdict,
    },
    rollback::{DEFAULT_TIMEOUT, Driver, Initiator, InitiatorType, RollbackSpec, ToReleaseRef},
    target::TargetStatus,
};
use belay_engine::{
    Timestamp,
    annotations::LiveContainer,
    judge::{ProgressingFacts, RolloutFacts},
    observed::{
        Automation, ContainerState, Fact, FailingWrites, FieldOwner, ImageAnswer, Limitations,
        Neighbours, Observed, SourceAnswer, WorkloadFacts,
    },
    selection::{ListedVersion, Versions},
    settings::{Settings, Timings},
    workload::AppliedContainers,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};

use crate::{automation::Outside, keda::Keda, migration::Jobs};

pub(crate) const REPOSITORY: &str = "ghcr.io/acme/web";
pub(crate) const US: &str = "belay-operator";
pub(crate) const HOUR: i64 = 3_600;
pub(crate) const DAY: i64 = 24 * HOUR;
pub(crate) const START: i64 = 1_800_000_000;

pub(crate) fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// The image of a version in the target's repository.
pub(crate) fn image(version: &str) -> String {
    format!("{REPOSITORY}:{version}")
}

pub(crate) fn digest(letter: char) -> String {
    format!("sha256:{}", letter.to_string().repeat(64))
}

/// The name of the Release of a release tag.
pub(crate) fn name_of(tag: &str) -> String {
    let target: TargetName = "web".parse().unwrap();
    release_name(&target, &Signature::of("web", [("application", tag)]))
}

pub(crate) fn held_by(manager: &str, applies: bool, time: i64) -> FieldOwner {
    FieldOwner { manager: manager.to_owned(), applies, time: Some(at(time)) }
}

/// How the rollout goes after an apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The rollout completes immediately.
    Succeeds,
    /// A new pod starts and never becomes ready.
    Hangs,
}

/// One target, its surroundings, and a stateless operator.
pub(crate) struct Case {
    pub(crate) settings: Settings,
    pub(crate) observed: Observed,
    pub(crate) now: i64,
    pub(crate) fate: Fate,
    /// The registry's response for each image.
    pub(crate) registry: BTreeMap<String, ImageAnswer>,
    /// Errors to return for applies, before any other check.
    pub(crate) refusals: Vec<belay_engine::observed::RefusalCause>,
    /// The operator's memory of refused applies.
    pub(crate) failing_writes: FailingWrites,
    /// The images that admission denies.
    pub(crate) unsigned: BTreeSet<String>,
    /// The image that a mutating webhook puts into every write.
    pub(crate) forced_image: Option<String>,
    /// A counter that gives objects their uids and resource versions.
    pub(crate) version: u64,
    /// The reasons of all emitted events.
    pub(crate) event_reasons: BTreeSet<String>,
    pub(crate) keda: Keda,
    pub(crate) outside: Outside,
    pub(crate) jobs: Jobs,
}

impl Case {
    /// Builds a target with two replicas of 1.0.0, which Belay applied a day ago and which has been
    /// healthy since. GitHub has nothing newer.
    pub(crate) fn new() -> Self {
        let mut case = Self::bare("1.0.0");
        case.has_run("v1.0.0", -DAY, None, Some(Verdict::Healthy));
        case.run("v1.0.0", -DAY);
        case.reconcile_until_idle();
        case
    }

    /// 1.1.0 has run for `seconds`, and has been healthy for `healthy` of them. Before that, 1.0.0
    /// was healthy.
    pub(crate) fn moved(seconds: i64, healthy: Option<i64>) -> Self {
        let mut case = Self::bare("1.1.0");
        case.has_run("v1.0.0", -9 * DAY, Some(-seconds), Some(Verdict::Healthy));
        case.has_run("v1.1.0", -seconds, None, healthy.map(|_| Verdict::Healthy));
        case.mark_healthy("v1.1.0", healthy);
        case.run("v1.1.0", -seconds);
        case.publish("v1.1.0");

        if healthy.is_none() {
            case.hang();
        }
        case.reconcile_until_idle();
        case
    }

    /// Builds a workload that runs `version` and that Belay has never seen.
    pub(crate) fn bare(version: &str) -> Self {
        let now = START;
        let annotations = BTreeMap::from([("belay.dev/repo".to_owned(), "acme/web".to_owned())]);
        let workload = WorkloadFacts {
            api_version: "apps/v1".to_owned(),
            kind: "Deployment".to_owned(),
            name: "web".to_owned(),
            helm_wrote: None,
            template_hash: None,
            has_held_in_file: false,
            uid: "uid-web".to_owned(),
            resource_version: "1".to_owned(),
            created: at(now - 30 * DAY),
            deleting: false,
            annotations,
            lacks_copied_settings: false,
            annotation_owners: Vec::new(),
            followed_owners: Vec::new(),
            pod_only_settings: BTreeMap::new(),
            revision: None,
            undo: None,
            selector_to_share: None,
            applied: AppliedContainers::default(),
            containers: vec![ContainerState {
                live: LiveContainer { name: "app".parse().unwrap(), image: image(version) },
                owners: vec![held_by("helm", false, now - 30 * DAY)],
            }],
            rollout: RolloutFacts {
                generation: 1,
                observed_generation: 1,
                desired_replicas: 2,
                replicas: 2,
                updated: 2,
                available: 2,
                progress_deadline: Some(600),
                progressing: Some(ProgressingFacts {
                    reason: "NewReplicaSetAvailable".to_owned(),
                    last_update: Some(at(now - 30 * DAY)),
                }),
                ..RolloutFacts::default()
            },
        };

        let releases = Versions::default();
        let source = SourceAnswer::Found {
            repository_id: Some(7),
            releases,
            is_anonymous: false,
            is_quota_low: false,
        };
        let read = at(now);
        let observed = Observed {
            namespace: "shop".to_owned(),
            workload: Fact::known(Some(workload), read),
            target: Fact::known(None, read),
            releases: Fact::known(Vec::new(), read),
            rollbacks: Fact::known(Vec::new(), read),
            source: Fact::known(source, read),
            source_read: None,
            images: BTreeMap::new(),
            pods: Fact::known(Vec::new(), read),
            neighbours: Fact::known(Neighbours::default(), read),
            refused_apply: None,
            pause_refused: None,
            digest_checks: BTreeMap::new(),
            scaler: None,
            claims: Vec::new(),
            limitations: Limitations::default(),
            automation: Automation::default(),
        };

        let mut case = Self {
            settings: Settings {
                timings: Timings { image_recheck_interval: None, ..Timings::default() },
                ..Settings::default()
            },
            observed,
            now,
            fate: Fate::Succeeds,
            registry: BTreeMap::new(),
            refusals: Vec::new(),
            failing_writes: FailingWrites::default(),
            unsigned: BTreeSet::new(),
            forced_image: None,
            version: 1,
            event_reasons: BTreeSet::new(),
            keda: Keda::default(),
            outside: Outside::default(),
            jobs: Jobs::default(),
        };
        case.publish("v1.0.0");
        case
    }

    pub(crate) fn wait(&mut self, seconds: i64) {
        self.now += seconds;
    }

    // --- Current state.

    pub(crate) fn workload(&mut self) -> &mut WorkloadFacts {
        let Fact::Known { value: Some(workload), .. } = &mut self.observed.workload else {
            panic!("the workload is not known")
        };
        workload
    }

    pub(crate) fn neighbours(&mut self) -> &mut Neighbours {
        let Fact::Known { value, .. } = &mut self.observed.neighbours else { panic!() };
        value
    }

    pub(crate) fn limit_releases(&mut self, limit: &str) {
        self.neighbours().release_limit =
            belay_engine::observed::ReleaseLimit::Set(limit.to_owned());
    }

    pub(crate) fn releases(&mut self) -> &mut Vec<Arc<Release>> {
        let Fact::Known { value, .. } = &mut self.observed.releases else { panic!() };
        value
    }

    pub(crate) fn rollbacks(&mut self) -> &mut Vec<Rollback> {
        let Fact::Known { value, .. } = &mut self.observed.rollbacks else { panic!() };
        value
    }

    pub(crate) fn github(&mut self) -> &mut Versions {
        let Fact::Known { value: SourceAnswer::Found { releases, .. }, .. } =
            &mut self.observed.source
        else {
            panic!("GitHub's answer is not known")
        };
        releases
    }

    pub(crate) fn status(&mut self) -> &mut TargetStatus {
        let Fact::Known { value: Some(record), .. } = &mut self.observed.target else {
            panic!("there is no record")
        };
        &mut record.status
    }

    /// Publishes a release and its image.
    pub(crate) fn publish(&mut self, tag: &str) {
        let earlier_releases = i64::try_from(self.github().items.len()).unwrap();
        let published = Some(at(self.now - HOUR + earlier_releases));
        let release = ListedVersion {
            tag: tag.into(),
            draft: false,
            prerelease: false,
            published,
            author: None,
            url: None,
            commit: None,
            pin: None,
        };
        self.github().items.push(release);
        self.github().latest = Some(tag.to_owned());
        self.serve(tag.trim_start_matches('v'), 'a');
    }

    /// Adds a version's image to the registry, with a digest made from `letter`.
    pub(crate) fn serve(&mut self, version: &str, letter: char) {
        let answer = ImageAnswer::Present {
            digest: Some(digest(letter)),
            missing_platforms: Vec::new(),
            built: None,
            details: None,
        };
        self.registry.insert(image(version), answer);
    }

    pub(crate) fn annotate(&mut self, annotation: AnnotationKey, value: &str) {
        let key = AnnotationPrefix::default().key(annotation);
        self.workload().annotations.insert(key, value.to_owned());
        self.changed();
    }

    pub(crate) fn strip(&mut self, annotation: AnnotationKey) {
        let key = AnnotationPrefix::default().key(annotation);
        self.workload().annotations.remove(&key);
        self.changed();
    }

    /// Records a write to the workload. On a real API server, a change of its annotations also
    /// increments its generation.
    pub(crate) fn changed(&mut self) {
        self.version += 1;
        let version = self.version.to_string();
        let workload = self.workload();
        workload.resource_version = version;
        workload.rollout.generation += 1;
        workload.rollout.observed_generation = workload.rollout.generation;
    }

    /// Writes the image, and makes `manager` its sole owner.
    pub(crate) fn write(&mut self, manager: &str, applies: bool, image: &str) {
        let now = self.now;
        let container = &mut self.workload().containers[0];
        image.clone_into(&mut container.live.image);
        container.owners = vec![held_by(manager, applies, now)];
        self.changed();
        self.complete();
    }

    /// A user runs `kubectl rollout undo` to return to a Release.
    pub(crate) fn undo(&mut self, tag: &str) {
        let name = name_of(tag);
        self.write("kubectl", false, &image(tag.trim_start_matches('v')));
        let now = self.now;
        let workload = self.workload();
        workload.annotations.insert("belay.dev/release".to_owned(), name);
        workload.annotation_owners = vec![held_by("kubectl", false, now)];
    }

    /// Adds a second followed container with the same image, also to earlier Releases.
    pub(crate) fn follow_two(&mut self) {
        let workload = self.workload();
        let mut second = workload.containers[0].clone();
        second.live.name = "worker".parse().unwrap();
        workload.containers.push(second);
        self.annotate(AnnotationKey::Container, "app, worker");
        self.reconcile_until_idle();
    }

    /// Finishes the rollout, so that all pods are new and ready.
    pub(crate) fn complete(&mut self) {
        if let Fact::Known { value: pods, .. } = &mut self.observed.pods {
            pods.retain(|pod| pod.ready);
        }
        let now = self.now;
        let rollout = &mut self.workload().rollout;
        let wanted = rollout.desired_replicas;
        rollout.replicas = wanted;
        rollout.updated = wanted;
        rollout.available = wanted;
        rollout.progressing = Some(ProgressingFacts {
            reason: "NewReplicaSetAvailable".to_owned(),
            last_update: Some(at(now)),
        });
    }

    /// Leaves the rollout stuck with a new pod that does not become ready.
    pub(crate) fn hang(&mut self) {
        let now = self.now;
        let rollout = &mut self.workload().rollout;
        rollout.replicas = 3;
        rollout.updated = 1;
        rollout.available = 2;
        rollout.progressing = Some(ProgressingFacts {
            reason: "ReplicaSetUpdated".to_owned(),
            last_update: Some(at(now)),
        });
    }

    // --- History.

    /// Adds a Release that was active from `start` to `end`, in seconds since the test's start
    /// time.
    pub(crate) fn has_run(
        &mut self,
        tag: &str,
        start: i64,
        end: Option<i64>,
        verdict: Option<Verdict>,
    ) {
        let version = tag.trim_start_matches('v');
        let start = at(START + start);
        let end = end.map(|end| at(START + end));
        let activation = |ordinal| Activation {
            ordinal,
            start_time: Time(start),
            end_time: end.map(Time),
            initiator: Some(format!("GitHub {tag}")),
            verdict: verdict.map(Into::into),
            message: None,
            workload: None,
        };

        let name = name_of(tag);
        let existing = self
            .releases()
            .iter_mut()
            .find(|release| release.metadata.name.as_ref() == Some(&name));
        if let Some(existing) = existing {
            let activations = &mut Arc::make_mut(existing).status.as_mut().unwrap().activations;
            let ordinal = activations.last().map_or(1, |last| last.ordinal + 1);
            activations.push(activation(ordinal));
            return;
        }

        let previous = self
            .releases()
            .iter()
            .max_by_key(|release| release.status.as_ref().unwrap().activations[0].start_time.0)
            .map(|release| release.metadata.name.clone().unwrap());

        let condition = |kind: &str, status: &str, reason: &str| Condition {
            type_: kind.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: String::new(),
            last_transition_time: Time(start),
            observed_generation: None,
        };
        let active = if end.is_none() { "True" } else { "False" };
        let reason = if end.is_none() { ActiveReason::Applied } else { ActiveReason::Superseded };
        let config = ReleaseConfig {
            target_name: "web".to_owned(),
            revisions: vec![Revision {
                name: "application".to_owned(),
                id: tag.to_owned(),
                source: Some("acme/web".to_owned()),
                type_: Some("github".to_owned()),
                metadata: None,
            }],
            workload_ref: None,
        };

        let status = ReleaseStatus {
            signature: Some(config.signature().as_str().to_owned()),
            images: vec![ContainerImage {
                container: "app".to_owned(),
                asked: image(version),
                stored: Some(image(version)),
                digest: Some(digest('a')),
            }],
            repository_id: Some(7),
            activations: vec![activation(1)],
            previous_release: previous.map(|name| PreviousRelease {
                release_ref: ReleaseRef { target: "web".to_owned(), name },
                transition_time: Time(start),
            }),
            conditions: vec![condition("Active", active, reason.as_str())],
            ..ReleaseStatus::default()
        };

        self.version += 1;
        let metadata = ObjectMeta {
            name: Some(name),
            uid: Some(format!("uid-{}", self.version)),
            resource_version: Some(self.version.to_string()),
            creation_timestamp: Some(Time(start)),
            ..ObjectMeta::default()
        };
        let release = Release { metadata, spec: ReleaseFields { config }, status: Some(status) };
        self.releases().push(release.into());
        self.serve(version, 'a');
    }

    /// Marks the Release as healthy for `seconds`.
    pub(crate) fn mark_healthy(&mut self, tag: &str, seconds: Option<i64>) {
        let Some(seconds) = seconds else { return };
        let condition = Condition {
            type_: "Healthy".to_owned(),
            status: "True".to_owned(),
            reason: "Baked".to_owned(),
            message: String::new(),
            last_transition_time: Time(at(self.now - seconds)),
            observed_generation: None,
        };

        let conditions = &mut self.release_mut(tag).status.as_mut().unwrap().conditions;
        conditions.retain(|condition| condition.type_ != "Healthy");
        conditions.push(condition);
    }

    /// Makes the workload run a Release that Belay applied at `applied`, in seconds since the
    /// test's start time.
    pub(crate) fn run(&mut self, tag: &str, applied: i64) {
        let time = START + applied;
        let workload = self.workload();
        workload.annotations.insert("belay.dev/release".to_owned(), name_of(tag));
        workload.annotation_owners = vec![held_by(US, true, time)];
        workload.containers[0].live.image = image(tag.trim_start_matches('v'));
        workload.containers[0].owners = vec![held_by(US, true, time)];
    }

    /// Creates a Rollback at the current time. An empty `to` lets the operator choose the Release.
    pub(crate) fn request_rollback(
        &mut self,
        name: &str,
        to: &str,
        initiator: InitiatorType,
    ) -> &mut RollbackSpec {
        self.version += 1;
        let metadata = ObjectMeta {
            name: Some(name.to_owned()),
            uid: Some(format!("uid-{name}")),
            resource_version: Some(self.version.to_string()),
            creation_timestamp: Some(Time(at(self.now))),
            ..ObjectMeta::default()
        };

        let spec = RollbackSpec {
            to_release_ref: ToReleaseRef { target: "web".to_owned(), name: to.to_owned() },
            reason: "because".to_owned(),
            initiated_by: Initiator { principal: "alice".to_owned(), type_: initiator },
            driver: Driver::Native,
            deployment_options: BTreeMap::new(),
            force: false,
            timeout: DEFAULT_TIMEOUT,
        };

        self.rollbacks().push(Rollback { metadata, spec, status: None });
        &mut self.rollbacks().last_mut().unwrap().spec
    }
}

pub(crate) fn seconds(duration: i64) -> Duration {
    Duration::from_secs(u64::try_from(duration).unwrap())
}
