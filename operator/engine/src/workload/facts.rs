//! The observed state of a workload: its annotations, its images and who owns them.
//!
//! Users save these facts for bug reports.

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix, NamedValue as _,
    annotations::{AnnotationKey, Mode},
    names::{IMAGE_FIELD_MANAGER, SELECTOR_FIELD_MANAGER},
};
use belay_ownership::{Entry, FieldPath, Operation, Ownership};
use belay_workload::{
    AppliedContainers, is_setting, loan::Loan, stored::helm_upgrade::last_write_by_helm,
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{RESTARTED_AT, REVISION_ANNOTATION, WorkloadKind, WorkloadObject};
use crate::{
    annotations::{
        AnnotatedWorkload, AnnotationProblem, COPIES_LOST, ContainerName, EnabledFeatures,
        HELM_RELEASE_NAME, LAST_APPLIED, LastApply, LiveContainer, ParsedAnnotations,
        is_interactive_tool, is_kubectl_apply, parse_annotations,
    },
    intent::Precondition,
    judge::RolloutFacts,
    settings::Settings,
};

/// What the plan needs to know about a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkloadFacts {
    /// Such as `apps/v1`.
    pub api_version: String,
    /// Such as `Deployment`.
    pub kind: String,
    pub name: String,
    pub uid: String,
    /// The precondition of a write.
    pub resource_version: String,
    pub created: Timestamp,
    #[serde(default)]
    pub deleting: bool,
    /// All annotations except kubectl's copy of the manifest, which may be large. `piped` is among
    /// them only if it came with the last `kubectl apply`, and has the value that it had there.
    pub annotations: BTreeMap<String, String>,
    /// Whether only its pod template says what to follow. The post-renderer copies the settings
    /// from there to the workload's own annotations, and an upgrade without it removes the copies.
    /// If the annotation `copies` is `lost`, `annotations` includes the pod template's settings.
    #[serde(rename = "lacksCopies", default)]
    pub lacks_copied_settings: bool,
    /// The settings that its pod template has and its own annotations lack, without the prefix.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pod_only_settings: BTreeMap<String, String>,
    /// Its revision, if it is a Deployment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<Revision>,
    /// Whether the manifest of its last `kubectl apply` had the annotation `held`, as an export
    /// does.
    #[serde(rename = "heldInFile", default, skip_serializing_if = "std::ops::Not::not")]
    pub has_held_in_file: bool,
    /// The managers that own its `release` annotation.
    #[serde(rename = "annotationHeldBy", default)]
    pub annotation_owners: Vec<FieldOwner>,
    /// The managers that own its annotation `followed`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub followed_owners: Vec<FieldOwner>,
    /// Its last `kubectl rollout undo`, if `managedFields` show one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<Box<Undo>>,
    /// The containers of its pod template, init containers first.
    pub containers: Vec<ContainerState>,
    /// The containers to which the operator last applied an image.
    #[serde(default)]
    pub applied: AppliedContainers,
    /// Its `spec.selector`, if the operator has yet to share that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector_to_share: Option<Box<serde_json::Value>>,
    /// When Helm last changed any of its fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm_wrote: Option<Timestamp>,
    /// A hash of its pod template, apart from the images.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template_hash: Option<String>,
    /// The state of its rollout. The caller fills in `images_are_stored` and the pods later.
    pub rollout: RolloutFacts,
}

/// The revision of a Deployment, which rises with each change of its pod template.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Revision {
    pub number: i64,
    /// Whether the pod template has the annotation of `kubectl rollout restart`.
    pub is_restarted: bool,
}

impl Revision {
    fn find(object: &WorkloadObject) -> Option<Self> {
        let number =
            object.metadata.annotations.as_ref()?.get(REVISION_ANNOTATION)?.parse().ok()?;
        let of_pods = object.spec.pod_annotations();
        Some(Self {
            number,
            is_restarted: of_pods.is_some_and(|all| all.contains_key(RESTARTED_AT)),
        })
    }
}

/// A container of a pod template.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContainerState {
    #[serde(flatten)]
    pub live: LiveContainer,
    /// The managers that own the image. If it is lent to Helm, they include the operator.
    #[serde(rename = "heldBy")]
    pub owners: Vec<FieldOwner>,
}

/// A manager that owns a field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FieldOwner {
    pub manager: String,
    /// Whether its operation is `Apply` and not `Update`.
    pub applies: bool,
    /// When its `managedFields` entry last changed. The manager set the field no later than this.
    #[serde(default)]
    pub time: Option<Timestamp>,
}

impl From<Entry<'_>> for FieldOwner {
    fn from(entry: Entry<'_>) -> Self {
        Self {
            manager: entry.manager().to_owned(),
            applies: entry.operation() == Operation::Apply,
            time: entry.time(),
        }
    }
}

impl FieldOwner {
    /// Whether it is `kubectl apply --server-side`.
    pub fn is_kubectl_apply(&self) -> bool {
        self.manager == "kubectl" && self.applies
    }

    /// Whether it is `kubectl apply`, with or without `--server-side`.
    pub(crate) fn is_any_kubectl_apply(&self) -> bool {
        is_kubectl_apply(&self.manager, self.applies)
    }
}

/// What `managedFields` show of a Deployment's last `kubectl rollout undo`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undo {
    pub time: Timestamp,
    /// The names of Belay's annotations that an undo has added or changed, and nobody has since.
    #[serde(default)]
    pub written: Vec<String>,
}

impl Undo {
    /// Finds the last undo. `prefix` is the prefix of Belay's annotations, with its slash.
    fn find(object: &WorkloadObject, ownership: &Ownership, prefix: &str) -> Option<Self> {
        // The undo of a StatefulSet changes only its pod template.
        if object.kind != WorkloadKind::Deployment {
            return None;
        }

        let undos = ownership.entries().filter(|entry| {
            entry.operation() == Operation::Update
                && entry.subresource().is_empty()
                && is_interactive_tool(entry.manager())
        });
        let entry = undos.max_by_key(|entry| entry.time())?;

        let keys = object.metadata.annotations.iter().flat_map(BTreeMap::keys);
        let written = keys
            .filter(|key| {
                entry.has(&FieldPath::of_fields(["metadata", "annotations", key.as_str()]))
            })
            .filter_map(|key| key.strip_prefix(prefix));
        Some(Self { time: entry.time()?, written: written.map(str::to_owned).collect() })
    }
}

/// The selector of a Deployment that `kubectl rollout undo` could take back to an earlier revision,
/// and in whose `managedFields` the operator has no entry.
fn selector_to_share(
    object: &WorkloadObject,
    ownership: &Ownership,
    release_path: &FieldPath,
) -> Option<Box<serde_json::Value>> {
    let revision = object.metadata.annotations.as_ref()?.get(REVISION_ANNOTATION)?;
    let can_be_undone = object.kind == WorkloadKind::Deployment && revision != "1";
    // An operator with another name is recognized by the annotation that it applies.
    let has_entry = ownership.entries().any(|entry| {
        [IMAGE_FIELD_MANAGER, SELECTOR_FIELD_MANAGER].contains(&entry.manager())
            || (entry.operation() == Operation::Apply && entry.has(release_path))
    });
    // Without any entry, the API server tracks no owners, so Belay could not see an undo.
    let is_tracked = ownership.entries().next().is_some();
    if !can_be_undone || has_entry || !is_tracked {
        return None;
    }

    serde_json::to_value(object.spec.selector.as_ref()?).ok().map(Box::new)
}

impl WorkloadFacts {
    /// Reads a workload. `release_key` is the whole key of the `release` annotation.
    pub fn from_object(object: &WorkloadObject, release_key: &str) -> Self {
        let metadata = &object.metadata;
        let ownership = Ownership::decode(metadata.managed_fields.as_deref().unwrap_or_default());

        let mut annotations = metadata
            .annotations
            .iter()
            .flatten()
            .filter(|(key, _)| *key != LAST_APPLIED)
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        // The key without its name is the prefix of Belay's annotations, with its slash.
        let prefix = release_key.trim_end_matches(AnnotationKey::Release.as_str());
        let lacks_copied_settings = recover_pod_settings(object, prefix, &mut annotations);

        let stored = metadata.annotations.as_ref();
        let last_apply =
            stored.and_then(|all| LastApply::find(all, &ownership, prefix.trim_end_matches('/')));
        let piped_key = format!("{prefix}{}", AnnotationKey::Piped);
        if annotations.remove(&piped_key).is_some()
            && let Some(piped) = last_apply.as_ref().and_then(LastApply::piped)
        {
            annotations.insert(piped_key, piped.to_owned());
        }
        let has_held_in_file =
            last_apply.is_some_and(|apply| apply.annotation(AnnotationKey::Held).is_some());

        let release_path = FieldPath::of_fields(["metadata", "annotations", release_key]);
        let followed_key = format!("{prefix}{}", AnnotationKey::Followed);
        let followed_path = FieldPath::of_fields(["metadata", "annotations", &followed_key]);

        let live_containers = object.containers();
        let applied = AppliedContainers::from_ownership(
            object.kind,
            &live_containers,
            &ownership,
            release_key,
        );
        let containers = live_containers.into_iter().map(|live| ContainerState {
            owners: image_owners(&ownership, object.kind, &live, release_key),
            live,
        });

        Self {
            api_version: object.kind.api_version().to_owned(),
            kind: object.kind.to_string(),
            name: metadata.name.clone().unwrap_or_default(),
            uid: metadata.uid.clone().unwrap_or_default(),
            resource_version: metadata.resource_version.clone().unwrap_or_default(),
            created: metadata.creation_timestamp.as_ref().map_or(Timestamp::MIN, |time| time.0),
            deleting: metadata.deletion_timestamp.is_some(),
            pod_only_settings: pod_only_settings(object, prefix, &annotations),
            revision: Revision::find(object),
            annotations,
            lacks_copied_settings,
            has_held_in_file,
            annotation_owners: field_owners(&ownership, &release_path),
            followed_owners: field_owners(&ownership, &followed_path),
            undo: Undo::find(object, &ownership, prefix).map(Box::new),
            selector_to_share: selector_to_share(object, &ownership, &release_path),
            applied,
            containers: containers.collect(),
            helm_wrote: last_write_by_helm(&ownership),
            template_hash: object.template_hash.clone(),
            rollout: object.rollout_facts(),
        }
    }

    /// Parses its annotations.
    pub fn parse_annotations(&self, settings: &Settings) -> ParsedAnnotations {
        let mut parsed = self.parse(&self.annotations, settings);
        if self.lacks_copied_settings
            && let ParsedAnnotations::Followed { settings: target, .. } = &mut parsed
        {
            let problem = "only the pod template has it, as after a Helm upgrade without the \
                           post-renderer, so updates have stopped; upgrade again with \
                           --post-renderer belay";
            let key = settings.prefix.key(AnnotationKey::Repo);
            target.gate_problems.push(AnnotationProblem::new(key, None, problem));
        }
        parsed
    }

    /// Parses other settings than its own, whose names lack the prefix, against its pod template.
    pub(crate) fn parse_settings(
        &self,
        values: &BTreeMap<String, String>,
        settings: &Settings,
    ) -> ParsedAnnotations {
        let with_prefix = |(name, value): (&String, &String)| {
            (format!("{}/{name}", settings.prefix), value.clone())
        };
        self.parse(&values.iter().map(with_prefix).collect(), settings)
    }

    fn parse(
        &self,
        annotations: &BTreeMap<String, String>,
        settings: &Settings,
    ) -> ParsedAnnotations {
        let live: Vec<_> = self.containers.iter().map(|container| container.live.clone()).collect();
        let workload = AnnotatedWorkload {
            kind: &self.kind,
            name: &self.name,
            annotations,
            containers: &live,
            applied: &self.applied,
            progress_deadline: self.rollout.progress_deadline,
        };
        let features = EnabledFeatures { image_check_skip: settings.image_check_skip };
        parse_annotations(&settings.prefix, workload, features)
    }

    pub(crate) fn annotation(&self, prefix: &AnnotationPrefix, key: AnnotationKey) -> Option<&str> {
        self.annotations.get(&prefix.key(key)).map(String::as_str)
    }

    /// Whether it belongs to a Helm release.
    pub fn is_from_helm(&self) -> bool {
        self.annotations.contains_key(HELM_RELEASE_NAME)
    }

    pub(crate) fn is_cron_job(&self) -> bool {
        self.kind == WorkloadKind::CronJob.as_str()
    }

    /// Whether it should have pods that Belay can judge.
    pub(crate) fn has_pods(&self) -> bool {
        !self.is_cron_job() && self.rollout.desired_replicas != 0
    }

    /// The precondition of a write that was decided from these facts.
    pub(crate) fn precondition(&self) -> Precondition {
        Precondition { uid: self.uid.clone(), resource_version: self.resource_version.clone() }
    }

    /// The live image of a container.
    pub fn image(&self, name: &ContainerName) -> Option<&str> {
        self.container(name).map(|container| container.live.image.as_str())
    }

    pub fn container(&self, name: &ContainerName) -> Option<&ContainerState> {
        self.containers.iter().find(|container| container.live.name == *name)
    }
}

/// Returns whether only the pod template says what to follow, and does not set the mode `observe`.
/// If the annotation `copies` is `lost`, this also adds the pod template's settings to the
/// workload's `annotations`. `prefix` ends with its slash.
fn recover_pod_settings(
    object: &WorkloadObject,
    prefix: &str,
    annotations: &mut BTreeMap<String, String>,
) -> bool {
    let Some(pod_annotations) = object.spec.pod_annotations() else { return false };
    let full_key = |name: AnnotationKey| format!("{prefix}{name}");
    let repo = full_key(AnnotationKey::Repo);
    // The result `true` would make the plan write the annotation `copies`, and Belay never writes
    // to a workload that it only observes.
    let is_observed = pod_annotations
        .get(&full_key(AnnotationKey::Mode))
        .is_some_and(|mode| mode == Mode::Observe.as_str());
    if annotations.contains_key(&repo) || !pod_annotations.contains_key(&repo) || is_observed {
        return false;
    }

    if annotations.get(&full_key(AnnotationKey::Copies)).is_some_and(|copies| copies == COPIES_LOST)
    {
        for (key, value) in pod_annotations {
            if key.strip_prefix(prefix).is_some_and(is_setting) {
                annotations.entry(key.clone()).or_insert_with(|| value.clone());
            }
        }
    }
    true
}

/// The settings that only the pod template has. `prefix` ends with its slash.
fn pod_only_settings(
    object: &WorkloadObject,
    prefix: &str,
    annotations: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    for (key, value) in object.spec.pod_annotations().into_iter().flatten() {
        if let Some(name) = key.strip_prefix(prefix)
            && name.parse().is_ok_and(AnnotationKey::is_set_on_workloads)
            && !annotations.contains_key(key)
        {
            settings.insert(name.to_owned(), value.clone());
        }
    }
    settings
}

/// An image that is lent to Helm is still the operator's, and counts as shared between the two.
fn image_owners(
    ownership: &Ownership,
    kind: WorkloadKind,
    container: &LiveContainer,
    release_key: &str,
) -> Vec<FieldOwner> {
    let path = kind.image_path(&container.name);
    let mut owners = field_owners(ownership, &path);
    if let Some(loan) = Loan::find(ownership, &path, &container.image)
        && !loan.has_ended(release_key)
    {
        owners.insert(0, loan.lender.into());
    }
    owners
}

fn field_owners(ownership: &Ownership, path: &FieldPath) -> Vec<FieldOwner> {
    ownership.at(path).owners.iter().map(|owner| owner.entry.into()).collect()
}
