//! The facts about a target's policies, analysis and migration.

use std::sync::Arc;

use belay_adapters::cluster::{TemplatesUnknown, analysis_templates, read_migration};
use belay_engine::{
    analysis::{AnalysisFacts, TemplateQuery, Templates},
    migration::{MigrationFacts, Query},
    observed::{Automation, Fact},
};
use jiff::SignedDuration;

use super::observe::Prefetched;
use crate::{key::Key, memory::AnalysisError, operator::Operator, stores::Snapshot};

/// Retry delay for analysis that could not be started.
const RETRY_DELAY: SignedDuration = SignedDuration::from_mins(1);

impl Operator {
    pub(super) fn automation(
        &self,
        key: &Key,
        snapshot: &Snapshot,
        prefetched: &Prefetched,
    ) -> Automation {
        let Some(target) = &snapshot.id else { return Automation::default() };
        let (policies, runs) = self.stores.automation(target);

        let analysis = self.analysis.as_ref().map(|config| {
            let error = self.memory.with(key, |state| {
                state.analysis_error.take_if(|error| error.retry_at <= self.clock.now());
                state.analysis_error.clone()
            });
            let error = error.flatten();
            AnalysisFacts {
                runs,
                instance_id: config.instance_id.clone(),
                is_not_installed: error.as_ref().is_some_and(|error| error.is_not_installed),
                unavailable: error.map(|error| (error.why, error.retry_at)),
                templates: prefetched.templates.clone(),
            }
        });

        let migration = self.memory.with(key, |state| MigrationFacts {
            answer: state.migration.answers().last().cloned(),
            refused: state.job_refused.as_deref().cloned(),
        });
        let migration = migration.unwrap_or_default();
        let dry_runs = self.dry_runs(target);
        let denied = self.memory.with(key, |state| state.denied.clone()).unwrap_or_default();
        Automation { policies, analysis, migration, dry_runs, denied }
    }

    pub(super) fn look_up_migration(self: &Arc<Self>, key: &Key, query: &Query) {
        self.memory.of(key, |state| state.migration.cancel_others(query));

        let namespace = key.namespace().to_owned();
        let own_query = query.clone();
        let read = move |this: Arc<Self>, _| async move {
            let _permit = this.lists.acquire().await;
            let result =
                read_migration(&this.client, &namespace, &own_query, &this.settings.prefix).await;
            let read = this.clock.now();
            match result {
                Ok(found) => Fact::known(found, read),
                Err(why) => Fact::Unknown { why, read },
            }
        };
        self.look_up(key, |state| &mut state.migration, query.clone(), read);
    }

    pub(super) fn look_up_templates(self: &Arc<Self>, key: &Key, queries: &[TemplateQuery]) {
        let namespace = key.namespace().to_owned();
        let own_queries = queries.to_vec();
        let read = move |this: Arc<Self>, _| async move {
            let _permit = this.lists.acquire().await;
            analysis_templates(&this.client, &namespace, own_queries).await
        };
        self.look_up(key, |state| &mut state.templates, queries.to_vec(), read);
    }

    /// Takes the listed templates out of the memory. They are not watched, so each list serves only
    /// one reconcile.
    pub(super) fn take_templates(&self, key: &Key) -> Option<Templates> {
        match self.memory.with(key, |state| state.templates.take())?? {
            Ok(templates) => Some(templates),
            Err(TemplatesUnknown { why, is_not_installed }) => {
                self.analysis_failed(key, why, is_not_installed);
                None
            }
        }
    }

    pub(super) fn analysis_failed(&self, key: &Key, why: String, is_not_installed: bool) {
        let retry_at = self.clock.now().checked_add(RETRY_DELAY).ok();
        let error = retry_at.map(|retry_at| AnalysisError { why, retry_at, is_not_installed });
        self.memory.of(key, |state| state.analysis_error = error);
    }
}
