//! Gets the live objects: from the cluster where Helm applies, or from the file of `--live`.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use belay_connect::error_chain;
use belay_engine::post_render::Live;
use tokio::runtime::Runtime;

use crate::{
    cluster::{self, Cluster, Fetched, LiveReader, ObjectKey},
    locate::{self, Source, Sourced},
    program::Setting,
    report::{Fact, Report},
    scan::{Container, Target},
};

/// The live objects, and where they are from.
#[derive(Default)]
pub(super) struct Observed {
    /// The namespace for documents that name none.
    pub(super) namespace: String,
    pub(super) release: Option<String>,
    pub(super) connection: Option<(Cluster, Runtime)>,
    objects: BTreeMap<ObjectKey, Fetched>,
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

fn all_name_their_namespace(targets: &[&Target]) -> bool {
    targets.iter().all(|target| target.namespace.as_ref().is_some_and(|own| !own.is_empty()))
}

fn from_cluster(
    setting: &Setting,
    targets: &[&Target],
    report: &mut Report,
) -> Result<Observed, String> {
    let Setting { cli, environment, parent, so_far } = setting;
    let place = locate::locate(cli.place(), environment, parent, all_name_their_namespace(targets))
        .map_err(|error| error_chain(&error))?;
    let expected = cli.expect_server.as_deref().filter(|url| !url.is_empty());
    let destination = cluster::resolve(&place, expected).map_err(|error| error_chain(&error))?;
    report.server = Some(Fact::from(&destination.server));
    report.context = destination.context.as_ref().map(Fact::from);
    report.namespace = Some(Fact::from(&destination.namespace));
    so_far.keep(report);
    let observed =
        Observed { namespace: destination.namespace.value.clone(), ..Observed::default() };
    let keys = observed.keys(targets);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("start the runtime: {error}"))?;
    // Retries end before the deadline, so that the error can quote the server.
    let cluster = Cluster::new(&destination, cli.timeout / 5 * 4);
    let cluster = cluster.map_err(|error| error_chain(&error))?;
    let fetched =
        runtime.block_on(LiveReader::new(&cluster, cli.annotation_prefix.clone()).read(&keys));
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
    let mut saved = cluster::read_saved(path, &cli.annotation_prefix)?;
    let told =
        locate::namespace(cli.place(), environment, parent).map_err(|error| error.to_string())?;
    let namespaces: BTreeSet<_> = saved.keys().map(|key| key.namespace.clone()).collect();
    let namespace = match (told, &Vec::from_iter(namespaces)[..]) {
        (Some(told), _) => told,
        (None, [only]) => Sourced::new(only.clone(), Source::LiveObjects),
        (None, several @ [_, _, ..]) if !all_name_their_namespace(targets) => {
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
    let observed = Observed { namespace: namespace.value, ..Observed::default() };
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
