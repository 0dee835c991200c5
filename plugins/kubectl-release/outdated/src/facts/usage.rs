//! The images that a workload uses, and whether Belay can update them.

use std::{collections::BTreeSet, fmt};

use belay_api::{
    AnnotationPrefix, TargetName,
    annotations::{AnnotationKey, Checked, Mode},
};
use belay_engine::{
    Timestamp,
    annotations::{ContainerName, DeploymentTools, Source, is_gitops, is_helm},
    image::ImageRef,
    workload::WorkloadKind,
};
use belay_ownership::{BEFORE_FIRST_APPLY, FieldPath, Operation, Ownership};
use belay_plugin_core::facts::{
    helm::chart::ContainerId,
    keel::KeelPolicy,
    live::{LiveContainer, LiveWorkload, pod_metadata},
    setup::applied::is_applied_by_kubectl,
    snapshot::selector_of,
};
use kube::{ResourceExt as _, api::DynamicObject, core::Selector};

use super::{Advice, Question, RepositoryFacts, question::TagStyle};

/// One image of one workload.
#[derive(Debug, Clone)]
pub(crate) struct ImageUse {
    pub kind: WorkloadKind,
    pub namespace: String,
    pub name: String,
    /// The first of the containers that have the image.
    pub container: ContainerName,
    pub image: String,
    /// It is absent if `image` is not a valid reference.
    pub question: Option<Question>,
    pub support: Support,
    pub setup: Setup,
    pub identity: PullIdentity,
    pub pod_selector: Option<Selector>,
    /// The digests that its pods report, or why they are unknown. They are read only if needed.
    pub pod_digests: Result<BTreeSet<String>, String>,
}

/// What the steps with which Belay starts to follow a workload depend on.
#[derive(Debug, Clone)]
pub(crate) struct Setup {
    /// The name that its target has, or will have.
    pub target: String,
    pub helm_release: Option<String>,
    /// Its annotations that are settings of Belay.
    pub settings: Vec<(AnnotationKey, String)>,
    /// The keys of the settings that Helm has written, or that are on the pod template.
    pub in_chart: Vec<AnnotationKey>,
    /// Whether a field manager owns the image from which the operator would not take it.
    pub needs_adoption: bool,
    pub is_applied_by_kubectl: bool,
    /// Whether Belay has ever applied an image to it.
    pub is_updated: bool,
    pub checked: Option<Checked>,
    pub keel_policy: Option<KeelPolicy>,
    /// Whether it is a suspended CronJob.
    pub is_suspended: bool,
    /// Names the containers that Belay leaves alone if it follows this image.
    pub left_alone: Option<String>,
}

/// What says which pull secrets a pod gets.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PullIdentity {
    pub namespace: String,
    pub pull_secrets: Vec<String>,
    pub service_account: String,
}

/// What Belay does with an image, or could do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Support {
    Possible,
    /// The tag is only a commit, so a person or a CI job must name each version.
    Manual,
    /// A CronJob has no pods that could test a release, so a person must choose its group.
    NeedsGroup,
    /// No settings are sure to work for the running tag.
    NeedsOtherTag,
    Observed,
    Followed,
    Impossible(Hindrance),
}

/// Why Belay cannot update a workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Hindrance {
    /// A cloud puts its own image back.
    CloudAddOn,
    /// Belay does not update workloads of this kind.
    Kind(String),
    /// This GitOps tool would undo an update.
    GitOps(&'static str),
    /// The controller of an owner of this kind would undo an update.
    Owner(String),
}

impl ImageUse {
    /// Lists each image of a workload once. Its main container comes first, and init containers
    /// last.
    pub(crate) fn find_all(object: &DynamicObject, prefix: &AnnotationPrefix) -> Vec<Self> {
        let workload = LiveWorkload::from_object(object, prefix);
        let kind = workload.workload_kind();
        let identity = PullIdentity::from_workload(object, kind);
        let default = pod_metadata(object)
            .and_then(|pod| pod["annotations"]["kubectl.kubernetes.io/default-container"].as_str());

        let mut containers: Vec<_> = workload.containers.iter().collect();
        containers.sort_by_key(|container| {
            (container.name.is_init, Some(container.name.name.as_str()) != default)
        });
        let mut seen = BTreeSet::new();
        containers.retain(|container| seen.insert(&container.image));

        let mut uses = Vec::new();
        for container in containers {
            let mut support = Support::find(object, &workload, container, prefix);
            let rules = if support.is_set_up() { tag_rules(&workload, prefix) } else { Vec::new() };
            let image = container.image.parse().ok();
            let question = image.map(|image| Question::new(image, &rules, prefix));
            if support == Support::Possible && is_commit(question.as_ref()) {
                support = Support::Manual;
            }

            uses.push(Self {
                kind,
                namespace: identity.namespace.clone(),
                name: workload.name.clone(),
                container: container.name.clone(),
                image: container.image.clone(),
                question,
                support,
                setup: Setup::find(object, &workload, container, prefix),
                identity: identity.clone(),
                pod_selector: selector_of(object).ok(),
                pod_digests: Ok(BTreeSet::new()),
            });
        }
        uses
    }

    /// Such as `deployment/web`.
    pub(crate) fn workload(&self) -> String {
        format!("{}/{}", self.kind.singular(), self.name)
    }

    pub(crate) fn container_id(&self) -> ContainerId<'_> {
        let Self { kind, name: workload, container, .. } = self;
        let list = container.list_field();
        ContainerId { kind: kind.as_str(), workload, list, name: &container.name }
    }

    pub(crate) fn group(&self) -> Option<&str> {
        self.setup.setting(AnnotationKey::Group)
    }

    pub(crate) fn is_same_workload(&self, other: &Self) -> bool {
        self.kind == other.kind && self.namespace == other.namespace && self.name == other.name
    }

    /// Whether both get the same finding and the same advice.
    pub(crate) fn has_answer_of(&self, other: &Self) -> bool {
        self.question == other.question
            && self.pod_digests == other.pod_digests
            && self.setup.is_manual() == other.setup.is_manual()
    }

    /// Whether both have the same image repository, whatever their tags.
    pub(crate) fn has_repository_of(&self, other: &Self) -> bool {
        let (Some(own), Some(other)) = (&self.question, &other.question) else { return false };
        own.image.repository() == other.image.repository()
    }

    /// Whether both belong to one Helm release, and are in one namespace.
    pub(super) fn is_in_release_with(&self, other: &Self) -> bool {
        self.namespace == other.namespace
            && self.setup.helm_release.is_some()
            && self.setup.helm_release == other.setup.helm_release
    }

    /// Whether both have the same repository and tag, whatever their digests.
    pub(super) fn has_tag_of(&self, other: &Self) -> bool {
        let (Some(own), Some(other)) = (&self.question, &other.question) else { return false };
        own.image.repository() == other.image.repository() && own.image.tag() == other.image.tag()
    }

    /// The settings to start with, whatever the workload has already.
    pub(crate) fn advise(&self, facts: &RepositoryFacts, now: Timestamp) -> Advice {
        match &self.question {
            None => Advice::none("Its image is not a valid reference."),
            Some(question) if self.setup.is_manual() => question.advise_manual_mode(),
            Some(question) => question.advise(facts, now),
        }
    }
}

fn is_commit(question: Option<&Question>) -> bool {
    question.is_some_and(|question| question.kind == TagStyle::Commit)
}

impl Setup {
    fn find(
        object: &DynamicObject,
        workload: &LiveWorkload,
        container: &LiveContainer,
        prefix: &AnnotationPrefix,
    ) -> Self {
        let settings: Vec<_> = AnnotationKey::of_workloads()
            .filter_map(|key| Some((key, workload.annotation(prefix, key)?.to_owned())))
            .collect();
        let in_chart = [AnnotationKey::Repo, AnnotationKey::Mode]
            .into_iter()
            .filter(|key| is_in_chart(object, &prefix.key(*key)));

        let take_over = workload.annotation(prefix, AnnotationKey::TakeOver).unwrap_or_default();
        let take_over: Vec<_> = take_over.split(',').map(|name| name.trim().to_owned()).collect();
        let tools = DeploymentTools { migrate_from: None, take_over: &take_over };
        let needs_adoption = container.owners.iter().any(|owner| {
            let manager = owner.manager();
            ![workload.operator_manager.as_str(), BEFORE_FIRST_APPLY].contains(&manager)
                && !tools.may_take_image_from(manager, owner.operation() == Operation::Apply)
        });

        let mut followed = workload.followed_by_annotations(prefix);
        if workload.source(prefix).is_none() || !followed.contains(&container) {
            let repository =
                |image: &str| Some(image.parse::<ImageRef>().ok()?.repository().clone());
            followed = workload.containers.iter().collect();
            followed.retain(|other| repository(&other.image) == repository(&container.image));
        }

        let default_name = TargetName::default_for(&workload.kind, &workload.name);
        let default_name = default_name.map_or(workload.name.clone(), |name| name.to_string());
        let target = workload.annotation(prefix, AnnotationKey::Target);
        Self {
            target: target.map_or(default_name, str::to_owned),
            helm_release: workload.helm_release().map(str::to_owned),
            settings,
            in_chart: in_chart.collect(),
            needs_adoption,
            is_applied_by_kubectl: is_applied_by_kubectl(object),
            is_updated: workload.annotation(prefix, AnnotationKey::Release).is_some(),
            checked: workload.checked(prefix),
            keel_policy: KeelPolicy::find(object),
            is_suspended: object.data["spec"]["suspend"] == true,
            left_alone: workload.name_containers_beside(&followed),
        }
    }

    pub(crate) fn setting(&self, key: AnnotationKey) -> Option<&str> {
        let (_, value) = self.settings.iter().find(|(present, _)| *present == key)?;
        Some(value.trim())
    }

    pub(crate) fn is_manual(&self) -> bool {
        self.setting(AnnotationKey::Mode) == Some(Mode::MANUAL)
    }
}

fn is_in_chart(object: &DynamicObject, annotation: &str) -> bool {
    if pod_metadata(object).is_some_and(|pod| pod["annotations"].get(annotation).is_some()) {
        return true;
    }
    if !object.annotations().contains_key(annotation) {
        return false;
    }

    let ownership = Ownership::decode(object.managed_fields());
    let field = ownership.at(&FieldPath::of_fields(["metadata", "annotations", annotation]));
    field.owners.iter().any(|owner| is_helm(owner.entry.identity().manager()))
}

/// Whether a cloud installs the workload, and puts its own image back.
fn is_add_on(object: &DynamicObject) -> bool {
    // GKE and AKS use this label, and EKS has a field manager of its own.
    let mode = object.labels().get("addonmanager.kubernetes.io/mode");
    mode.is_some_and(|mode| mode == "Reconcile")
        || object.managed_fields().iter().any(|entry| entry.manager.as_deref() == Some("eks"))
}

/// The settings in which a workload says which of a registry's tags are its versions.
fn tag_rules(workload: &LiveWorkload, prefix: &AnnotationPrefix) -> Vec<(AnnotationKey, String)> {
    if !matches!(workload.source(prefix), Some(Source::Registry(_))) {
        return Vec::new();
    }
    [AnnotationKey::TagPattern, AnnotationKey::TagTemplate, AnnotationKey::Prereleases]
        .into_iter()
        .filter_map(|key| Some((key, workload.annotation(prefix, key)?.to_owned())))
        .collect()
}

impl PullIdentity {
    fn from_workload(object: &DynamicObject, kind: WorkloadKind) -> Self {
        let pod = kind.pod_spec_path().iter().fold(&object.data, |parent, key| &parent[*key]);
        Self {
            namespace: object.namespace().unwrap_or_default(),
            pull_secrets: Self::secret_names(pod),
            service_account: pod["serviceAccountName"].as_str().unwrap_or("default").to_owned(),
        }
    }

    /// The pull secrets that a pod's spec or a ServiceAccount names.
    pub(crate) fn secret_names(holder: &serde_json::Value) -> Vec<String> {
        let references = holder["imagePullSecrets"].as_array().into_iter().flatten();
        let names = references.filter_map(|reference| reference["name"].as_str());
        names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
    }
}

impl Support {
    fn find(
        object: &DynamicObject,
        workload: &LiveWorkload,
        container: &LiveContainer,
        prefix: &AnnotationPrefix,
    ) -> Self {
        if is_add_on(object) {
            return Self::Impossible(Hindrance::CloudAddOn);
        }
        if !WorkloadKind::FOLLOWABLE.contains(&workload.workload_kind()) {
            return Self::Impossible(Hindrance::Kind(workload.kind.clone()));
        }
        if let Some(manager) = container.managers().into_iter().find(|manager| is_gitops(manager)) {
            let tool = if manager.starts_with("argocd") { "Argo CD" } else { "Flux" };
            return Self::Impossible(Hindrance::GitOps(tool));
        }

        let is_lone_cron_job = workload.workload_kind() == WorkloadKind::CronJob
            && workload.annotation(prefix, AnnotationKey::Group).is_none();
        let is_followed = !is_lone_cron_job
            && workload.source(prefix).is_some()
            && workload
                .followed_by_annotations(prefix)
                .iter()
                .any(|followed| followed.image == container.image);
        if is_followed {
            return if workload.is_in_observe_mode(prefix) {
                Self::Observed
            } else {
                Self::Followed
            };
        }

        match object.owner_references().iter().find(|owner| owner.controller == Some(true)) {
            Some(owner) => Self::Impossible(Hindrance::Owner(owner.kind.clone())),
            None if is_lone_cron_job => Self::NeedsGroup,
            None => Self::Possible,
        }
    }

    pub(crate) fn is_set_up(&self) -> bool {
        matches!(self, Self::Observed | Self::Followed)
    }
}

impl fmt::Display for Hindrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CloudAddOn => f.write_str("cloud add-on"),
            Self::Kind(kind) => f.write_str(kind),
            Self::GitOps(tool) => f.write_str(tool),
            Self::Owner(kind) => write!(f, "owned by {kind}"),
        }
    }
}

impl fmt::Display for Support {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Possible => f.write_str("can follow"),
            Self::Manual => f.write_str("needs mode manual"),
            Self::NeedsGroup => f.write_str("needs a group"),
            Self::NeedsOtherTag => f.write_str("needs another tag"),
            Self::Observed => f.write_str("observes"),
            Self::Followed => f.write_str("follows"),
            Self::Impossible(why) => write!(f, "cannot update ({why})"),
        }
    }
}
