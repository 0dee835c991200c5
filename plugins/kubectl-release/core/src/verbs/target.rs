//! The target that a verb changes: how it is read, patched, and named in suggested commands.

use belay_api::{AnnotationPrefix, NextStep, annotations::AnnotationKey, target::CandidateStatus};
use belay_engine::{advice::Suggestion, annotations::Source, version::VersionId};
use kube::api::{DynamicObject, Patch};
use serde_json::{Value, json};

use super::{
    change::{admit_lost_answer, patch_params, warn_of_outages},
    identity,
    owners::{ServedKind, discover},
};
use crate::{
    Cluster, Error, Session,
    cli::change::DryRun,
    facts::{
        explanation::Explanation,
        history::find_digest,
        live::LiveWorkload,
        obstacle::why_read_only,
        snapshot::{Fact, Snapshot},
    },
    print::plan::{Plan, Row},
    read::SnapshotParts,
};

/// A target to change, with its workload.
pub(super) struct Target {
    pub(super) cluster: Cluster,
    pub(super) snapshot: Snapshot,
    pub(super) prefix: AnnotationPrefix,
    /// The workload as the API server returned it.
    pub(super) workload: DynamicObject,
    /// What Belay reads from that workload.
    pub(super) live: LiveWorkload,
    /// The workload's API resource, to which patches go.
    kind: ServedKind,
}

impl Target {
    /// Reads a target in the session's namespace. It fails if the target is missing or its workload
    /// is unreadable.
    pub(super) async fn read(
        name: &str,
        parts: SnapshotParts,
        session: &mut Session<'_>,
    ) -> Result<Self, Error> {
        let namespace = session.cluster()?.namespace;
        Self::read_in(&namespace, name, parts, session).await
    }

    /// Reads a target in any namespace.
    pub(super) async fn read_in(
        namespace: &str,
        name: &str,
        parts: SnapshotParts,
        session: &mut Session<'_>,
    ) -> Result<Self, Error> {
        let cluster = session.cluster()?;
        let snapshot = cluster.read_snapshot(namespace, name, parts).await;
        Self::from_snapshot(cluster, snapshot, session).await
    }

    /// Takes the target from a snapshot. It fails if that or its workload is missing or unreadable.
    pub(super) async fn from_snapshot(
        cluster: Cluster,
        snapshot: Snapshot,
        session: &Session<'_>,
    ) -> Result<Self, Error> {
        snapshot.required_target()?;
        let workload = match &snapshot.workload {
            Fact::Known(Some(workload)) => workload.clone(),
            Fact::Known(None) => {
                return Err(Error::other(format!("the workload of {} is gone", snapshot.name)));
            }
            Fact::Unknown(why) => {
                return Err(Error::other(format!(
                    "the workload of {} cannot be read: {}",
                    snapshot.name,
                    why.describe()
                )));
            }
        };

        let prefix = snapshot.prefix(session.global.annotation_prefix.as_ref());
        let kind_name = workload.types.as_ref().map(|types| types.kind.to_ascii_lowercase());
        let kind = discover(&cluster, &kind_name.unwrap_or_default()).await?;
        let live = LiveWorkload::from_object(&workload, &prefix);
        Ok(Self { cluster, snapshot, prefix, workload, live, kind })
    }

    /// Returns the version that the user means by `text`. A tag stands for itself, but the digest
    /// of a mutable tag can also be named by its start, or by the version or commit in its image's
    /// labels.
    pub(super) fn resolve_version(&self, text: &str) -> Result<String, Error> {
        let source = self.live.source(&self.prefix);
        let Some(mutable_tag) = source.as_ref().and_then(Source::mutable_tag) else {
            return Ok(text.to_owned());
        };

        let release = find_digest(self.snapshot.releases.values(), text)
            .map_err(|error| Error::usage(error.to_string()))?;
        if let Some(release) = release {
            return Ok(belay_engine::history::tag(release).to_owned());
        }

        let mut tags = candidates(&self.snapshot).map(|candidate| candidate.tag.as_str());
        if let Some(tag) = tags.find(|tag| VersionId::from(*tag).matches_typed_digest(text)) {
            return Ok(tag.to_owned());
        }

        let name = &self.snapshot.name;
        let message =
            format!("{name} follows the tag {mutable_tag}, and {text} is none of its digests");
        let hint = self.command(NextStep::History);
        Err(Error::usage(message).with_hint(hint))
    }

    pub(super) fn to_ref(&self) -> TargetRef<'_> {
        TargetRef { cluster: &self.cluster, snapshot: &self.snapshot }
    }

    /// Formats a suggested command for this target.
    pub(super) fn command(&self, step: impl Into<Suggestion>) -> String {
        self.snapshot.command(step)
    }

    /// Says so if the namespace is not in `writeNamespaces`.
    pub(super) fn why_read_only(&self) -> Option<&str> {
        why_read_only(self.snapshot.status()?)
    }

    /// The command that shows what follows a change. Where Belay may not write, nothing does.
    pub(super) fn command_to_follow(&self) -> String {
        self.command(if self.why_read_only().is_some() { NextStep::Why } else { NextStep::Watch })
    }

    /// Formats a suggested command that names a version.
    pub(super) fn version_command(&self, step: NextStep, tag: &str) -> String {
        self.command(Suggestion::for_version(step, tag))
    }

    pub(super) fn plan(&self, action: &str, rows: Vec<Row>) -> Plan {
        self.to_ref().plan(action, rows)
    }

    /// Names the other members of its group, if there are any.
    pub(super) fn describe_other_members(&self) -> Option<String> {
        self.snapshot.group.as_ref()?.describe_others(&self.snapshot.name)
    }

    pub(super) fn annotation(&self, annotation: AnnotationKey) -> Option<&str> {
        self.live.annotations.get(&self.prefix.key(annotation)).map(String::as_str)
    }

    /// Sets annotations on the workload, or removes those that are `None`. The pod template does
    /// not change.
    pub(super) async fn annotate(
        &self,
        changes: &[(AnnotationKey, Option<&str>)],
        dry_run: DryRun,
    ) -> Result<DynamicObject, Error> {
        let annotations: Value =
            changes.iter().map(|(key, value)| (self.prefix.key(*key), *value)).collect();
        self.patch(&Patch::Merge(json!({ "metadata": { "annotations": annotations } })), dry_run)
            .await
    }

    /// Describes the hold that [`Self::set_hold`] would replace: `the hold by alice: slow`.
    pub(super) fn describe_hold(&self) -> Option<String> {
        if !self.live.is_held(&self.prefix) {
            return None;
        }
        Some(match self.live.hold_record(&self.prefix) {
            Some(record) => format!("the hold {record}"),
            None => "the hold that it has now".to_owned(),
        })
    }

    /// Sets `hold`, and records the user and the reason beside it.
    pub(super) async fn set_hold(
        &self,
        value: &str,
        reason: Option<&str>,
        dry_run: DryRun,
        session: &Session<'_>,
    ) -> Result<DynamicObject, Error> {
        let record = identity::build_hold_record(value, reason, &self.cluster, session).await;
        let changes = [(AnnotationKey::Hold, Some(value)), (AnnotationKey::HeldBy, Some(&*record))];
        self.annotate(&changes, dry_run).await
    }

    /// Warns that the change will wait, if no operator runs. The snapshot needs
    /// [`SnapshotParts::lease`].
    pub(super) fn warn_of_outage(&self, session: &mut Session<'_>) -> Result<(), Error> {
        warn_of_outages(self.snapshot.outage(), session)
    }

    /// Patches the workload. A client-side dry run returns it unchanged.
    pub(super) async fn patch(
        &self,
        patch: &Patch<Value>,
        dry_run: DryRun,
    ) -> Result<DynamicObject, Error> {
        if dry_run == DryRun::Client {
            return Ok(self.workload.clone());
        }

        let api = self.cluster.api(&self.kind.resource, Some(&self.snapshot.namespace));
        let params = patch_params(dry_run);
        let attempt = format!("patch {}", self.live.resource);
        let answer = self.cluster.request(&attempt, api.patch(&self.live.name, &params, patch));
        answer.await.map_err(|error| admit_lost_answer(error, dry_run))
    }
}

/// A target that need not have a workload, because a pipeline may deploy it.
#[derive(Clone, Copy)]
pub(super) struct TargetRef<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) snapshot: &'a Snapshot,
}

impl TargetRef<'_> {
    /// Returns the next steps of a reason, as commands for this target.
    pub(super) fn suggested_commands(self, explanation: Explanation) -> Vec<String> {
        explanation.commands_for(&self.snapshot.placeholders())
    }

    /// Puts the rows under a heading that starts with `action`, such as `Roll back`.
    pub(super) fn plan(self, action: &str, rows: Vec<Row>) -> Plan {
        let cluster = self.cluster.describe();
        let name = self.snapshot.qualified_name();
        Plan { heading: format!("{action} {name} in {cluster}"), rows }
    }
}

/// Whether the candidate would be no update at all, for example because a higher version runs.
pub(super) fn is_no_update(candidate: &CandidateStatus) -> bool {
    candidate.known_gate().is_some_and(|gate| gate.step().is_none())
}

/// Returns the versions that the operator has found in the source, as its status lists them.
pub(super) fn candidates(snapshot: &Snapshot) -> impl Iterator<Item = &CandidateStatus> {
    snapshot.status().into_iter().flat_map(|status| &status.candidates)
}
