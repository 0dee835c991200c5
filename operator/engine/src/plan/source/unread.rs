//! Reports a source that cannot be read, so that no target looks up to date without a recent list.

use belay_api::{gates::WaitReason, target::Note};
use jiff::Timestamp;

use crate::{
    observed::SourceAnswer,
    plan::{
        findings::{Findings, Stall},
        target::Target,
    },
    stored::last_read_clause,
    time,
};

/// A poll of the source that did not return a list of versions.
struct Failure {
    message: String,
    /// `None` while the failure may still be temporary.
    stall: Option<Stall>,
    lasting_at: Timestamp,
}

/// Adds the note and the stall, even if selection did not run in this reconcile. Otherwise a Rollback
/// during an outage would clear them, and Belay would announce the same outage again afterwards.
pub(crate) fn report(target: &Target<'_>, findings: &mut Findings) {
    let Some(Failure { message, stall, lasting_at }) = failure(target) else { return };
    findings.note(Note::SourceUnread, &message);
    match stall {
        Some(stall) => findings.stall(stall, message),
        None => findings.wake(lasting_at),
    }
}

/// Says why selection cannot run.
pub(crate) fn explain_wait(target: &Target<'_>, findings: &mut Findings) {
    if let Some(SourceAnswer::Throttled { until }) = target.observed.source.value() {
        let reason = if target.config.repo.is_registry() {
            WaitReason::RegistryThrottled
        } else {
            WaitReason::GitHubThrottled
        };
        findings.wait_until(reason, *until);
    }
    let Some(failure) = failure(target).filter(|failure| failure.stall.is_none()) else { return };
    findings.unknown(&failure.message);
    // These stalls can be detected only while the source can be read, so keep the stored one. Otherwise
    // each failed poll would clear the stall, and the next successful poll would announce it again.
    if let Some((stall, message)) = target.was.stalled_by(&Stall::OF_NEXT_UPDATE) {
        findings.stall(stall, message);
    }
}

fn failure(target: &Target<'_>) -> Option<Failure> {
    let repo = &target.config.repo;
    let host = if repo.is_registry() { "the registry" } else { "GitHub" };
    let (answer, is_refusal) = match target.observed.source.get() {
        Ok(SourceAnswer::Found { .. } | SourceAnswer::NotAllowed) => return None,
        Ok(SourceAnswer::NotFound) => {
            let what = if repo.fixed_tag().is_some() { "tag" } else { "repository" };
            (format!("{host} shows no {what} {repo}"), true)
        }
        Ok(SourceAnswer::Denied { is_anonymous, status }) => {
            (denial(target, *is_anonymous, *status), true)
        }
        Ok(SourceAnswer::Throttled { .. }) => {
            (format!("{host} is rate-limiting the requests for {repo}"), false)
        }
        Err(why) => (why.to_owned(), false),
    };
    let note = target.was.note(Note::SourceUnread);
    let since = note.map_or(target.now, |note| note.since);
    let lasting_at = time::after(since, target.settings.windows.source);
    // After a restart, only the status knows when the source was last read.
    let clause = last_read_clause(&repo.to_string());
    let read = target.observed.source_read.map(|read| read.strftime("%FT%TZ").to_string());
    let read = read.or_else(|| Some(note?.message.rsplit_once(&clause)?.1.to_owned()));
    let message = match read {
        Some(read) => format!("{answer}{clause}{read}"),
        None if is_refusal => answer,
        None => format!("{answer}; no list has been read since the operator started"),
    };
    let was = |stall: Stall| target.was.stalled_by(&[stall]).is_some();
    let is_lasting = target.now >= lasting_at || was(Stall::SourceUnavailable);
    let stall = if is_refusal || (is_lasting && was(Stall::RepositoryNotFound)) {
        Some(Stall::RepositoryNotFound)
    } else {
        is_lasting.then_some(Stall::SourceUnavailable)
    };
    Some(Failure { message, stall, lasting_at })
}

fn denial(target: &Target<'_>, is_anonymous: bool, status: u16) -> String {
    let repo = &target.config.repo;
    let verb = if repo.fixed_tag().is_some() { "show" } else { "list" };
    match (repo.is_registry(), is_anonymous) {
        (true, true) => {
            format!(
                "the registry does not {verb} {repo} without a pull secret ({status}); see the \
                 chart's registry.readPullSecrets"
            )
        }
        (true, false) => {
            format!("the registry refuses the credentials for {verb}ing {repo} ({status})")
        }
        (false, true) => format!(
            "GitHub refuses to show {repo} without a token ({status}); see the chart's \
             github.tokenSecret"
        ),
        (false, false) => format!(
            "GitHub refuses the credential for {repo} ({status}); check the operator's token or App"
        ),
    }
}
