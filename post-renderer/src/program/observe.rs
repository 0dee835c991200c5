//! Gets the live objects: from the cluster where Helm applies, or from the file of `--live`.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use belay_connect::error_chain;
use belay_engine::post_render::{Live, Unread, replicas::Replicas};
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::{
    cluster::{self, Cluster, Fetched, Located, ObjectKey, RecordAnswer, Reference},
    locate::{self, Source, Sourced},
    program::{Setting, cli::Fields},
    report::{Fact, Report},
    scan::{self, Container, Object, Target},
};

/// The live objects, and where they are from.
#[derive(Default)]
pub(super) struct Observed {
    /// The namespace for documents that name none.
    pub(super) namespace: String,
    pub(super) release: Option<String>,
    pub(super) connection: Option<(Cluster, Runtime)>,
    objects: BTreeMap<ObjectKey, Fetched>,
    /// All objects of `--live`.
    saved: Vec<Value>,
    record: OnceCell<RecordAnswer>,
    deployed: OnceCell<Option<Vec<Target>>>,
}

impl Observed {
    pub(super) fn namespace_of<'a>(&'a self, target: &'a Target) -> &'a str {
        target.namespace.as_deref().filter(|own| !own.is_empty()).unwrap_or(&self.namespace)
    }

    fn key(&self, target: &Target) -> Option<ObjectKey> {
        let name = target.name.as_deref()?;
        Some(ObjectKey::new(target.kind, self.namespace_of(target), name))
    }

    fn keys(&self, targets: &[&Target]) -> Vec<ObjectKey> {
        let keys: BTreeSet<_> = targets.iter().filter_map(|target| self.key(target)).collect();
        keys.into_iter().collect()
    }

    pub(super) fn reference<'a>(&'a self, object: &'a Object) -> Reference<'a> {
        Reference::of(&object.value, &self.namespace)
    }

    /// `None` for a workload that is not there, or has no replicas.
    pub(super) fn replicas(&self, target: &Target) -> Result<Option<Replicas>, String> {
        match self.key(target).and_then(|key| self.objects.get_key_value(&key)) {
            Some((_, Ok(Some(found)))) => Ok(found.replicas(target.replicas.as_deref())),
            Some((key, Err(error))) => Err(format!("read the replicas of {key}: {error}")),
            Some((_, Ok(None))) | None => Ok(None),
        }
    }

    /// A rendered workload that the cluster does not have.
    pub(super) fn missing_workload(&self) -> Option<&ObjectKey> {
        self.connection.as_ref()?;
        self.objects.iter().find(|(_, fetched)| matches!(fetched, Ok(None))).map(|(key, _)| key)
    }

    /// The release's newest record, read when it is first needed.
    pub(super) fn record(&self, setting: &Setting) -> &RecordAnswer {
        let silent = |why: &str| RecordAnswer::Silent(why.to_owned());
        self.record.get_or_init(|| match (&self.connection, &self.release) {
            (None, _) => silent("--live has no release record"),
            (_, None) => silent("the release is unknown"),
            _ if !setting.environment.records_in_secrets => {
                silent("HELM_DRIVER names a storage whose records belay does not read")
            }
            (Some((cluster, runtime)), Some(release)) => {
                runtime.block_on(cluster.apply_method(&self.namespace, release))
            }
        })
    }

    /// The same workload in the manifest that Helm deployed last, if that is known.
    pub(super) fn deployed(&self, setting: &Setting, target: &Target) -> Option<&Target> {
        let targets = self.deployed.get_or_init(|| {
            let RecordAnswer::Method(_, _, Some(manifest)) = self.record(setting) else {
                return None;
            };
            Some(scan::read(manifest.as_bytes(), "").ok()?.targets)
        });
        targets.iter().flatten().find(|old| self.key(old) == self.key(target))
    }

    /// Reads objects of any kind.
    pub(super) fn objects(&self, wanted: &[Reference<'_>]) -> Vec<Result<Option<Located>, Unread>> {
        if let Some((cluster, runtime)) = &self.connection {
            return runtime.block_on(cluster.objects(wanted));
        }
        let find = |wanted: &Reference<'_>| {
            let found = self.saved.iter().find(|it| Reference::of(it, wanted.namespace) == *wanted);
            Ok(found.map(|value| Located { value: value.clone(), path: None }))
        };
        wanted.iter().map(find).collect()
    }

    /// Lists the objects of an API version, kind and resource.
    pub(super) fn list(
        &self,
        kind: (&str, &str, &str),
        namespace: &str,
    ) -> Result<Vec<Value>, Unread> {
        if let Some((cluster, runtime)) = &self.connection {
            return runtime.block_on(cluster.list(kind, namespace));
        }
        let is_it = |it: &&Value| it["kind"] == kind.1 && it["metadata"]["namespace"] == namespace;
        Ok(self.saved.iter().filter(is_it).cloned().collect())
    }

    pub(super) fn live(&self, target: &Target, container: &Container) -> Live {
        let Some(key) = self.key(target) else { return Live::Unnamed };
        match self.objects.get(&key) {
            Some(Ok(Some(found))) => {
                found.about(container.list, container.name.as_deref().unwrap_or_default())
            }
            Some(Ok(None)) => Live::NotFound,
            Some(Err(error)) => Live::Unknown { why: error.to_string() },
            None => Live::Unknown { why: "it was not asked for".to_owned() },
        }
    }
}

/// Reads the live objects of these workloads.
pub(super) fn observe(
    setting: &Setting,
    targets: &[&Target],
    report: &mut Report,
) -> Result<Observed, String> {
    let told =
        locate::release(setting.cli.place(), &setting.parent).map_err(|error| error.to_string())?;
    let observed = match &setting.cli.live {
        Some(path) => from_file(setting, path, targets, report)?,
        None => from_cluster(setting, targets, report)?,
    };
    let release = release(told, &observed)?;
    report.release = release.as_ref().map(Fact::from);
    Ok(Observed { release: release.map(|told| told.value), ..observed })
}

fn all_name_their_namespace(setting: &Setting, targets: &[&Target]) -> bool {
    !setting.cli.keeps(Fields::All)
        && targets.iter().all(|target| target.namespace.as_ref().is_some_and(|own| !own.is_empty()))
}

fn from_cluster(
    setting: &Setting,
    targets: &[&Target],
    report: &mut Report,
) -> Result<Observed, String> {
    let Setting { cli, environment, parent, reporter } = setting;
    let place = locate::locate(
        cli.place(),
        environment,
        parent,
        all_name_their_namespace(setting, targets),
    )
    .map_err(|error| error_chain(&error))?;
    let expected = cli.expect_server.as_deref().filter(|url| !url.is_empty());
    let destination = cluster::resolve(&place, expected).map_err(|error| error_chain(&error))?;
    report.server = Some(Fact::from(&destination.server));
    report.context = destination.context.as_ref().map(Fact::from);
    report.namespace = Some(Fact::from(&destination.namespace));
    reporter.save_progress(report);
    let observed =
        Observed { namespace: destination.namespace.value.clone(), ..Observed::default() };
    let keys = observed.keys(targets);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("start the runtime: {error}"))?;
    // Retries end before the deadline, so that the error can quote the server.
    let cluster = Cluster::new(&destination, cli.timeout / 5 * 4);
    let cluster = cluster.map_err(|error| error_chain(&error))?;
    let fetched = runtime.block_on(cluster.workloads(&keys, &cli.annotation_prefix));
    Ok(Observed {
        objects: keys.into_iter().zip(fetched).collect(),
        connection: Some((cluster, runtime)),
        ..observed
    })
}

fn from_file(
    setting: &Setting,
    path: &Path,
    targets: &[&Target],
    report: &mut Report,
) -> Result<Observed, String> {
    let (Setting { cli, environment, parent, .. }, file) = (setting, path.display());
    let (mut saved, all) = cluster::read_saved(path, &cli.annotation_prefix)?;
    let is_bare = |object: &Value| object["metadata"]["managedFields"].is_null();
    if cli.keeps(Fields::All) && !all.is_empty() && all.iter().all(is_bare) {
        return Err(format!(
            "read the owners of fields from {file}: it has no managedFields; save it with --show-managed-fields"
        ));
    }
    let told =
        locate::namespace(cli.place(), environment, parent).map_err(|error| error.to_string())?;
    let mut namespaces: BTreeSet<_> = saved.keys().map(|key| key.namespace.clone()).collect();
    if cli.keeps(Fields::All) && namespaces.is_empty() {
        let named = all.iter().filter_map(|object| object["metadata"]["namespace"].as_str());
        namespaces.extend(named.map(str::to_owned));
    }
    let namespace = match (told, &Vec::from_iter(namespaces)[..]) {
        (Some(told), _) => told,
        (None, [only]) => Sourced::new(only.clone(), Source::LiveObjects),
        (None, several @ [_, _, ..]) if !all_name_their_namespace(setting, targets) => {
            return Err(format!(
                "the namespace is unknown: {file} has workloads of {}; add `--namespace NAME` to belay's arguments",
                several.join(" and ")
            ));
        }
        (None, _) => Sourced::new("default".to_owned(), Source::HelmDefault),
    };
    report.namespace = Some(Fact::from(&namespace));
    report.notes.push(format!(
        "the live objects are from {file}; a workload that it lacks counts as not installed"
    ));
    let observed = Observed { namespace: namespace.value, saved: all, ..Observed::default() };
    let objects =
        observed.keys(targets).into_iter().map(|key| (key.clone(), Ok(saved.remove(&key))));
    Ok(Observed { objects: objects.collect(), ..observed })
}

/// The release: told, or the one that all live objects name.
fn release(
    told: Option<Sourced<String>>,
    observed: &Observed,
) -> Result<Option<Sourced<String>>, String> {
    if told.is_some() {
        return Ok(told);
    }
    let found = observed.objects.values().filter_map(|fetched| fetched.as_ref().ok()?.as_ref());
    let mut names: Vec<&str> = found.filter_map(cluster::Found::release_name).collect();
    names.sort_unstable();
    names.dedup();
    match names.as_slice() {
        [] => Ok(None),
        [one] => Ok(Some(Sourced::new((*one).to_owned(), Source::LiveObjects))),
        several => Err(format!(
            "the release is unknown: the live objects belong to {}; add `--release NAME` to \
             belay's arguments",
            several.join(" and ")
        )),
    }
}
