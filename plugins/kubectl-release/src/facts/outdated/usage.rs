//! The images that a workload uses, and whether Belay can update them.

use std::{collections::BTreeSet, fmt};

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::{
    annotations::{ContainerName, Source, is_gitops},
    workload::WorkloadKind,
};
use kube::{ResourceExt as _, api::DynamicObject, core::Selector};

use super::Question;
use crate::{
    facts::live::{LiveContainer, LiveWorkload, pod_metadata},
    read::collect::selector_of,
};

/// One image of one workload.
#[derive(Debug)]
pub struct ImageUse {
    pub kind: WorkloadKind,
    pub namespace: String,
    pub name: String,
    /// The first of the containers that have the image.
    pub container: ContainerName,
    pub image: String,
    /// It is absent if `image` is not a valid reference.
    pub question: Option<Question>,
    pub support: Support,
    pub identity: PullIdentity,
    pub pod_selector: Option<Selector>,
    /// The digests that its pods report, or why they are unknown. They are read only if needed.
    pub pod_digests: Result<BTreeSet<String>, String>,
}

/// What says which pull secrets a pod gets.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PullIdentity {
    pub namespace: String,
    pub pull_secrets: Vec<String>,
    pub service_account: String,
}

/// What Belay does with an image, or could do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Support {
    Possible,
    Observed,
    Followed,
    /// Holds the kind that Belay does not update, or the controller that would undo an update.
    Impossible(String),
}

impl ImageUse {
    /// Lists each image of a workload once. Its main container comes first, and init containers
    /// last.
    pub fn find_all(object: &DynamicObject, prefix: &AnnotationPrefix) -> Vec<Self> {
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
            let support = Support::find(object, &workload, container, prefix);
            let rules = if support.is_set_up() { tag_rules(&workload, prefix) } else { Vec::new() };
            uses.push(Self {
                kind,
                namespace: identity.namespace.clone(),
                name: workload.name.clone(),
                container: container.name.clone(),
                image: container.image.clone(),
                question: container
                    .image
                    .parse()
                    .ok()
                    .map(|image| Question::new(image, &rules, prefix)),
                support,
                identity: identity.clone(),
                pod_selector: selector_of(object).ok(),
                pod_digests: Ok(BTreeSet::new()),
            });
        }
        uses
    }

    /// Such as `deployment/web`.
    pub fn workload(&self) -> String {
        format!("{}/{}", self.kind.singular(), self.name)
    }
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
    pub fn secret_names(holder: &serde_json::Value) -> Vec<String> {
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
        if !WorkloadKind::FOLLOWABLE.contains(&workload.workload_kind()) {
            return Self::Impossible(workload.kind.clone());
        }
        if let Some(manager) = container.managers().into_iter().find(|manager| is_gitops(manager)) {
            let tool = if manager.starts_with("argocd") { "Argo CD" } else { "Flux" };
            return Self::Impossible(tool.to_owned());
        }

        let is_followed = workload.source(prefix).is_some()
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
            Some(owner) => Self::Impossible(format!("owned by {}", owner.kind)),
            None => Self::Possible,
        }
    }

    pub fn is_set_up(&self) -> bool {
        matches!(self, Self::Observed | Self::Followed)
    }
}

impl fmt::Display for Support {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Possible => f.write_str("can follow"),
            Self::Observed => f.write_str("observes"),
            Self::Followed => f.write_str("follows"),
            Self::Impossible(why) => write!(f, "cannot update ({why})"),
        }
    }
}
