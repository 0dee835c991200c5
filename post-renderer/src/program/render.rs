//! Turns the input manifests into the output.

use std::borrow::Cow;

use belay_connect::error_chain;
use belay_render_rules::{Decision, Verdict};

use crate::{
    helm::{Command, DryRun, Parent},
    program::{
        Context, apply,
        decide::{Decisions, decide, failures, strips},
        empty, exposure, handover, newline,
        observe::is_always_read,
        pod_annotations, record_size, replacement, review, signature, way_back,
    },
    report::{FieldLine, Report, outcome_note},
    scan::{self, Manifest},
    splice::{self, Action, Edit, Outcome},
    split, verify,
};

const OUTPUT_DIR: &str = "`helm template --output-dir` writes its files without belay's changes, so \
    they have the chart's images, which may be outdated. Leave that flag out, and redirect the output";

pub(super) fn render<'i>(
    context: &Context,
    input: &'i [u8],
    report: &mut Report,
) -> Result<Cow<'i, [u8]>, String> {
    let prefix = context.cli.annotation_prefix.as_str();
    let manifest = scan::read(input, prefix.to_owned()).map_err(|error| error_chain(&error))?;
    if !context.cli.offline
        && let Cow::Owned(annotated) = pod_annotations::copy(&manifest, report)?
    {
        let manifest = scan::read(&annotated, prefix).map_err(|error| error_chain(&error))?;
        return Ok(keep_fields(context, &manifest, report)?.into_owned().into());
    }
    keep_fields(context, &manifest, report)
}

fn keep_fields<'i>(
    context: &Context,
    manifest: &Manifest<'i>,
    report: &mut Report,
) -> Result<Cow<'i, [u8]>, String> {
    report.input.documents = split::count(&manifest.documents);
    report.input.workloads = manifest.targets.iter().filter(|one| is_always_read(one)).count();
    let is_helm_4 = apply::is_marked(manifest);
    // Helm 3 has written the files by now. Helm 4 writes what it gets back.
    let has_output_dir = context.parent.helm().is_some_and(|helm| helm.has_output_dir);
    if has_output_dir && !is_helm_4 && !context.cli.offline {
        report.warn([OUTPUT_DIR.to_owned()]);
    }
    if manifest.input.trim_ascii().is_empty() {
        return empty::answer(context, manifest, report).map(Cow::Borrowed);
    }
    refuse_without_cluster(context)?;
    let decided = decide(context, manifest, is_helm_4, report)?;
    if let Some(failures) = failures(&decided.images, &decided.fields) {
        return Err(failures);
    }
    let output = edit(context, manifest, &decided, report)?;
    let Decisions { observed, settings, kept, memos, fields, .. } = &decided;
    if way_back::matters(context, observed, is_helm_4) {
        let strips = strips(&decided.images, fields);
        let accepts = decided.images.iter().any(|(_, verdict)| verdict.is_accepted);
        way_back::Check { context, observed, settings, kept, memos, strips, accepts, is_helm_4 }
            .run(&output, report)?;
    }
    report.warn(record_size::warning(context, observed, fields, &output));
    if is_helm_4 {
        report.warn(newline::warnings(context, manifest, observed));
    }
    report.warn(replacement::warnings(context, manifest, &decided));
    review::run(context, manifest, &decided, report);
    // A run that `--strict` refuses changes nothing.
    if !context.cli.strict || report.alerts.is_empty() {
        handover::run(context, manifest, &decided, is_helm_4, report)?;
        report.warn(exposure::mark(context, manifest, &decided));
    }
    Ok(output)
}

/// Carries out the decisions, and verifies the result.
fn edit<'i>(
    context: &Context,
    manifest: &Manifest<'i>,
    Decisions { images: verdicts, fields, memos, .. }: &Decisions,
    report: &mut Report,
) -> Result<Cow<'i, [u8]>, String> {
    let images = verdicts.iter().filter_map(|((target, container), verdict)| {
        Some((Edit::image(manifest, *target, *container, action(verdict)?), &verdict.sentence))
    });
    let others = fields.iter().filter_map(|one| Some((one.edit(manifest)?, &one.line.sentence)));
    let (edits, sentences): (Vec<_>, Vec<_>) = images.chain(others).unzip();
    let advice = if fields.is_empty() { "" } else { "; --fields chooses which fields are edited" };
    let spliced = splice::apply(manifest, &edits).map_err(|error| error_chain(&error) + advice)?;
    verify::check(manifest, &edits, &spliced).map_err(|error| error_chain(&error) + advice)?;
    let notes = sentences.iter().zip(&spliced.outcomes);
    report.notes.extend(notes.filter_map(|(sentence, outcome)| outcome_note(sentence, *outcome)));
    if context.parent.helm().map_or(!context.cli.explain, |helm| helm.command == Command::Template)
    {
        for FieldLine { path, name, namespace, sentence, .. } in
            fields.iter().filter(|one| one.keeps_a_secret()).map(|one| &one.line)
        {
            if sentences
                .iter()
                .zip(&spliced.outcomes)
                .any(|it| *it.0 == sentence && *it.1 != Outcome::Stripped)
            {
                report.warn([format!(
                    "the output has the live value of {path} of Secret {namespace}/{name}; keep it out of logs"
                )]);
            }
        }
    }
    let memos = memos.iter().map(|(document, memo)| (*document, memo.comment()));
    let (memos, mut output): (Vec<_>, _) = (memos.collect(), spliced.bytes);
    if !memos.is_empty() {
        let commented = splice::add_comments(&output, &memos);
        verify::same_values(&output, &commented).map_err(|error| error_chain(&error) + advice)?;
        output = commented.into();
    }
    if let Some(signed) = signature::sign(context, &output) {
        output = signed.into();
    }
    // Borrowed output is the unchanged input.
    if let Cow::Owned(output) = &output {
        check_document_count(manifest, output)?;
    }
    Ok(output)
}

/// Checks the number of documents. `verify` already has, but losing all documents deletes the
/// release, which is the worst thing this program could do.
fn check_document_count(manifest: &Manifest<'_>, output: &[u8]) -> Result<(), String> {
    let (before, after) = (split::count(&manifest.documents), split::count(&split::split(output)));
    if before == after && before > 0 {
        return Ok(());
    }
    Err(format!("count the documents before writing them: {after}, where {before} came in"))
}

fn action(verdict: &Verdict) -> Option<Action<&str>> {
    match &verdict.decision {
        Decision::Preserve { image } => Some(Action::Preserve(image)),
        Decision::Strip { image } => Some(Action::Strip(image)),
        Decision::Pass { .. } | Decision::Fail { .. } => None,
    }
}

/// Rejects `--offline` and `--live` if Helm is about to write to a cluster, since it then needs the
/// current images.
fn refuse_without_cluster(context: &Context) -> Result<(), String> {
    let (option, harm) = match (context.cli.offline, &context.cli.live) {
        (false, None) => return Ok(()),
        (true, None) => ("--offline", "would put the chart's image back"),
        (false, Some(_)) => ("--live", "the file's images may be out of date"),
        (true, Some(_)) => {
            return Err("--offline ignores the objects of --live; leave one of them out".to_owned());
        }
    };
    match &context.parent {
        Parent::Helm(helm)
            if matches!(helm.command, Command::Upgrade | Command::Install)
                && helm.dry_run != Some(DryRun::Client) =>
        {
            Err(format!(
                "{option} is refused: this Helm is about to write to a cluster, and {harm}; leave \
                 {option} out, or add --dry-run=client to Helm"
            ))
        }
        _ => Ok(()),
    }
}
