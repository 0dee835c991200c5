//! Blocks a failed Release, and keeps every block and its condition current.

use belay_api::{
    Release,
    conditions::{ConditionStatus, ReleaseState},
    reasons::BlockedReason,
};

use crate::{
    block::{Block, MIGRATION, Mark, NEEDS_PERSON},
    history::{excuse, is_healthy, must_roll_back, open_activation, version},
    migration::Outcome,
    plan::{
        Step,
        common::objects::{put, update_release, write_block},
        findings::Findings,
        target::Target,
    },
};

pub(super) fn record(target: &Target<'_>, findings: &mut Findings) -> Option<Step> {
    let failed = target.active.filter(|active| must_roll_back(active));
    let new = failed.and_then(|one| target.block_failure(one, open_activation(one)?.ordinal));
    new.or_else(|| {
        target.blocks().find_map(|(release, block)| {
            refresh(target, release, block).or_else(|| mirror(target, release, block, findings))
        })
    })
}

fn refresh(target: &Target<'_>, release: &Release, block: &Block) -> Option<Step> {
    if block.allowed.as_ref().is_some_and(|used| target.config.allow.as_ref() != Some(&used.value))
    {
        return Some(write_block(release, &Block { allowed: None, ..block.clone() }));
    }
    // A block written during a GitHub outage lacks publication times. Without them it would cover every
    // later release whose tag is not a version number.
    let complete =
        |mark: &Mark| if mark.published.is_some() { mark.clone() } else { target.mark(&mark.tag) };
    let mut new =
        Block { from: complete(&block.from), to: block.to.as_ref().map(complete), ..block.clone() };
    // Likewise for a registry outage. A registry's tags have no publication times, so the block uses
    // `last_patch` instead.
    if let (None, Some(to), Some(all)) = (&block.last_patch, &block.to, target.versions()) {
        new.last_patch = Block::last_patch(&to.tag, all, &target.config.tag_pattern);
    }
    let has_recovered = is_healthy(release)
        && open_activation(release).is_some_and(|open| open.ordinal > block.ordinal);
    if has_recovered
        && (block.to.is_none() || block.ordinal == MIGRATION || version(release).is_digest())
        && block.counts_at(target.now)
    {
        new.until = Some(target.now);
    }
    (new != *block).then(|| write_block(release, &new))
}

/// Copies the annotation into the condition `Blocked`.
fn mirror(
    target: &Target<'_>,
    release: &Release,
    block: &Block,
    findings: &mut Findings,
) -> Option<Step> {
    let counts = block.counts_at(target.now);
    if let Some(until) = block.until.filter(|_| counts) {
        findings.wake(until);
    }
    let state = ReleaseState::from(if counts { block.reason } else { BlockedReason::Expired });
    let message = match (target.migration(release).map(|record| record.outcome), &block.to) {
        (Some(Outcome::Failed(error)), _) => error,
        // A failed migration writes the block before it records the failure. Wait for that record,
        // because the notification is sent when this condition changes and should quote the error.
        (Some(Outcome::Running), _) if block.ordinal == MIGRATION => return None,
        (_, Some(to)) if block.ordinal != MIGRATION => {
            let mut parts = vec![format!("rolled back to {}", to.tag)];
            parts.extend(excuse(release).map(|excuse| excuse.message.clone()));
            parts.extend(block.needs_person().then(|| NEEDS_PERSON.to_owned()));
            parts.join("; ")
        }
        _ => String::new(),
    };
    update_release(release, |status| {
        put(&mut status.conditions, state, ConditionStatus::from(counts), &message, target.now);
    })
}
