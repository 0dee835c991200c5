//! Handles fields other than a workload's image: reads what their rules need, and calls the engine.

mod validate;

use std::collections::BTreeMap;

use belay_ownership::{FieldPath, conflict::ReportedConflict};
use belay_render_rules::{
    Comparison, FetchError, FieldDecision, FieldVerdict, Settings, SharedFields,
    hooks::is_hook,
    is_secret,
    jobs::{self, Follower},
    kept::KeptImage,
    replicas::{self, AUTOSCALERS, Replicas, Search},
};
use memchr::memmem::{self, Finder};
use serde_json::Value;

use crate::{
    cluster::{Reference, concurrently},
    program::{
        Context,
        cli::Fields,
        observe::{Observed, READS_ALL},
    },
    report::FieldLine,
    scan::{HOOK_ANNOTATION, Manifest, Object, Target},
    splice::{Action, Edit},
};

/// A verdict and the location of its field.
#[derive(Clone)]
pub(super) struct Decided {
    /// The document's index, and the path from its root.
    pub(super) at: (usize, FieldPath),
    pub(super) verdict: FieldVerdict,
    pub(super) line: FieldLine,
}

impl Decided {
    fn new(object: Reference<'_>, at: (usize, FieldPath), verdict: FieldVerdict) -> Self {
        let Reference { kind, namespace, name, .. } = object;
        let reportable =
            |value: &Value| (!is_secret(kind) && !value.is_null()).then(|| value.clone());
        let line = FieldLine {
            decision: verdict.decision.into(),
            kind: kind.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            path: verdict.path.to_string(),
            chart_value: reportable(&verdict.chart),
            live_value: reportable(&verdict.live),
            reason: verdict.reason.clone(),
            sentence: verdict.sentence(kind, namespace, name),
        };
        Self { at, verdict, line }
    }

    fn within(object: &Object, reference: Reference<'_>, verdict: FieldVerdict) -> Self {
        Self::new(reference, (object.document, object.in_document(&verdict.path)), verdict)
    }

    pub(super) fn change(&mut self, change: fn(FieldVerdict) -> FieldVerdict) {
        let FieldLine { kind, namespace, name, .. } = &self.line;
        let object = Reference { api_version: "", kind, namespace, name };
        *self = Self::new(object, self.at.clone(), change(self.verdict.clone()));
    }

    /// Whether this keeps a value of a Secret that the chart does not have.
    pub(super) fn keeps_a_secret(&self) -> bool {
        let FieldVerdict { decision, chart, live, .. } = &self.verdict;
        is_secret(&self.line.kind) && decision.keeps() && chart != live
    }

    pub(super) fn warnings(&self, settings: &Settings) -> Vec<String> {
        let FieldLine { kind, namespace, name, .. } = &self.line;
        self.verdict.warnings((kind, namespace, name), settings)
    }

    pub(super) fn edit(&self, manifest: &Manifest<'_>) -> Option<Edit> {
        let FieldVerdict { decision, chart, live, .. } = &self.verdict;
        let action = match decision {
            FieldDecision::Preserve if chart != live => Action::Preserve(live.clone()),
            FieldDecision::Strip => Action::Strip(live.clone()),
            _ => return None,
        };
        let FieldLine { path, kind, name, .. } = &self.line;
        let subject = format!("{path} of {kind} {name}");
        Some(Edit { field: manifest.field(self.at.0, self.at.1.clone(), subject), action })
    }
}

/// A workload whose rendered and live replicas differ.
struct Scaled<'m> {
    target: &'m Target,
    reference: Reference<'m>,
    replicas: Replicas,
    autoscaler: Search,
}

/// An object in which a rendered field is owned by a manager that `--keep-owner` selects.
struct Shared<'m> {
    object: &'m Object,
    /// The API path for a dry run, if one could find a conflict.
    path: Option<&'m str>,
    comparison: Comparison,
    fields: SharedFields,
    conflicts: Option<Vec<ReportedConflict>>,
}

/// Everything that was read for the rules.
#[derive(Default)]
pub(super) struct Facts<'m> {
    /// Already decided, since these do not depend on how Helm applies.
    jobs: Vec<Decided>,
    scaled: Vec<Scaled<'m>>,
    shared: Vec<Shared<'m>>,
    pub(super) notes: Vec<String>,
    pub(super) warnings: Vec<String>,
}

impl<'m> Facts<'m> {
    /// Reads only what the rules selected by `--fields` need.
    pub(super) fn read(
        context: &Context,
        manifest: &'m Manifest<'_>,
        observed: &'m Observed,
        kept: &[KeptImage],
        settings: &Settings,
    ) -> Result<Self, String> {
        let (cli, mut facts) = (&context.cli, Self::default());
        if cli.keeps(Fields::Jobs) {
            facts.read_jobs(context, manifest, observed, kept);
        }
        if cli.keeps(Fields::Replicas) {
            facts.read_autoscalers(context, manifest, observed, settings)?;
        }
        if cli.live.is_some() && facts.scaled.iter().any(|one| one.autoscaler == Ok(None)) {
            let note = "an autoscaler that the file lacks counts as absent; save \
                        horizontalpodautoscalers and scaledobjects too";
            facts.notes.push(note.to_owned());
        }
        if cli.keeps(Fields::All) {
            facts.read_shared(observed, settings)?;
        } else if settings.keep_owners != Settings::default().keep_owners {
            facts.warnings.push("--keep-owner has no effect without --fields all".to_owned());
        } else if !settings.keep_fields.is_empty() {
            facts.warnings.push("--keep-field has no effect without --fields all".to_owned());
        }
        Ok(facts)
    }

    fn read_jobs(
        &mut self,
        context: &Context,
        manifest: &Manifest<'_>,
        observed: &Observed,
        kept: &[KeptImage],
    ) {
        let words = ["batch/v1", HOOK_ANNOTATION].map(Finder::new);
        let images: Vec<_> = kept.iter().map(|image| Finder::new(&image.chart)).collect();
        let (mut objects, unreadable) = manifest.objects(|body| {
            words.iter().any(|word| word.find(body).is_some())
                && (images.iter().any(|image| image.find(body).is_some()) || may_be_a_job(body))
        });
        if !kept.is_empty() {
            self.warnings
                .extend(unreadable.iter().map(|why| format!("{why}; its images are the chart's")));
        }
        objects.retain(|object| jobs::follows(&object.value));
        let revisions = |object: &Object| {
            if is_hook(&object.value) {
                Vec::new()
            } else {
                observed.revisions(context, &object.value)
            }
        };
        let revisions: Vec<_> = objects.iter().map(revisions).collect();
        let followers = objects.iter().zip(&revisions).map(|(object, revisions)| {
            let namespace = observed.reference(object).namespace;
            (object, Follower { object: &object.value, namespace, revisions, kept })
        });
        let followers: Vec<_> = followers.filter(|(_, follower)| follower.matters()).collect();
        let immutable = followers.iter().filter(|(object, _)| jobs::is_immutable(&object.value));
        let immutable: Vec<_> = immutable.map(|(object, _)| observed.reference(object)).collect();
        let mut read = observed.objects(&immutable).into_iter();
        for (object, follower) in followers {
            let live = if jobs::is_immutable(&object.value) { read.next() } else { None };
            let live = live.unwrap_or(Ok(None));
            let verdicts =
                follower.decide(live.as_ref().map(|job| job.as_ref().map(|job| &job.value)));
            let reference = observed.reference(object);
            self.jobs.extend(verdicts.into_iter().map(|it| Decided::within(object, reference, it)));
        }
    }

    fn read_autoscalers(
        &mut self,
        context: &Context,
        manifest: &'m Manifest<'_>,
        observed: &'m Observed,
        settings: &Settings,
    ) -> Result<(), String> {
        let (mut rendered, mut lists) = (None, BTreeMap::new());
        for target in manifest.targets.iter().filter(|target| !target.hook) {
            let Some(replicas) = observed.replicas(target)?.filter(Replicas::differ) else {
                continue;
            };
            let (kind, namespace) = (target.kind.as_str(), observed.namespace_of(target));
            let name = target.name.as_deref().unwrap_or_default();
            let reference = Reference { api_version: "apps/v1", kind, namespace, name };
            let had_none = || {
                let previous = observed.previous(context, &observed.named(target));
                previous.is_ok_and(|it| it.stored(&replicas::path()).is_null())
            };
            if replicas.is_untouched(settings, had_none) {
                continue;
            }
            let rendered: &Vec<_> = rendered.get_or_insert_with(|| {
                let word = Finder::new("scaleTargetRef");
                let (mut objects, unreadable) = manifest.objects(|body| word.find(body).is_some());
                // Helm deletes an autoscaler that has become a hook.
                objects.retain(|object| !is_hook(&object.value));
                self.warnings
                    .extend(unreadable.iter().map(|why| format!("{why}; it scales nothing")));
                objects
            });
            let beside = rendered.iter().filter(|it| observed.reference(it).namespace == namespace);
            let beside: Vec<_> = beside.map(|it| &it.value).collect();
            let mut autoscaler = Ok(replicas::autoscaler(beside.iter().copied(), kind, name));
            let stays = |live: &&Value| {
                replicas::autoscaler([*live], kind, name).is_some()
                    && !replicas::is_outgoing(
                        live,
                        &beside,
                        || observed.history(context).ok(),
                        settings,
                    )
            };
            for resource in AUTOSCALERS {
                if matches!(autoscaler, Ok(Some(_))) {
                    break;
                }
                let list = lists
                    .entry((resource, namespace))
                    .or_insert_with(|| observed.list(resource, namespace));
                let listed = list
                    .as_ref()
                    .map(|list| replicas::autoscaler(list.iter().filter(stays), kind, name));
                autoscaler = replicas::either(autoscaler, listed.map_err(FetchError::clone));
            }
            self.scaled.push(Scaled { target, reference, replicas, autoscaler });
        }
        Ok(())
    }

    fn read_shared(&mut self, observed: &'m Observed, settings: &Settings) -> Result<(), String> {
        for (object, live) in &observed.all {
            let Some(live) = live else { continue };
            let Reference { kind, name, .. } = observed.reference(object);
            let comparison = Comparison::new(&object.value, live.value.clone())
                .map_err(|why| format!("read the live {kind} {name}: {why}; {READS_ALL}"))?;
            let fields = comparison.shared(settings);
            if !fields.is_empty() {
                let path = live.path.as_deref().filter(|_| fields.may_conflict());
                self.shared.push(Shared { object, path, comparison, fields, conflicts: None });
            }
        }
        let Some((cluster, runtime)) = &observed.connection else { return Ok(()) };
        let runs = self.shared.iter().map(async |Shared { path, comparison, .. }| {
            let manager = comparison.helm_manager(settings);
            Some(cluster.dry_run((*path)?, &comparison.body, manager).await)
        });
        for (answer, shared) in
            runtime.block_on(concurrently(runs)).into_iter().zip(&mut self.shared)
        {
            let Reference { kind, name, .. } = observed.reference(shared.object);
            match answer {
                None => {}
                Some(Ok(conflicts)) => shared.conflicts = Some(conflicts),
                Some(Err(why)) => self.warnings.push(format!(
                    "the dry run of {kind} {name} failed, so its managedFields alone decide: {why}"
                )),
            }
        }
        Ok(())
    }

    /// Whether `--fields all` has anything to decide. If so, the apply method must be known.
    pub(super) fn has_shared_fields(&self) -> bool {
        !self.shared.is_empty()
    }

    /// Returns at most one verdict per field. The rule of `--fields all` runs last.
    pub(super) fn decide(
        &self,
        context: &Context,
        observed: &Observed,
        settings: &Settings,
    ) -> Vec<Decided> {
        let (mut all, mut settled) = (self.jobs.clone(), Vec::new());
        for Scaled { target, reference, replicas, autoscaler } in &self.scaled {
            let at = (target.document, target.in_document(&replicas::path()));
            if matches!(autoscaler, Ok(Some(_)))
                || replicas::is_left_over(&replicas.owners, autoscaler)
            {
                settled.push(at.clone());
            }
            let previous = || {
                let object = observed.named(target);
                observed.previous(context, &object).map(|_| observed.revisions(context, &object))
            };
            let workload = (reference.kind, reference.namespace, reference.name);
            let verdict = replicas::decide(workload, replicas, autoscaler, previous, settings);
            all.extend(verdict.map(|verdict| Decided::new(*reference, at, verdict)));
        }
        for Shared { object, comparison, fields, conflicts, .. } in &self.shared {
            let previous = || observed.previous(context, &object.value);
            let mut verdicts = comparison.decide(fields, conflicts.as_deref(), previous, settings);
            verdicts.retain(|verdict| {
                let at = (object.document, object.in_document(&verdict.path));
                let is_kept = |known: &Decided| known.at == at && known.verdict.decision.keeps();
                !settled.contains(&at) && !all.iter().any(is_kept)
            });
            for verdict in verdicts {
                let new = Decided::within(object, Reference::of(&comparison.live, ""), verdict);
                match all.iter_mut().find(|known| known.at == new.at) {
                    Some(known) => *known = new,
                    None => all.push(new),
                }
            }
        }
        all
    }
}

/// Whether a document may hold a Job that is no hook. An earlier upgrade may have given it a workload's
/// image, which it must keep even if that workload is gone.
pub(super) fn may_be_a_job(body: &[u8]) -> bool {
    let has = |word: &str| memmem::find(body, word.as_bytes()).is_some();
    has("batch/v1")
        && !has(HOOK_ANNOTATION)
        && memmem::find_iter(body, "Job").any(|at| !body[..at].ends_with(b"Cron"))
        && has("containers")
}
