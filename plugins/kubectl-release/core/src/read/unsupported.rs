//! Finds workloads that have Belay's annotation, but that the operator does not follow.
//!
//! Such a workload is of an unsupported kind, or has the annotation only on its pod template. It
//! gets no ReleaseTarget, so without this search users would see nothing but "not found".

use std::collections::HashMap;

use belay_api::{AnnotationPrefix, ReleaseTarget, annotations::AnnotationKey, shell::ClusterFlags};
use belay_engine::workload::WorkloadKind;
use belay_render_rules::review::describe_kind_limit;
use futures::future::join_all;
use kube::{
    ResourceExt as _,
    api::{ApiResource, GroupVersionKind, ListParams},
};

use super::api::{api_resource, resource_name, selecting, workload_resource};
use crate::{
    Cluster,
    error::{Error, ErrorClass},
    facts::{
        live::pod_metadata,
        setup::misplaced_annotations,
        snapshot::{Fact, Snapshot},
    },
};

/// A workload that is not followed although it has the annotation `repo`.
#[derive(Debug, Clone)]
pub struct UnfollowedWorkload {
    pub namespace: String,
    pub name: String,
    pub message: String,
    pub fix: String,
}

/// An annotated workload that is not a Deployment.
struct AnnotatedWorkload {
    kind: ApiResource,
    namespace: String,
    name: String,
    uid: Option<String>,
    /// The name of its ReleaseTarget, or `None` if the operator does not follow it.
    target: Option<String>,
}

/// The result of a search through several kinds of workload.
pub struct WorkloadSearch<Found> {
    pub workloads: Vec<Found>,
    /// One error for each kind that could not be listed.
    pub errors: Vec<Error>,
}

impl AnnotatedWorkload {
    fn into_unfollowed(
        self,
        prefix: &AnnotationPrefix,
        flags: &ClusterFlags,
    ) -> UnfollowedWorkload {
        let Self { kind, namespace, name, .. } = self;
        let key = prefix.key(AnnotationKey::Repo);
        let kind_name = &kind.kind;
        let why = describe_kind_limit(kind_name).unwrap_or_default();

        // Belay supports some kinds only if the chart's value `kinds` lists them.
        let is_followable =
            kind_name.parse().is_ok_and(|known| WorkloadKind::FOLLOWABLE.contains(&known));
        let fix = if is_followable {
            format!("add {kind_name} to `kinds`; if it is there, check that the operator runs")
        } else {
            let remove = format!("annotate {} {name} -n {namespace} {key}-", resource_name(&kind));
            format!("update its image yourself, and run: {}", flags.kubectl(remove))
        };

        let message = format!("the {kind_name} {name} has {key}, but is not followed: {why}");
        UnfollowedWorkload { namespace, name, message, fix }
    }
}

impl Cluster {
    /// Finds the annotated workloads of a kind that the operator does not follow, in one namespace
    /// or in all.
    pub async fn find_unsupported(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> WorkloadSearch<UnfollowedWorkload> {
        let WorkloadSearch { workloads, errors } =
            self.list_annotated(namespace, name, prefix).await;
        let unfollowed = workloads.into_iter().filter(|workload| workload.target.is_none());
        let workloads =
            unfollowed.map(|workload| workload.into_unfollowed(prefix, &self.flags)).collect();
        WorkloadSearch { workloads, errors }
    }

    /// Finds the workloads that have `repo` only on their pod template. `name` may be a workload's
    /// name or a target's, such as `cronjob.report`.
    pub async fn find_misplaced(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> Vec<UnfollowedWorkload> {
        let lists = WorkloadKind::FOLLOWABLE.map(async |kind| {
            let kind_prefix = format!("{}.", kind.singular());
            let name = name.map(|name| name.trim_start_matches(&kind_prefix));
            let params = selecting(None, name);
            self.list(&workload_resource(kind), namespace, &params).await.unwrap_or_default()
        });

        let key = prefix.key(AnnotationKey::Repo);
        let mut unfollowed = Vec::new();
        for workload in join_all(lists).await.into_iter().flatten() {
            let is_on_template = pod_metadata(&workload)
                .is_some_and(|metadata| metadata["annotations"].get(&key).is_some());
            if is_on_template
                && !workload.annotations().contains_key(&key)
                && let Some(problem) = misplaced_annotations(&workload, prefix)
                && let Some(namespace) = workload.namespace()
            {
                let name = workload.name_any();
                unfollowed.push(UnfollowedWorkload {
                    namespace,
                    name,
                    fix: problem.fix(&self.flags).unwrap_or_default(),
                    message: problem.message,
                });
            }
        }
        unfollowed
    }

    /// Lists the workloads other than Deployments that have the annotation `repo`, each with the
    /// name of its ReleaseTarget.
    async fn list_annotated(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> WorkloadSearch<AnnotatedWorkload> {
        let mut search = self.list_annotated_without_targets(namespace, name, prefix).await;
        if search.workloads.is_empty() {
            return search;
        }

        let target_names = match self.target_names_by_workload_uid(namespace).await {
            Ok(target_names) => target_names,
            // Without the ReleaseTargets, a followed workload would be reported as unfollowed.
            Err(error) => return WorkloadSearch { workloads: Vec::new(), errors: vec![error] },
        };

        for workload in &mut search.workloads {
            workload.target = workload.uid.as_ref().and_then(|uid| target_names.get(uid)).cloned();
        }
        search
    }

    /// Like `list_annotated`, but leaves the `target` of each workload unset.
    async fn list_annotated_without_targets(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> WorkloadSearch<AnnotatedWorkload> {
        // Belay cannot follow these kinds, but they have pod templates, so users may annotate them.
        let custom_kinds =
            [("argoproj.io", "Rollout"), ("keda.sh", "ScaledJob")].map(|(group, kind)| {
                ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1alpha1", kind))
            });
        let others = WorkloadKind::ALL.into_iter().filter(|kind| *kind != WorkloadKind::Deployment);
        let kinds: Vec<_> = others.map(workload_resource).chain(custom_kinds.clone()).collect();

        let params = selecting(None, name);
        let lists = kinds.iter().map(async |kind| {
            let attempt = format!("list {}", resource_name(kind));
            let api = self.api(kind, namespace);
            self.request(&attempt, api.list_metadata(&params)).await
        });

        let key = prefix.key(AnnotationKey::Repo);
        let mut workloads = Vec::new();
        let mut errors = Vec::new();
        for (kind, listed) in kinds.iter().zip(join_all(lists).await) {
            match listed {
                Ok(listed) => {
                    let annotated =
                        listed.into_iter().filter(|object| object.annotations().contains_key(&key));
                    workloads.extend(annotated.map(|object| AnnotatedWorkload {
                        kind: kind.clone(),
                        namespace: object.namespace().unwrap_or_default(),
                        name: object.name_any(),
                        uid: object.uid(),
                        target: None,
                    }));
                }
                // Most clusters lack the custom kinds, so their errors are not reported. Even a 403
                // does not show that the CRD is installed, because authorization runs first.
                Err(error)
                    if error.class == ErrorClass::NotFound || custom_kinds.contains(kind) => {}
                Err(error) => errors.push(error),
            }
        }
        WorkloadSearch { workloads, errors }
    }

    /// Returns the names of the ReleaseTargets. There are none if their CRD is not installed.
    async fn target_names_by_workload_uid(
        &self,
        namespace: Option<&str>,
    ) -> Result<HashMap<String, String>, Error> {
        let unfiltered = ListParams::default();
        let listed = self.list(&api_resource::<ReleaseTarget>(), namespace, &unfiltered).await;
        let targets = match listed {
            Ok(targets) => targets,
            Err(error) if error.class == ErrorClass::NotFound => Vec::new(),
            Err(error) => return Err(error),
        };

        let mut names = HashMap::new();
        for target in &targets {
            if let Some(uid) = target.data["status"]["workload"]["uid"].as_str() {
                names.insert(uid.to_owned(), target.name_any());
            }
        }
        Ok(names)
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
        if !matches!(snapshot.target, Fact::Known(None)) {
            return snapshot.required_target().map(drop);
        }

        let prefix = snapshot.prefix(prefix);
        let explained = self.explain_missing_target(snapshot, &prefix).await;
        Err(explained.unwrap_or_else(|| snapshot.missing_target_error(&prefix)))
    }

    /// Looks for a workload with the target's name, and says why it has no such ReleaseTarget.
    async fn explain_missing_target(
        &self,
        snapshot: &Snapshot,
        prefix: &AnnotationPrefix,
    ) -> Option<Error> {
        let namespace = &snapshot.namespace;
        let name = without_kind(&snapshot.name);

        let mut annotated =
            self.list_annotated(Some(namespace), Some(name), prefix).await.workloads;
        if let Some(workload) = annotated.pop() {
            if let Some(target) = &workload.target {
                let kind = &workload.kind.kind;
                let message = format!("the target of the {kind} {name} is called {target}");
                let hint = self.flags.kubectl(format!("release status {target} -n {namespace}"));
                return Some(Error::missing_object(message).with_hint(hint));
            }
            let UnfollowedWorkload { message, fix, .. } =
                workload.into_unfollowed(prefix, &self.flags);
            return Some(Error::missing_object(message).with_hint(fix));
        }

        let not_followed = Error::missing_object(format!("Belay does not follow {name}"));
        if let Some(workload) = self.find_misplaced(Some(namespace), Some(name), prefix).await.pop()
        {
            return Some(not_followed.with_cause(workload.message).with_hint(workload.fix));
        }

        // The name may also be that of a workload that once ran a target's image, and now runs
        // another version.
        let left_behind = self.find_left_behind(namespace, Some(name), prefix).await;
        let workload = left_behind.iter().find(|workload| workload.name == name)?;
        Some(not_followed.with_cause(workload.to_string()))
    }
}

/// Returns the workload's name in a target's name. An argument such as `daemonset/agent` has
/// already been converted to `daemonset.agent`.
fn without_kind(target: &str) -> &str {
    let Some((prefix, name)) = target.split_once('.') else { return target };
    let is_kind = WorkloadKind::ALL.iter().any(|kind| kind.singular() == prefix);
    if is_kind { name } else { target }
}
