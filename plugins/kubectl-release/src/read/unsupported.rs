//! Finds workloads that have Belay's annotation, but that the operator does not follow.
//!
//! Such a workload is of an unsupported kind, or has the annotation only on its pod template. It
//! gets no ReleaseTarget, so without this search users would see nothing but "not found".

use std::collections::HashMap;

use belay_api::{AnnotationPrefix, ReleaseTarget, annotations::AnnotationKey};
use belay_engine::workload::WorkloadKind;
use belay_render_rules::review::kind_limit;
use futures::future::join_all;
use kube::{
    ResourceExt as _,
    api::{ApiResource, GroupVersionKind, ListParams},
};

use super::{
    Fact, Snapshot,
    api::{kind_of, resource, workload_resource},
};
use crate::{
    Cluster,
    error::{Class, Error},
    facts::setup::{Problem, misplaced, pod_annotations},
};

#[derive(Debug, Clone)]
pub struct Unsupported {
    pub namespace: String,
    pub name: String,
    pub message: String,
    pub fix: String,
}

/// An annotated workload that is not a Deployment.
struct Annotated {
    kind: ApiResource,
    namespace: String,
    name: String,
    /// The ReleaseTarget that the operator keeps for it.
    target: Option<String>,
}

impl Annotated {
    fn unsupported(self, prefix: &AnnotationPrefix) -> Unsupported {
        let Self { kind, namespace, name, .. } = self;
        let key = prefix.key(AnnotationKey::Repo);
        let kind_name = &kind.kind;
        let why = kind_limit(kind_name).unwrap_or_default();

        let fix = if kind_name.parse().is_ok_and(|known| WorkloadKind::FOLLOWABLE.contains(&known))
        {
            format!("add {kind_name} to `kinds`; if it is there, check that the operator runs")
        } else {
            let remove = format!("kubectl annotate {} {name} -n {namespace}", resource(&kind));
            format!("update its image yourself, and run: {remove} {key}-")
        };

        let message = format!("the {kind_name} {name} has {key}, but is not followed: {why}");
        Unsupported { namespace, name, message, fix }
    }
}

impl Cluster {
    /// Searches one namespace or all, optionally by name. Also returns the errors of the kinds that
    /// could not be listed.
    pub async fn unsupported(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> (Vec<Unsupported>, Vec<Error>) {
        let (annotated, errors) = self.annotated(namespace, name, prefix).await;
        let annotated = annotated.into_iter().filter(|workload| workload.target.is_none());
        (annotated.map(|workload| workload.unsupported(prefix)).collect(), errors)
    }

    /// Finds the workloads that have `repo` only on their pod template. `name` may be a workload's
    /// name or a target's, such as `cronjob.report`.
    pub async fn misplaced(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> Vec<Unsupported> {
        let lists = WorkloadKind::FOLLOWABLE.map(async |kind| {
            let without_kind =
                |name: &str| name.trim_start_matches(&format!("{}.", kind.singular())).to_owned();
            let field_selector = name.map(|name| format!("metadata.name={}", without_kind(name)));
            let params = ListParams { field_selector, ..ListParams::default() };
            self.list(&workload_resource(kind), namespace, &params).await.unwrap_or_default()
        });

        let key = prefix.key(AnnotationKey::Repo);
        let mut unsupported = Vec::new();
        for workload in join_all(lists).await.into_iter().flatten() {
            let is_on_template = pod_annotations(&workload)
                .is_some_and(|annotations| annotations.get(&key).is_some());
            if is_on_template
                && !workload.annotations().contains_key(&key)
                && let Some(Problem { message, fixes, .. }) = misplaced(&workload, prefix)
                && let Some(namespace) = workload.namespace()
            {
                let name = workload.name_any();
                unsupported.push(Unsupported { namespace, name, message, fix: fixes.concat() });
            }
        }
        unsupported
    }

    /// Lists the workloads other than Deployments that have the annotation `repo`.
    async fn annotated(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> (Vec<Annotated>, Vec<Error>) {
        let custom = [("argoproj.io", "Rollout"), ("keda.sh", "ScaledJob")].map(|(group, kind)| {
            ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1alpha1", kind))
        });
        let others = WorkloadKind::ALL.into_iter().filter(|kind| *kind != WorkloadKind::Deployment);
        let kinds: Vec<_> = others.map(workload_resource).chain(custom.clone()).collect();

        let field_selector = name.map(|name| format!("metadata.name={name}"));
        let params = ListParams { field_selector, ..ListParams::default() };
        let lists = kinds.iter().map(async |kind| {
            let attempt = format!("list {}", resource(kind));
            let api = self.api(kind, namespace);
            self.within(&attempt, api.list_metadata(&params)).await
        });

        let key = prefix.key(AnnotationKey::Repo);
        let mut annotated = Vec::new();
        let mut errors = Vec::new();
        for (kind, listed) in kinds.iter().zip(join_all(lists).await) {
            match listed {
                Ok(listed) => annotated.extend(
                    listed
                        .items
                        .into_iter()
                        .filter(|workload| workload.annotations().contains_key(&key))
                        .map(|workload| (kind, workload)),
                ),
                // Authorization runs before routing, so a 403 does not show that the CRD is
                // installed.
                Err(error) if error.class == Class::NotFound || custom.contains(kind) => {}
                Err(error) => errors.push(error),
            }
        }
        if annotated.is_empty() {
            return (Vec::new(), errors);
        }

        let all = ListParams::default();
        let targets = match self.list(&kind_of::<ReleaseTarget>(), namespace, &all).await {
            Ok(targets) => targets,
            Err(error) if error.class == Class::NotFound => Vec::new(),
            Err(error) => return (Vec::new(), vec![error]),
        };

        let by_uid: HashMap<_, _> = targets
            .iter()
            .filter_map(|target| Some((target.data["status"]["workload"]["uid"].as_str()?, target)))
            .collect();
        let annotated = annotated.into_iter().map(|(kind, workload)| Annotated {
            kind: kind.clone(),
            namespace: workload.namespace().unwrap_or_default(),
            name: workload.name_any(),
            target: workload.uid().and_then(|uid| Some(by_uid.get(uid.as_str())?.name_any())),
        });
        (annotated.collect(), errors)
    }

    /// Like [`Snapshot::required_target`], but if the name belongs to a workload that Belay does
    /// not follow, the error explains why.
    ///
    /// # Errors
    /// The ReleaseTarget could not be read, or does not exist.
    pub async fn require_target(
        &self,
        snapshot: &Snapshot,
        prefix: Option<&AnnotationPrefix>,
    ) -> Result<(), Error> {
        if matches!(snapshot.target, Fact::Known(None))
            && let Some(error) =
                self.explain_missing_target(snapshot, &snapshot.prefix(prefix)).await
        {
            return Err(error);
        }
        snapshot.required_target().map(drop)
    }

    /// Looks for a workload with the target's name, and says why it has no such ReleaseTarget.
    async fn explain_missing_target(
        &self,
        snapshot: &Snapshot,
        prefix: &AnnotationPrefix,
    ) -> Option<Error> {
        let namespace = &snapshot.namespace;
        // The argument `daemonset/agent` has already been converted to `daemonset.agent`.
        let is_kind = |word| WorkloadKind::ALL.iter().any(|kind| kind.singular() == word);
        let name = match snapshot.name.split_once('.') {
            Some((kind, name)) if is_kind(kind) => name,
            _ => snapshot.name.as_str(),
        };
        let not_found = |message: String| Error::new(Class::NotFound, message).reason("NotFound");

        let (mut annotated, _) = self.annotated(Some(namespace), Some(name), prefix).await;
        if let Some(workload) = annotated.pop() {
            if let Some(target) = &workload.target {
                let kind = &workload.kind.kind;
                let error =
                    not_found(format!("the target of the {kind} {name} is called {target}"));
                return Some(error.hint(format!("kubectl release status {target} -n {namespace}")));
            }
            let Unsupported { message, fix, .. } = workload.unsupported(prefix);
            return Some(not_found(message).hint(fix));
        }

        let not_followed = not_found(format!("Belay does not follow {name}"));
        if let Some(workload) = self.misplaced(Some(namespace), Some(name), prefix).await.pop() {
            return Some(not_followed.cause(workload.message).hint(workload.fix));
        }

        let left_behind = self.left_behind(namespace, prefix).await;
        let workload = left_behind.iter().find(|workload| workload.name == name)?;
        Some(not_followed.cause(workload.to_string()))
    }
}
