//! What is remembered of calls to Argo Rollouts and to drivers. Losing it costs one more call.

use std::{
    collections::HashMap,
    sync::{Mutex, PoisonError},
};

use belay_engine::{
    Timestamp,
    analysis::TemplateQuery,
    driver::{Answer, Request},
};

use crate::{reconcile::Uncounted, stores::TargetId};

/// By target. One at rest has no entry.
#[derive(Default)]
pub(crate) struct Calls {
    targets: Mutex<HashMap<TargetId, OfTarget>>,
    /// Status writes that are not counted in the metrics yet.
    pub(crate) uncounted: Uncounted,
}

#[derive(Default, PartialEq)]
pub(crate) struct OfTarget {
    /// The templates that the next reconcile lists.
    pub(crate) templates: Option<Vec<TemplateQuery>>,
    /// Why analysis could not be started, and when to try again.
    pub(crate) unavailable: Option<(String, Timestamp)>,
    /// Whether that is because Argo Rollouts is not installed.
    pub(crate) is_not_installed: bool,
    /// Whether a driver is being called.
    pub(crate) is_deploying: bool,
    /// What it said last.
    pub(crate) deployment: Option<(Request, Answer, Timestamp)>,
    /// What it said last to a policy's probe.
    pub(crate) probe: Option<(Request, Answer, Timestamp)>,
}

impl Calls {
    pub(crate) fn of<T>(&self, target: &TargetId, work: impl FnOnce(&mut OfTarget) -> T) -> T {
        let mut all = self.targets.lock().unwrap_or_else(PoisonError::into_inner);
        let mut own = all.remove(target).unwrap_or_default();
        let result = work(&mut own);
        if own != OfTarget::default() {
            all.insert(target.clone(), own);
        }
        result
    }
}
