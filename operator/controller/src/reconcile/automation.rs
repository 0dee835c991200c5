//! The facts about a target's policies, analysis and migration.

use std::sync::Arc;

use belay_adapters::cluster::{TemplatesUnknown, list_analysis_templates, read_migration};
use belay_connect::error_chain;
use belay_engine::{
    analysis::{AnalysisFacts, TemplateQuery, Templates},
    migration::{MigrationFacts, MigrationQuery},
    observed::{Automation, Fact},
};
use jiff::SignedDuration;

use super::observe::Prefetched;
use crate::{key::Key, memory::AnalysisError, operator::Operator, stores::Snapshot};

/// Retry delay for analysis that could not be started.
const RETRY_DELAY: SignedDuration = SignedDuration::from_mins(1);

impl Operator {
    pub(super) fn observe_automation(
        &self,
        key: &Key,
        snapshot: &Snapshot,
        prefetched: &Prefetched,
    ) -> Automation {
        let Some(target) = &snapshot.target else { return Automation::default() };
        let policies = self.stores.policies_of(target);

        let analysis = self.analysis.as_ref().map(|config| {
            let error = self.current_analysis_error(key);
            AnalysisFacts {
                runs: self.stores.analysis_runs_of(target),
                instance_id: config.instance_id.clone(),
                is_not_installed: error.as_ref().is_some_and(|error| error.is_not_installed),
                unavailable: error.map(|error| (error.message, error.retry_at)),
                templates: prefetched.templates.clone(),
            }
        });

        let migration = self.memory.if_present(key, |state| MigrationFacts {
            answer: state.migration_reads.answers().last().cloned(),
            refused_write: state.failing_writes.refused_job(),
        });

        Automation {
            policies,
            analysis,
            migration: migration.unwrap_or_default(),
            dry_runs: self.accepted_dry_runs(target),
            // `FailingWrites::show_applies` fills this in, for a target that has a workload.
            denied_updates: Vec::new(),
            failure_log: self.observe_failure_log(key, snapshot),
        }
    }

    /// Returns why analysis could not be started, until it is time to try again.
    fn current_analysis_error(&self, key: &Key) -> Option<AnalysisError> {
        let error = self.memory.if_present(key, |state| {
            state.analysis_error.take_if(|error| error.retry_at <= self.clock.now());
            state.analysis_error.clone()
        });
        error.flatten()
    }

    /// Starts to read the objects of a migration in the background.
    pub(super) fn look_up_migration(self: &Arc<Self>, key: &Key, query: &MigrationQuery) {
        self.memory.with(key, |state| state.migration_reads.cancel_others(query));

        let namespace = key.namespace().to_owned();
        let owned_query = query.clone();
        let read = move |operator: Arc<Self>, _| async move {
            let _permit = operator.list_permits.acquire().await;
            let result = read_migration(
                &operator.client,
                &namespace,
                &owned_query,
                &operator.settings.prefix,
            )
            .await;
            let read_at = operator.clock.now();
            match result {
                Ok(objects) => Fact::known(objects, read_at),
                Err(error) => Fact::Unknown { reason: error_chain(&error), read: read_at },
            }
        };
        self.look_up(key, |state| &mut state.migration_reads, query.clone(), read);
    }

    /// Starts to list the analysis templates in the background.
    pub(super) fn look_up_templates(self: &Arc<Self>, key: &Key, queries: &[TemplateQuery]) {
        let namespace = key.namespace().to_owned();
        let owned_queries = queries.to_vec();
        let read = move |operator: Arc<Self>, _| async move {
            let _permit = operator.list_permits.acquire().await;
            list_analysis_templates(&operator.client, &namespace, owned_queries).await
        };
        self.look_up(key, |state| &mut state.templates, queries.to_vec(), read);
    }

    /// Takes the listed templates out of the memory. They are not watched, so each list serves only
    /// one reconcile.
    pub(super) fn take_templates(&self, key: &Key) -> Option<Templates> {
        let answer =
            self.memory.if_present(key, |state| state.templates.take_newest()).flatten()?;
        match answer {
            Ok(templates) => Some(templates),
            Err(cause) => {
                self.record_analysis_error(key, cause);
                None
            }
        }
    }

    /// Remembers why analysis could not be started, and when to try again.
    pub(super) fn record_analysis_error(&self, key: &Key, cause: TemplatesUnknown) {
        let retry_at = self.clock.now().checked_add(RETRY_DELAY).ok();
        let error = retry_at.map(|retry_at| AnalysisError {
            message: cause.message,
            retry_at,
            is_not_installed: cause.is_not_installed,
        });
        self.memory.with(key, |state| state.analysis_error = error);
    }
}
