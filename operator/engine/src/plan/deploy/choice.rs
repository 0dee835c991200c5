//! Works out what it would mean to deploy a named version. The plugin shows this as its plan, and
//! the operator answers the request from it.

use std::collections::BTreeMap;

use belay_api::{Duration, annotations::Mode};

use super::{checks, version};
use crate::{
    annotations::TargetSettings,
    deploy::{OrdinaryTags, Refusal, RefusalKind},
    plan::{approval, source::passed_over, target_view::Target},
    selection::{Candidate, RunningImage, Selection, SelectionContext, Versions, select},
    version::VersionId,
};

/// A version that a person has named, and that Belay can deploy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    pub candidate: Candidate,
    /// The images that the target gets. It is empty if the target runs the version already.
    pub images: Vec<String>,
    /// The checks that the person's word replaces.
    pub passes_over: Vec<String>,
    /// What stops the version unless the person adds `--force`.
    pub needs_force: Vec<String>,
    /// The published version that Belay would deploy next by itself.
    pub successor: Option<VersionId>,
    /// Whether a person's hold or a freeze keeps that successor away.
    pub is_held: bool,
    pub(super) counts_as: Option<OrdinaryTags>,
    pub(super) blocks_up_to: VersionId,
}

impl Choice {
    pub(in crate::plan) fn new(target: &Target<'_>, typed: &str) -> Result<Self, Refusal> {
        if let Some(why) = why_nothing_deploys(target) {
            return Err(Refusal::other(why));
        }
        let candidate = version::resolve(target, typed)?;
        if let Some(running) = version::running_above(target, &candidate) {
            let message = format!(
                "{} comes before {running}, which runs; only a rollback goes back",
                candidate.tag
            );
            return Err(Refusal::new(RefusalKind::Lower, message));
        }

        let image = target.asked_image();
        let is_running = target.live_version().tag == candidate.tag
            || image.as_ref().is_some_and(|image| image.tag() == Some(&candidate.image_tag));
        let mut images = Vec::new();
        if !is_running {
            let intended = target.next_images(&candidate.tag, &candidate.image_tag);
            let intended = intended.map_err(|error| Refusal::other(error.message))?;
            images.extend(intended.into_iter().map(|intended| intended.image));
        }

        let counts_as = version::ordinary_tags(target, &candidate);
        let own_tags = RunningImage {
            release_tag: Some(&candidate.tag),
            image_tag: Some(&candidate.image_tag),
        };
        let before = select_after(target, target.running_image(image.as_ref()));
        let after =
            select_after(target, counts_as.as_ref().map_or(own_tags, OrdinaryTags::as_running));

        // The best update that the choice makes unnecessary, or else the running version.
        let passed = before.updates.into_iter().find(|update| !after.updates.contains(update));
        let running = target.active.map(|active| target.ordinary_tag(active).to_owned());
        let blocks_up_to = passed.or(running).unwrap_or_else(|| target.live_version().tag);

        Ok(Self {
            images,
            passes_over: checks::replaced(target, &candidate),
            needs_force: checks::needing_force(target, &candidate),
            successor: after.chosen().map(|next| next.tag.clone()),
            is_held: !checks::holds(target).is_empty(),
            counts_as,
            blocks_up_to: blocks_up_to.into(),
            candidate,
        })
    }

    /// # Errors
    /// The version needs `--force`, and the person has not given it.
    pub fn check_force(&self, is_forced: bool) -> Result<(), Refusal> {
        if is_forced || self.needs_force.is_empty() {
            return Ok(());
        }
        Err(Refusal::new(RefusalKind::NeedsForce, self.needs_force.join("; ")))
    }

    /// The published version because of which the target must be held.
    pub fn needs_hold_against(&self) -> Option<&VersionId> {
        if self.is_held { None } else { self.successor.as_ref() }
    }
}

fn why_nothing_deploys(target: &Target<'_>) -> Option<String> {
    let peers = target.peers.iter().map(|peer| (peer.name, peer.settings));
    for (name, settings) in
        [(target.settings.target.as_str(), Some(&*target.settings))].into_iter().chain(peers)
    {
        let Some(settings) = settings else {
            return Some(format!("{name} has invalid annotations"));
        };
        if settings.mode == Mode::Observe {
            return Some(format!("Belay only observes {name}, because of its mode"));
        }
        if let Some(problem) = settings.gate_problems.first() {
            return Some(format!("{name}: {problem}"));
        }
    }

    if let Some(manager) = target.gitops_owner() {
        return Some(format!("{manager} owns the image, so change the version in Git"));
    }
    target.group.mismatch.clone()
}

/// What Belay would select after this version, once every wait that ends by itself is over.
fn select_after(target: &Target<'_>, running: RunningImage<'_>) -> Selection {
    let settings = TargetSettings {
        hold: None,
        is_frozen: false,
        window: None,
        min_age: Duration::default(),
        ..(*target.settings).clone()
    };
    let lasting: Vec<_> =
        checks::all_blocks(target).filter(|block| block.until.is_none()).cloned().collect();

    let no_versions = Versions::default();
    let context = SelectionContext {
        releases: target.versions().unwrap_or(&no_versions),
        prefix: &target.operator.prefix,
        running,
        blocks: &lasting,
        allowed: target.unused_allow(),
        missing_images: &BTreeMap::new(),
        flaws: &passed_over::flaws(target),
        approvals: &approval::states(target),
        first_seen: &BTreeMap::new(),
        now: target.now,
    };
    select(&settings, &context)
}
