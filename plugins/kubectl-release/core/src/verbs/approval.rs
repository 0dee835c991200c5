//! Code shared by the verbs that approve or reject a version for a target and its group.

use belay_api::{NextStep, Release, annotations::AnnotationKey, target::CandidateStatus};
use belay_engine::{
    history::{is_same_tag, name},
    stored::rejected::Rejected,
};
use kube::{ResourceExt as _, api::Patch};
use serde_json::json;

use super::{
    change::{admit_lost_answer, patch_params},
    target::{Target, candidates},
};
use crate::{Cluster, Error, cli::change::DryRun, facts::snapshot::Snapshot};

/// How often a patch is tried. Somebody else may write a Release between its read and its patch.
const MAX_ATTEMPTS: usize = 5;

impl Target {
    /// Returns the candidate that the user means by `text`. An exact match of the tag is preferred.
    pub(super) fn resolve_candidate(&self, text: &str) -> Result<&CandidateStatus, Error> {
        let version = self.resolve_version(text)?;
        let known: Vec<_> = candidates(&self.snapshot).collect();
        let exact = known.iter().find(|candidate| candidate.tag == version);
        let similar = known.iter().find(|candidate| is_same_tag(&candidate.tag, &version));
        if let Some(candidate) = exact.or(similar) {
            return Ok(candidate);
        }

        let tags: Vec<_> = known.iter().map(|candidate| candidate.tag.as_str()).collect();
        let tags = if tags.is_empty() { "none".to_owned() } else { tags.join(", ") };
        Err(Error::usage(format!("{text} is not a candidate of {}", self.snapshot.name))
            .with_cause(format!("Belay sees: {tags}"))
            .with_hint(self.command(NextStep::Why)))
    }

    /// Returns who has rejected `version` on this member of the group.
    pub(super) fn rejected_by<'s>(&self, member: &'s Snapshot, version: &str) -> Option<&'s str> {
        let mut rejections = member
            .releases
            .values()
            .flat_map(|release| Rejected::all_from_release(release, &self.prefix));
        rejections
            .find(|rejection| is_same_tag(rejection.tag, version))
            .map(|rejection| rejection.by)
    }

    /// Removes the rejection of `version` from every member of the group.
    pub(super) async fn undo_rejection(&self, version: &str, dry_run: DryRun) -> Result<(), Error> {
        // The target itself comes last. If a write fails, the target still has its rejection, so
        // running the command again finishes the group.
        let members = self.snapshot.require_members()?.iter().rev();
        for release in members.flat_map(|member| member.releases.values()) {
            let mut rejections = Rejected::all_from_release(release, &self.prefix);
            if !rejections.any(|rejection| is_same_tag(rejection.tag, version)) {
                continue;
            }

            self.annotate_release(release, AnnotationKey::Rejected, dry_run, |stored| {
                let rejections = Rejected::all_from_release(stored, &self.prefix);
                let others = rejections.filter(|rejection| !is_same_tag(rejection.tag, version));
                Rejected::to_annotation(others)
            })
            .await?;
        }
        Ok(())
    }

    /// See [`annotate_release`].
    pub(super) async fn annotate_release(
        &self,
        release: &Release,
        key: AnnotationKey,
        dry_run: DryRun,
        compute_value: impl Fn(&Release) -> Option<String>,
    ) -> Result<Release, Error> {
        let key = self.prefix.key(key);
        annotate_release(&self.cluster, release, &key, dry_run, compute_value).await
    }
}

/// Sets or removes an annotation of a Release. `compute_value` gets the Release as it is stored
/// now, so that a concurrent change is not overwritten. It returns `None` to remove the
/// annotation.
pub(super) async fn annotate_release(
    cluster: &Cluster,
    release: &Release,
    key: &str,
    dry_run: DryRun,
    compute_value: impl Fn(&Release) -> Option<String>,
) -> Result<Release, Error> {
    if dry_run == DryRun::Client {
        return Ok(release.clone());
    }

    let api = cluster.namespaced::<Release>(&release.namespace().unwrap_or_default());
    let name = name(release);
    let params = patch_params(dry_run);
    let attempt = format!("annotate releases.belay.dev \"{name}\"");

    let mut attempts_left = MAX_ATTEMPTS;
    loop {
        let stored = cluster.request(&attempt, api.get(name)).await?;
        let annotations = json!({ key: compute_value(&stored) });
        let metadata =
            json!({ "resourceVersion": stored.resource_version(), "annotations": annotations });
        let patch = Patch::Merge(json!({ "metadata": metadata }));

        attempts_left -= 1;
        match cluster.request(&attempt, api.patch(name, &params, &patch)).await {
            Err(error) if error.has_reason("Conflict") && attempts_left > 0 => {}
            written => return written.map_err(|error| admit_lost_answer(error, dry_run)),
        }
    }
}

/// Returns the member's candidate for the version, if it waits at a gate.
pub(super) fn gated_candidate<'s>(
    member: &'s Snapshot,
    version: &str,
) -> Option<&'s CandidateStatus> {
    candidates(member).find(|candidate| candidate.tag == version && candidate.gate.is_some())
}
