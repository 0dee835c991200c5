//! Lists the checks that would stop a named version, in words for the plan of `deploy`.

use belay_api::annotations::AnnotationKey;

use super::{ordinary, version};
use crate::{
    annotations::TargetSettings,
    approval::update_size,
    breaker,
    plan::target_view::Target,
    selection::Candidate,
    stored::{blocked::Block, held_by::HoldRecord},
    version::Version,
    workload::facts::WorkloadFacts,
};

/// The checks that choose a version or its hour. A person's word replaces them.
pub(super) fn replaced(target: &Target<'_>, candidate: &Candidate) -> Vec<String> {
    let settings = &target.settings;
    let mut checks = Vec::new();
    if settings.is_manual {
        return checks;
    }

    let named = version::version_in(target, &candidate.tag, &version::running_ordinary_tag(target));
    let named = named.as_ref();

    if !version::is_of_followed_kind(target, candidate) {
        checks.push("the pattern of the tags that it follows".to_owned());
    }
    if let Some(range) = &settings.range
        && named.is_none_or(|named| !range.contains(named))
    {
        checks.push(format!("the range {range}"));
    }

    let is_marked = target.listed_version(&candidate.tag).is_some_and(|listed| listed.prerelease);
    if (is_marked || named.is_some_and(Version::is_prerelease)) && !settings.prereleases {
        checks.push("the rule against prereleases".to_owned());
    }

    let size = update_size(&candidate.rank, &target.live_version().rank);
    if settings.approval.is_some_and(|smallest| size >= smallest) {
        checks.push("the approval".to_owned());
    }
    if settings.window.as_ref().is_some_and(|window| window.closed_until(target.now).is_some()) {
        checks.push("the time window".to_owned());
    }
    if settings.min_age.as_secs() > 0 {
        checks.push(format!("the minimum age of {}", settings.min_age));
    }
    if breaker::open_until(&target.history, settings.fail_fast).is_some() {
        checks.push("the breaker, which two rollbacks have opened".to_owned());
    }
    checks
}

/// What only `--force` overrides, on any member of the group.
pub(super) fn needing_force(target: &Target<'_>, candidate: &Candidate) -> Vec<String> {
    let tag = &candidate.tag;
    let mut obstacles = holds(target);

    if blocks_not_allowed(target, candidate).next().is_some() {
        obstacles.push(format!("{tag} is blocked"));
    }
    if target.is_rejected(tag) {
        obstacles.push(format!("somebody has rejected {tag}"));
    }
    if target.neighbours.failed_elsewhere.iter().any(|failed| failed == tag) {
        obstacles.push(format!("{tag} has failed on another target of the namespace"));
    }
    obstacles
}

/// The freeze and the holds that people have asked for.
pub(super) fn holds(target: &Target<'_>) -> Vec<String> {
    let peers =
        target.peers.iter().filter_map(|peer| Some((peer.settings?, &peer.observed.workload)));
    let members = [(&*target.settings, target.workload)].into_iter().chain(peers);
    let mut holds: Vec<_> = members
        .filter_map(|(settings, workload)| describe_hold(target, settings, workload))
        .collect();

    if target.settings.is_frozen {
        holds.push(format!("the namespace {} is frozen", target.observed.namespace));
    }
    holds
}

fn describe_hold(
    target: &Target<'_>,
    settings: &TargetSettings,
    workload: &WorkloadFacts,
) -> Option<String> {
    let hold = settings.hold.as_ref()?;
    let held_by = workload.annotation(&target.operator.prefix, AnnotationKey::HeldBy);
    match held_by.and_then(|text| HoldRecord::parse(text, hold.as_str())) {
        Some(record) if record.request.is_some() => None,
        Some(record) => Some(format!("{} is held {record}", settings.target)),
        None => Some(format!("{} is held", settings.target)),
    }
}

/// The blocks of all members.
pub(super) fn all_blocks<'t>(target: &'t Target<'_>) -> impl Iterator<Item = &'t Block> {
    let of_peers = target.peers.iter().flat_map(|peer| &peer.blocks).map(|(_, block)| *block);
    target.blocks().map(|(_, block)| block).chain(of_peers)
}

/// The blocks of all members that refuse the candidate.
pub(super) fn blocks<'t>(
    target: &'t Target<'_>,
    candidate: &'t Candidate,
) -> impl Iterator<Item = &'t Block> {
    all_blocks(target).filter(|block| refuses(target, block, candidate))
}

/// The same blocks, each with its member's name. In the mode `manual`, the annotation `allow`
/// deploys nothing by itself, and instead lifts its member's block for the next job.
pub(super) fn blocks_not_allowed<'t>(
    target: &'t Target<'_>,
    candidate: &'t Candidate,
) -> impl Iterator<Item = (&'t str, &'t Block)> {
    let is_allowed_here = target.is_allowed(candidate);
    let name = target.settings.target.as_str();
    let own = target.blocks().map(move |(_, block)| (name, block, is_allowed_here));
    let of_peers = target.peers.iter().flat_map(|peer| {
        let blocks = peer.blocks.iter().map(|(_, block)| *block);
        blocks.map(|block| (peer.name, block, peer.allow_overrides(block, &candidate.tag)))
    });

    own.chain(of_peers).filter_map(|(member, block, is_allowed)| {
        let is_lifted = is_allowed && target.settings.is_manual;
        (!is_lifted && refuses(target, block, candidate)).then_some((member, block))
    })
}

/// A new tag of another kind, such as a hotfix for the version that a rollback has returned to, was
/// never among the versions that the rollback passed.
fn refuses(target: &Target<'_>, block: &Block, candidate: &Candidate) -> bool {
    let is_same_image = block.is_for_image(&candidate.tag, &candidate.image_tag)
        && block.is_in_effect_at(target.now);
    let may_be_in_range = || {
        block.is_for(&candidate.tag)
            || ordinary::has_run(target, &candidate.tag)
            || version::is_of_followed_kind(target, candidate)
    };
    is_same_image || (target.covers(block, &candidate.tag, &candidate.rank) && may_be_in_range())
}
