//! Code shared by the verbs that approve or reject a version for a target and its group.

use belay_api::{Release, annotations::AnnotationKey, target::CandidateStatus};
use belay_engine::{approval::Rejected, history::name};
use kube::{
    ResourceExt as _,
    api::{Patch, PatchParams},
};
use serde_json::json;

use super::change::Target;
use crate::{
    Error, FIELD_MANAGER,
    cli::change::DryRun,
    facts::chain::is_same_tag,
    read::{Parts, Snapshot},
};

/// How often a patch is tried. Somebody else may write a Release between its read and its patch.
const ATTEMPTS: usize = 5;

pub(super) fn parts() -> Parts {
    Parts { releases: true, members: true, ..Parts::default() }
}

impl Target {
    /// Returns the candidate that the user means by `text`. An exact match of the tag is preferred.
    pub(super) fn candidate_called(&self, text: &str) -> Result<&CandidateStatus, Error> {
        let version = self.version_called(text)?;
        let exact = candidates(&self.snapshot).find(|candidate| candidate.tag == version);
        let similar =
            || candidates(&self.snapshot).find(|candidate| is_same_tag(&candidate.tag, &version));
        if let Some(candidate) = exact.or_else(similar) {
            return Ok(candidate);
        }

        let tags: Vec<_> =
            candidates(&self.snapshot).map(|candidate| candidate.tag.as_str()).collect();
        let tags = if tags.is_empty() { "none".to_owned() } else { tags.join(", ") };
        Err(Error::usage(format!("{text} is no candidate of {}", self.snapshot.name))
            .cause(format!("Belay sees: {tags}"))
            .hint(format!("kubectl release why {}", self.subject().command_args())))
    }

    /// Returns who has rejected `version` on this member of the group.
    pub(super) fn rejected_by<'s>(&self, member: &'s Snapshot, version: &str) -> Option<&'s str> {
        let mut rejections =
            member.releases.values().flat_map(|release| Rejected::all(release, &self.prefix));
        rejections
            .find(|rejection| is_same_tag(rejection.tag, version))
            .map(|rejection| rejection.by)
    }

    /// Removes the rejection of `version` from every member of the group.
    pub(super) async fn undo_rejection(&self, version: &str, dry_run: DryRun) -> Result<(), Error> {
        let is_of_version = |rejection: &Rejected<'_>| is_same_tag(rejection.tag, version);
        let remaining = |stored: &Release| {
            let rejections = Rejected::all(stored, &self.prefix);
            Rejected::to_annotation(rejections.filter(|rejection| !is_of_version(rejection)))
        };

        // The target itself comes last. If a write fails, the target still has its rejection, so
        // running the command again finishes the group.
        for member in self.snapshot.members()?.iter().rev() {
            for release in member.releases.values() {
                if Rejected::all(release, &self.prefix).any(|rejection| is_of_version(&rejection)) {
                    self.annotate_release(release, AnnotationKey::Rejected, dry_run, remaining)
                        .await?;
                }
            }
        }
        Ok(())
    }

    /// Sets or removes an annotation of a Release. `value` computes it from the Release as it is
    /// stored now, so that a concurrent change is not overwritten.
    pub(super) async fn annotate_release(
        &self,
        release: &Release,
        key: AnnotationKey,
        dry_run: DryRun,
        value: impl Fn(&Release) -> Option<String>,
    ) -> Result<Release, Error> {
        if dry_run == DryRun::Client {
            return Ok(release.clone());
        }

        let api = self.cluster.namespaced::<Release>(&self.snapshot.namespace);
        let name = name(release);
        let params = PatchParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            dry_run: dry_run == DryRun::Server,
            ..PatchParams::default()
        };
        let attempt = format!("annotate releases.belay.dev \"{name}\"");
        let write = async || {
            let stored = self.cluster.within(&attempt, api.get(name)).await?;
            let annotations = json!({ self.prefix.key(key): value(&stored) });
            let metadata =
                json!({ "resourceVersion": stored.resource_version(), "annotations": annotations });
            let patch = Patch::Merge(json!({ "metadata": metadata }));
            self.cluster.within(&attempt, api.patch(name, &params, &patch)).await
        };

        for _ in 1..ATTEMPTS {
            match write().await {
                Err(error) if error.reason.as_deref() == Some("Conflict") => {}
                written => return written,
            }
        }
        write().await
    }
}

pub(super) fn candidates(member: &Snapshot) -> impl Iterator<Item = &CandidateStatus> {
    member.status().into_iter().flat_map(|status| &status.candidates)
}
