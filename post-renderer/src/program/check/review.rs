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
    program::{
        decide::Decisions,
        read::{self, Run},
    },
    report::Report,
    scan::HOOK_ANNOTATION,
};

pub(super) fn chart(run: &Run<'_>, decisions: &Decisions<'_>, report: &mut Report) {
    let Run { context, manifest, observed, settings, .. } = run;
    let kept = &decisions.kept;
    let prefix = &context.cli.annotation_prefix;
    let is_mentioned = Finder::new(&format!("{prefix}/")).find(manifest.input).is_some();
    let is_followed = run.lasting().any(|workload| workload.followed_containers().next().is_some());
    if context.cli.offline || !(is_mentioned || is_followed) {
        return;
    }
    let mut workloads = rendered(run);
    // Helm 3 shows a post-renderer no hooks, but those of the deployed revision are in its record.
    let record =
        if settings.hides_hooks && is_followed { observed.deployed_record() } else { None };
    let mut skews = Vec::new();
    if let Some(record) = record {
        for manifest in &record.upgrade_hooks {
            let hooks = hooks(run, manifest);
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
    report.hint(acceptances(run, decisions, chart));
    // The operator reports on settings that are all from kubectl.
    if is_mentioned {
        let hints = chart.new_hints(|| deployed(run, &workloads));
        report.hint(hints.iter().map(Hint::sentence));
    }
}

/// The objects of this run that have a pod template.
fn rendered(run: &Run<'_>) -> Vec<Workload> {
    let Run { context, manifest, observed, .. } = run;
    let scanned = |workload: &read::Workload<'_>| {
        let target = workload.target;
        let mut settings = target.annotations.clone();
        settings.retain(|name, _| is_setting(name));
        settings.append(&mut set_by_hand(workload));
        let containers = target.containers.iter().map(|container| LiveContainer {
            name: container.full_name(),
            image: container.image.clone().unwrap_or_default(),
        });
        Workload {
            kind: target.kind.to_string(),
            namespace: workload.namespace.to_owned(),
            name: target.name.clone().unwrap_or_default(),
            runs: Runs::Always,
            settings,
            containers: containers.collect(),
        }
    };
    let mut workloads: Vec<_> = run.lasting().map(scanned).collect();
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

fn set_by_hand(workload: &read::Workload<'_>) -> BTreeMap<String, String> {
    workload.set_by_hand().map(|(key, value)| (key.to_string(), value.to_owned())).collect()
}

fn hooks(run: &Run<'_>, manifest: &str) -> Vec<Workload> {
    let objects = file::objects(manifest.as_bytes()).unwrap_or_default();
    let namespace = &run.observed.namespace;
    let prefix = &run.context.cli.annotation_prefix;
    objects.iter().filter_map(|object| Workload::of(object, namespace, prefix)).collect()
}

/// The chart of the deployed revision, as far as `belay` saw it then.
fn deployed(run: &Run<'_>, next: &[Workload]) -> Vec<Workload> {
    let Run { context, observed, revisions, settings, .. } = run;
    let record = observed.deployed_record().filter(|record| record.status == "deployed");
    let Some((record, history)) = record.zip(revisions.history.as_ref().ok()) else {
        return Vec::new();
    };
    let next: BTreeMap<_, _> =
        next.iter().map(|workload| ((&*workload.kind, &*workload.name), workload)).collect();
    let joined: BTreeMap<_, _> =
        run.lasting().map(|own| ((own.target.kind.as_str(), own.name()), own)).collect();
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
        if let Some(joined) = joined.get(&key) {
            workload.settings.append(&mut set_by_hand(joined));
        }
        workloads.push(workload);
    }
    // At a first install, Helm 3 had no record to find the hooks in.
    if !settings.hides_hooks || record.revision > 1 {
        workloads.extend(record.upgrade_hooks.iter().flat_map(|manifest| hooks(run, manifest)));
    }
    workloads
}

/// One line for each image that a person lets in.
fn acceptances(run: &Run<'_>, decisions: &Decisions<'_>, chart: Chart<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    for pod in &decisions.pods {
        for (container, _) in pod.containers().filter(|(_, verdict)| verdict.is_accepted) {
            let question = pod.workload.question(container);
            let running = question.live_image().or_else(|| pod.workload.predecessor(container));
            let mut all = chart.workloads.iter();
            let workload = all.find(|own| own.kind == question.kind && own.name == question.name);
            let migration = workload.and_then(|workload| chart.migration(workload));
            lines.extend(
                running
                    .map(|running| kept::acceptance(&question, running, migration, &run.settings)),
            );
        }
    }
    lines
}
