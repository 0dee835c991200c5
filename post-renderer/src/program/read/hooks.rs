//! Finds the hooks that run between this program's reads and Helm's writes.

use belay_render_rules::hooks;
use memchr::memmem::Finder;

use crate::{
    helm::Command,
    program::{Context, read::Observed},
    scan::{HOOK_ANNOTATION, Manifest},
};

#[derive(Debug, Default)]
pub(crate) struct Hooks {
    /// A hook that may run before Helm applies these manifests, such as `the hook Job migrate`.
    pub(crate) first: Option<String>,
    /// A hook that runs before Helm rolls back to them.
    pub(crate) before_rollback: Option<String>,
}

impl Hooks {
    pub(super) fn of(context: &Context, manifest: &Manifest<'_>, observed: &Observed) -> Self {
        let helm = context.parent.helm();
        let word = Finder::new(HOOK_ANNOTATION);
        let (objects, unreadable) = manifest.objects(|body| word.find(body).is_some());
        if objects.is_empty() && unreadable.is_empty() {
            return Self::default();
        }

        // `helm upgrade --install` installs unless there is a release.
        let is_upgrade = if helm.is_some_and(|helm| helm.command == Command::Install) {
            Some(false)
        } else {
            observed.newest_record().ok().map(|(_, record)| record.status != "uninstalled")
        };

        let find = |test: &dyn Fn(&serde_json::Value) -> bool| {
            let hook = observed.reference(objects.iter().find(|object| test(&object.value))?);
            Some(format!("the hook {} {}", hook.kind, hook.name))
        };
        let first = if helm.is_some_and(|helm| helm.no_hooks) {
            None
        } else {
            find(&|object| hooks::runs_first(object, is_upgrade))
                .or_else(|| unreadable.first().map(|_| "a hook that cannot be read".to_owned()))
        };
        Self { first, before_rollback: find(&hooks::runs_before_rollback) }
    }
}
