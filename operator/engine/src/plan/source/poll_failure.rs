//! Reports a source that cannot be read, so that no target looks up to date without a recent list.

use belay_api::target::{Note, WaitReason};
use jiff::Timestamp;

use crate::{
    observed::SourceAnswer,
    plan::{
        findings::{Findings, Stall},
        target_view::Target,
    },
    stored::source_last_read::SourceLastRead,
    support::time,
};

/// A poll of the source that did not return a list of versions.
struct PollFailure {
    message: String,
    /// `None` while the failure may still be temporary.
    stall: Option<Stall>,
    /// When the failure no longer counts as temporary.
    stalls_at: Timestamp,
}

/// Adds the note and the stall, even if selection did not run in this reconcile. Otherwise a
/// Rollback during an outage would clear them, and Belay would announce the same outage again
/// afterwards.
pub(crate) fn report(target: &Target<'_>, findings: &mut Findings) {
    let Some(PollFailure { message, stall, stalls_at }) = find_failure(target) else { return };
    findings.note(Note::SourceUnread, &message);
    if let Some(time) = last_read(target) {
        let read = SourceLastRead { repo: target.settings.repo.to_string(), time };
        findings.note(Note::SourceLastRead, read.to_string());
    }
    if let Some(note) = note_about_pull_secrets(target) {
        findings.note(note, "");
    }
    if target.observed.limitations.proxy_refuses_password {
        findings.note(Note::ProxyRefusesPassword, "");
    }
    match stall {
        Some(stall) => findings.stall(stall, message),
        None => findings.wake(stalls_at),
    }
}

/// The note from which the plugin works out what the operator lacks to log in to the registry.
fn note_about_pull_secrets(target: &Target<'_>) -> Option<Note> {
    if !target.settings.repo.is_registry() {
        return None;
    }
    match target.observed.source.value() {
        Some(SourceAnswer::Denied { is_anonymous: true, .. }) => Some(Note::PullSecretMissing),
        None if target.observed.limitations.cannot_read_pull_secrets => {
            Some(Note::PullSecretsForbidden)
        }
        _ => None,
    }
}

/// Says why selection cannot run.
pub(crate) fn explain_wait(target: &Target<'_>, findings: &mut Findings) {
    if let Some(SourceAnswer::Throttled { until }) = target.observed.source.value() {
        let reason = if target.settings.repo.is_registry() {
            WaitReason::RegistryThrottled
        } else {
            WaitReason::GitHubThrottled
        };
        findings.wait_until(reason, *until);
    }

    let Some(failure) = find_failure(target) else { return };
    if failure.stall.is_some() {
        return;
    }
    findings.report_failed_read(&failure.message);

    // These stalls can be detected only while the source can be read, so keep the stored one.
    // Otherwise each failed poll would clear the stall, and the next successful poll would announce
    // it again.
    if let Some((stall, message)) = target.stored_conditions.stalled_by(&Stall::NEEDING_SOURCE)
        && !may_have_ended(target, stall)
    {
        findings.stall(stall, message);
    }
}

/// Whether a person may have removed the cause of a stored stall, so that the failed poll is their
/// next obstacle. A source that has never been read is new, or has only now been allowed.
fn may_have_ended(target: &Target<'_>, stall: Stall) -> bool {
    // A namespace never learns when a repository on GitHub was read that it may not follow.
    let is_read_hidden = stall == Stall::NotAllowed && !target.settings.repo.is_registry();
    Stall::ABOUT_SOURCE.contains(&stall) && last_read(target).is_none() && !is_read_hidden
}

fn find_failure(target: &Target<'_>) -> Option<PollFailure> {
    if target.settings.is_manual {
        return None;
    }

    let repo = &target.settings.repo;
    let host = if repo.is_registry() { "the registry" } else { "GitHub" };
    let polled = target.observed.source.get();
    let is_refusal = matches!(
        polled,
        Ok(SourceAnswer::NotFound | SourceAnswer::NotPublic { .. } | SourceAnswer::Denied { .. })
    );
    let cause = match polled {
        // A source that is not allowed has a stall of its own, which `run_selection` reports.
        Ok(SourceAnswer::Found { .. } | SourceAnswer::NotAllowed) => return None,
        Ok(SourceAnswer::NotFound) => {
            let subject = if repo.mutable_tag().is_some() { "tag" } else { "repository" };
            format!("{host} shows no {subject} {repo}")
        }
        Ok(SourceAnswer::NotPublic { needs_entry }) => {
            let token = format!(
                "GitHub shows no repository {repo}; if it is private, set github.tokenSecret.name \
                 in Belay's values"
            );
            let namespace = &target.observed.namespace;
            if *needs_entry {
                format!("{token}, and add {namespace}={repo} to allowRepos")
            } else {
                token
            }
        }
        Ok(SourceAnswer::Denied { is_anonymous, status }) => {
            describe_denial(target, *is_anonymous, *status)
        }
        Ok(SourceAnswer::Throttled { .. }) => {
            format!("{host} is rate-limiting the requests for {repo}")
        }
        Err(why) => why.to_owned(),
    };

    let message = match last_read(target) {
        Some(read) => format!("{cause}; {repo} was last read at {}", read.strftime("%FT%TZ")),
        None if is_refusal => cause,
        None => format!("{cause}; no list has been read since the operator started"),
    };

    let stalls_at =
        time::after(target.noted_since(Note::SourceUnread), target.operator.timings.source_timeout);
    let was_stalled_by = |stall: Stall| target.stored_conditions.stalled_by(&[stall]).is_some();
    let is_lasting = target.now >= stalls_at || was_stalled_by(Stall::SourceUnavailable);
    // A refusal is not temporary, so it stalls at once. Another failure that follows it keeps that
    // reason, because nothing has shown that the repository can be read again. Its message is the
    // new one, because the cause of the refusal may be gone.
    let stall = if is_refusal || was_stalled_by(Stall::RepositoryNotFound) {
        Some(Stall::RepositoryNotFound)
    } else {
        is_lasting.then_some(Stall::SourceUnavailable)
    };
    Some(PollFailure { message, stall, stalls_at })
}

/// When the source was last read. After a restart, only the stored note still has that time.
fn last_read(target: &Target<'_>) -> Option<Timestamp> {
    if let Some(read) = target.observed.source_read {
        return Some(read);
    }

    // The time holds only for the repository that was read.
    let note = target.stored_conditions.note(Note::SourceLastRead)?;
    let read = SourceLastRead::parse(note.message)?;
    (read.repo == target.settings.repo.to_string()).then_some(read.time)
}

fn describe_denial(target: &Target<'_>, is_anonymous: bool, status: u16) -> String {
    let repo = &target.settings.repo;
    let verb = if repo.mutable_tag().is_some() { "show" } else { "list" };
    if repo.is_registry() && is_anonymous {
        format!(
            "the registry does not {verb} {repo} without a pull secret ({status}); see \
             registry.pullSecretNamespaces in Belay's values"
        )
    } else if repo.is_registry() {
        format!("the registry refuses the credentials for {verb}ing {repo} ({status})")
    } else if is_anonymous {
        format!(
            "GitHub refuses to show {repo} without a token ({status}); set \
             github.tokenSecret.name in Belay's values"
        )
    } else if status == 403 {
        format!(
            "GitHub refuses the credential for {repo} (403); check the operator's token or App, the \
             organisation's IP allow list, and that the token is authorised for single sign-on"
        )
    } else {
        format!(
            "GitHub refuses the credential for {repo} ({status}); check the operator's token or App"
        )
    }
}
