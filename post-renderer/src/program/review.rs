//! Looks at the chart as a whole: what will not work, and which places get another version.

use std::collections::BTreeMap;

use belay_connect::file;
use belay_render_rules::{
    chart::{Chart, Runs, Workload},
    kept,
    review::Hint,
    skew::{self, Skew},
};
use belay_workload::{LiveContainer, is_setting};
use memchr::memmem::Finder;

use crate::{
    program::{Context, decide::Decisions, images::Images, observe::Observed},
    report::Report,
    scan::{HOOK_ANNOTATION, Manifest, Target},
};

pub(super) fn run(
    context: &Context,
    manifest: &Manifest<'_>,
    decided: &Decisions,
    report: &mut Report,
) {
    let Decisions { observed, settings, kept, followed, .. } = decided;
    let prefix = &context.cli.annotation_prefix;
    let is_mentioned = Finder::new(&format!("{prefix}/")).find(manifest.input).is_some();
    let is_followed = followed.iter().any(|containers| !containers.next.is_empty());
    if context.cli.offline || !(is_mentioned || is_followed) {
        return;
    }
    let mut workloads = rendered(context, manifest, observed);
    // Helm 3 shows a post-renderer no hooks, but those of the deployed revision are in its record.
    let record =
        if settings.hides_hooks && is_followed { observed.deployed_record(context) } else { None };
    let mut skews = Vec::new();
    if let Some(record) = record {
        for manifest in &record.upgrade_hooks {
            let hooks = hooks(context, observed, manifest);
            if record.hooks.contains(manifest) {
                skews.extend(hooks.iter().filter_map(|hook| skew::hidden_hook(hook, kept)));
            }
            workloads.extend(hooks);
        }
    }
    let chart = Chart { workloads: &workloads, prefix, release: observed.release.as_deref() };
    skews.extend(chart.skews(kept));
    for Skew { is_harm, sentence } in skews {
        if is_harm {
            report.warn([sentence]);
        } else {
            report.hint([sentence]);
        }
    }
    let images = Images { context, manifest, observed, followed };
    report.hint(acceptances(images, decided, chart));
    // The operator reports on settings that are all from kubectl.
    if is_mentioned {
        let hints = chart.new_hints(|| deployed(context, manifest, decided, &workloads));
        report.hint(hints.iter().map(Hint::sentence));
    }
}

/// The objects of this run that have a pod template.
fn rendered(context: &Context, manifest: &Manifest<'_>, observed: &Observed) -> Vec<Workload> {
    let scanned = |target: &Target| {
        let mut settings = target.annotations.clone();
        settings.retain(|name, _| is_setting(name));
        settings.append(&mut set_by_hand(context, observed, target));
        let containers = target.containers.iter().map(|container| LiveContainer {
            name: container.full_name(),
            image: container.image.clone().unwrap_or_default(),
        });
        Workload {
            kind: target.kind.to_string(),
            namespace: observed.namespace_of(target).to_owned(),
            name: target.name.clone().unwrap_or_default(),
            runs: Runs::Always,
            settings,
            containers: containers.collect(),
        }
    };
    let mut workloads: Vec<_> =
        manifest.targets.iter().filter(|target| !target.hook).map(scanned).collect();
    let containers = Finder::new("containers");
    let words = [HOOK_ANNOTATION, "ScaledJob", "Rollout"].map(Finder::new);
    let definition = Finder::new("CustomResourceDefinition");
    let (objects, _) = manifest.objects(|body| {
        words.iter().any(|word| word.find(body).is_some())
            && containers.find(body).is_some()
            && definition.find(body).is_none()
    });
    let prefix = &context.cli.annotation_prefix;
    let others = objects
        .iter()
        .filter_map(|object| Workload::of(&object.value, &observed.namespace, prefix));
    workloads.extend(others.filter(|other| {
        other.runs != Runs::Always || matches!(&*other.kind, "ScaledJob" | "Rollout")
    }));
    workloads
}

fn set_by_hand(
    context: &Context,
    observed: &Observed,
    target: &Target,
) -> BTreeMap<String, String> {
    let settings = observed.set_by_hand(context, target);
    settings.map(|(key, value)| (key.to_string(), value.to_owned())).collect()
}

fn hooks(context: &Context, observed: &Observed, manifest: &str) -> Vec<Workload> {
    let objects = file::objects(manifest.as_bytes()).unwrap_or_default();
    let prefix = &context.cli.annotation_prefix;
    objects.iter().filter_map(|object| Workload::of(object, &observed.namespace, prefix)).collect()
}

/// The chart of the deployed revision, as far as `belay` saw it then.
fn deployed(
    context: &Context,
    manifest: &Manifest<'_>,
    decided: &Decisions,
    next: &[Workload],
) -> Vec<Workload> {
    let Decisions { observed, settings, .. } = decided;
    let record = observed.deployed_record(context).filter(|record| record.status == "deployed");
    let Some((record, history)) = record.zip(observed.history(context).ok()) else {
        return Vec::new();
    };
    let next: BTreeMap<_, _> =
        next.iter().map(|workload| ((&*workload.kind, &*workload.name), workload)).collect();
    let targets: BTreeMap<_, _> = manifest
        .targets
        .iter()
        .filter_map(|target| Some(((target.kind.as_str(), target.name.as_deref()?), target)))
        .collect();
    let mut workloads = Vec::new();
    for previous in history.current() {
        let text =
            |at| previous.object().pointer(at).and_then(|value| value.as_str()).unwrap_or_default();
        let key = (text("/kind"), text("/metadata/name"));
        let prefix = &context.cli.annotation_prefix;
        let Some(mut workload) = Workload::of_revision(previous, next.get(&key).copied(), prefix)
        else {
            continue;
        };
        if let Some(target) = targets.get(&key) {
            workload.settings.append(&mut set_by_hand(context, observed, target));
        }
        workloads.push(workload);
    }
    // At a first install, Helm 3 had no record to find the hooks in.
    if !settings.hides_hooks || record.revision > 1 {
        workloads.extend(
            record.upgrade_hooks.iter().flat_map(|manifest| hooks(context, observed, manifest)),
        );
    }
    workloads
}

/// One line for each image that a person lets in.
fn acceptances(images: Images<'_>, decided: &Decisions, chart: Chart<'_>) -> Vec<String> {
    let accepted = decided.images.iter().filter(|(_, verdict)| verdict.is_accepted);
    let line = |at| {
        let question = images.question(at);
        let running = question.live_image().or_else(|| images.predecessor(at))?;
        let workload = chart
            .workloads
            .iter()
            .find(|workload| workload.kind == question.kind && workload.name == question.name);
        let migration = workload.and_then(|workload| chart.migration(workload));
        Some(kept::acceptance(&question, running, migration, &decided.settings))
    };
    accepted.filter_map(|(at, _)| line(*at)).collect()
}
