//! Approvals and windows, among everything else that can happen.

use std::sync::Arc;

use belay_api::{Release, annotations::AnnotationKey};
use belay_engine::{
    history::{images, last_activation, tag},
    review::{Approved, Rejected},
};

use crate::world::{World, value_mut};

pub(crate) const WINDOW: &str = "00:00-06:00 UTC; 12:00-18:00 UTC";
const SEQUENCES: u64 = 60;

/// Calculated without the engine.
pub(crate) fn is_open(now: i64) -> bool {
    now % (12 * 3_600) < 6 * 3_600
}

impl World {
    /// A person approves or rejects one of the Releases that never ran.
    pub(crate) fn review(&mut self, pick: usize, verdict: Option<bool>) {
        let prefix = self.settings.prefix.clone();
        let all = value_mut(&mut self.seen.releases);
        let mut waiting: Vec<_> = all
            .iter_mut()
            .filter(|one| last_activation(one).is_none() && !images(one).is_empty())
            .collect();
        let count = waiting.len().max(1);
        let Some(release) = waiting.get_mut(pick % count) else { return };
        let (key, value) = match verdict {
            Some(now) => {
                (AnnotationKey::Approved, Approved::new(release, "alice", now).to_annotation())
            }
            None => (AnnotationKey::Rejected, format!("{} by bob", tag(release))),
        };
        let annotations = &mut Arc::make_mut(release).metadata.annotations;
        annotations.get_or_insert_default().insert(prefix.key(key), value);
    }

    /// Checks the first apply of a Release. In a group, only the first member has to meet the gates.
    pub(crate) fn check_consent(&self, release: &Release) -> Result<(), &'static str> {
        let prefix = &self.settings.prefix;
        let approved = Approved::of(release, prefix).filter(|one| one.is_valid_for(release));
        if self
            .releases()
            .flat_map(|one| Rejected::all(one, prefix))
            .any(|one| one.tag == tag(release))
        {
            Err("a rejected version")
        } else if self.annotation("approval") == Some("all") && approved.is_none() {
            Err("a version without an approval")
        } else if self.annotation("window").is_some()
            && !is_open(self.now)
            && !approved.is_some_and(|one| one.now)
        {
            Err("an update outside its window")
        } else {
            Ok(())
        }
    }
}

fn run(seed: u64) -> Result<usize, String> {
    let mut world = World::new(seed, false);
    world
        .annotate("approval", [Some("all"), Some("all"), None][usize::try_from(seed % 3).unwrap()]);
    world.annotate("window", (!seed.is_multiple_of(3)).then_some(WINDOW));
    for _ in 0..60 {
        world.random_move()?;
        let (pick, verdict) =
            (world.rng.roll(4), *world.rng.pick(&[Some(false), Some(false), Some(true), None]));
        if world.rng.roll(3) == 0 {
            world.review(pick, verdict);
        }
    }
    let used = |one: &&Release| {
        last_activation(one).is_some() && Approved::of(one, &world.settings.prefix).is_some()
    };
    let approved = world.releases().filter(used).count();
    world.converge().map(|()| approved)
}

#[test]
fn whatever_happens_no_update_starts_without_its_approval_or_outside_its_window() {
    let count = crate::number("BELAY_MODEL_SEQUENCES").map_or(SEQUENCES, |all| all / 5);
    let first = crate::number("BELAY_MODEL_FIRST").unwrap_or(1);
    let run = |seed| run(seed).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    let approved: usize = (first..first + count).map(run).sum();
    assert!(approved >= 3, "only {approved} approved versions were deployed");
}
