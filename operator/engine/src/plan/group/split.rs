//! Reports a group whose members run different versions.
//!
//! Every update splits a group for a while. But if nothing is under way, as after a hotfix on one
//! member, the split lasts until a person ends it. It is then a stall, and no progress.

use belay_api::{
    annotations::Mode,
    shell::quote,
    target::{Gate, Note},
};
use jiff::SignedDuration;

use crate::{
    history::{is_same_tag, is_written_by_other, tag},
    plan::{
        findings::{Findings, Progress, Stall},
        target_view::{Member, Target},
    },
    support::{message::Message, time},
};

/// How long the members may stay apart while nothing is under way.
const GRACE: SignedDuration = SignedDuration::from_mins(1);

/// One member's place in a split group.
struct Position<'t> {
    member: &'t str,
    version: &'t str,
    /// Whether somebody else than Belay has put that version there.
    is_foreign: bool,
}

/// `problem` describes the other member whose pods are worst off.
pub(super) fn report(target: &Target<'_>, problem: Option<String>, findings: &mut Findings) {
    if target.peers.is_empty() || (target.active.is_none() && !target.has_history()) {
        return;
    }
    let running =
        target.active.map_or_else(|| target.live_version().tag, |active| tag(active).into());
    let Some(split) = describe(target, &running) else { return };

    // The stall of a member says more than the split that it causes.
    let is_explained = target.group.is_busy_or_stalled || target.group.mismatch.is_some();
    if !is_explained && target.settings.mode == Mode::Apply {
        findings.note(Note::MembersApart, &split);
        let due = time::after_signed(target.noted_since(Note::MembersApart), GRACE);
        if findings.is_due_or_wake(due, target.now) {
            let command = command_to_unite(target, &running);
            findings.stall(Stall::GroupSplit, Message { command, ..split.into() });
            return;
        }
    }

    // A member that is behind usually only waits for the one that fails.
    if target.active.is_some() {
        findings.show_progress(Progress::GroupSplit, problem.unwrap_or(split));
    }
}

/// Says that another member runs another version, which keeps this one from being Ready.
fn describe(target: &Target<'_>, running: &str) -> Option<String> {
    let group = target.settings.group.as_ref()?;
    for peer in &target.peers {
        let state = match peer.version() {
            Some(other) if !is_same_tag(other, running) => format!("runs {other}, not {running}"),
            None if peer.conditions.stall.is_some() => format!("does not run {running}"),
            _ => continue,
        };
        let cause = peer.cause_suffix(running);
        return Some(format!("{} of the group {group} {state}{cause}", peer.name));
    }
    None
}

/// The command that brings the others to the member that is ahead, or else takes that member back.
fn command_to_unite(target: &Target<'_>, running: &str) -> Option<String> {
    let own = Position {
        member: target.settings.target.as_str(),
        version: running,
        is_foreign: target.active.is_none_or(is_written_by_other),
    };
    let mut positions: Vec<_> = target.peers.iter().filter_map(position_of).chain([own]).collect();
    // All members must print the same command.
    positions.sort_by_key(|position| position.member);
    let ahead = positions
        .iter()
        .reduce(|best, other| if is_ahead(target, other, best) { other } else { best })?;

    let command = |verb: &str, member: &str| {
        format!("kubectl release {verb} {member} -n {}", target.observed.namespace)
    };
    if is_refused(target, ahead.version) {
        return Some(command("rollback", ahead.member));
    }
    if target.settings.is_frozen {
        return Some(command("resume", "--all"));
    }
    let mut settings =
        target.peers.iter().filter_map(|peer| peer.settings).chain([&*target.settings]);
    if let Some(held) = settings.find(|settings| settings.hold.is_some()) {
        return Some(command("resume", held.target.as_str()));
    }

    let behind = positions.iter().find(|position| !is_same_tag(position.version, ahead.version))?;
    Some(format!("{} {}", command("deploy", behind.member), quote(ahead.version)))
}

fn position_of<'t>(peer: &'t Member<'_>) -> Option<Position<'t>> {
    let is_foreign = peer.active.is_none_or(is_written_by_other);
    Some(Position { member: peer.name, version: peer.version()?, is_foreign })
}

/// Between two tags without an order, the one that a person has set is the later one.
fn is_ahead(target: &Target<'_>, position: &Position<'_>, other: &Position<'_>) -> bool {
    let rank = target.rank_of_tag(position.version);
    let other_rank = target.rank_of_tag(other.version);
    rank.is_above(&other_rank)
        || (!other_rank.is_above(&rank) && position.is_foreign && !other.is_foreign)
}

/// Whether a member has blocked or rejected the version, or cannot get its image.
fn is_refused(target: &Target<'_>, version: &str) -> bool {
    let rank = target.rank_of_tag(version);
    let of_peers = target.peers.iter().flat_map(|peer| &peer.blocks).map(|(_, block)| *block);
    let mut blocks = target.blocks().map(|(_, block)| block).chain(of_peers);

    let statuses = target.peers.iter().filter_map(|peer| peer.observed.status.as_ref());
    let mut candidates = statuses.chain(target.stored_status).flat_map(|status| &status.candidates);
    target.is_rejected(version)
        || blocks.any(|block| target.covers(block, version, &rank))
        || candidates.any(|candidate| {
            candidate.tag == version && candidate.known_gate() == Some(Gate::WaitingForImage)
        })
}
