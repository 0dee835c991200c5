//! Turns the input manifests into the output.

use std::borrow::Cow;

use belay_connect::error_chain;

use crate::{
    helm::{Command, DryRun, Parent},
    program::{
        Context, check,
        decide::Decisions,
        edit, empty,
        read::{self, Facts, Revisions, Run, is_always_read},
        write,
    },
    report::Report,
    scan::{self, Manifest},
    split,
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
        && let Cow::Owned(annotated) = edit::annotations::copy_from_pods(&manifest, report)?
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
    report.input.workloads =
        manifest.targets.iter().filter(|target| is_always_read(target)).count();
    // Helm 3 has written the files by now. Helm 4 writes what it gets back.
    let has_output_dir = context.parent.helm().is_some_and(|helm| helm.has_output_dir);
    if has_output_dir && !read::is_from_helm_4(manifest) && !context.cli.offline {
        report.warn([OUTPUT_DIR.to_owned()]);
    }
    if manifest.input.trim_ascii().is_empty() {
        let output = empty::answer(context, manifest, report)?;
        return refuse_if_strict(context, report).map(|()| output.into());
    }
    refuse_without_cluster(context)?;

    let (reader, observed) = read::release(context, manifest, report)?;
    let revisions = Revisions::parse(context, &observed);
    let run = Run::new(context, manifest, &observed, &revisions);
    let facts = Facts::read(&run, &reader, report)?;

    let mut decisions = Decisions::draft(&run, &facts, report)?;
    check::give_up_invalid_values(&run, &reader, &facts, &mut decisions.fields);
    decisions.complete(&run, report)?;

    let output = edit::apply(&run, manifest, &decisions, report)?;
    check::output(&run, &reader, &facts, &decisions, &output, report)?;
    refuse_if_strict(context, report)?;

    if let Some(connection) = &reader.connection {
        write::carry_out(&run, connection, &decisions.writes, report)?;
    }
    Ok(output)
}

fn refuse_if_strict(context: &Context, report: &Report) -> Result<(), String> {
    if !context.cli.strict || report.alerts.is_empty() {
        return Ok(());
    }
    Err(format!(
        "--strict refuses this run, and nothing was changed: {}. To go on all the same, run it \
         once without --strict",
        report.alerts.join(". Also: ")
    ))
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
