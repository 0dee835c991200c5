//! Orders the releases and chooses one.

use std::{cell::OnceCell, collections::BTreeMap};

use belay_api::{AnnotationPrefix, limits, target::Gate};
use jiff::Timestamp;

use super::{
    Candidate, FALLBACKS, ListedVersion, Obstacle, Running, RunningVersion, Selection, Versions,
    gates::{Concern, Gates, Ranked, Refusal},
    running::Mismatch,
    scope::Scope,
};
use crate::{
    annotations::TargetSettings, approval::Standing, block::Block, text, version::Version,
};

/// How many tags one note names.
const NAMED: usize = 4;

/// The inputs of selection, apart from the settings.
#[derive(Debug, Clone, Copy)]
pub struct Context<'a> {
    pub releases: &'a Versions,
    /// For messages that name an annotation.
    pub prefix: &'a AnnotationPrefix,
    /// For the commands in messages. `None` without a cluster.
    pub namespace: Option<&'a str>,
    pub running: Running<'a>,
    /// Includes expired blocks.
    pub blocks: &'a [Block],
    /// The tag that `allow` unblocks, unless the annotation has been used already.
    pub allowed: Option<&'a str>,
    /// Release tags whose image the registry does not have.
    pub missing: &'a BTreeMap<String, Missing>,
    /// What the registry has revealed about images, by image tag.
    pub flaws: &'a BTreeMap<String, Flaw>,
    /// For `min-age`: when Belay first saw each of a registry's tags with the digest that it has now.
    pub seen: &'a BTreeMap<String, Timestamp>,
    /// By release tag.
    pub standings: &'a BTreeMap<String, Standing>,
    pub now: Timestamp,
}

/// Why a tag is passed over although its name matches. Each variant holds the message for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Flaw {
    NoImage(String),
    /// It was built long before the running image.
    Older(String),
}

/// An image that the registry does not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Missing {
    /// When the wait for it began.
    pub since: Timestamp,
}

/// Orders the releases, finds the gate that stops each one, and chooses the best of those that
/// pass.
pub fn select(settings: &TargetSettings, context: &Context<'_>) -> Selection {
    let releases = context.releases;
    let running = RunningVersion::of(context.running, releases, settings);
    let latest = releases.latest.as_deref().and_then(|tag| releases.get(tag));
    let scope = Scope::of(settings, &running, releases, context.now);
    let ranked = |release| Ranked::of(release, &running, settings, context.allowed);
    let mut all =
        considered(releases.items.iter().map(ranked), latest.map(ranked).as_ref(), scope, &running);
    all.sort_by(|one, other| {
        (other.mismatch.is_none().cmp(&one.mismatch.is_none()))
            .then_with(|| other.rank.order(&one.rank))
            .then_with(|| other.release.tag.cmp(&one.release.tag))
    });
    let gates = Gates { settings, context, running: &running, scope, opening: OnceCell::new() };
    let mut selection = Selection::default();
    let mut refusals: Vec<_> = all.iter().map(|one| gates.judge(one, &mut selection)).collect();
    refuse_ties(&all, &mut refusals, &gates);
    selection.choice = choose(&all, &mut refusals);
    let below_choice = all.iter().zip(&refusals).skip(selection.choice.unwrap_or(all.len()));
    selection.fallbacks = below_choice
        .filter(|(_, refusal)| {
            refusal.as_ref().is_some_and(|refusal| refusal.gate == Gate::Outranked)
        })
        .map(|(ranked, _)| candidate(ranked, None))
        .take(FALLBACKS)
        .collect();
    gates.thin_out(&all, &mut refusals);
    let (mut unclear, mut no_images, mut is_notable) = (Vec::new(), Vec::new(), Vec::new());
    // Without any release of the running product, "up to date" would be a guess.
    let fits_no_release = running.tag.is_none()
        && releases.items.iter().all(|one| running.mismatch(one, settings).is_some());
    for (one, refusal) in all.iter().zip(refusals) {
        let concern = refusal.as_ref().and_then(|refusal| refusal.concern);
        let candidate = candidate(one, refusal);
        if candidate.gate == Some(Gate::WaitingForImage) {
            selection.overdue.push(candidate.image_tag.clone());
        }
        let sentence = || {
            let gate = candidate.gate.map(|gate| gate.to_string()).unwrap_or_default();
            format!("{} {gate}: {}", candidate.tag, candidate.message)
        };
        match concern {
            Some(Concern::NoImage) => {
                no_images.push(format!("{}: {}", candidate.tag, candidate.message));
            }
            _ if selection.choice.is_some() => {}
            _ if fits_no_release && one.mismatch == Some(Mismatch::Product) => {
                selection.obstacle.get_or_insert_with(|| Obstacle::Form(sentence()));
            }
            Some(Concern::Order) => {
                selection.obstacle.get_or_insert_with(|| Obstacle::Order(candidate.clone().into()));
            }
            Some(Concern::Form) => {
                selection.obstacle.get_or_insert_with(|| Obstacle::Form(sentence()));
            }
            Some(Concern::MayBeNewer) => unclear.push(sentence()),
            Some(Concern::Similar) | None => {}
        }
        is_notable.push(concern.is_some());
        selection.candidates.push(candidate);
    }
    (selection.unclear, selection.no_images) = (some_of(&unclear), some_of(&no_images));
    if selection.updates.is_empty() && selection.obstacle.is_none() {
        selection.obstacle = gates.dead_end(&all);
        // The mode `observe` reports no stall, but it does report this note.
        if let Some(Obstacle::Form(message) | Obstacle::Suspected(message)) = &selection.obstacle {
            selection.unclear.get_or_insert_with(|| message.clone());
        }
    }
    shorten(&mut selection, &is_notable);
    if settings.is_held() && settings.has_waiting_releases() {
        let free =
            select(&TargetSettings { hold: None, is_frozen: false, ..settings.clone() }, context);
        selection.behind_hold = free.waiting().map(|one| one.tag.clone()).collect();
    }
    selection
}

fn considered<'a>(
    all: impl Iterator<Item = Ranked<'a>>,
    latest: Option<&Ranked<'a>>,
    scope: Scope,
    running: &RunningVersion,
) -> Vec<Ranked<'a>> {
    let is_latest =
        |release: &ListedVersion| latest.is_some_and(|one| one.release.tag == release.tag);
    let is_next = |one: &Ranked<'_>| one.mismatch.is_none() && one.rank.is_above(&running.rank);
    all.filter(|one| match scope {
        Scope::All => true,
        _ if is_latest(one.release) => true,
        Scope::Latest => false,
        Scope::UpToLatest => {
            is_next(one) && latest.is_some_and(|latest| one.rank.is_below(&latest.rank))
        }
        Scope::BeforeLatest => {
            is_next(one) && latest.is_some_and(|latest| one.rank.published <= latest.rank.published)
        }
        Scope::Recent => is_next(one),
    })
    .collect()
}

/// Refuses candidates that have no publication date and differ from another only in their commit, because
/// either could be the newer one. A candidate that a person has allowed is not refused.
fn refuse_ties(all: &[Ranked<'_>], refusals: &mut [Option<Refusal>], gates: &Gates<'_>) {
    let free = all.iter().enumerate().filter(|(at, _)| refusals[*at].is_none());
    let free: Vec<_> = free.filter(|(_, one)| one.rank.published.is_none()).collect();
    for (index, one) in &free {
        let is_rival = |other: &&Ranked<'_>| {
            one.differs_by_commit(&other.release.tag, &other.rank, &gates.settings.tag_pattern)
        };
        let rival = free.iter().map(|(_, other)| *other).find(is_rival);
        if let Some(rival) = rival.filter(|_| gates.context.allowed != Some(&one.release.tag)) {
            let message = format!(
                "only its commit differs from {}, so either may be the later one; to run it: {}",
                rival.release.tag,
                gates.allow_command(one)
            );
            refusals[*index] =
                Some(Refusal::new(Gate::Pattern, message).with(Some(Concern::MayBeNewer)));
        }
    }
}

fn some_of(sentences: &[String]) -> Option<String> {
    let (named, more) = sentences.split_at(sentences.len().min(NAMED));
    let more = if more.is_empty() { String::new() } else { format!(" | {} more", more.len()) };
    (!named.is_empty()).then(|| named.join(" | ") + &more)
}

/// Takes the first candidate that passes all gates, unless another that passes has the same version
/// and was published later.
fn choose(all: &[Ranked<'_>], refusals: &mut [Option<Refusal>]) -> Option<usize> {
    let free: Vec<_> = all.iter().enumerate().filter(|(at, _)| refusals[*at].is_none()).collect();
    let is_overtaken = |one: &Ranked<'_>| {
        let is_later = |other: &Ranked<'_>| other.rank.published > one.rank.published;
        // `rc.2` is above `rc.1` in whatever order they were published.
        !one.rank.version.as_ref().is_some_and(Version::is_prerelease)
            && free.iter().any(|(_, other)| is_later(other) && one.rank.contradicts(&other.rank))
    };
    let (choice, _) = *free.iter().find(|(_, one)| !is_overtaken(one))?;
    for (index, _) in free.iter().filter(|(index, _)| *index != choice) {
        let message = if *index < choice {
            "a lower tag of the same version was published after it"
        } else {
            "a better candidate passes every gate"
        };
        refusals[*index] = Some(Refusal::new(Gate::Outranked, message));
    }
    Some(choice)
}

fn candidate(one: &Ranked<'_>, refusal: Option<Refusal>) -> Candidate {
    let (gate, message) = refusal.map(|one| (Some(one.gate), one.message)).unwrap_or_default();
    Candidate {
        tag: text::clipped(one.release.tag.to_string(), limits::TAG).into(),
        rank: one.rank.clone(),
        image_tag: one.image_tag.clone().unwrap_or_default(),
        gate,
        message: text::clipped(message, limits::ITEM_MESSAGE),
    }
}

/// Truncates the list to the length that a status allows. The chosen candidate stays, and those that
/// may be updates take the place of those that are below the running version.
fn shorten(selection: &mut Selection, is_notable: &[bool]) {
    let all = std::mem::take(&mut selection.candidates);
    let mut kept: Vec<_> = all.into_iter().zip(is_notable).enumerate().collect();
    kept.sort_by_key(|(index, (one, is_notable))| match one.gate {
        _ if selection.choice == Some(*index) => 0,
        _ if *index < NAMED => 1,
        // These rank below possible updates, because the notes name them too, and there may be more of them
        // than a status can list.
        Some(Gate::Pattern) if **is_notable => 2,
        Some(Gate::Lower | Gate::Pattern) if !**is_notable => 4,
        Some(Gate::Outranked | Gate::Draft | Gate::Prerelease | Gate::Range) => 3,
        _ => 1,
    });
    kept.truncate(limits::CANDIDATES);
    kept.sort_by_key(|(index, _)| *index);
    selection.choice = kept.iter().position(|(index, _)| selection.choice == Some(*index));
    selection.candidates = kept.into_iter().map(|(_, (one, _))| one).collect();
}
