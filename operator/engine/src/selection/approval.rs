//! The gates at which a version waits for a person or for a window, and the choice of which waiting versions
//! to offer for approval.

use std::collections::BTreeSet;

use belay_api::{annotations::Approval, shell::quote, target::Gate};

use super::{
    Selection,
    gates::{Gates, Ranked, Refusal},
};
use crate::{
    annotations::Hold,
    approval::{Standing, major_line, size},
    time,
};

/// How many approval requests stay open after a higher version of the same kind (patch, minor or major) has
/// appeared.
const EARLIER_REQUESTS: usize = 3;

impl Gates<'_> {
    fn standing(&self, one: &Ranked<'_>) -> Option<&Standing> {
        self.context.standings.get(one.release.tag.as_str())
    }

    fn size(&self, one: &Ranked<'_>) -> Approval {
        size(&one.rank, &self.running.rank)
    }

    pub(super) fn rejected(&self, one: &Ranked<'_>) -> Option<String> {
        Some(format!("rejected by {}", self.standing(one)?.rejected_by.as_ref()?))
    }

    pub(super) fn held(&self, one: &Ranked<'_>) -> Option<String> {
        let standing = self.standing(one);
        let held = match &self.settings.hold {
            Some(Hold::Here) => "the target".to_owned(),
            Some(Hold::Tag(tag)) => format!("the target at {tag}"),
            None if !self.settings.is_frozen || standing.is_some_and(|it| it.has_begun) => {
                return None;
            }
            None => "the namespace".to_owned(),
        };
        let void = standing.and_then(|it| it.void.as_ref()).map(|void| format!(", and {void}"));
        Some(format!("a person holds {held}{}", void.unwrap_or_default()))
    }

    pub(super) fn unapproved(&self, one: &Ranked<'_>) -> Option<String> {
        let standing = self.standing(one);
        if self.size(one) < self.settings.approval?
            || standing.is_some_and(|it| it.approved_by.is_some() || it.has_begun)
        {
            return None;
        }
        let why = standing.and_then(|it| it.void.as_deref()).unwrap_or("it needs an approval");
        Some(format!("{why}; run: {} {}", self.command("approve"), quote(&one.release.tag)))
    }

    pub(super) fn outside_window(&self, one: &Ranked<'_>, out: &mut Selection) -> Option<String> {
        let (window, standing) = (self.settings.window.as_ref()?, self.standing(one));
        if standing.is_some_and(|it| it.starts_now || it.has_begun) {
            return None;
        }
        let opens = self.opening.get_or_init(|| window.closed_until(self.context.now)).as_ref()?;
        time::earlier(&mut out.window_opens, opens.timestamp());
        let by = standing.and_then(|it| it.approved_by.as_ref());
        let by = by.map(|by| format!("{by} has approved it, and "));
        let by =
            by.or_else(|| Some(format!("{}, and ", standing?.void.as_ref()?))).unwrap_or_default();
        Some(format!("{by}the next window opens on {}", opens.strftime("%a %F at %R %Q")))
    }

    /// Marks most waiting candidates as outranked, because each one that is left becomes a Release and an
    /// approval request.
    ///
    /// Of those that wait for approval, it keeps the highest patch, the highest minor update, the highest
    /// version of the next major version, and the highest of any later one. Below a version that waits only
    /// for a window, it keeps only the highest patch, which a person may want to start at once.
    pub(super) fn thin_out(&self, all: &[Ranked<'_>], refusals: &mut [Option<Refusal>]) {
        let gate = |refusal: &Option<Refusal>| refusal.as_ref().map(|one| one.gate);
        let line = |one: &Ranked<'_>| one.rank.version.as_ref().map(major_line);
        let waiting = all.iter().zip(&*refusals).filter(|(_, it)| gate(it) == Some(Gate::Approval));
        let majors = waiting.map(|(one, _)| one).filter(|one| self.size(one) == Approval::Major);
        let next_major = majors.map(line).min();
        let (mut kinds, mut earlier_requests) = (BTreeSet::new(), 0);
        let (mut is_below_choice, mut is_below_window) = (false, false);
        for (one, refusal) in all.iter().zip(refusals) {
            let Some(gate @ (Gate::Approval | Gate::Window)) = gate(refusal) else {
                is_below_choice |= refusal.is_none();
                continue;
            };
            let size = self.size(one);
            let is_best_of_kind = kinds.insert((size, next_major == Some(line(one))));
            let stays = if is_below_choice {
                false
            } else if is_below_window {
                is_best_of_kind && size == Approval::All
            } else if gate == Gate::Window || is_best_of_kind {
                true
            } else if self.standing(one).is_some_and(|it| it.is_requested) {
                earlier_requests += 1;
                earlier_requests <= EARLIER_REQUESTS
            } else {
                false
            };
            is_below_window |= gate == Gate::Window;
            if !stays {
                *refusal = Some(Refusal::new(Gate::Outranked, "a higher version comes first"));
            }
        }
    }
}
