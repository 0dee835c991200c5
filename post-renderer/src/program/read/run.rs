//! Combines the options, the manifest and what was read into one view for all later steps.

use std::collections::BTreeSet;

use belay_render_rules::{
    ApplyMode, ObjectName, Settings,
    chart_value::COMMENT_PREFIX,
    history::{History, PreviousObject, UnknownPrevious},
    message::Wording,
};
use serde_json::Value;

use super::{Observed, RecordsError, Workload, hooks::Hooks, is_from_helm_4};
use crate::{
    helm::Parent,
    program::{Context, cli::Fields},
    scan::Manifest,
};

/// The objects in Helm's records that a rule may ask about.
pub(crate) struct Revisions {
    /// The revision that Helm diffs against, and then a failed one after it.
    pub(crate) history: Result<History, RecordsError>,
    /// The revision that an automatic rollback restores, if that is another one.
    pub(crate) restored_on_failure: Option<History>,
}

impl Revisions {
    pub(crate) fn parse(context: &Context, observed: &Observed) -> Self {
        let is_needed = |document: &str| context.cli.keeps(Fields::All) || may_matter(document);
        let restored =
            observed.records.as_ref().ok().and_then(|records| records.restored_on_failure.as_ref());
        Self {
            history: observed.parse_history(is_needed),
            restored_on_failure: restored.map(|record| observed.parse_records([record], is_needed)),
        }
    }

    /// Looks up a rendered object in the revision that Helm diffs against. An object that only a
    /// failed upgrade created is taken from the newest revision.
    pub(crate) fn find(&self, object: &Value) -> Result<PreviousObject<'_>, UnknownPrevious> {
        match &self.history {
            Ok(history) => history.find(object),
            Err(why) => Err(UnknownPrevious::NoRecord(why.to_string())),
        }
    }

    /// Returns a rendered object as the deployed revision has it, and then a failed one after it.
    pub(crate) fn find_all(&self, object: &Value) -> Vec<PreviousObject<'_>> {
        self.history.iter().flat_map(|history| history.find_all(object)).collect()
    }
}

/// Whether a stored document may hold a workload, a Job or an autoscaler, or has the comment that
/// `belay` leaves when it edits a field.
fn may_matter(document: &str) -> bool {
    if document.contains(COMMENT_PREFIX) {
        return true;
    }

    // `TargetRef` matches an autoscaler's `scaleTargetRef` and a ScaledJob's `jobTargetRef`. CRDs
    // are left out, because one can be megabytes long and mentions all sorts of things.
    let words = ["apps/v1", "batch/v1", "TargetRef", "kind: Rollout"];
    !document.contains("\nkind: CustomResourceDefinition")
        && words.iter().any(|word| document.contains(word))
}

/// One run of `belay`, after the cluster has been read.
pub(crate) struct Run<'a> {
    pub(crate) context: &'a Context,
    pub(crate) manifest: &'a Manifest<'a>,
    pub(crate) observed: &'a Observed,
    pub(crate) revisions: &'a Revisions,
    /// All workloads of the manifest, including hooks.
    pub(crate) workloads: Vec<Workload<'a>>,
    /// The names of those that are no hooks.
    names: BTreeSet<ObjectName<'a>>,
    pub(crate) hooks: Hooks,
    pub(crate) settings: Settings,
    pub(crate) is_helm_4: bool,
    /// Whether the output goes to kubectl.
    pub(crate) is_pipe: bool,
}

impl<'a> Run<'a> {
    pub(crate) fn new(
        context: &'a Context,
        manifest: &'a Manifest<'a>,
        observed: &'a Observed,
        revisions: &'a Revisions,
    ) -> Self {
        let cli = &context.cli;
        let helm = context.parent.helm();
        let is_helm_4 = is_from_helm_4(manifest);
        let is_pipe = context.is_pipe(manifest);
        let apply = observed.apply.as_ref().map_or(ApplyMode::Unknown, |apply| apply.method);

        let workloads: Vec<_> = manifest
            .workloads
            .iter()
            .map(|scanned| Workload::join(context, observed, revisions, scanned, is_pipe))
            .collect();
        let others = workloads.iter().filter(|workload| !workload.scanned.is_hook);
        let names = others.map(Workload::object_name).collect();
        let followed = workloads.iter().flat_map(Workload::followed_containers);
        let images: BTreeSet<_> = followed.map(|container| &container.image).collect();

        // Hooks only matter for stripping, which needs server-side apply.
        let hooks = if apply == ApplyMode::ServerSide {
            Hooks::find(context, manifest, observed, &workloads)
        } else {
            Hooks::default()
        };

        let settings = Settings {
            applier: context.applier(manifest),
            is_helm_embedded: context.parent.embeds_helm(),
            mode: cli.mode.into(),
            apply,
            force_replace: helm.is_some_and(|helm| helm.force_replace),
            force_conflicts: helm.is_some_and(|helm| helm.force_conflicts),
            objects_may_be_deleted: hooks.before_apply.is_some() || observed.is_any_being_deleted(),
            image_owners: cli.owner.clone(),
            keep_owners: cli.keep_owner.clone(),
            keep_fields: cli.keep_field.clone(),
            helm_manager: match &context.parent {
                Parent::Other { program } => program.clone(),
                _ => "helm".to_owned(),
            },
            release: observed.release.clone(),
            // Without a visible Helm, the namespace may be a mere default of the kubeconfig.
            release_namespace: if helm.is_some() { Some(observed.namespace.clone()) } else { None },
            accept_repository: cli.accept_repository,
            accept_image: cli.accept_image(),
            is_any_followed: !images.is_empty(),
            has_several_images: images.len() > 1,
            helm_hides_hooks: !is_helm_4
                && context.is_deploying()
                && !helm.is_some_and(|helm| helm.no_hooks),
            has_earlier_hooks: false,
            no_hooks: helm.is_some_and(|helm| helm.no_hooks),
            take_ownership: helm.is_some_and(|helm| helm.take_ownership),
            offline: cli.offline,
            cluster_flags: observed.cluster_flags.clone(),
        };
        Self {
            context,
            manifest,
            observed,
            revisions,
            workloads,
            names,
            hooks,
            settings,
            is_helm_4,
            is_pipe,
        }
    }

    pub(crate) fn wording(&self) -> Wording<'_> {
        Wording { settings: &self.settings, prefix: &self.context.cli.annotation_prefix }
    }

    /// Whether the output may become a revision of a Helm release. That includes all output that
    /// `belay` signs, which it does so that the next run knows that the release uses `belay`.
    pub(crate) fn may_be_stored(&self) -> bool {
        self.context.is_deploying() || self.context.signs() || self.observed.newest_record().is_ok()
    }

    /// Whether the manifest has this workload, and not as a hook.
    pub(crate) fn renders(&self, workload: ObjectName<'_>) -> bool {
        self.names.contains(&workload)
    }

    /// The workloads that are part of the release, and not hooks.
    pub(crate) fn non_hook_workloads(&self) -> impl Iterator<Item = &Workload<'a>> {
        self.workloads.iter().filter(|workload| !workload.scanned.is_hook)
    }
}
