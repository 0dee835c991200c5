//! Reads the log of a failing version, and stores its end on the ReleaseTarget.
//!
//! The lines pass only through this module. They reach neither the plan nor the caches, and so no
//! debug page.

use std::{sync::Arc, time::Duration};

use belay_adapters::cluster::WriteScope;
use belay_api::annotations::AnnotationKey;
use belay_connect::error_chain;
use belay_engine::{
    annotations::annotation,
    stored::failure_log::{FailureLog, LogFacts, LogQuery, LogRecord},
};
use tokio::sync::oneshot;
use tracing::Instrument as _;

use super::steps::TARGET_WRITE;
use crate::{
    key::Key,
    lookups::Ticket,
    operator::Operator,
    stores::{Answer, Object, Snapshot},
};

/// How long a verdict or an apply waits for the read and the write together.
const MAX_WAIT: Duration = Duration::from_millis(1_800);
/// How long the read may take. After `MAX_WAIT` it goes on although nothing waits for it.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

impl Operator {
    pub(super) fn observe_failure_log(&self, key: &Key, snapshot: &Snapshot) -> LogFacts {
        let stored = snapshot.release_target.as_ref().and_then(|target| {
            annotation(&target.metadata, &self.settings.prefix, AnnotationKey::FailureLog)
        });
        let attempted = self.memory.if_present(key, |state| {
            state.log_reads.answers().last().map(|(subject, ())| subject.clone())
        });
        LogFacts { stored: stored.map(LogRecord::parse), attempted: attempted.flatten() }
    }

    /// Starts the read in the background. It counts as ended after `MAX_WAIT` at the latest, and a
    /// slow read or write then goes on by itself.
    pub(super) fn look_up_failure_log(self: &Arc<Self>, key: &Key, query: &LogQuery) {
        self.memory.with(key, |state| state.log_reads.cancel_others(&query.subject));

        let owned_key = key.clone();
        let owned_query = query.clone();
        let read = move |operator: Arc<Self>, ticket| async move {
            let (running, ended) = oneshot::channel::<()>();
            let keeper = operator.clone();
            let keep = async move {
                keeper.keep_log(&owned_key, &owned_query, ticket).await;
                drop(running);
            };
            operator.spawn(keep.in_current_span());

            // The plan goes on in the same way after either result.
            let _ = tokio::time::timeout(MAX_WAIT, ended).await;
        };
        self.look_up(key, |state| &mut state.log_reads, query.subject.clone(), read);
    }

    async fn keep_log(&self, key: &Key, query: &LogQuery, ticket: Ticket) {
        let Some(target) = key.target() else { return };
        let log = match &query.source {
            Ok(source) => {
                let log = self.reader.read_log(&target.namespace, source, READ_TIMEOUT).await;
                log.map_err(|error| error_chain(&error))
            }
            Err(problem) => Err(problem.clone()),
        };

        // A later read may have replaced this one.
        let is_latest = self.memory.if_present(key, |state| {
            state.log_reads.is_pending(ticket) || state.log_reads.get(&query.subject).is_some()
        });
        if is_latest != Some(true) {
            return;
        }
        let log = log.as_deref().map_err(String::as_str);
        let Some(log) = FailureLog::new(query, log, self.clock.now()) else { return };

        let scope =
            WriteScope { namespace: &target.namespace, target: &target.name, workload: None };
        let value = log.to_annotation();
        let key = AnnotationKey::FailureLog;
        match self.writer.annotate_target(scope, &query.target_uid, key, Some(&value)).await {
            Ok(written) => {
                self.metrics.record_write(TARGET_WRITE, "ok");
                self.stores.accept(Answer::Object(Object::ReleaseTarget(written)));
            }
            Err(error) => {
                self.metrics.record_write(TARGET_WRITE, error.category());
                // The message of an admission webhook could quote the lines.
                tracing::warn!(error = error.category(), "could not store the log of a failure");
            }
        }
    }
}
