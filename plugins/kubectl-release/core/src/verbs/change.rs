//! What all verbs that write have in common: how they send a request, and report its result.

use std::time::Duration;

use kube::{
    ResourceExt,
    api::{PatchParams, PostParams},
};
use serde::Serialize;
use serde_json::json;

use crate::{
    Error, Exit, FIELD_MANAGER, Session,
    cli::change::{ChangeArgs, DryRun},
    error::ErrorClass,
    facts::snapshot::Outage,
    print::{Line, Paint, object},
};

/// How long to wait for the operator to act.
pub(super) const OPERATOR_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the parameters of a patch. In a client-side dry run, the caller must not send it at all.
pub(super) fn patch_params(dry_run: DryRun) -> PatchParams {
    PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        dry_run: dry_run == DryRun::Server,
        ..PatchParams::default()
    }
}

/// Returns the parameters for creating an object. In a client-side dry run, the caller must not
/// send it at all.
pub(super) fn post_params(dry_run: DryRun) -> PostParams {
    PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), dry_run: dry_run == DryRun::Server }
}

/// Whether a write may have been made in spite of this error, because the API server or a proxy
/// before it has failed instead of refusing it.
pub fn is_answer_lost(error: &Error) -> bool {
    // The last reason is the client's own, for an answer that is not the API server's.
    const FAILURES: [&str; 7] = [
        "InternalError",
        "ServerTimeout",
        "ServiceUnavailable",
        "500",
        "502",
        "503",
        "Failed to parse error data",
    ];

    error.class == ErrorClass::Unreachable || FAILURES.iter().any(|reason| error.has_reason(reason))
}

/// Adds to the error of a write that its outcome is unknown, if it is.
pub(super) fn admit_lost_answer(error: Error, dry_run: DryRun) -> Error {
    if dry_run != DryRun::None || !is_answer_lost(&error) {
        return error;
    }
    error.with_cause(
        "the outcome is unknown: the change may have been made, so check before you repeat it",
    )
}

pub(super) fn warn_of_outages<'o>(
    outages: impl IntoIterator<Item = &'o Outage>,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    for Outage { description, command, .. } in outages {
        let warning = Line::styled(Paint::Warn, "warning: ");
        session.out.print_note(
            warning.plain(format!("{description}: this waits until an operator runs")),
        )?;
        session.out.print_note(format!("hint: {command}"))?;
    }
    Ok(())
}

/// Returns the names of the targets that the label selector matches.
pub(super) async fn list_selected_targets(
    selector: Option<&str>,
    session: &mut Session<'_>,
) -> Result<Vec<String>, Error> {
    let cluster = session.cluster()?;
    let targets = cluster
        .list_targets(Some(&cluster.namespace), selector)
        .await
        .map_err(|error| cluster.explain_not_installed(error))?;
    if targets.is_empty() {
        session.out.print_note("No targets found.")?;
    }
    Ok(targets.iter().map(ResourceExt::name_any).collect())
}

/// Handles the result for one of several targets. An error is only printed, so that it does not
/// stop the rest. `exit` keeps the code of the last target that did not succeed.
pub(super) fn handle_target_result(
    result: Result<Exit, Error>,
    exit: &mut Exit,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    match result {
        Ok(Exit::Done) => {}
        Ok(code) => *exit = code,
        Err(error) => *exit = print_error(&error, session)?,
    }
    Ok(())
}

/// Prints an error after which the command goes on, and returns its exit code.
pub(super) fn print_error(error: &Error, session: &mut Session<'_>) -> Result<Exit, Error> {
    session.out.print_notes(error.lines(session.global.verbosity()))?;
    Ok(error.exit())
}

/// Prints a line about a write, on standard error if the output is machine-readable.
pub(super) fn print_outcome(
    line: String,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    match change.output.machine_format() {
        None => session.out.print_line(line)?,
        Some(_) => session.out.print_note(line)?,
    }
    Ok(())
}

/// Returns the suffix that marks a result line as a dry run.
pub(super) fn dry_run_suffix(dry_run: DryRun) -> &'static str {
    match dry_run {
        DryRun::None => "",
        DryRun::Client => " (dry run)",
        DryRun::Server => " (server dry run)",
    }
}

/// Prints the result of a write: `deployment.apps/web held`, or the object in the requested format.
/// In that example, `outcome` is `held`.
pub(super) fn print_result(
    object: &impl Serialize,
    outcome: &str,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let object = json!(object);
    if let Some(format) = change.output.machine_format() {
        return object::print_one(object, format, session.out);
    }

    let name = object::name_of(&object);
    Ok(session.out.print_line(format!("{name} {outcome}{}", dry_run_suffix(change.dry_run)))?)
}
