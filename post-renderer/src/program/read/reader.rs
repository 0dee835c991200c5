//! Reads live objects from the cluster, or from the `--live` file.

use std::{collections::BTreeSet, path::Path};

use belay_api::shell::quote;
use belay_connect::error_chain;
use belay_render_rules::{FetchError, hooks};
use jiff::Timestamp;
use serde_json::Value;
use tokio::runtime::Runtime;

use super::{Observed, is_always_read};
use crate::{
    cluster::{self, Cluster, Fetched, Found, Located, ObjectKey, Records, Reference},
    locate::{self, Access, Source, Sourced},
    program::{Context, cli::Fields},
    report::{Fact, Report},
    scan::{Manifest, Target, WorkloadKind},
};

/// The end of error messages under `--fields all`.
pub(super) const READS_ALL: &str = "--fields all must read every object of the release";

pub(crate) struct Connection {
    pub(crate) cluster: Cluster,
    pub(crate) runtime: Runtime,
}

/// Where further objects come from.
#[derive(Default)]
pub(crate) struct Reader {
    pub(crate) connection: Option<Connection>,
    /// All objects in the `--live` file.
    saved: Vec<Value>,
}

pub(crate) type ObjectRead = Result<Option<Located>, FetchError>;

impl Reader {
    /// Reads objects of any kind, reusing those already read.
    pub(crate) fn objects(&self, observed: &Observed, wanted: &[Reference<'_>]) -> Vec<ObjectRead> {
        let Some(Connection { cluster, runtime }) = &self.connection else {
            let saved = |wanted: &Reference<'_>| {
                let mut all = self.saved.iter();
                let value = all.find(|saved| Reference::of(saved, wanted.namespace) == *wanted)?;
                Some(Located { value: value.clone(), path: None })
            };
            return wanted.iter().map(saved).map(Ok).collect();
        };

        let known: Vec<_> = wanted.iter().map(|wanted| already_read(observed, *wanted)).collect();
        let unknown = wanted.iter().zip(&known).filter(|(_, known)| known.is_none());
        let unknown: Vec<_> = unknown.map(|(wanted, _)| *wanted).collect();
        let mut read = runtime.block_on(cluster.objects(&unknown)).into_iter();
        known.into_iter().filter_map(|known| known.or_else(|| read.next())).collect()
    }

    /// `kind` holds the API version, the kind and the resource name. A file ignores the selector.
    pub(super) fn list(
        &self,
        kind: (&str, &str, &str),
        namespace: &str,
        field_selector: Option<&str>,
    ) -> Result<Vec<Value>, FetchError> {
        if let Some(Connection { cluster, runtime }) = &self.connection {
            return runtime.block_on(cluster.list(kind, namespace, field_selector));
        }
        let is_wanted =
            |saved: &&Value| saved["kind"] == kind.1 && saved["metadata"]["namespace"] == namespace;
        Ok(self.saved.iter().filter(is_wanted).cloned().collect())
    }
}

fn already_read(observed: &Observed, wanted: Reference<'_>) -> Option<ObjectRead> {
    let mut all = observed.all.iter();
    if let Some((_, live)) = all.find(|(object, _)| observed.reference(object) == wanted) {
        return Some(Ok(live.clone()));
    }
    let kind = WorkloadKind::of(wanted.api_version, wanted.kind)?;
    match observed.workloads.get(&ObjectKey::new(kind, wanted.namespace, wanted.name))? {
        Ok(Some(found)) => found.whole().map(|whole| Ok(Some(whole))),
        Ok(None) => Some(Ok(None)),
        Err(why) => Some(Err(why.clone())),
    }
}

/// Reads the live workloads, Helm's records and, with `--fields all`, every other object.
pub(crate) fn observe(
    context: &Context,
    manifest: &Manifest<'_>,
    targets: &[&Target],
    report: &mut Report,
) -> Result<(Reader, Observed), String> {
    let configured =
        locate::release(context.cli.place(), &context.parent).map_err(|error| error.to_string())?;
    let (reader, mut observed) = match &context.cli.live {
        Some(path) => from_file(context, path, targets, report)?,
        None => from_cluster(context, targets, report)?,
    };
    if context.cli.keeps(Fields::All) {
        read_all(&reader, &mut observed, manifest)?;
    }

    let release = if configured.is_some() { configured } else { release_of_objects(&observed)? };
    report.release = release.as_ref().map(Fact::from);
    observed.release = release.map(|release| release.value);
    if let Some(connection) = &reader.connection {
        observed.records = read_records(context, connection, &observed);
        observed.time = Some(connection.cluster.time_of_reading().unwrap_or_else(Timestamp::now));
    }
    Ok((reader, observed))
}

fn read_records(
    context: &Context,
    Connection { cluster, runtime }: &Connection,
    observed: &Observed,
) -> Result<Records, String> {
    let release = observed.release.as_ref().ok_or("the release is unknown")?;
    if observed.has_failed_read() {
        return Err("a workload could not be read".to_owned());
    }
    let read = cluster.records(context.environment.driver?, &observed.namespace, release);
    runtime.block_on(read).map_err(|error| format!("its record could not be read: {error}"))
}

/// The remaining CronJobs are read only if a live workload is in a group, because the annotation
/// may have been set with kubectl.
fn read_workloads(
    observed: &mut Observed,
    targets: &[&Target],
    mut read: impl FnMut(&[ObjectKey]) -> Vec<Fetched>,
) {
    for reads_the_rest in [false, true] {
        if reads_the_rest && !observed.found().any(Found::is_in_group) {
            return;
        }
        let wanted = targets.iter().filter(|target| reads_the_rest || is_always_read(target));
        let keys: BTreeSet<_> = wanted.filter_map(|target| observed.key(target)).collect();
        let keys: Vec<_> =
            keys.into_iter().filter(|key| !observed.workloads.contains_key(key)).collect();
        observed.workloads.extend(keys.iter().cloned().zip(read(&keys)));
    }
}

fn read_all(
    reader: &Reader,
    observed: &mut Observed,
    manifest: &Manifest<'_>,
) -> Result<(), String> {
    let (mut objects, unreadable) = manifest.objects(|_| true);
    if let Some(why) = unreadable.first() {
        return Err(format!("{why}; {READS_ALL}"));
    }
    objects.retain(|object| !hooks::is_hook(&object.value));

    let references: Vec<_> = objects.iter().map(|object| observed.reference(object)).collect();
    let mut live = Vec::new();
    for (read, wanted) in reader.objects(observed, &references).into_iter().zip(references) {
        let Reference { kind, name, .. } = wanted;
        live.push(read.map_err(|why| format!("read the live {kind} {name}: {why}; {READS_ALL}"))?);
    }
    observed.all = objects.into_iter().zip(live).collect();
    Ok(())
}

fn all_name_their_namespace(context: &Context, targets: &[&Target]) -> bool {
    !context.cli.keeps(Fields::All)
        && targets
            .iter()
            .filter(|target| is_always_read(target))
            .all(|target| target.namespace.as_ref().is_some_and(|own| !own.is_empty()))
}

fn from_cluster(
    context: &Context,
    targets: &[&Target],
    report: &mut Report,
) -> Result<(Reader, Observed), String> {
    let Context { cli, environment, parent, reporter, .. } = context;
    let needs_no_namespace = all_name_their_namespace(context, targets);
    let place = locate::locate(cli.place(), environment, parent, needs_no_namespace)
        .map_err(|error| error_chain(&error))?;
    let expected = cli.expect_server.as_deref().filter(|url| !url.is_empty());
    let destination = cluster::resolve(&place, expected).map_err(|error| error_chain(&error))?;
    report.server = Some(Fact::from(&destination.server));
    report.context = destination.context.as_ref().map(Fact::from);
    report.namespace = Some(Fact::from(&destination.namespace));
    reporter.save_progress(report);

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("start the runtime: {error}"))?;
    // Stop retrying before the timeout, so that the error can quote the server's response.
    let cluster = Cluster::new(&destination, cli.timeout / 5 * 4);
    let cluster = cluster.map_err(|error| error_chain(&error))?;

    let Access { kubeconfig, context, .. } = place.access;
    let flags = [
        kubeconfig.map(|path| format!("--kubeconfig={}", path.value.display())),
        context.map(|name| format!("--context={}", name.value)),
    ];
    let cluster_flags = flags.iter().flatten().flat_map(|flag| [" ".into(), quote(flag)]).collect();
    let namespace = destination.namespace.value;
    let mut observed = Observed { namespace, cluster_flags, ..Observed::default() };
    read_workloads(&mut observed, targets, |keys| {
        runtime.block_on(cluster.workloads(keys, &cli.annotation_prefix))
    });
    Ok((Reader { connection: Some(Connection { cluster, runtime }), saved: Vec::new() }, observed))
}

fn from_file(
    context: &Context,
    path: &Path,
    targets: &[&Target],
    report: &mut Report,
) -> Result<(Reader, Observed), String> {
    let Context { cli, environment, parent, .. } = context;
    let file = path.display();
    let (mut workloads, saved) = cluster::read_saved(path, &cli.annotation_prefix)?;
    let is_bare = |object: &Value| object["metadata"]["managedFields"].is_null();
    if cli.keeps(Fields::All) && !saved.is_empty() && saved.iter().all(is_bare) {
        return Err(format!(
            "read the owners of fields from {file}: it has no managedFields; save it with --show-managed-fields"
        ));
    }

    let configured =
        locate::namespace(cli.place(), environment, parent).map_err(|error| error.to_string())?;
    let mut namespaces: BTreeSet<_> = workloads.keys().map(|key| key.namespace.clone()).collect();
    if cli.keeps(Fields::All) && namespaces.is_empty() {
        let named = saved.iter().filter_map(|object| object["metadata"]["namespace"].as_str());
        namespaces.extend(named.map(str::to_owned));
    }
    let namespace = match (configured, &Vec::from_iter(namespaces)[..]) {
        (Some(configured), _) => configured,
        (None, [only]) => Sourced::new(only.clone(), Source::LiveObjects),
        (None, several @ [_, _, ..]) if !all_name_their_namespace(context, targets) => {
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

    let mut observed = Observed { namespace: namespace.value, ..Observed::default() };
    read_workloads(&mut observed, targets, |keys| {
        keys.iter().map(|key| Ok(workloads.remove(key))).collect()
    });
    Ok((Reader { connection: None, saved }, observed))
}

/// Returns the release that all live objects belong to.
fn release_of_objects(observed: &Observed) -> Result<Option<Sourced<String>>, String> {
    let mut names: BTreeSet<&str> = observed.found().filter_map(Found::release_name).collect();
    if names.is_empty() {
        let others = observed.all.iter().filter_map(|(_, live)| live.as_ref());
        let name = "/metadata/annotations/meta.helm.sh~1release-name";
        names.extend(others.filter_map(|live| live.value.pointer(name)?.as_str()));
    }

    match Vec::from_iter(names).as_slice() {
        [] => Ok(None),
        [only] => Ok(Some(Sourced::new((*only).to_owned(), Source::LiveObjects))),
        several => Err(format!(
            "the release is unknown: the live objects belong to {}; add `--release NAME` to \
             belay's arguments",
            several.join(" and ")
        )),
    }
}
