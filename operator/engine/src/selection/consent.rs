//! The gates at which a version waits for a person or for its hour, and which of those versions Belay
//! offers.

use std::collections::BTreeSet;

use belay_api::{annotations::Approval, shell::quote, target::Gate};

use super::{
    Selection,
    gates::{Gates, Ranked, Refusal},
};
use crate::{annotations::Hold, time, version::Version};

/// How many earlier requests stay open when a higher version of their kind appears.
const EARLIER_REQUESTS: usize = 3;

/// What Releases say about a version.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Consent {
    pub is_requested: bool,
    /// The person whose approval is valid.
    pub approved_by: Option<String>,
    /// Whether that approval also holds outside a window.
    pub starts_now: bool,
    /// Why a stored approval does not count.
    pub void: Option<String>,
    pub rejected_by: Option<String>,
    /// Whether its migration has begun or another member has moved to it, so that the rest must follow.
    pub has_begun: bool,
}

/// The numbers that stay the same within a major version. Before 1.0, each minor version may break.
fn major_line(version: &Version) -> [u64; 3] {
    let first = (0..3).position(|index| version.number(index) != 0).unwrap_or(2);
    std::array::from_fn(|index| if index <= first { version.number(index) } else { 0 })
}

impl Gates<'_> {
    fn consent(&self, one: &Ranked<'_>) -> Option<&Consent> {
        self.context.consents.get(&one.release.tag)
    }

    /// The laxest `approval` that holds this update back.
    fn size(&self, one: &Ranked<'_>) -> Approval {
        match one.rank.versions(&self.running.rank) {
            Some((own, running)) if major_line(own) != major_line(running) => Approval::Major,
            Some((own, running)) if own.is_in_line_of(running) => Approval::All,
            Some(_) => Approval::Minor,
            None => Approval::Major,
        }
    }

    pub(super) fn rejected(&self, one: &Ranked<'_>) -> Option<String> {
        Some(format!("rejected by {}", self.consent(one)?.rejected_by.as_ref()?))
    }

    pub(super) fn held(&self, one: &Ranked<'_>) -> Option<String> {
        let consent = self.consent(one);
        let held = match &self.settings.hold {
            Some(Hold::Here) => "the target".to_owned(),
            Some(Hold::Tag(tag)) => format!("the target at {tag}"),
            None if !self.settings.is_frozen || consent.is_some_and(|it| it.has_begun) => {
                return None;
            }
            None => "the namespace".to_owned(),
        };
        let void = consent.and_then(|it| it.void.as_ref()).map(|void| format!(", and {void}"));
        Some(format!("a person holds {held}{}", void.unwrap_or_default()))
    }

    pub(super) fn unapproved(&self, one: &Ranked<'_>) -> Option<String> {
        let consent = self.consent(one);
        if self.size(one) < self.settings.approval?
            || consent.is_some_and(|it| it.approved_by.is_some() || it.has_begun)
        {
            return None;
        }
        let why = consent.and_then(|it| it.void.as_deref()).unwrap_or("it needs an approval");
        Some(format!("{why}; run: {} {}", self.command("approve"), quote(&one.release.tag)))
    }

    pub(super) fn outside_window(&self, one: &Ranked<'_>, out: &mut Selection) -> Option<String> {
        let (window, consent) = (self.settings.window.as_ref()?, self.consent(one));
        if consent.is_some_and(|it| it.starts_now || it.has_begun) {
            return None;
        }
        let opens = self.opening.get_or_init(|| window.closed_until(self.context.now)).as_ref()?;
        time::earlier(&mut out.window_opens, opens.timestamp());
        let by = consent.and_then(|it| it.approved_by.as_ref());
        let by = by.map(|by| format!("{by} has approved it, and "));
        let by =
            by.or_else(|| Some(format!("{}, and ", consent?.void.as_ref()?))).unwrap_or_default();
        Some(format!("{by}the next window opens on {}", opens.strftime("%a %F at %R %Q")))
    }

    /// Leaves few candidates waiting, because each becomes a Release and a request. For approval, these are
    /// the highest patch, minor, next major and later major version. Below a version that waits only for
    /// the window, it is the highest patch, which a person may want to start at once.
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
            } else if self.consent(one).is_some_and(|it| it.is_requested) {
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
