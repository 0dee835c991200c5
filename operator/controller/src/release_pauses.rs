//! `release-pauses`: removes all of Belay's KEDA pauses, before Belay is uninstalled.
//!
//! Belay pauses a ScaledObject during a rollout, and records that in annotations, which the code
//! calls its *claim*. If the operator were removed at that moment, autoscaling would stay paused.

use std::{collections::BTreeMap, io::Write, time::Duration};

use anyhow::{Context as _, Result, bail};
use belay_adapters::cluster::{
    ClaimedScaledObject, ErrorClass, OperatorStopper, RequestError, ScalerReader, ServerClock,
    WriteScope, Writer, WriterSettings,
};
use belay_clock::between;
use belay_connect::error_chain;
use belay_engine::{
    Timestamp,
    plan::{Precondition, Step},
    settings::Settings,
};
use tokio::time::Instant;

use crate::cli::{OperatorDeployment, ReleasePauses};

/// The delay between two rounds.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// How long to wait for the operator to stop. It is a little longer than the timeout of a write.
const STOP_TIMEOUT: Duration = Duration::from_secs(45);
/// The poll interval while the operator stops.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Removes all claimed pauses and those that an earlier operator marked, and writes a line for each
/// to `out`. It does nothing in a cluster without KEDA.
///
/// # Errors
/// Some pauses remain. The error lists them with the reasons.
pub(crate) async fn release_pauses(
    client: kube::Client,
    clock: ServerClock,
    arguments: &ReleasePauses,
    out: &mut (dyn Write + Send),
) -> Result<()> {
    let deadline = Instant::now() + Duration::from(arguments.timeout);
    if let Some(OperatorDeployment { namespace, name }) = &arguments.stop {
        let stopper = OperatorStopper::new(client.clone(), clock.clock());
        stop_operator(&stopper, namespace, name, deadline).await?;
    }

    let settings = WriterSettings::from_settings(&Settings {
        prefix: arguments.annotation_prefix.clone(),
        pause_marks: arguments.migrate_pause_mark.clone(),
        ..Settings::default()
    });
    let scalers = ScalerReader::new(client.clone(), clock.clock(), settings.pause.clone());
    let writer = Writer::new(client, clock.clock(), settings);

    loop {
        let round =
            remove_all_pauses(&scalers, &writer, arguments.namespace.as_deref(), out).await?;
        let is_clear = round.remaining.is_empty() && round.list_error.is_none();
        if is_clear && round.removed_count == 0 {
            return Ok(());
        }

        // Only a round that finds nothing proves that no pause remains, so one more always follows.
        let wait = if is_clear {
            Duration::ZERO
        } else if let Some(until) = round.throttled_until {
            between(clock.now(), until).max(RETRY_DELAY)
        } else {
            RETRY_DELAY
        };

        if Instant::now() + wait >= deadline {
            return Err(timeout_error(&round));
        }
        wait_before_retry(wait).await;
    }
}

#[expect(clippy::disallowed_methods, reason = "this command polls, and has no watch to wait for")]
async fn wait_before_retry(delay: Duration) {
    tokio::time::sleep(delay).await;
}

/// The result of one pass over all ScaledObjects.
#[derive(Debug, Default)]
struct Round {
    removed_count: usize,
    /// Why each remaining pause could not be removed, by the ScaledObject's `NAMESPACE/NAME`.
    remaining: BTreeMap<String, RequestError>,
    /// Why the ScaledObjects could not be listed.
    list_error: Option<RequestError>,
    /// The end of a delay that the API server asked for.
    throttled_until: Option<Timestamp>,
}

impl Round {
    fn note_throttling(&mut self, error: &RequestError) {
        if let ErrorClass::Throttled { until } = error.class() {
            self.throttled_until = self.throttled_until.max(Some(until));
        }
    }
}

/// Lists the pauses once, and tries to remove each. Without a namespace, it searches all.
async fn remove_all_pauses(
    scalers: &ScalerReader,
    writer: &Writer,
    namespace: Option<&str>,
    out: &mut (dyn Write + Send),
) -> Result<Round> {
    let mut round = Round::default();
    let pauses = match scalers.list_claimed(namespace).await {
        Ok(pauses) => pauses,
        Err(error) => {
            round.note_throttling(&error);
            round.list_error = Some(error);
            return Ok(round);
        }
    };

    for pause in pauses {
        let name = format!("{}/{}", pause.namespace, pause.facts.scaled_object);
        match remove_pause(writer, &pause).await {
            Ok(()) => {
                round.removed_count += 1;
                writeln!(out, "{name}: {}", describe_removal(&pause))
                    .context("write the result")?;
            }
            Err(error) => {
                round.note_throttling(&error);
                round.remaining.insert(name, error);
            }
        }
    }
    Ok(round)
}

/// Removes one part of a pause per call: first the fields that Belay's field manager owns, then an
/// earlier operator's marks, then Belay's annotations that another manager owns.
async fn remove_pause(writer: &Writer, pause: &ClaimedScaledObject) -> Result<(), RequestError> {
    let facts = &pause.facts;
    // A write to a ScaledObject needs neither a target nor a workload.
    let scope = WriteScope { namespace: &pause.namespace, target: "", workload: None };
    let scaled_object = facts.scaled_object.clone();
    let precondition =
        Precondition { uid: facts.uid.clone(), resource_version: facts.resource_version.clone() };

    if pause.is_owned {
        let step = Step::DropPause { scaled_object, precondition };
        writer.act(scope, &step).await?;
    } else if !facts.marks.is_empty() {
        let marks = facts.marks.clone();
        let step = Step::RemovePause { scaled_object, precondition, marks };
        writer.act(scope, &step).await?;
    } else {
        writer
            .remove_annotations(scope, &scaled_object, &precondition, &pause.left_over_keys)
            .await?;
    }
    Ok(())
}

fn describe_removal(pause: &ClaimedScaledObject) -> String {
    if !pause.is_owned {
        return if pause.facts.marks.is_empty() {
            "removed what was left of a claim".to_owned()
        } else {
            "removed the pause of an earlier operator".to_owned()
        };
    }

    match &pause.facts.claim {
        Some(claim) => {
            format!("dropped the pause of Release {}, target {}", claim.release, claim.target)
        }
        None => "dropped the pause of a claim that cannot be read".to_owned(),
    }
}

/// Builds the error that says what was left when the time ran out.
fn timeout_error(round: &Round) -> anyhow::Error {
    if let Some(error) = &round.list_error {
        let list_error = error_chain(error);
        return anyhow::anyhow!(
            "it is not known whether pauses are left, since ScaledObjects could not be listed: \
             {list_error}"
        );
    }

    if round.remaining.is_empty() {
        return anyhow::anyhow!(
            "pauses are claimed again as soon as they are dropped: stop the operator first with \
             --stop"
        );
    }

    let remaining: Vec<_> = round
        .remaining
        .iter()
        .map(|(name, error)| format!("{name} ({})", error_chain(error)))
        .collect();
    anyhow::anyhow!(
        "pauses are left on these ScaledObjects: {}; run it again, or remove their annotations \
         autoscaling.keda.sh/paused and autoscaling.keda.sh/paused-scale-in",
        remaining.join(", ")
    )
}

/// Scales an operator to zero, and waits until it has stopped.
async fn stop_operator(
    stopper: &OperatorStopper,
    namespace: &str,
    name: &str,
    deadline: Instant,
) -> Result<()> {
    let pod_count = loop {
        match stopper.scale_to_zero(namespace, name).await {
            Ok(pod_count) => break pod_count,
            Err(error) if Instant::now() + RETRY_DELAY >= deadline => {
                bail!("stop the operator before its pauses are dropped: {}", error_chain(&error));
            }
            Err(error) => {
                tracing::warn!(
                    error = error_chain(&error),
                    "could not stop the operator; will try again"
                );
                wait_before_retry(RETRY_DELAY).await;
            }
        }
    };

    // With several pods, a standby may take over the Lease just before it stops too. So the Lease
    // must stay free for a while.
    let grace =
        if pod_count > 1 { 2 * belay_adapters::cluster::LEASE_RETRY } else { Duration::ZERO };
    let mut last_held = Instant::now();
    let give_up_at = (Instant::now() + STOP_TIMEOUT).min(deadline - RETRY_DELAY);

    loop {
        let why_waiting = match stopper.is_lease_held(namespace, name).await {
            Ok(false) if last_held.elapsed() >= grace => return Ok(()),
            Ok(false) => "a standby may still take over".to_owned(),
            Ok(true) => {
                last_held = Instant::now();
                "it holds its Lease".to_owned()
            }
            Err(error) => error_chain(&error),
        };

        if Instant::now() >= give_up_at {
            // A killed operator never releases its Lease. If the operator is in fact still running,
            // the following rounds find any pause that it claims.
            tracing::warn!(
                said = why_waiting,
                "the operator may still be running; removing its pauses anyway"
            );
            return Ok(());
        }
        wait_before_retry(STOP_POLL_INTERVAL).await;
    }
}
