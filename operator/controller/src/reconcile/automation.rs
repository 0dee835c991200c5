//! The facts about a target's policies, analysis and migration.

use std::sync::Arc;

use belay_adapters::cluster::{TemplatesUnknown, analysis_templates, read_migration};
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
        let (policies, runs) = self.stores.policies_and_runs(target);

        let analysis = self.analysis.as_ref().map(|config| {
            let error = self.analysis_error(key);
            AnalysisFacts {
                runs,
                instance_id: config.instance_id.clone(),
                is_not_installed: error.as_ref().is_some_and(|error| error.is_not_installed),
                unavailable: error.map(|error| (error.why, error.retry_at)),
                templates: prefetched.templates.clone(),
            }
        });

        let migration = self.memory.if_present(key, |state| MigrationFacts {
            answer: state.migration.answers().last().cloned(),
            refused: state.job_refused.as_deref().cloned(),
        });
        let denied = self.memory.if_present(key, |state| state.denied.clone());

        Automation {
            policies,
            analysis,
            migration: migration.unwrap_or_default(),
            dry_runs: self.accepted_dry_runs(target),
            denied: denied.unwrap_or_default(),
        }
    }

    /// Returns why analysis could not be started, until it is time to try again.
    fn analysis_error(&self, key: &Key) -> Option<AnalysisError> {
        let error = self.memory.if_present(key, |state| {
            state.analysis_error.take_if(|error| error.retry_at <= self.clock.now());
            state.analysis_error.clone()
        });
        error.flatten()
    }

    pub(super) fn look_up_migration(self: &Arc<Self>, key: &Key, query: &MigrationQuery) {
        self.memory.with(key, |state| state.migration.cancel_others(query));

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
            let read = operator.clock.now();
            match result {
                Ok(found) => Fact::known(found, read),
                Err(why) => Fact::Unknown { why, read },
            }
        };
        self.look_up(key, |state| &mut state.migration, query.clone(), read);
    }

    pub(super) fn look_up_templates(self: &Arc<Self>, key: &Key, queries: &[TemplateQuery]) {
        let namespace = key.namespace().to_owned();
        let owned_queries = queries.to_vec();
        let read = move |operator: Arc<Self>, _| async move {
            let _permit = operator.list_permits.acquire().await;
            analysis_templates(&operator.client, &namespace, owned_queries).await
        };
        self.look_up(key, |state| &mut state.templates, queries.to_vec(), read);
    }

    /// Takes the listed templates out of the memory. They are not watched, so each list serves only
    /// one reconcile.
    pub(super) fn take_templates(&self, key: &Key) -> Option<Templates> {
        let answer = self.memory.if_present(key, |state| state.templates.take()).flatten()?;
        match answer {
            Ok(templates) => Some(templates),
            Err(cause) => {
                self.analysis_failed(key, cause);
                None
            }
        }
    }

    pub(super) fn analysis_failed(&self, key: &Key, cause: TemplatesUnknown) {
        let TemplatesUnknown { why, is_not_installed } = cause;
        let retry_at = self.clock.now().checked_add(RETRY_DELAY).ok();
        let error = retry_at.map(|retry_at| AnalysisError { why, retry_at, is_not_installed });
        self.memory.with(key, |state| state.analysis_error = error);
    }
}
