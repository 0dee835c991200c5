//! Finds workloads that have Belay's annotation but that the operator cannot follow: they are of another
//! kind, or have it in the wrong place.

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
        let (key, word) = (prefix.key(AnnotationKey::Repo), &kind.kind);
        let why = kind_limit(word).unwrap_or_default();
        let fix = if word.parse().is_ok_and(|known| WorkloadKind::FOLLOWABLE.contains(&known)) {
            format!("add {word} to `kinds`; if it is there, check that the operator runs")
        } else {
            let remove = format!("kubectl annotate {} {name} -n {namespace}", resource(&kind));
            format!("update its image yourself, and run: {remove} {key}-")
        };
        let message = format!("the {word} {name} has {key}, but is not followed: {why}");
        Unsupported { namespace, name, message, fix }
    }
}

impl Cluster {
    /// Searches one namespace or all, optionally by name. Also returns why some kinds are unknown.
    pub async fn unsupported(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> (Vec<Unsupported>, Vec<Error>) {
        let (found, errors) = self.annotated(namespace, name, prefix).await;
        let found = found.into_iter().filter(|one| one.target.is_none());
        (found.map(|one| one.unsupported(prefix)).collect(), errors)
    }

    /// Finds the workloads that have `repo` only on their pod template. `name` may be that of their target.
    pub async fn misplaced(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> Vec<Unsupported> {
        let lists = WorkloadKind::FOLLOWABLE.map(async |kind| {
            let own =
                |name: &str| name.trim_start_matches(&format!("{}.", kind.singular())).to_owned();
            let field_selector = name.map(|name| format!("metadata.name={}", own(name)));
            let params = ListParams { field_selector, ..ListParams::default() };
            self.list(&workload_resource(kind), namespace, &params).await.unwrap_or_default()
        });
        let key = prefix.key(AnnotationKey::Repo);
        let all = join_all(lists).await.into_iter().flatten();
        let found = all.filter(|one| !one.annotations().contains_key(&key)).filter_map(|one| {
            pod_annotations(&one)?.get(&key)?;
            let Problem { message, fixes, .. } = misplaced(&one, prefix)?;
            Some(Unsupported {
                namespace: one.namespace()?,
                name: one.name_any(),
                message,
                fix: fixes.concat(),
            })
        });
        found.collect()
    }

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
            let (attempt, api) = (format!("list {}", resource(kind)), self.api(kind, namespace));
            self.within(&attempt, api.list_metadata(&params)).await
        });
        let key = prefix.key(AnnotationKey::Repo);
        let (mut found, mut errors) = (Vec::new(), Vec::new());
        for (kind, listed) in kinds.iter().zip(join_all(lists).await) {
            match listed {
                Ok(listed) => found.extend(
                    listed
                        .items
                        .into_iter()
                        .filter(|one| one.annotations().contains_key(&key))
                        .map(|one| (kind, one)),
                ),
                // Authorization runs before routing, so a 403 does not show that the CRD is
                // installed.
                Err(error) if error.class == Class::NotFound || custom.contains(kind) => {}
                Err(error) => errors.push(error),
            }
        }
        if found.is_empty() {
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
            .filter_map(|one| Some((one.data["status"]["workload"]["uid"].as_str()?, one)))
            .collect();
        let found = found.into_iter().map(|(kind, one)| Annotated {
            kind: kind.clone(),
            namespace: one.namespace().unwrap_or_default(),
            name: one.name_any(),
            target: one.uid().and_then(|uid| Some(by_uid.get(uid.as_str())?.name_any())),
        });
        (found.collect(), errors)
    }

    /// Like [`Snapshot::required_target`], but explains a name that belongs to a workload of another kind.
    ///
    /// # Errors
    /// The ReleaseTarget could not be read, or does not exist.
    pub async fn require_target(
        &self,
        snapshot: &Snapshot,
        prefix: Option<&AnnotationPrefix>,
    ) -> Result<(), Error> {
        if matches!(snapshot.target, Fact::Known(None)) {
            let (namespace, name) = (&snapshot.namespace, &snapshot.name);
            let prefix = snapshot.prefix(prefix);
            // `daemonset/agent` has become the target's name `daemonset.agent`.
            let is_kind = |word| WorkloadKind::ALL.iter().any(|kind| kind.singular() == word);
            let name = match name.split_once('.') {
                Some((kind, rest)) if is_kind(kind) => rest,
                _ => name.as_str(),
            };
            if let Some(one) = self.annotated(Some(namespace), Some(name), &prefix).await.0.pop() {
                let (message, hint) = if let Some(target) = &one.target {
                    let message =
                        format!("the target of the {} {name} is called {target}", one.kind.kind);
                    (message, format!("kubectl release status {target} -n {namespace}"))
                } else {
                    let Unsupported { message, fix, .. } = one.unsupported(&prefix);
                    (message, fix)
                };
                return Err(Error::new(Class::NotFound, message).reason("NotFound").hint(hint));
            }
            if let Some(one) = self.misplaced(Some(namespace), Some(name), &prefix).await.pop() {
                let error = Error::new(Class::NotFound, format!("Belay does not follow {name}"));
                return Err(error.reason("NotFound").cause(one.message).hint(one.fix));
            }
            let mut behind = self.left_behind(namespace, &prefix).await.into_iter();
            if let Some(one) = behind.find(|one| one.name == name) {
                let message = format!("Belay does not follow {name}");
                return Err(Error::new(Class::NotFound, message)
                    .reason("NotFound")
                    .cause(one.to_string()));
            }
        }
        snapshot.required_target().map(drop)
    }
}
