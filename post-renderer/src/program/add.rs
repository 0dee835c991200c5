//! Adds what the chart lacks for the operator: the settings of a group's members, and the CronJob
//! of a migration. All later steps take these additions for a part of the chart.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::{NamedValue as _, annotations::AnnotationKey};
use belay_render_rules::{
    ObjectName,
    additions::{
        group::{Annotations, copied_keys},
        migration::write_cron_job,
    },
    chart::{Chart, Workloads},
};
use belay_workload::WorkloadKind;

use crate::{
    program::{
        edit::{annotations::build_edits, apply_and_verify},
        process::error::RunError,
        read::{Reader, Run, Workload, application, chart},
    },
    report::Report,
};

const ADVICE: &str = "; give this workload Belay's annotations and a group in its template";

/// Returns `None` if there is nothing to add.
pub(super) fn to_manifests(
    run: &Run<'_>,
    reader: &Reader,
    report: &mut Report,
) -> Result<Option<Vec<u8>>, RunError> {
    if !may_need_additions(run) {
        return Ok(None);
    }

    let mut workloads = Workloads::from(application::without_copies(run));
    let first_try = chart::view(run, &workloads).form_groups(|_| None);
    let resting = application::read_resting(run, reader, &first_try.apart);
    let mut members = first_try.additions.iter().map(|(member, _)| member);
    if members.any(|member| member.kind != WorkloadKind::Deployment.as_str() && !member.is_updated)
    {
        let operator = application::read_operator(run, reader);
        workloads = chart::with_kinds(workloads.to_vec(), operator).into();
    }

    let chart = chart::view(run, &workloads);
    let grouping = chart.form_groups(|member| resting.get(&member.to_string()).map(String::as_str));
    let additions = grouping.additions.into_iter();
    let additions = additions.map(|(member, added)| (member.object_name(), added)).collect();
    let annotated = annotate(run, additions, report)?;

    // A stored revision has its CronJob already.
    let is_restored = run.context.restores.is_some();
    let cron_jobs = if is_restored { Vec::new() } else { copy_jobs(run, reader, chart, report) };
    if cron_jobs.is_empty() {
        return Ok(annotated);
    }

    let mut output = annotated.unwrap_or_else(|| run.manifest.input.to_vec());
    for document in cron_jobs {
        // A second line break would become part of a text that ends the input.
        let separator: &[u8] = if output.ends_with(b"\n") { b"---\n" } else { b"\n---\n" };
        output.extend([separator, document.as_bytes()].concat());
    }
    Ok(Some(output))
}

/// Spares the chart of a single workload a second look at its documents.
fn may_need_additions(run: &Run<'_>) -> bool {
    let workloads: Vec<_> = run.non_hook_workloads().collect();
    let has_reason = |workload: &&Workload<'_>| {
        workload.live_source().is_some()
            || (workload.is_annotated()
                && (workloads.len() > 1
                    || workload.upcoming_annotation(AnnotationKey::Before).is_some()))
    };
    !run.context.cli.offline && !run.observed.has_failed_read() && workloads.iter().any(has_reason)
}

fn annotate<'a>(
    run: &Run<'a>,
    mut additions: BTreeMap<ObjectName<'a>, Annotations>,
    report: &mut Report,
) -> Result<Option<Vec<u8>>, RunError> {
    let prefix = &run.context.cli.annotation_prefix;
    let in_input: BTreeSet<_> =
        run.non_hook_workloads().map(|workload| workload.object_name().for_kubectl()).collect();

    let mut edits = Vec::new();
    for workload in run.non_hook_workloads() {
        let is_cut_off = run.is_pipe
            && workload.live_source().is_some_and(|source| !in_input.contains(source))
            && !workload.scanned.annotations.contains_key(AnnotationKey::Repo.as_str());
        let added = additions.remove(&workload.object_name());
        let mut added =
            added.or_else(|| is_cut_off.then(|| live_copies(workload))).unwrap_or_default();
        added.retain(|(key, value)| workload.scanned.annotations.get(key.as_str()) != Some(value));
        if added.is_empty() {
            continue;
        }

        let keys: Vec<_> = added.iter().map(|(key, _)| prefix.key(*key)).collect();
        report.notes.push(format!("{workload} gets {} for its group", keys.join(", ")));
        let values = added.into_iter().map(|(_, value)| value.into());
        edits.extend(build_edits(
            run.manifest,
            workload.scanned,
            keys.into_iter().zip(values).collect(),
        ));
    }

    if edits.is_empty() {
        return Ok(None);
    }
    Ok(Some(apply_and_verify(run.manifest, &edits, ADVICE)?.bytes.into_owned()))
}

/// A pipe may have only some of an application's files, and must not take the others' settings
/// away.
fn live_copies(workload: &Workload<'_>) -> Annotations {
    let keys = copied_keys().chain([AnnotationKey::CopiedFrom]);
    let missing = keys.filter(|key| !workload.scanned.annotations.contains_key(key.as_str()));
    missing.filter_map(|key| Some((key, workload.live()?.annotation(key)?.to_owned()))).collect()
}

/// Returns one document for each Job that `before` names. If the live CronJob cannot be read, the
/// step `check` refuses the run.
fn copy_jobs(run: &Run<'_>, reader: &Reader, chart: Chart<'_>, report: &mut Report) -> Vec<String> {
    let mut migrations = chart.named_migrations();
    migrations.retain(|migration| {
        migration.job_to_copy().is_some()
            && application::may_write_template(run, reader, migration.template())
    });
    if migrations.is_empty() {
        return Vec::new();
    }

    let objects = chart::parse_jobs(run);
    let objects: BTreeMap<_, _> =
        objects.iter().map(|object| (run.observed.object_name(object), &object.value)).collect();
    let documents = migrations.iter().filter_map(|migration| {
        let job = migration.job_to_copy()?;
        let object = objects.get(&job.object_name())?;
        report.notes.push(format!("belay adds the {}, as a copy of {job}", migration.template()));
        Some(write_cron_job(migration, job, object, chart.prefix))
    });
    documents.collect()
}
