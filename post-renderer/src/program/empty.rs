//! Decides what to do with empty input.
//!
//! Helm deletes whatever the output lacks. That is right for a chart that renders nothing, but a
//! disaster if a script has swallowed the manifests. Only Helm's command line tells the two apart.

use std::{env, fs, path::Path};

use crate::{
    helm::{Command, Invocation, Parent},
    program::{
        Context,
        check::find_loss_of_all,
        process::error::RunError,
        read::{Revisions, Run, observe},
    },
    report::Report,
    scan::Manifest,
};

/// Helm 4 rejects empty output, but accepts this.
const NO_DOCUMENT: &[u8] = b"# belay: the chart renders no document\n";

/// Returns what to write for empty input. Fails if that might delete the release's objects.
pub(super) fn output_for<'i>(
    context: &Context,
    manifest: &Manifest<'i>,
    report: &mut Report,
) -> Result<&'i [u8], RunError> {
    // Helm 4 runs a post-renderer as a plugin, and so sets `HELM_PLUGIN_NAME`.
    let is_helm_4 = context.environment.plugin_name.is_some();
    if !may_delete(context, manifest, report)? {
        // Behind a script the output stays empty, so that Helm 4 still rejects it if a step of that
        // script has failed.
        if !is_helm_4 || !is_fed_by_helm(context) {
            return Ok(manifest.input);
        }
        check_way_back(context, manifest, report);
        return Ok(NO_DOCUMENT);
    }

    // Helm 4 rejects empty output by itself, but Helm 3 accepts it. And Helm 3 has the plugin's
    // variable too if a plugin runs it.
    if !is_helm_4 || context.parent.helm().is_some_and(may_be_helm_3) {
        return Err(RunError::EmptyInput);
    }
    report.warn([RunError::EmptyInput.to_message(report.applier)]);
    Ok(manifest.input)
}

/// Says so if Helm could not roll this upgrade back. A chart that renders nothing is meant to
/// delete everything, so neither that nor a cluster that cannot be read stops the upgrade.
fn check_way_back(context: &Context, manifest: &Manifest<'_>, report: &mut Report) {
    let is_upgrade = context.parent.helm().is_some_and(|helm| helm.command == Command::Upgrade);
    if !is_upgrade || context.cli.offline {
        return;
    }
    let Ok((reader, observed)) = observe(context, manifest, &[], report) else { return };

    let revisions = Revisions::parse(context, &observed);
    let run = Run::new(context, manifest, &observed, &revisions);
    report.add_problems(find_loss_of_all(&run, &reader), run.wording());
}

fn may_be_helm_3(helm: &Invocation) -> bool {
    helm.ask_version().is_none_or(|version| version.starts_with("v3."))
}

/// Whether empty output might delete objects that the chart still renders.
fn may_delete(
    context: &Context,
    manifest: &Manifest<'_>,
    report: &mut Report,
) -> Result<bool, RunError> {
    let is_upgrade = match context.parent.helm() {
        Some(helm) => helm.command == Command::Upgrade && !helm.is_dry_run(),
        // A program that embeds Helm, such as OpenTofu's provider, has no Helm command line.
        // Without the release's name, an install of a chart with nothing but hooks looks the same.
        None if context.parent.embeds_helm() => context.cli.location().release.is_some(),
        // Helm 4 has started the plugin, but its command line is hidden, so it may be upgrading.
        None => {
            matches!(context.parent, Parent::Hidden { .. })
                && context.environment.plugin_name.is_some()
        }
    };
    // If Helm runs `belay` directly, no script can have lost the manifests, so the chart really
    // renders nothing.
    if !is_upgrade || is_named_by_helm(context) {
        // Helm 3 still runs the chart's hooks, so the cluster must be the expected one. `observe`
        // fails if it is not.
        if context.is_deploying() && context.cli.expect_server.is_some() && !context.cli.offline {
            observe(context, manifest, &[], report)?;
        }
        return Ok(false);
    }

    let (_, observed) = observe(context, manifest, &[], report)?;
    // Empty output deletes nothing if the release is new or has no objects. If the records cannot
    // be read, the release counts as having objects.
    let is_empty = observed
        .parse_history(|_| true)
        .is_ok_and(|history| history.current_objects().next().is_none());
    Ok(!is_empty && !observed.is_new_release())
}

/// Whether `--post-renderer` names this program. A script that ends with `exec belay` leaves no
/// process between the two.
fn is_named_by_helm(context: &Context) -> bool {
    let Some(name) = context.parent.helm().and_then(|helm| helm.post_renderer.as_deref()) else {
        return false;
    };
    let is_own_plugin = name == "belay" && context.environment.plugin_name.as_deref() == Some(name);
    is_fed_by_helm(context) && (is_own_plugin || is_this_program(Path::new(name)))
}

/// Looks a bare name up on `PATH`, as Helm 3 does.
fn is_this_program(name: &Path) -> bool {
    let folders = if name.components().count() == 1 {
        env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect()
    } else {
        vec![".".into()]
    };
    let with_suffix = format!("{}{}", name.display(), env::consts::EXE_SUFFIX);
    let mut files =
        folders.iter().flat_map(|folder| [folder.join(name), folder.join(&with_suffix)]);

    let named = files.find(|file| file.is_file()).and_then(|file| file.canonicalize().ok());
    named.is_some() && named == env::current_exe().and_then(fs::canonicalize).ok()
}

/// Whether the input comes straight from Helm. In a script, empty input may come from a failed
/// step.
fn is_fed_by_helm(context: &Context) -> bool {
    let is_redirected = fs::metadata("/dev/stdin").is_ok_and(|stdin| stdin.is_file());
    !is_redirected && !context.parent.helm().is_some_and(|helm| helm.is_behind_script)
}
