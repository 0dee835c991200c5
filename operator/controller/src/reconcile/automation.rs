//! Observing policies and analysis, for both kinds of target.

use belay_adapters::cluster::analysis_templates;
use belay_engine::{
    analysis::{AnalysisFacts, TemplateQuery, Templates},
    observed::Automation,
};
use jiff::SignedDuration;

use crate::{key::Key, operator::Operator, stores::TargetId};

/// How soon analysis that could not be started is tried again.
const AGAIN: SignedDuration = SignedDuration::from_mins(1);

impl Operator {
    pub(super) fn automation(&self, target: &TargetId, templates: Option<Templates>) -> Automation {
        let (policies, runs) = self.stores.automation(target);
        let analysis = self.analysis.as_ref().map(|config| {
            let (unavailable, is_not_installed) = self.calls.of(target, |calls| {
                calls.unavailable.take_if(|(_, again)| *again <= self.clock.now());
                calls.is_not_installed &= calls.unavailable.is_some();
                (calls.unavailable.clone(), calls.is_not_installed)
            });
            let instance_id = config.instance_id.clone();
            AnalysisFacts { runs, instance_id, unavailable, is_not_installed, templates }
        });
        Automation { policies, analysis }
    }

    /// Templates are neither watched nor kept: the next reconcile lists them, and drops them.
    pub(super) fn ask_for_templates(
        &self,
        key: &Key,
        target: &TargetId,
        queries: &[TemplateQuery],
    ) {
        self.calls.of(target, |calls| calls.templates = Some(queries.to_vec()));
        self.queue.enqueue(key);
    }

    pub(super) async fn read_templates(&self, target: &TargetId) -> Option<Templates> {
        let queries = self.calls.of(target, |calls| calls.templates.take())?;
        let templates = analysis_templates(&self.client, &target.0, queries).await;
        let unknown = match templates {
            Ok(templates) => return Some(templates),
            Err(unknown) => unknown,
        };
        self.analysis_unavailable(target, unknown.why);
        self.calls.of(target, |calls| calls.is_not_installed = unknown.is_not_installed);
        None
    }

    pub(super) fn analysis_unavailable(&self, target: &TargetId, why: String) {
        let again = self.clock.now().checked_add(AGAIN).ok();
        self.calls.of(target, |calls| calls.unavailable = Some(why).zip(again));
    }
}
