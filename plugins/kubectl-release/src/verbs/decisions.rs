//! Records for the timeline who has rejected or allowed a version, or resumed a target.

use belay_api::annotations::AnnotationKey;
use belay_engine::stored::decisions::{Action, Decision};

use super::target::Target;
use crate::{
    Error, Session,
    cli::change::DryRun,
    facts::{plan::running_release, snapshot::Snapshot},
};

/// What the user `by` decides now.
pub(super) fn decide(
    action: Action,
    version: Option<&str>,
    by: &str,
    session: &Session<'_>,
) -> Decision {
    let now = session.out.now();
    Decision {
        action,
        version: version.map(str::to_owned),
        by: by.to_owned(),
        // The other rows of the timeline have whole seconds too.
        time: jiff::Timestamp::from_second(now.as_second()).unwrap_or(now),
        rejected_by: None,
    }
}

impl Target {
    /// Adds decisions to a member's timeline. They have taken effect already, so a failure is only
    /// a warning. Somebody who may resume a target need not have the right to annotate Releases.
    pub(super) async fn record_decisions(
        &self,
        member: &Snapshot,
        decisions: &[Decision],
        dry_run: DryRun,
        session: &mut Session<'_>,
    ) -> Result<(), Error> {
        let release = running_release(member).or_else(|| member.releases.values().next());
        let Some(release) = release else { return Ok(()) };
        if decisions.is_empty() || dry_run != DryRun::None {
            return Ok(());
        }

        let written = self.annotate_release(release, AnnotationKey::Decisions, dry_run, |stored| {
            Some(Decision::append(decisions, stored, &self.prefix))
        });
        if let Err(error) = written.await {
            session.out.print_note(format!(
                "warning: the timeline of {} will not name you: {}",
                member.name, error.message
            ))?;
        }
        Ok(())
    }
}
