//! The events that wait for one webhook.

use super::Event;

const CAPACITY: usize = 1_000;
/// Keeps an ordinary message near 25 kB. Mattermost refuses requests above 300 kB.
const EVENTS_PER_MESSAGE: usize = 100;

/// A bounded queue, oldest first.
#[derive(Debug, Default)]
pub struct Backlog(Vec<Event>);

impl Backlog {
    /// Adds an event. A full queue drops and returns its oldest success, or else its oldest event.
    pub fn push(&mut self, event: Event) -> Option<Event> {
        self.0.push(event);
        (self.0.len() > CAPACITY).then(|| {
            let oldest = self.0.iter().position(Event::is_success).unwrap_or(0);
            self.0.remove(oldest)
        })
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes the events of the next message, oldest first. Successes only fill the room that problems leave.
    pub fn take(&mut self) -> Vec<Event> {
        let problems = self.0.iter().filter(|event| !event.is_success()).count();
        let mut problems = problems.min(EVENTS_PER_MESSAGE);
        let mut successes = EVENTS_PER_MESSAGE - problems;
        let fits = |event: &mut Event| {
            let room = if event.is_success() { &mut successes } else { &mut problems };
            room.checked_sub(1).map(|left| *room = left).is_some()
        };
        self.0.extract_if(.., fits).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notification::Kind::{self, Failed, Succeeded};

    fn filled(kind: Kind, count: usize) -> Backlog {
        Backlog((0..count).map(|number| Event::example(kind, &format!("t{number}"))).collect())
    }

    #[test]
    fn a_failure_overtakes_waiting_successes() {
        let mut backlog = filled(Succeeded, 300);
        assert_eq!(backlog.push(Event::example(Failed, "web")), None);
        let messages = [(); 4].map(|()| backlog.take());
        assert_eq!(messages.each_ref().map(Vec::len), [100, 100, 100, 1]);
        assert_eq!((&*messages[0][0].target, &*messages[0][99].target), ("t0", "web"));
        assert!(backlog.is_empty());
    }

    #[test]
    fn a_full_queue_drops_successes_first() {
        let dropped = |waiting, new| {
            filled(waiting, CAPACITY).push(Event::example(new, "new")).map(|event| event.target)
        };
        assert_eq!(dropped(Succeeded, Failed).as_deref(), Some("t0"));
        assert_eq!(dropped(Failed, Succeeded).as_deref(), Some("new"));
        assert_eq!(dropped(Failed, Failed).as_deref(), Some("t0"));
    }
}
