//! Records for the timeline who has rejected or allowed a version, or resumed a target.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::stored::decisions::{Action, Decision};

use super::{approval::annotate_release, target::Target};
use crate::{
    Cluster, Error, Session,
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
        if decisions.is_empty() || dry_run != DryRun::None {
            return Ok(());
        }

        if let Err(error) = append_decisions(&self.cluster, member, &self.prefix, decisions).await {
            session.out.print_note(format!(
                "warning: the timeline of {} will not name you: {}",
                member.name, error.message
            ))?;
        }
        Ok(())
    }
}

/// Stores decisions in the Release that a target runs. The snapshot needs its Releases.
pub(super) async fn append_decisions(
    cluster: &Cluster,
    snapshot: &Snapshot,
    prefix: &AnnotationPrefix,
    decisions: &[Decision],
) -> Result<(), Error> {
    let release = running_release(snapshot).or_else(|| snapshot.releases.values().next());
    let Some(release) = release else { return Ok(()) };

    let key = prefix.key(AnnotationKey::Decisions);
    let written = annotate_release(cluster, release, &key, DryRun::None, |stored| {
        Some(Decision::append(decisions, stored, prefix))
    });
    written.await.map(drop)
}
