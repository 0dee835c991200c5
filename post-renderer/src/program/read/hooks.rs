//! Finds the hooks that run between this program's reads and Helm's writes.

use belay_connect::file;
use belay_render_rules::{
    hook_risk::{ACCOUNT, BINDING, Risk, RiskyHook, Surroundings, account_of},
    hooks::{is_hook, runs_before_rollback, runs_first},
};
use memchr::memmem::Finder;
use serde_json::Value;

use crate::{
    cluster::ObjectRef,
    helm::Command,
    program::{
        Context,
        read::{Observed, Workload},
    },
    scan::{HOOK_ANNOTATION, Manifest, ParsedObjects},
};

/// The hooks that make it unsafe to strip a field, that is, to leave it out of the manifest. A hook
/// may delete or change the object before Helm applies it, and the field would then be missing.
#[derive(Debug, Default)]
pub(crate) struct Hooks {
    /// A hook because of which nothing is stripped.
    pub(crate) before_apply: Option<NamedRisk>,
    /// A hook that may delete an object before Helm rolls back to these manifests.
    pub(crate) before_rollback: Option<NamedRisk>,
    /// The name of a hook that runs before Helm applies them, if none seems to delete objects.
    pub(crate) harmless: Option<String>,
}

#[derive(Debug)]
pub(crate) struct NamedRisk {
    /// For example `the hook Job migrate`.
    pub(crate) hook: String,
    pub(crate) risk: Risk,
}

impl Hooks {
    pub(super) fn find(
        context: &Context,
        manifest: &Manifest<'_>,
        observed: &Observed,
        workloads: &[Workload<'_>],
    ) -> Self {
        let helm = context.parent.helm();
        let word = Finder::new(HOOK_ANNOTATION);
        let ParsedObjects { objects, mut unreadable } =
            manifest.parse_objects(|body| word.find(body).is_some());
        let mut objects: Vec<_> = objects.into_iter().map(|object| object.value).collect();

        // `helm upgrade --install` installs unless there is a release.
        let is_upgrade = if helm.is_some_and(|helm| helm.command == Command::Install) {
            Some(false)
        } else {
            observed.newest_record().ok().map(|newest| !newest.record.is_uninstalled())
        };

        let early: Vec<_> = objects
            .iter()
            .filter(|hook| runs_first(hook, is_upgrade) || runs_before_rollback(hook))
            .collect();
        if !early.is_empty() {
            let related = parse_related(manifest, &early);
            unreadable.extend(related.unreadable);
            objects.extend(related.objects.into_iter().map(|object| object.value));
            objects.extend(earlier_bindings(observed));
        }

        let is_followed = &|namespace: &str, image: &str| {
            let mut neighbours =
                workloads.iter().filter(|workload| workload.namespace == namespace);
            neighbours.any(|workload| workload.follows_image(image))
        };
        let surroundings =
            Surroundings { namespace: &observed.namespace, objects: &objects, is_followed };
        let named = |RiskyHook { hook, risk }| NamedRisk { hook: describe(hook), risk };

        // `--no-hooks` applies only to this command, so a later rollback may still run its hooks.
        let before_rollback = surroundings.find_risk_before_rollback().map(named);
        if helm.is_some_and(|helm| helm.no_hooks) {
            return Self { before_rollback, ..Self::default() };
        }

        let mut before_apply = surroundings.find_risk_before_apply(is_upgrade).map(named);
        if before_apply.is_none() && !unreadable.is_empty() {
            let hook = "a document that cannot be read".to_owned();
            before_apply = Some(NamedRisk { hook, risk: Risk::Unknown });
        }
        let first = objects.iter().find(|hook| runs_first(hook, is_upgrade));
        let harmless = if before_apply.is_none() { first.map(describe) } else { None };
        Self { before_apply, before_rollback, harmless }
    }
}

/// Parses the documents that may hold a binding, the account of one of these hooks, or an object
/// that is named like one. The documents of hooks are left out, because they are parsed already.
fn parse_related(manifest: &Manifest<'_>, hooks: &[&Value]) -> ParsedObjects {
    let mut wanted = vec![[BINDING, "roleRef"]];
    for hook in hooks {
        let ObjectRef { kind, name, .. } = ObjectRef::from_object(hook, "");
        wanted.push([kind, name]);
        wanted.extend(account_of(hook).map(|account| [ACCOUNT, account]));
    }
    let wanted: Vec<_> = wanted.into_iter().map(|words| words.map(Finder::new)).collect();

    // A CRD can be megabytes long, and mentions all sorts of things.
    let skipped = [HOOK_ANNOTATION, "\nkind: CustomResourceDefinition"].map(Finder::new);
    manifest.parse_objects(|body| {
        let has = |word: &Finder<'_>| word.find(body).is_some();
        wanted.iter().any(|words| words.iter().all(has)) && !skipped.iter().any(has)
    })
}

/// The bindings in Helm's records. Helm changes or deletes them only after the hooks have run.
fn earlier_bindings(observed: &Observed) -> Vec<Value> {
    let records = observed.records.iter().flat_map(|records| &records.newest_and_deployed);
    let documents = records.flat_map(|named| named.record.manifest.split("\n---"));

    documents
        .filter(|document| document.contains(BINDING) && document.contains("roleRef"))
        .flat_map(|document| file::parse_objects(document.as_bytes()).unwrap_or_default())
        .filter(|object| !is_hook(object))
        .collect()
}

fn describe(hook: &Value) -> String {
    let ObjectRef { kind, name, .. } = ObjectRef::from_object(hook, "");
    format!("the hook {kind} {name}")
}
