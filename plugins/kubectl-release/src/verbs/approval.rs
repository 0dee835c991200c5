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
    facts::chain::is_same,
    read::{Parts, Snapshot},
};

/// The operator or another person may write a Release between its read and its patch.
const ATTEMPTS: usize = 5;

pub(super) fn parts() -> Parts {
    Parts { releases: true, members: true, ..Parts::default() }
}

impl Target {
    /// The candidate that a person's `text` names.
    pub(super) fn candidate_called(&self, text: &str) -> Result<&CandidateStatus, Error> {
        let version = self.version_called(text)?;
        let find = |is: fn(&str, &str) -> bool| {
            candidates(&self.snapshot).find(|one| is(&one.tag, &version))
        };
        find(str::eq).or_else(|| find(is_same)).ok_or_else(|| {
            let all: Vec<_> = candidates(&self.snapshot).map(|one| one.tag.as_str()).collect();
            Error::usage(format!("{text} is no candidate of {}", self.snapshot.name))
                .cause(format!(
                    "Belay sees: {}",
                    if all.is_empty() { "none".to_owned() } else { all.join(", ") }
                ))
                .hint(format!("kubectl release why {}", self.subject().command_args()))
        })
    }

    /// Who has rejected a version of this member.
    pub(super) fn rejected_by<'s>(&self, member: &'s Snapshot, version: &str) -> Option<&'s str> {
        let mut all = member.releases.values().flat_map(|one| Rejected::all(one, &self.prefix));
        all.find(|one| is_same(one.tag, version)).map(|one| one.by)
    }

    /// Lets each member take a rejected version again.
    pub(super) async fn undo_rejection(&self, version: &str, dry_run: DryRun) -> Result<(), Error> {
        // The target's own goes last, so that running it again finishes a group.
        for member in self.snapshot.members()?.iter().rev() {
            let is_it = |one: &Rejected<'_>| is_same(one.tag, version);
            let holds_it = |one: &&Release| Rejected::all(one, &self.prefix).any(|one| is_it(&one));
            for release in member.releases.values().filter(holds_it) {
                let rest = |now: &Release| {
                    Rejected::to_annotation(
                        Rejected::all(now, &self.prefix).filter(|one| !is_it(one)),
                    )
                };
                self.annotate_release(release, AnnotationKey::Rejected, dry_run, rest).await?;
            }
        }
        Ok(())
    }

    /// Sets or removes an annotation of a Release. `value` gets the Release as it is stored now, so that
    /// nobody overwrites what they have not seen.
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
        let (api, name) =
            (self.cluster.namespaced::<Release>(&self.snapshot.namespace), name(release));
        let params = PatchParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            dry_run: dry_run == DryRun::Server,
            ..PatchParams::default()
        };
        let attempt = format!("annotate releases.belay.dev \"{name}\"");
        let write = async || {
            let now = self.cluster.within(&attempt, api.get(name)).await?;
            let annotations = json!({ self.prefix.key(key): value(&now) });
            let metadata =
                json!({ "resourceVersion": now.resource_version(), "annotations": annotations });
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
