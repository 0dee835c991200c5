//! Slow reads that run in the background, so that no reconcile waits for them.
//!
//! A request that is already pending is not started again. When its answer arrives, the answer is
//! stored and the key is queued, unless the request was cancelled in the meantime.

use std::sync::atomic::{AtomicU64, Ordering};

/// The pending requests of one kind, and the latest answer to each request.
pub(crate) struct Lookups<Request, Answer> {
    pending: Vec<Pending<Request>>,
    /// A map from request to answer. It is a vector, because it is small and its order matters.
    answers: Vec<(Request, Answer)>,
}

struct Pending<Request> {
    request: Request,
    ticket: Ticket,
}

/// Identifies one run of a request. Tickets are unique in the process, so a late answer cannot be
/// mistaken for that of a request made after the state was reset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Ticket(u64);

impl<Request, Answer> Default for Lookups<Request, Answer> {
    fn default() -> Self {
        Self { pending: Vec::new(), answers: Vec::new() }
    }
}

impl<Request: PartialEq, Answer> Lookups<Request, Answer> {
    /// Marks a request as pending, and returns its ticket. Returns `None` if it is already pending.
    pub(crate) fn start(&mut self, request: Request) -> Option<Ticket> {
        static NEXT: AtomicU64 = AtomicU64::new(0);

        if self.pending.iter().any(|pending| pending.request == request) {
            return None;
        }

        let ticket = Ticket(NEXT.fetch_add(1, Ordering::Relaxed));
        // Each of thousands of targets has several lookups, so none keeps spare capacity.
        self.pending.reserve_exact(1);
        self.pending.push(Pending { request, ticket });
        Some(ticket)
    }

    /// Stores the answer. Returns false if the request was cancelled.
    pub(crate) fn finish(&mut self, ticket: Ticket, answer: Answer) -> bool {
        let Some(index) = self.pending.iter().position(|pending| pending.ticket == ticket) else {
            return false;
        };
        let request = self.pending.swap_remove(index).request;
        self.pending.shrink_to_fit();

        self.answers.retain(|(answered, _)| *answered != request);
        self.answers.reserve_exact(1);
        self.answers.push((request, answer));
        true
    }

    pub(crate) fn is_pending(&self, ticket: Ticket) -> bool {
        self.pending.iter().any(|pending| pending.ticket == ticket)
    }

    /// Whether any request is pending.
    pub(crate) fn is_busy(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pending.is_empty() && self.answers.is_empty()
    }

    pub(crate) fn get(&self, request: &Request) -> Option<&Answer> {
        self.answers.iter().find(|(answered, _)| answered == request).map(|(_, answer)| answer)
    }

    /// Returns the answers, oldest first.
    pub(crate) fn answers(&self) -> &[(Request, Answer)] {
        &self.answers
    }

    /// Removes all answers and returns the newest.
    pub(crate) fn take_newest(&mut self) -> Option<Answer> {
        std::mem::take(&mut self.answers).pop().map(|(_, answer)| answer)
    }

    pub(crate) fn retain_answers(&mut self, keep: impl Fn(&Request, &Answer) -> bool) {
        self.answers.retain(|(request, answer)| keep(request, answer));
    }

    /// Cancels all other requests and drops their answers.
    pub(crate) fn cancel_others(&mut self, request: &Request) {
        self.pending.retain(|pending| pending.request == *request);
        self.answers.retain(|(answered, _)| answered == request);
    }

    /// Cancels all requests and drops all answers.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_runs_once_at_a_time_and_keeps_its_latest_answer() {
        let mut lookups = Lookups::default();
        let web = lookups.start("web").unwrap();
        let api = lookups.start("api").unwrap();
        assert_eq!(lookups.start("web"), None);
        assert!(lookups.finish(web, 1) && lookups.finish(api, 2) && !lookups.is_busy());

        let again = lookups.start("web").unwrap();
        assert_eq!(lookups.get(&"web"), Some(&1), "the old answer stays until the new one comes");
        assert!(lookups.finish(again, 3));
        assert_eq!(lookups.answers(), [("api", 2), ("web", 3)]);
        assert_eq!((lookups.take_newest(), lookups.is_empty()), (Some(3), true));
    }

    #[test]
    fn the_answer_to_a_cancelled_request_is_discarded() {
        let mut lookups = Lookups::default();
        let before_a_write = lookups.start("web").unwrap();
        lookups.clear();
        let replaced = lookups.start("web").unwrap();
        assert!(!lookups.finish(before_a_write, 1) && lookups.is_pending(replaced));

        lookups.cancel_others(&"api");
        let current = lookups.start("api").unwrap();
        assert!(!lookups.finish(replaced, 2) && lookups.finish(current, 3));
        assert_eq!(lookups.answers(), [("api", 3)]);
    }
}
