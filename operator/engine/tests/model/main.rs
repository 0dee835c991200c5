//! Runs the planner step by step against a model: a Deployment controller with the real one's
//! steps, the kubelet, KEDA, GitHub, a registry, users and tools, a clock, and crashes.
//!
//! There is one random test, so that all features meet. `rules` and `promises` are checked at every
//! step. At the end the random actions stop and the model must come to rest. Then the causes of
//! stalls are removed, and one more release must reach every workload.
//!
//! `BELAY_MODEL_SEED=N` runs one sequence and prints what happens. `BELAY_MODEL_SEQUENCES=N` sets
//! the number of sequences (300 by default; `cargo xtask model` runs 20,000), and
//! `BELAY_MODEL_FIRST=N` the first seed.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

mod actors;
mod cuts;
mod deployment;
mod digests;
mod group;
mod jobs;
mod keda;
mod namespace;
mod operator;
mod pauses;
mod promises;
mod random;
mod restore;
mod rules;
mod scenarios;
mod verbs;
mod world;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use belay_engine::plan::{IntendedImage, Intent, Precondition, Reason};
use random::{Feature, Sequence};
use world::World;

const SEQUENCES: u64 = 300;
const MANY_SEQUENCES: u64 = 20_000;

/// Situations that a run of `SEQUENCES` sequences must reach.
const REQUIRED_COVERAGE: &[&str] = &[
    "ChangedByAdmission ChangedByAdmission",
    "Held Mismatch",
    "Held OnHold",
    "NoWayBack NoWayBack",
    "NotPinned NotPinned",
    "Progressing Baking",
    "Progressing FirstSight",
    "Progressing ImageReverted",
    "Progressing Pausing",
    "Progressing Resuming",
    "Progressing RollingBack",
    "Progressing TargetPaused",
    "Ready RolledBack",
    "RolledUnpaused RolledUnpaused",
    "Stalled ApplyRefused",
    "Stalled Broken",
    "Stalled ChangedByPerson",
    "Stalled FieldConflict",
    "Stalled ManagedByGitOps",
    "Stalled RollbackFailed",
    "Stalled Withdrawn",
    "block RolledBack",
    "block RolledBackByHelm",
    "block RolledBackByPerson",
    "block RolloutFailed",
    "gate Blocked",
    "gate InFlight",
    "gate WaitingForImage",
    "rollback DeadlineExceeded",
    "rollback DeploymentSucceeded",
    "rollback DeploymentSuperseded",
    "rollback Retrying",
    "step Apply forced",
    "step ClaimPause",
    "step CreateRollback",
    "step DropPause",
];

/// Further situations that a run of `MANY_SEQUENCES` sequences must reach.
const RARE_COVERAGE: &[&str] = &[
    "Progressing CouldNotFreeze",
    "Stalled BreakerOpen",
    "block Superseded",
    "gate TagMoved",
    "told PauseLost",
    "ResumeUnproven ResumeUnproven",
    "Stalled TugOfWar",
];

#[expect(clippy::disallowed_methods, reason = "a long run chooses its seeds")]
fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

/// The combined results of many sequences.
#[derive(Default)]
struct Sum {
    reconciles: u64,
    coverage: BTreeMap<String, u32>,
    pairs: BTreeSet<(Feature, Feature)>,
    broken: Vec<String>,
}

impl Sum {
    fn add(
        &mut self,
        seed: u64,
        Sequence { shop, features, .. }: Sequence,
        result: Result<(), String>,
    ) {
        for member in shop.members {
            self.reconciles += u64::from(member.reconciles);
            for (what, count) in member.coverage {
                *self.coverage.entry(what).or_default() += count;
            }
        }
        self.pairs.extend(pairs(features.into_iter().collect()));
        if let Err(error) = result {
            self.broken.push(format!("BELAY_MODEL_SEED={seed}: {error}"));
        }
    }
}

fn pairs(all: Vec<Feature>) -> impl Iterator<Item = (Feature, Feature)> {
    let indexes = (0..all.len()).flat_map(|second| (0..second).map(move |first| (first, second)));
    indexes.map(move |(first, second)| (all[first], all[second]))
}

/// Runs these seeds on all cores, and stops after ten failures.
fn run_all(seeds: std::ops::RangeInclusive<u64>, is_shown: bool) -> Sum {
    let next = AtomicU64::new(*seeds.start());
    let sum = Mutex::new(Sum::default());
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed > *seeds.end() || sum.lock().unwrap().broken.len() >= 10 {
                        return;
                    }
                    let mut sequence = Sequence::new(seed, is_shown);
                    let result = sequence.run();
                    sum.lock().unwrap().add(seed, sequence, result);
                }
            });
        }
    });
    sum.into_inner().unwrap()
}

#[test]
fn whatever_happens_the_rules_hold_and_the_world_comes_to_rest() {
    let one = number("BELAY_MODEL_SEED");
    let sequences = number("BELAY_MODEL_SEQUENCES").unwrap_or(SEQUENCES);
    let first = number("BELAY_MODEL_FIRST").unwrap_or(1);
    let seeds = one.map_or(first..=first + (sequences - 1), |seed| seed..=seed);
    let sum = run_all(seeds, one.is_some());
    println!("{sequences} sequences, {} passes; {:#?}", sum.reconciles, sum.coverage);
    assert!(sum.broken.is_empty(), "{}", sum.broken.join("\n"));
    // An invariant proves nothing if no sequence exercises it.
    if sequences >= SEQUENCES && one.is_none() {
        let rare = if sequences >= MANY_SEQUENCES { RARE_COVERAGE } else { &[] };
        let missing: Vec<_> = REQUIRED_COVERAGE
            .iter()
            .chain(rare)
            .filter(|what| !sum.coverage.contains_key(**what))
            .collect();
        assert!(missing.is_empty(), "never met: {missing:?}");
        let apart: Vec<_> = pairs(Feature::ALL.into())
            .filter(|pair| !pair.0.excludes(pair.1) && !sum.pairs.contains(pair))
            .collect();
        assert!(apart.is_empty(), "never together: {apart:?}");
    }
}

#[test]
fn the_rules_notice_an_image_that_no_release_names() {
    let world = World::new(1, false);
    let images = world
        .deployment
        .containers
        .iter()
        .map(|part| IntendedImage { container: part.name.clone(), image: "web:2".to_owned() });
    let intent = Intent {
        from: Precondition::default(),
        generation: 1,
        images: images.collect(),
        release: "none".to_owned(),
        force: false,
        reason: Reason::Update,
        attempt: None,
    };
    assert_eq!(world.check_images(&intent), Err("an image without a Release"));
}
