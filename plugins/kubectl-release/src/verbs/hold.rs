//! `hold`: stops updates of a target.

use belay_api::{annotations::AnnotationKey, shell::quote};
use clap::Args;

use super::change::{Target, print_result};
use crate::{Error, Exit, Session, cli::change::ChangeArgs, read::Parts};

/// The annotation's value for a hold without a tag.
const NO_TAG: &str = "true";

#[derive(Debug, Clone, Args)]
pub struct HoldArgs {
    /// Name of the target
    pub name: String,
    /// The tag to stay at; default: the running version
    pub tag: Option<String>,
    #[command(flatten)]
    pub change: ChangeArgs,
}

pub async fn run(args: &HoldArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let value = args.tag.as_deref().unwrap_or(NO_TAG);
    if value.trim().is_empty() || value.chars().any(char::is_control) {
        return Err(Error::usage("the tag to hold is empty, or has control characters"));
    }
    let parts = Parts { group: true, releases: args.tag.is_some(), ..Parts::default() };
    let target = Target::read(&args.name, None, parts, session).await?;
    let version = args.tag.as_deref().filter(|tag| *tag != NO_TAG);
    let version = version.map(|text| target.version_called(text)).transpose()?;
    let value = version.as_deref().unwrap_or(NO_TAG);
    let said = target.subject().command_args();
    if target.annotation(AnnotationKey::Hold) == Some(value) {
        let words = if value == NO_TAG { "held".to_owned() } else { format!("held at {value}") };
        session.out.note(format!("unchanged: {} is {words}", args.name))?;
        return print_result(&target.workload, "unchanged", &args.change, session);
    }
    let object =
        target.annotate(&[(AnnotationKey::Hold, Some(value))], args.change.dry_run).await?;
    let exit = print_result(&object, "held", &args.change, session)?;
    if let Some(others) = target.others() {
        session.out.note(format!("note: this also stops updates of {others}"))?;
    }
    if value != NO_TAG && !runs(&target, value) {
        let runs = target.snapshot.status().and_then(|status| status.current.clone());
        let runs = runs.and_then(|current| current.tag.or(current.image)).unwrap_or_default();
        session
            .out
            .note(format!("note: {} runs {runs}; a hold moves nothing by itself", args.name))?;
        session.out.note(format!("hint: kubectl release rollback {said} --to {}", quote(value)))?;
    } else {
        session.out.note(format!("hint: kubectl release resume {said}"))?;
    }
    Ok(exit)
}

/// Whether `tag` is the running tag, ignoring a leading `v`.
fn runs(target: &Target, tag: &str) -> bool {
    let status = target.snapshot.status();
    let current = status.and_then(|status| status.current.as_ref());
    let running = current.and_then(|current| current.tag.as_deref());
    let is_same = |running: &str| {
        running.strip_prefix('v').unwrap_or(running) == tag.strip_prefix('v').unwrap_or(tag)
    };
    running.is_some_and(is_same)
}
