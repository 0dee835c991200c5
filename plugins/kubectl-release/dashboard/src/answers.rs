//! Remembers how each form was answered, because a confirmation can come twice: from a double
//! click, or from a reload. Running the verb again would find another plan, such as a rollback to
//! the next older version. A form that has changed nothing may be sent again.

use std::{
    collections::VecDeque,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use axum::response::Html;
use http::StatusCode;

/// The oldest answer is forgotten once there are more than this.
const MAX_ANSWERS: usize = 1000;

pub(super) type Answer = (StatusCode, Html<String>);

#[derive(Default)]
pub(super) struct Answers {
    next_form: AtomicU64,
    by_form: Mutex<VecDeque<(u64, Arc<OnceLock<Answer>>)>>,
}

impl Answers {
    /// Returns the number of a new form.
    pub(super) fn new_form(&self) -> u64 {
        self.next_form.fetch_add(1, Ordering::Relaxed)
    }

    /// Runs `act` only for the first confirmation of a form. A later one blocks until that is done.
    pub(super) fn answer_once(&self, form: u64, act: impl FnOnce() -> Answer) -> Answer {
        self.slot(form).get_or_init(act).clone()
    }

    /// Lets the next confirmation of this form act again.
    pub(super) fn forget(&self, form: u64) {
        let mut by_form = self.by_form.lock().unwrap_or_else(PoisonError::into_inner);
        by_form.retain(|(known, _)| *known != form);
    }

    fn slot(&self, form: u64) -> Arc<OnceLock<Answer>> {
        let mut by_form = self.by_form.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, slot)) = by_form.iter().find(|(known, _)| *known == form) {
            return slot.clone();
        }

        let slot = Arc::<OnceLock<_>>::default();
        by_form.push_front((form, slot.clone()));
        by_form.truncate(MAX_ANSWERS);
        slot
    }
}
