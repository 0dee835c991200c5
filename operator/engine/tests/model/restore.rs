//! A backup that is restored slowly and in any order, while the operator runs.

use std::sync::Arc;

use belay_api::Release;

use crate::{
    operator::Crash,
    scenarios::{work, world},
    world::{Rng, World, image, value_mut},
};

/// Runs 1.1.0, after 1.2.0 has crashed and was rolled back.
fn backed_up() -> World {
    let mut world = world(&[("fail-fast", "true")]);
    world.crashing.insert(image("1.2.0"));
    work(&mut world, 200);
    for version in ["1.1.0", "1.2.0"] {
        world.publish(version, true);
        work(&mut world, 2_000);
    }
    assert_eq!(world.image(), image("1.1.0"));
    world
}

/// A restore creates an object without its status, and may add that in a second request.
fn restore(world: &mut World, saved: &Release, keeps_status: bool) {
    let all = value_mut(&mut world.observed.releases);
    match all.iter_mut().find(|existing| existing.metadata.name == saved.metadata.name) {
        Some(created) if keeps_status => Arc::make_mut(created).status.clone_from(&saved.status),
        Some(_) => {}
        None => all.push(Release { status: None, ..saved.clone() }.into()),
    }
}

#[test]
fn a_slow_restore_in_any_order_never_deploys_the_blocked_release() {
    for seed in 0..16 {
        let mut world = backed_up();
        let mut rng = Rng::new(seed);
        let mut saved: Vec<Release> = world.releases().cloned().collect();
        // The worst backup is one from before the operator has saved the status in an annotation.
        for annotations in saved.iter_mut().flat_map(|saved| &mut saved.metadata.annotations) {
            annotations.remove("belay.dev/saved-status");
        }
        let workload = world.deployment.clone();
        value_mut(&mut world.observed.releases).clear();
        value_mut(&mut world.observed.rollbacks).clear();
        world.forget_memory();
        world.recreate_workload();
        let restored = &mut world.deployment;
        restored.containers = workload.containers;
        restored.release = workload.release;
        restored.release_by = workload.release_by;
        let mut requests: Vec<_> = saved.iter().chain(&saved).collect();
        while !requests.is_empty() {
            restore(&mut world, requests.swap_remove(rng.roll(requests.len())), seed % 2 == 0);
            for _ in 0..rng.roll(20) {
                world.settle();
                world.now += i64::try_from(rng.roll(5)).unwrap();
                let plan = world.reconcile(Crash::Never).unwrap().1;
                assert_eq!(world.image(), image("1.1.0"), "seed {seed}: {plan:?}");
            }
        }
        world.now += 3_600;
        for _ in 0..40 {
            let plan = world.reconcile(Crash::Never).unwrap().1;
            assert_eq!(world.image(), image("1.1.0"), "seed {seed}: {plan:?}");
        }
    }
}
