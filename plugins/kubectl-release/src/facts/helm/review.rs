//! Runs the checks that `belay` makes during an install on the record of an installed Helm release.

use belay_api::{AnnotationPrefix, NamedValue as _, annotations::AnnotationKey};
use belay_engine::annotations::LiveContainer;
use belay_render_rules::{
    chart::{Chart, Workload},
    review::Hint,
};

use super::{Record, Source, chart};
use crate::facts::live::Live;

/// Returns the record's workloads and upgrade hooks. A workload that is in `live` gets its settings
/// from there, because somebody may have changed them with kubectl.
pub fn workloads(record: &Record, live: &[&Live], prefix: &AnnotationPrefix) -> Vec<Workload> {
    let history = chart::history(&record.namespace, Some(record));
    let mut workloads: Vec<_> = history
        .current()
        .filter_map(|previous| Workload::of_revision(previous, None, prefix))
        .collect();

    for workload in &mut workloads {
        let is_same = |live: &&&Live| live.kind == workload.kind && live.name == workload.name;
        if let Some(live) = live.iter().find(is_same) {
            add_live_state(workload, live, prefix);
        }
    }

    let hooks = record.upgrade_hooks.iter().flat_map(|hook| chart::objects(hook).0);
    workloads.extend(hooks.filter_map(|hook| Workload::of(&hook, &record.namespace, prefix)));
    workloads
}

fn add_live_state(workload: &mut Workload, live: &Live, prefix: &AnnotationPrefix) {
    for key in AnnotationKey::of_workloads() {
        if let Some(value) = live.annotation(prefix, key) {
            workload.settings.insert(key.as_str().to_owned(), value.to_owned());
        }
    }

    // Earlier versions of `belay` stripped an image without saving it in a comment, so the record
    // may lack the container.
    for container in &live.containers {
        if workload.containers.iter().all(|known| known.name != container.name) {
            workload.containers.push(LiveContainer {
                name: container.name.clone(),
                image: container.image.clone(),
            });
        }
    }
}

/// Returns a hint if `helm upgrade` runs a hook with a followed image. Belay's updates do not run
/// that hook.
pub fn skipped_hook(source: &Source, live: &Live, prefix: &AnnotationPrefix) -> Option<Hint> {
    let Source::Release(record) = source else { return None };
    if record.upgrade_hooks.is_empty() {
        return None;
    }

    let workloads = workloads(record, &[live], prefix);
    let own = workloads
        .iter()
        .find(|workload| workload.kind == live.kind && workload.name == live.name)?;
    Chart { workloads: &workloads, prefix, release: Some(&record.name) }.skipped_hook(own)
}
