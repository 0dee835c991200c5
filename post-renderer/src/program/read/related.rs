//! Reads the objects that only some workloads need: Jobs, autoscalers, and the operator's records.

use std::collections::BTreeMap;

use belay_api::{
    NamedValue as _, Release, ReleaseTarget, annotations::AnnotationKey,
    settings::PublishedSettings, target::Gate,
};
use belay_ownership::{Operation, conflict::ReportedConflict};
use belay_render_rules::{
    Comparison, FetchError, ObjectName, SharedFields,
    history::ChartChange,
    hooks::is_hook,
    jobs,
    problem::{FieldHarm, Harm, Problem, RunHarm, Way},
    replicas::{self, AUTOSCALERS, AutoscalerSearch, Replicas},
    versions::is_higher,
};
use belay_workload::{image::is_pinned_as, order::Order};
use kube::Resource as _;
use memchr::memmem::{self, Finder};
use serde_json::Value;

use super::{
    Connection, Reader, Run, TargetKey, Workload,
    hidden_hooks::{self, DryRun},
    observed::ObjectPair,
    reader::ObjectRead,
};
use crate::{
    cluster::{ObjectRef, concurrently},
    program::{cli::Fields, process::error::RunError},
    report::Report,
    scan::{HOOK_ANNOTATION, Object, ParsedObjects},
};

/// A workload whose rendered and live replicas differ, or are equal only by chance.
pub(crate) struct ScaledWorkload<'a> {
    pub(crate) workload: &'a Workload<'a>,
    pub(crate) replicas: Replicas,
    pub(crate) autoscaler: AutoscalerSearch,
}

/// An object in which a rendered field is owned by a manager that `--keep-owner` selects.
pub(crate) struct SharedObject<'a> {
    pub(crate) object: &'a Object,
    /// The API path for a dry run, if one could find a conflict.
    pub(crate) dry_run_path: Option<&'a str>,
    pub(crate) comparison: Comparison,
    pub(crate) fields: SharedFields,
    /// What that dry run reported, if it was sent and succeeded.
    pub(crate) conflicts: Option<Vec<ReportedConflict>>,
}

impl SharedObject<'_> {
    pub(crate) fn object_name(&self) -> ObjectName<'_> {
        // A live object lacks a namespace only if its kind is cluster-scoped.
        let ObjectRef { kind, namespace, name, .. } =
            ObjectRef::from_object(&self.comparison.live, "");
        ObjectName { kind, namespace, name }
    }
}

/// A rendered Job that is not a hook.
pub(crate) struct RenderedJob {
    pub(crate) rendered: Object,
    pub(crate) live: ObjectRead,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ListKey<'a> {
    kind: &'a str,
    namespace: &'a str,
}

/// The live autoscalers, kept so that each list is requested only once.
type AutoscalerLists<'a> = BTreeMap<ListKey<'a>, Result<Vec<Value>, FetchError>>;

/// What was read from the cluster besides the workloads and Helm's records.
#[derive(Default)]
pub(crate) struct RelatedObjects<'a> {
    pub(crate) jobs: Vec<RenderedJob>,
    /// The chart as Helm 3 has rendered it once more, with its hooks.
    pub(crate) dry_run: DryRun,
    /// The operator's settings, if the step `add` has needed them.
    pub(crate) operator: Option<PublishedSettings>,
    pub(crate) scaled: Vec<ScaledWorkload<'a>>,
    pub(crate) shared: Vec<SharedObject<'a>>,
    /// The Releases of the targets that need them.
    releases: BTreeMap<TargetKey, Vec<Release>>,
    /// The versions that wait for an approval, for the targets whose chart names a higher version.
    pub(crate) unapproved: BTreeMap<TargetKey, Vec<String>>,
}

impl<'a> RelatedObjects<'a> {
    /// Reads only what the rules selected by `--fields` need.
    pub(crate) fn read(
        run: &'a Run<'a>,
        reader: &Reader,
        report: &mut Report,
    ) -> Result<Self, RunError> {
        let cli = &run.context.cli;
        let mut related = Self::default();
        // An unreadable workload fails the run when its image is decided, so more requests would
        // only delay that error.
        if cli.offline || (run.observed.has_failed_read() && cli.keeps(Fields::Image)) {
            return Ok(related);
        }

        related.operator = reader.operator.get().cloned().flatten();
        if cli.keeps(Fields::Image) {
            related.read_releases(run, reader, report);
            related.read_unapproved(run, reader);
        }
        related.dry_run = hidden_hooks::ask_helm(run, &related);
        if cli.keeps(Fields::Jobs) {
            related.read_jobs(run, reader);
        }
        if cli.keeps(Fields::Replicas) {
            related.read_autoscalers(run, reader, report)?;
        }
        if cli.keeps(Fields::All) {
            related.read_shared(run, reader, report)?;
        }
        Ok(related)
    }

    /// The Releases of a workload's target. There are none if they were not read.
    pub(crate) fn releases_of(&self, workload: &Workload<'_>) -> &[Release] {
        let releases = workload.target_key().and_then(|target| self.releases.get(&target));
        releases.map_or(&[], Vec::as_slice)
    }

    pub(crate) fn order_of(&self, workload: &Workload<'_>) -> Order {
        workload.order(self.releases_of(workload))
    }

    /// Reads the Releases that say which version a deleted workload ran, whether a tag of the chart
    /// has been healthy, what a chosen tag counts as, and what ran before a failed upgrade. An
    /// upgrade that changes no tag usually needs none.
    fn read_releases(&mut self, run: &Run<'_>, reader: &Reader, report: &mut Report) {
        let (workloads, targets): (Vec<_>, Vec<_>) = run
            .non_hook_workloads()
            .filter(|workload| {
                workload.is_missing()
                    || self.is_behind_chart(workload)
                    || may_ask_for_tag(run, workload)
                    || may_run_chosen_tag(workload)
                    || may_run_failed_upgrade(workload)
            })
            .filter_map(|workload| Some((workload, workload.target_key()?)))
            .unzip();

        let lists = reader.list_releases(&targets);
        let mut note = None;
        for ((workload, target), list) in workloads.into_iter().zip(targets).zip(lists) {
            match list {
                Ok(listed) => {
                    let releases = listed
                        .into_iter()
                        .filter(|release| release["config"]["targetName"] == target.name)
                        .filter_map(|release| serde_json::from_value(release).ok())
                        .collect();
                    self.releases.insert(target, releases);
                }
                Err(why) if workload.is_missing() && note.is_none() => {
                    note = Some(format!(
                        "{workload} starts on the chart's image, even if a newer version ran \
                         before, because belay could not list Releases: {why}"
                    ));
                }
                // Without Releases, the order of the tags decides.
                Err(_) => {}
            }
        }
        report.notes.extend(note);
    }

    /// Reads which versions wait for an approval. The answer only refines a warning, so a target
    /// that cannot be read is not a failure.
    fn read_unapproved(&mut self, run: &Run<'_>, reader: &Reader) {
        let targets: Vec<_> = run
            .non_hook_workloads()
            .filter(|workload| self.is_behind_chart(workload))
            .filter_map(Workload::target_key)
            .collect();

        let api_version = &ReleaseTarget::api_version(&());
        let kind = &ReleaseTarget::kind(&());
        let references: Vec<_> = targets
            .iter()
            .map(|TargetKey { namespace, name }| ObjectRef { api_version, kind, namespace, name })
            .collect();

        for (target, read) in targets.iter().zip(reader.read_objects(run.observed, &references)) {
            let Ok(Some(live)) = read else { continue };
            let candidates = live.value["status"]["candidates"].as_array().into_iter().flatten();
            let tags = candidates
                .filter(|candidate| candidate["gate"] == Gate::Approval.as_str())
                .filter_map(|candidate| Some(candidate["tag"].as_str()?.to_owned()));
            self.unapproved.insert(target.clone(), tags.collect());
        }
    }

    /// Whether a workload's image is Belay's, and the chart names a higher version than it runs.
    fn is_behind_chart(&self, workload: &Workload<'_>) -> bool {
        let order = self.order_of(workload);
        workload.is_belays()
            && workload.followed_containers().any(|container| {
                let Some(chart) = &container.image else { return false };
                let Some(live) = workload.live_image(container) else { return false };
                is_higher(&order, chart, live)
            })
    }

    fn read_jobs(&mut self, run: &Run<'_>, reader: &Reader) {
        let mut objects = super::chart::parse_jobs(run);
        objects.retain(|object| {
            jobs::takes_image_from_workload(&object.value) && jobs::is_immutable(&object.value)
        });

        let references: Vec<_> =
            objects.iter().map(|object| run.observed.object_ref(object)).collect();
        let live = reader.read_objects(run.observed, &references);
        let pairs = objects.into_iter().zip(live);
        self.jobs = pairs.map(|(rendered, live)| RenderedJob { rendered, live }).collect();
    }

    fn read_autoscalers(
        &mut self,
        run: &'a Run<'a>,
        reader: &Reader,
        report: &mut Report,
    ) -> Result<(), RunError> {
        let mut rendered = None;
        let mut lists = AutoscalerLists::new();
        for workload in run.non_hook_workloads() {
            let Some(replicas) = replicas_to_decide(run, workload)? else { continue };
            let rendered = rendered.get_or_insert_with(|| rendered_autoscalers(run, report));
            let rendered: Vec<_> = rendered
                .iter()
                .filter(|object| run.observed.object_ref(object).namespace == workload.namespace)
                .map(|object| &object.value)
                .collect();

            // An equal count is not worth a request, so only the chart's own autoscaler counts.
            let kind = workload.scanned.kind.as_str();
            let in_chart = replicas::find_autoscaler(rendered.clone(), kind, workload.name());
            let autoscaler = match in_chart {
                Some(autoscaler) => Ok(Some(autoscaler)),
                None if !replicas.differ() => continue,
                None => search_autoscalers(run, reader, workload, &rendered, &mut lists),
            };
            self.scaled.push(ScaledWorkload { workload, replicas, autoscaler });
        }

        let lacks_an_autoscaler = self.scaled.iter().any(|scaled| scaled.autoscaler == Ok(None));
        if run.context.cli.live.is_some() && lacks_an_autoscaler {
            let note = "an autoscaler that the file lacks counts as absent; save \
                        horizontalpodautoscalers and scaledobjects too";
            report.notes.push(note.to_owned());
        }
        Ok(())
    }

    fn read_shared(
        &mut self,
        run: &'a Run<'a>,
        reader: &Reader,
        report: &mut Report,
    ) -> Result<(), RunError> {
        let Run { observed, settings, .. } = run;
        for ObjectPair { rendered: object, live } in &observed.all_objects {
            let Some(live) = live else { continue };
            let ObjectRef { kind, name, .. } = observed.object_ref(object);
            let comparison =
                Comparison::new(&object.value, live.value.clone()).map_err(|error| {
                    let why = error.to_string();
                    RunError::UnreadableObject { kind: kind.to_owned(), name: name.to_owned(), why }
                })?;
            let fields = comparison.find_shared_fields(settings);
            if !fields.is_empty() {
                let dry_run_path = if fields.may_conflict() { live.path.as_deref() } else { None };
                self.shared.push(SharedObject {
                    object,
                    dry_run_path,
                    comparison,
                    fields,
                    conflicts: None,
                });
            }
        }

        let Some(Connection { cluster, runtime }) = &reader.connection else { return Ok(()) };
        let dry_runs =
            self.shared.iter().map(async |SharedObject { dry_run_path, comparison, .. }| {
                let manager = comparison.helm_manager(settings);
                Some(cluster.dry_run((*dry_run_path)?, &comparison.rendered, manager).await)
            });
        let results = runtime.block_on(concurrently(dry_runs));
        let mut problems = Vec::new();
        for (result, shared) in results.into_iter().zip(&mut self.shared) {
            match result {
                None => {}
                Some(Ok(conflicts)) => shared.conflicts = Some(conflicts),
                Some(Err(why)) => {
                    let harm = Harm::Field(FieldHarm::NoDryRun);
                    let ways = vec![Way::correct(&why)];
                    problems.push(Problem::new(shared.object_name(), harm, ways).harmful());
                }
            }
        }
        report.add_problems(problems, run.wording());
        Ok(())
    }
}

/// Whether a person has used `deploy` on a workload. A recreated one has lost that annotation, so a
/// container that may have been renamed counts too.
fn may_run_chosen_tag(workload: &Workload<'_>) -> bool {
    workload.live().is_some_and(|live| live.annotation(AnnotationKey::Deploy).is_some())
        || workload.dropped_containers().any(|live| workload.followed_now.contains(&live.name))
}

fn may_run_failed_upgrade(workload: &Workload<'_>) -> bool {
    workload.followed_containers().any(|container| workload.may_run_failed_upgrade(container))
}

/// Whether a followed image is another one than the live one, and is changed or may be accepted.
fn may_ask_for_tag(run: &Run<'_>, workload: &Workload<'_>) -> bool {
    workload.followed_containers().any(|container| {
        let Some(chart) = container.image.as_deref() else { return false };
        let Some(live) = workload.live_image(container) else { return false };
        let may_be_changed = match workload.change_of(&container.full_name(), chart) {
            Ok(change) => change != ChartChange::No,
            Err(_) => run.context.is_deploying(),
        };
        let is_running = chart == live || is_pinned_as(chart, live);
        (may_be_changed || run.settings.accept_image.is_given()) && !is_running
    })
}

/// Returns the replicas of a workload if the upgrade would change them, or store an autoscaler's.
fn replicas_to_decide(
    run: &Run<'_>,
    workload: &Workload<'_>,
) -> Result<Option<Replicas>, RunError> {
    if let Some(Err(cause)) = workload.fetched {
        let workload = workload.to_string();
        return Err(RunError::UnreadableReplicas { workload, cause: cause.clone() });
    }

    let Some(live) = workload.live() else { return Ok(None) };
    let Some(mut count) = live.replicas(workload.scanned.replicas.as_deref()) else {
        return Ok(None);
    };
    let last_apply = workload.last_apply.as_ref();
    count.in_last_file = last_apply.and_then(|apply| apply.replicas_in_file(count.live));

    // If neither the chart nor the deployed revision sets a number, and Helm does not own it, Helm
    // leaves the live one alone although the two differ. So does kubectl, if its last apply had
    // none.
    let had_none = || match (last_apply, &workload.previous) {
        (Some(apply), _) => !apply.has(&replicas::path()),
        (None, Ok(deployed)) => deployed.stored(&replicas::path()).is_null(),
        // A server-side apply may have any name, and removes only a field that it owns.
        (None, Err(_)) => {
            run.is_pipe && count.owners.iter().all(|owner| owner.operation() != Operation::Apply)
        }
    };
    let is_changed = count.differ() && !count.is_untouched(&run.settings, had_none);
    Ok(if is_changed || count.is_equal_by_chance(&run.settings) { Some(count) } else { None })
}

/// Looks for a workload's autoscaler among the live ones that outlast the upgrade. `rendered` are
/// the chart's autoscalers in its namespace.
fn search_autoscalers<'a>(
    run: &Run<'_>,
    reader: &Reader,
    workload: &Workload<'a>,
    rendered: &[&Value],
    lists: &mut AutoscalerLists<'a>,
) -> AutoscalerSearch {
    let kind = workload.scanned.kind.as_str();
    let namespace = workload.namespace;
    let name = workload.name();
    let history = || run.revisions.history.as_ref().ok();

    let mut search = Ok(None);
    for resource in AUTOSCALERS {
        if matches!(search, Ok(Some(_))) {
            break;
        }

        let list = lists
            .entry(ListKey { kind: resource.kind, namespace })
            .or_insert_with(|| reader.list(resource, namespace));
        let listed = list.as_ref().map_err(FetchError::clone).map(|list| {
            let staying = list.iter().filter(|live| {
                replicas::find_autoscaler([*live], kind, name).is_some()
                    && !replicas::is_removed_by_upgrade(live, rendered, history, &run.settings)
            });
            replicas::find_autoscaler(staying, kind, name)
        });
        search = replicas::combine_searches(search, listed);
    }
    search
}

fn rendered_autoscalers(run: &Run<'_>, report: &mut Report) -> Vec<Object> {
    let word = Finder::new("scaleTargetRef");
    let ParsedObjects { mut objects, unreadable } =
        run.manifest.parse_objects(|body| word.find(body).is_some());
    let harm = Harm::Run(RunHarm::UnreadableAutoscaler);
    let problems = unreadable
        .iter()
        .map(|why| Problem::of_run(harm.clone(), vec![Way::correct(why)]).harmful());
    report.add_problems(problems, run.wording());

    // Helm deletes an autoscaler that has become a hook.
    objects.retain(|object| !is_hook(&object.value));
    objects
}

/// Whether a document may hold a Job that is not a hook. An earlier upgrade may have given it a
/// workload's image, which it must keep even if that workload is gone.
pub(crate) fn may_be_a_job(body: &[u8]) -> bool {
    mentions_a_job(body) && memmem::find(body, HOOK_ANNOTATION.as_bytes()).is_none()
}

pub(super) fn mentions_a_job(body: &[u8]) -> bool {
    let has = |word: &str| memmem::find(body, word.as_bytes()).is_some();
    has("batch/v1")
        && memmem::find_iter(body, "Job").any(|start| !body[..start].ends_with(b"Cron"))
        && has("containers")
}
