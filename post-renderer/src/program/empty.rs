//! Answers empty input. A chart without documents looks the same as a script that has read the
//! manifests by mistake, and Helm deletes whatever the output lacks.

use std::fs;

use crate::{
    helm::{Command, Invocation, Parent, ask::ask},
    program::{Context, observe::observe},
    report::Report,
    scan::Manifest,
};

/// Helm 4 rejects empty output, but accepts this.
const NO_DOCUMENT: &[u8] = b"# belay: the chart renders no document\n";

const DANGER: &str = "the input is empty, which would delete every object of the release. If a \
    script runs belay, check that it passes the manifests on. If the chart is meant to render \
    nothing, upgrade once without the post-renderer";

pub(super) fn answer<'i>(
    context: &Context,
    manifest: &Manifest<'i>,
    report: &mut Report,
) -> Result<&'i [u8], String> {
    let is_helm_4 = context.environment.plugin_name.is_some();
    if !may_delete(context, manifest, report)? {
        return Ok(if is_helm_4 && is_fed_by_helm(context) { NO_DOCUMENT } else { manifest.input });
    }
    // Helm 3 accepts empty output, and may have the variable from a plugin that runs it.
    if !is_helm_4 || context.parent.helm().is_some_and(is_helm_3) {
        return Err(DANGER.to_owned());
    }
    report.warn([DANGER.to_owned()]);
    Ok(manifest.input)
}

fn is_helm_3(helm: &Invocation) -> bool {
    let version = helm.executable.as_deref().and_then(|helm| ask(helm, &["version", "--short"]));
    version.is_none_or(|version| version.starts_with("v3."))
}

fn may_delete(
    context: &Context,
    manifest: &Manifest<'_>,
    report: &mut Report,
) -> Result<bool, String> {
    let is_upgrade = match context.parent.helm() {
        Some(helm) => helm.command == Command::Upgrade && !helm.is_dry_run(),
        // Without the release's name, an install of a chart with nothing but hooks looks the same.
        None if context.is_embedded() => context.cli.place().release.is_some(),
        None => {
            matches!(context.parent, Parent::Hidden { .. })
                && context.environment.plugin_name.is_some()
        }
    };
    if !is_upgrade {
        // Helm 3 still runs the chart's hooks, so the cluster must be the expected one.
        if context.is_deploying() && context.cli.expect_server.is_some() && !context.cli.offline {
            observe(context, manifest, &[], report)?;
        }
        return Ok(false);
    }
    let observed = observe(context, manifest, &[], report)?;
    let history = observed.history_of(context, |_| true);
    let is_empty = history.is_ok_and(|history| history.current().next().is_none());
    Ok(!is_empty && !observed.is_new(context))
}

/// In a script, empty input may come from a failed step.
fn is_fed_by_helm(context: &Context) -> bool {
    let is_redirected = fs::metadata("/dev/stdin").is_ok_and(|stdin| stdin.is_file());
    !is_redirected && !context.parent.helm().is_some_and(|helm| helm.behind_script)
}
