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

use crate::stores::TargetId;

/// By target. One at rest has no entry.
#[derive(Default)]
pub(crate) struct Calls(Mutex<HashMap<TargetId, OfTarget>>);

#[derive(Default, PartialEq)]
pub(crate) struct OfTarget {
    /// The templates that the next reconcile lists.
    pub(crate) templates: Option<Vec<TemplateQuery>>,
    /// Why analysis could not be started, and when to try again.
    pub(crate) unavailable: Option<(String, Timestamp)>,
    /// Whether a driver is being called.
    pub(crate) is_deploying: bool,
    /// What it said last.
    pub(crate) deployment: Option<(Request, Answer, Timestamp)>,
}

impl Calls {
    pub(crate) fn of<T>(&self, target: &TargetId, work: impl FnOnce(&mut OfTarget) -> T) -> T {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut own = all.remove(target).unwrap_or_default();
        let result = work(&mut own);
        if own != OfTarget::default() {
            all.insert(target.clone(), own);
        }
        result
    }
}
