//! Reads the live objects from the cluster, or from the `--live` file.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use belay_api::{NamedValue as _, annotations::AnnotationKey, shell::quote};
use belay_connect::{error_chain, file};
use belay_ownership::FieldPath;
use belay_render_rules::{
    FetchError, Live,
    history::{History, Previous, UnknownPrevious},
    hooks,
    memo::MARK,
    record::Record,
    replicas::Replicas,
};
use belay_workload::is_helm;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::{
    cluster::{self, Cluster, Fetched, Located, ObjectKey, Outlook, Reference},
    locate::{self, Access, Source, Sourced},
    program::{Context, cli::Fields},
    report::{Fact, Report},
    scan::{Container, Manifest, Object, Target, WorkloadKind},
};

/// The end of error messages under `--fields all`.
pub(super) const READS_ALL: &str = "--fields all must read every object of the release";

/// Belay follows a CronJob only as a member of a group. Charts without groups therefore need no
/// request, and no permission, for their CronJobs.
pub(super) fn is_always_read(target: &Target) -> bool {
    target.kind != WorkloadKind::CronJob
        || target.annotations.contains_key(AnnotationKey::Group.as_str())
}

/// The live objects, and the connection for reading more.
#[derive(Default)]
pub(super) struct Observed {
    /// The namespace for documents that do not set one.
    pub(super) namespace: String,
    pub(super) release: Option<String>,
    pub(super) connection: Option<(Cluster, Runtime)>,
    /// Why there is no connection, in a run that can do without.
    unreachable: Option<String>,
    /// What `kubectl` needs to reach the same cluster.
    pub(super) cluster_flags: String,
    objects: BTreeMap<ObjectKey, Fetched>,
    /// All objects in the `--live` file.
    saved: Vec<Value>,
    /// With `--fields all`, every rendered object except hooks, paired with its live object.
    pub(super) all: Vec<(Object, Option<Located>)>,
    records: OnceCell<Result<Vec<(String, Record)>, String>>,
    history: OnceCell<Result<History, String>>,
}

impl Observed {
    pub(super) fn unreachable(why: String) -> Self {
        Self { unreachable: Some(why), ..Self::default() }
    }

    pub(super) fn namespace_of<'a>(&'a self, target: &'a Target) -> &'a str {
        target.namespace.as_deref().filter(|own| !own.is_empty()).unwrap_or(&self.namespace)
    }

    pub(super) fn key(&self, target: &Target) -> Option<ObjectKey> {
        let name = target.name.as_deref()?;
        Some(ObjectKey::new(target.kind, self.namespace_of(target), name))
    }

    fn keys(&self, targets: &[&Target]) -> Vec<ObjectKey> {
        let keys: BTreeSet<_> = targets.iter().filter_map(|target| self.key(target)).collect();
        keys.into_iter().collect()
    }

    /// Whether the images of this workload get a verdict.
    pub(super) fn covers(&self, target: &Target) -> bool {
        is_always_read(target)
            || self.key(target).is_some_and(|key| self.objects.contains_key(&key))
    }

    /// Reads the workloads. The remaining CronJobs follow only if a live workload is in a group, because
    /// the annotation may have been set with kubectl.
    fn read(&mut self, targets: &[&Target], mut read: impl FnMut(&[ObjectKey]) -> Vec<Fetched>) {
        let (first, mut rest): (Vec<&Target>, Vec<_>) =
            targets.iter().copied().partition(|target| is_always_read(target));
        let keys = self.keys(&first);
        self.objects.extend(keys.iter().cloned().zip(read(&keys)));
        if self.workloads().any(cluster::Found::is_in_group) {
            rest.retain(|target| !self.covers(target));
            let keys = self.keys(&rest);
            self.objects.extend(keys.iter().cloned().zip(read(&keys)));
        }
    }

    pub(super) fn reference<'a>(&'a self, object: &'a Object) -> Reference<'a> {
        Reference::of(&object.value, &self.namespace)
    }

    /// Returns `None` if the workload does not exist or has no replica count.
    pub(super) fn replicas(&self, target: &Target) -> Result<Option<Replicas>, String> {
        match self.key(target).and_then(|key| self.objects.get_key_value(&key)) {
            Some((_, Ok(Some(found)))) => Ok(found.replicas(target.replicas.as_deref())),
            Some((key, Err(error))) => Err(format!("read the replicas of {key}: {error}")),
            Some((_, Ok(None))) | None => Ok(None),
        }
    }

    /// Finds a rendered workload that does not exist in the cluster.
    pub(super) fn missing_workload(&self) -> Option<&ObjectKey> {
        self.connection.as_ref()?;
        self.objects.iter().find(|(_, fetched)| matches!(fetched, Ok(None))).map(|(key, _)| key)
    }

    pub(super) fn workloads(&self) -> impl Iterator<Item = &cluster::Found> {
        self.objects.values().flatten().flatten()
    }

    /// Whether a live object is about to disappear.
    pub(super) fn is_any_being_deleted(&self) -> bool {
        let mut others = self.all.iter().filter_map(|(_, live)| live.as_ref());
        self.workloads().any(|found| found.is_being_deleted)
            || others.any(|live| !live.value["metadata"]["deletionTimestamp"].is_null())
    }

    /// Returns the newest and the deployed release record, reading them on first use.
    fn records(&self, context: &Context) -> Result<&[(String, Record)], String> {
        let records = self.records.get_or_init(|| {
            let (cluster, runtime) = self
                .connection
                .as_ref()
                .ok_or(self.unreachable.as_deref().unwrap_or("--live has no release record"))?;
            let release = self.release.as_ref().ok_or("the release is unknown")?;
            let read = cluster.records(context.environment.driver?, &self.namespace, release);
            runtime.block_on(read).map_err(|error| format!("its record could not be read: {error}"))
        });
        records.as_deref().map_err(String::clone)
    }

    /// Whether the release is known to have no record, as before its first install.
    pub(super) fn is_new(&self, context: &Context) -> bool {
        self.records(context).is_ok_and(<[_]>::is_empty)
    }

    /// Returns the newest record, and its name.
    pub(super) fn newest_record(&self, context: &Context) -> Result<&(String, Record), String> {
        let release = self.release.as_deref().unwrap_or_default();
        self.records(context)?.first().ok_or_else(|| format!("the release {release} has no record"))
    }

    /// Returns the record that Helm diffs against.
    pub(super) fn deployed_record(&self, context: &Context) -> Option<&Record> {
        self.records(context).ok()?.last().map(|(_, record)| record)
    }

    /// Parses the documents that `wanted` accepts, in the revision that Helm diffs against and then
    /// in a failed one after it.
    pub(super) fn history_of(
        &self,
        context: &Context,
        wanted: impl Fn(&str) -> bool,
    ) -> Result<History, String> {
        self.newest_record(context)?;
        let records = self.records(context)?.iter().rev().map(|(_, record)| record.clone());
        let read = |document: &str| {
            let objects = wanted(document).then(|| file::objects(document.as_bytes()).ok());
            objects.flatten().unwrap_or_default()
        };
        Ok(History::new(&self.namespace, records, read))
    }

    /// The history of the objects that the rules for `--fields` ask about.
    pub(super) fn history(&self, context: &Context) -> Result<&History, String> {
        let is_needed = |document: &str| {
            let has = |word: &str| document.contains(word);
            // A CRD can be megabytes long, and mentions all sorts of things.
            let may_matter = !has("\nkind: CustomResourceDefinition")
                && ["apps/v1", "batch/v1", "TargetRef", "kind: Rollout"].into_iter().any(has);
            context.cli.keeps(Fields::All) || has(MARK) || may_matter
        };
        self.history
            .get_or_init(|| self.history_of(context, is_needed))
            .as_ref()
            .map_err(String::clone)
    }

    /// Looks up a rendered object in the revision that Helm diffs against. An object that only a
    /// failed upgrade created is taken from the newest revision.
    pub(super) fn previous(
        &self,
        context: &Context,
        object: &Value,
    ) -> Result<Previous<'_>, UnknownPrevious> {
        self.history(context).map_err(UnknownPrevious::NoRecord)?.of(object)
    }

    /// Returns a rendered object as the deployed revision has it, and then a failed one after it.
    pub(super) fn revisions(&self, context: &Context, object: &Value) -> Vec<Previous<'_>> {
        self.history(context).iter().flat_map(|history| history.each(object)).collect()
    }

    /// Builds an object that has only a workload's type, namespace and name.
    pub(super) fn named(&self, target: &Target) -> Value {
        let metadata = json!({ "namespace": self.namespace_of(target), "name": target.name });
        let (api_version, kind) = (target.kind.api_version(), target.kind.as_str());
        json!({ "apiVersion": api_version, "kind": kind, "metadata": metadata })
    }

    /// Reads objects of any kind, reusing those already read.
    pub(super) fn objects(
        &self,
        wanted: &[Reference<'_>],
    ) -> Vec<Result<Option<Located>, FetchError>> {
        let known: Vec<_> = wanted.iter().map(|one| self.known(*one)).collect();
        let unknown = wanted.iter().zip(&known).filter(|(_, known)| known.is_none());
        let unknown: Vec<_> = unknown.map(|(one, _)| *one).collect();
        let read = self
            .connection
            .iter()
            .flat_map(|(cluster, runtime)| runtime.block_on(cluster.objects(&unknown)));
        let mut read = read.fuse();
        known.into_iter().filter_map(|known| known.or_else(|| read.next())).collect()
    }

    fn known(&self, wanted: Reference<'_>) -> Option<Result<Option<Located>, FetchError>> {
        if self.connection.is_none() {
            let found = self.saved.iter().find(|it| Reference::of(it, wanted.namespace) == wanted);
            return Some(Ok(found.map(|value| Located { value: value.clone(), path: None })));
        }
        if let Some((_, live)) = self.all.iter().find(|(it, _)| self.reference(it) == wanted) {
            return Some(Ok(live.clone()));
        }
        let kind = WorkloadKind::of(wanted.api_version, wanted.kind)?;
        match self.objects.get(&ObjectKey::new(kind, wanted.namespace, wanted.name))? {
            Ok(Some(found)) => found.whole().map(|whole| Ok(Some(whole))),
            Ok(None) => Some(Ok(None)),
            Err(why) => Some(Err(why.clone())),
        }
    }

    fn read_all(&mut self, manifest: &Manifest<'_>) -> Result<(), String> {
        let (mut objects, unreadable) = manifest.objects(|_| true);
        if let Some(why) = unreadable.first() {
            return Err(format!("{why}; {READS_ALL}"));
        }
        objects.retain(|object| !hooks::is_hook(&object.value));
        let references: Vec<_> = objects.iter().map(|object| self.reference(object)).collect();
        let live = self.objects(&references).into_iter().zip(references).map(|(live, it)| {
            live.map_err(|why| format!("read the live {} {}: {why}; {READS_ALL}", it.kind, it.name))
        });
        let live = live.collect::<Result<Vec<_>, _>>()?;
        self.all = objects.into_iter().zip(live).collect();
        Ok(())
    }

    /// `kind` holds the API version, the kind and the resource name.
    pub(super) fn list(
        &self,
        kind: (&str, &str, &str),
        namespace: &str,
    ) -> Result<Vec<Value>, FetchError> {
        if let Some((cluster, runtime)) = &self.connection {
            return runtime.block_on(cluster.list(kind, namespace));
        }
        let is_it = |it: &&Value| it["kind"] == kind.1 && it["metadata"]["namespace"] == namespace;
        Ok(self.saved.iter().filter(is_it).cloned().collect())
    }

    pub(super) fn found(&self, target: &Target) -> Option<&cluster::Found> {
        self.objects.get(&self.key(target)?)?.as_ref().ok()?.as_ref()
    }

    /// Returns one of Belay's annotations as it is after this upgrade: the chart's, or else a live one
    /// that did not come from the chart.
    pub(super) fn upcoming<'a>(
        &'a self,
        context: &Context,
        target: &'a Target,
        key: AnnotationKey,
    ) -> Option<&'a str> {
        if let Some(value) = target.annotations.get(key.as_str()) {
            return Some(value);
        }
        let found = self.found(target)?;
        let value = found.annotation(key)?;
        let name = context.cli.annotation_prefix.key(key);
        let path = FieldPath::of_fields(["metadata", "annotations", &name]);
        let previous = self.previous(context, &self.named(target));
        // The owners tell where the record does not, as in a take-over or after a failed revision.
        let is_dropped = previous.is_ok_and(|it| !it.stored(&path).is_null())
            || context.is_deploying()
                && found.annotators(key).iter().any(|it| is_helm(&it.manager));
        (!is_dropped).then_some(value)
    }

    /// The settings of a live workload that are not the chart's, and that outlast the upgrade.
    pub(super) fn set_by_hand<'a>(
        &'a self,
        context: &Context,
        target: &'a Target,
    ) -> impl Iterator<Item = (AnnotationKey, &'a str)> {
        AnnotationKey::of_workloads()
            .filter(|key| !target.annotations.contains_key(key.as_str()))
            .filter_map(|key| Some((key, self.upcoming(context, target, key)?)))
    }

    pub(super) fn live(
        &self,
        context: &Context,
        target: &Target,
        container: &Container,
        outlook: Outlook,
    ) -> Live {
        let Some(key) = self.key(target) else { return Live::Unnamed };
        match self.objects.get(&key) {
            Some(Ok(Some(found))) => {
                let name = container.full_name();
                let was_kept = |image: &str| {
                    let path = target.kind.image_path(&name);
                    container.image.as_deref() != Some(image)
                        && self.previous(context, &self.named(target)).is_ok_and(|previous| {
                            previous.memos().contains_key(&path) && previous.stored(&path) == image
                        })
                };
                found.about(&name, outlook, was_kept)
            }
            Some(Ok(None)) => Live::NotFound,
            Some(Err(error)) => Live::Unknown { why: error.to_string() },
            None => Live::Unknown { why: "it was not asked for".to_owned() },
        }
    }
}

/// Reads the live workloads and, with `--fields all`, every other object.
pub(super) fn observe(
    context: &Context,
    manifest: &Manifest<'_>,
    targets: &[&Target],
    report: &mut Report,
) -> Result<Observed, String> {
    let configured =
        locate::release(context.cli.place(), &context.parent).map_err(|error| error.to_string())?;
    let mut observed = match &context.cli.live {
        Some(path) => from_file(context, path, targets, report)?,
        None => from_cluster(context, targets, report)?,
    };
    if context.cli.keeps(Fields::All) {
        observed.read_all(manifest)?;
    }
    let release = release(configured, &observed)?;
    report.release = release.as_ref().map(Fact::from);
    Ok(Observed { release: release.map(|configured| configured.value), ..observed })
}

fn all_name_their_namespace(context: &Context, targets: &[&Target]) -> bool {
    !context.cli.keeps(Fields::All)
        && targets
            .iter()
            .filter(|target| is_always_read(target))
            .all(|target| target.namespace.as_ref().is_some_and(|own| !own.is_empty()))
}

pub(super) fn from_cluster(
    context: &Context,
    targets: &[&Target],
    report: &mut Report,
) -> Result<Observed, String> {
    let Context { cli, environment, parent, reporter } = context;
    let place = locate::locate(
        cli.place(),
        environment,
        parent,
        all_name_their_namespace(context, targets),
    )
    .map_err(|error| error_chain(&error))?;
    let expected = cli.expect_server.as_deref().filter(|url| !url.is_empty());
    let destination = cluster::resolve(&place, expected).map_err(|error| error_chain(&error))?;
    report.server = Some(Fact::from(&destination.server));
    report.context = destination.context.as_ref().map(Fact::from);
    report.namespace = Some(Fact::from(&destination.namespace));
    reporter.save_progress(report);
    let mut observed =
        Observed { namespace: destination.namespace.value.clone(), ..Observed::default() };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("start the runtime: {error}"))?;
    // Stop retrying before the timeout, so that the error can quote the server's response.
    let cluster = Cluster::new(&destination, cli.timeout / 5 * 4);
    let cluster = cluster.map_err(|error| error_chain(&error))?;
    observed
        .read(targets, |keys| runtime.block_on(cluster.workloads(keys, &cli.annotation_prefix)));
    let Access { kubeconfig, context, .. } = place.access;
    let flags = [
        kubeconfig.map(|path| format!("--kubeconfig={}", path.value.display())),
        context.map(|name| format!("--context={}", name.value)),
    ];
    let cluster_flags = flags.iter().flatten().flat_map(|flag| [" ".into(), quote(flag)]).collect();
    Ok(Observed { connection: Some((cluster, runtime)), cluster_flags, ..observed })
}

fn from_file(
    context: &Context,
    path: &Path,
    targets: &[&Target],
    report: &mut Report,
) -> Result<Observed, String> {
    let (Context { cli, environment, parent, .. }, file) = (context, path.display());
    let (mut saved, all) = cluster::read_saved(path, &cli.annotation_prefix)?;
    let is_bare = |object: &Value| object["metadata"]["managedFields"].is_null();
    if cli.keeps(Fields::All) && !all.is_empty() && all.iter().all(is_bare) {
        return Err(format!(
            "read the owners of fields from {file}: it has no managedFields; save it with --show-managed-fields"
        ));
    }
    let configured =
        locate::namespace(cli.place(), environment, parent).map_err(|error| error.to_string())?;
    let mut namespaces: BTreeSet<_> = saved.keys().map(|key| key.namespace.clone()).collect();
    if cli.keeps(Fields::All) && namespaces.is_empty() {
        let named = all.iter().filter_map(|object| object["metadata"]["namespace"].as_str());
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
    let mut observed = Observed { namespace: namespace.value, saved: all, ..Observed::default() };
    observed.read(targets, |keys| keys.iter().map(|key| Ok(saved.remove(key))).collect());
    Ok(observed)
}

/// Returns the given release name, or else the one that all live objects agree on.
fn release(
    configured: Option<Sourced<String>>,
    observed: &Observed,
) -> Result<Option<Sourced<String>>, String> {
    if configured.is_some() {
        return Ok(configured);
    }
    let mut names: Vec<&str> =
        observed.workloads().filter_map(cluster::Found::release_name).collect();
    if names.is_empty() {
        let others = observed.all.iter().filter_map(|(_, live)| live.as_ref());
        let name = "/metadata/annotations/meta.helm.sh~1release-name";
        names.extend(others.filter_map(|live| live.value.pointer(name)?.as_str()));
    }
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
