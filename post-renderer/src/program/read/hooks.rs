//! Finds the hooks that run between this program's reads and Helm's writes.

use belay_render_rules::hooks;
use memchr::memmem::Finder;

use crate::{
    helm::Command,
    program::{Context, read::Observed},
    scan::{HOOK_ANNOTATION, Manifest, Object, ParsedObjects},
};

/// The hooks that make it unsafe to strip a field, that is, to leave it out of the manifest. A hook
/// may delete or change the object before Helm applies it, and the field would then be missing.
#[derive(Debug, Default)]
pub(crate) struct Hooks {
    /// A hook that may run before Helm applies these manifests, such as `the hook Job migrate`.
    pub(crate) before_apply: Option<String>,
    /// A hook that runs before Helm rolls back to them.
    pub(crate) before_rollback: Option<String>,
}

impl Hooks {
    pub(super) fn find(context: &Context, manifest: &Manifest<'_>, observed: &Observed) -> Self {
        let helm = context.parent.helm();
        let word = Finder::new(HOOK_ANNOTATION);
        let ParsedObjects { objects, unreadable } =
            manifest.parse_objects(|body| word.find(body).is_some());
        if objects.is_empty() && unreadable.is_empty() {
            return Self::default();
        }

        // `helm upgrade --install` installs unless there is a release.
        let is_upgrade = if helm.is_some_and(|helm| helm.command == Command::Install) {
            Some(false)
        } else {
            observed.newest_record().ok().map(|newest| !newest.record.is_uninstalled())
        };

        let mut before_apply = None;
        if !helm.is_some_and(|helm| helm.no_hooks) {
            let hook = objects.iter().find(|hook| hooks::runs_first(&hook.value, is_upgrade));
            before_apply = hook.map(|hook| describe(hook, observed));
            if before_apply.is_none() && !unreadable.is_empty() {
                before_apply = Some("a hook that cannot be read".to_owned());
            }
        }

        // `--no-hooks` applies only to this command, so a later rollback may still run its hooks.
        let before_rollback = objects.iter().find(|hook| hooks::runs_before_rollback(&hook.value));
        Self { before_apply, before_rollback: before_rollback.map(|hook| describe(hook, observed)) }
    }
}

fn describe(hook: &Object, observed: &Observed) -> String {
    let reference = observed.object_ref(hook);
    format!("the hook {} {}", reference.kind, reference.name)
}
