//! The wait after Helm has succeeded. It ends with [`Exit::Bad`] only if the commit has failed.

use std::time::Duration;

use belay_api::NextStep;
use belay_engine::plan::HelmForecast;
use tokio::time::Instant;

use super::{DEFAULT_WAIT, Job, Trouble};
use crate::{
    Error, ErrorClass, Exit, Session,
    facts::snapshot::Snapshot,
    read::SnapshotParts,
    verbs::{
        deploy::{
            follow::{WAIT_FOR_ANSWER, until_healthy},
            readings::{Readings, members_of},
        },
        target::Target,
    },
};

impl Job<'_> {
    pub(super) async fn await_verdict(
        &self,
        trouble: &mut Option<Trouble>,
        session: &mut Session<'_>,
    ) -> Result<Exit, Error> {
        let Self { args, helm, .. } = self;
        let deadline = Instant::now() + args.wait.unwrap_or(DEFAULT_WAIT);
        let snapshot = self.read_until(deadline).await.map_err(|error| {
            error.with_cause(format!(
                "Helm has deployed {}, but the job has not seen it become healthy",
                args.tag
            ))
        })?;

        let target = Target::from_snapshot(helm.cluster.clone(), snapshot, session).await?;
        let members = members_of(&target.snapshot, &target, session.out.now());
        let foresight = members.foresight();
        for member in members.all {
            if let HelmForecast::Unjudged(why) = foresight.preview_for_helm(member, &args.tag) {
                let message = format!("Belay cannot judge {} on {}: {why}", args.tag, member.name);
                return Err(Error::other(message).with_hint(member.command(NextStep::Why)));
            }
            if !members.has_tag(member, self.awaited()) {
                let cause = "it has another image after the upgrade".to_owned();
                *trouble = Some(Trouble { member: member.name.clone(), cause });
                return Ok(Exit::Bad);
            }
        }

        let exit = until_healthy(&target, self.awaited(), deadline, args, session).await?;
        if exit != Exit::Done
            && let Ok(snapshot) = self.read_until(Instant::now()).await
        {
            self.note_trouble(&snapshot, trouble, session);
        }
        Ok(exit)
    }

    /// Reads the target and its group. The commit runs by now, so a slow or failed read is no
    /// reason to leave it unwatched.
    async fn read_until(&self, deadline: Instant) -> Result<Snapshot, Error> {
        let cluster = &self.helm.cluster;
        let first = cluster
            .read_snapshot(&cluster.namespace, &self.args.name, SnapshotParts::for_plan())
            .await;
        loop {
            // Helm may have created the workload a moment ago.
            let left = deadline.saturating_duration_since(Instant::now());
            let mut readings =
                Readings::new(cluster, &first, left.min(WAIT_FOR_ANSWER)).with_pods();
            if let Some(snapshot) = readings.next().await {
                return Ok(snapshot);
            }

            let failure =
                readings.failure.unwrap_or_else(|| Error::other("the target cannot be read"));
            if left == Duration::ZERO
                || matches!(failure.class, ErrorClass::NotFound | ErrorClass::Forbidden)
            {
                return Err(failure);
            }
        }
    }
}
