//! Code shared by the verbs that write: loading the target, patching it, confirming and reporting.

use std::time::Duration;

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::{annotations::Source, version::VersionId};
use kube::{
    ResourceExt,
    api::{DynamicObject, Patch, PatchParams},
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    owners::{Kind, discover},
    who,
};
use crate::{
    Cluster, Error, Exit, FIELD_MANAGER, Session,
    cli::change::{ChangeArgs, DryRun},
    facts::{explanation::Explanation, history::find_digest, live::Live},
    print::{Line, Paint, Style, object},
    read::{Fact, Parts, Snapshot, lease::Outage, snapshot::installed},
};

/// A target to change, with its workload.
pub(super) struct Target {
    pub(super) cluster: Cluster,
    pub(super) snapshot: Snapshot,
    pub(super) prefix: AnnotationPrefix,
    pub(super) workload: DynamicObject,
    pub(super) live: Live,
    kind: Kind,
}

impl Target {
    /// Returns the version that the user means by `text`. A tag stands for itself, but the digest
    /// of a fixed tag can also be named by its start or by its label.
    pub(super) fn version_called(&self, text: &str) -> Result<String, Error> {
        let source = self.live.source(&self.prefix);
        let Some(fixed) = source.as_ref().and_then(Source::fixed_tag) else {
            return Ok(text.to_owned());
        };

        let release = find_digest(self.snapshot.releases.values(), text).map_err(Error::usage)?;
        if let Some(release) = release {
            return Ok(belay_engine::history::tag(release).to_owned());
        }

        let candidates = self.snapshot.status().into_iter().flat_map(|status| &status.candidates);
        let mut tags = candidates.map(|candidate| candidate.tag.as_str());
        if let Some(tag) = tags.find(|tag| VersionId::from(*tag).is_called(text)) {
            return Ok(tag.to_owned());
        }

        let name = &self.snapshot.name;
        let message = format!("{name} follows the tag {fixed}, and {text} is none of its digests");
        let hint = format!("kubectl release history {}", self.subject().command_args());
        Err(Error::usage(message).hint(hint))
    }

    /// Reads a target, by default in the session's namespace. It fails if the target is missing or
    /// its workload is unreadable.
    pub(super) async fn read(
        name: &str,
        namespace: Option<&str>,
        parts: Parts,
        session: &mut Session<'_>,
    ) -> Result<Self, Error> {
        let cluster = session.cluster()?;
        let namespace = namespace.unwrap_or(&cluster.namespace);
        let snapshot = cluster.snapshot(namespace, name, parts).await;
        snapshot.required_target()?;
        Self::of(cluster, snapshot, session).await
    }

    /// Takes the target from a snapshot. It fails if the workload is missing or unreadable.
    pub(super) async fn of(
        cluster: Cluster,
        snapshot: Snapshot,
        session: &Session<'_>,
    ) -> Result<Self, Error> {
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
        let live = Live::of(&workload, &prefix);
        Ok(Self { cluster, snapshot, prefix, workload, live, kind })
    }

    pub(super) fn subject(&self) -> Subject<'_> {
        Subject { cluster: &self.cluster, snapshot: &self.snapshot }
    }

    /// Names the other members of its group, if there are any.
    pub(super) fn others(&self) -> Option<String> {
        self.snapshot.group.as_ref()?.others(&self.snapshot.name)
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

    /// Sets `hold`, and records the user and the reason beside it.
    pub(super) async fn hold(
        &self,
        value: &str,
        reason: Option<&str>,
        dry_run: DryRun,
        session: &Session<'_>,
    ) -> Result<DynamicObject, Error> {
        let record = who::hold_record(value, reason, &self.cluster, session).await;
        let changes = [(AnnotationKey::Hold, Some(value)), (AnnotationKey::HeldBy, Some(&*record))];
        self.annotate(&changes, dry_run).await
    }

    /// Warns that the change will wait, if no operator runs. The snapshot needs [`Parts::lease`].
    pub(super) fn warn_of_outage(&self, session: &mut Session<'_>) -> Result<(), Error> {
        warn_of_outages(self.snapshot.outage(), session)
    }

    /// Patches the workload. A client-side dry run returns it unchanged.
    pub(super) async fn patch(
        &self,
        patch: &Patch<Value>,
        dry_run: DryRun,
    ) -> Result<DynamicObject, Error> {
        let params = PatchParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            dry_run: match dry_run {
                DryRun::None => false,
                DryRun::Server => true,
                DryRun::Client => return Ok(self.workload.clone()),
            },
            ..PatchParams::default()
        };

        let api = self.cluster.api(&self.kind.resource, Some(&self.snapshot.namespace));
        let name = &self.live.name;
        let attempt = format!("patch {}", self.live.resource);
        self.cluster.within(&attempt, api.patch(name, &params, patch)).await
    }
}

/// A target, with or without a workload.
#[derive(Clone, Copy)]
pub(super) struct Subject<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) snapshot: &'a Snapshot,
}

impl Subject<'_> {
    /// Formats the target for a suggested command: `web -n shop`, or `web` in the context's
    /// namespace.
    pub(super) fn command_args(self) -> String {
        match self.namespace_to_name() {
            Some(namespace) => format!("{} -n {namespace}", self.snapshot.name),
            None => self.snapshot.name.clone(),
        }
    }

    /// The next steps of a reason, as commands for this target.
    pub(super) fn commands(self, explanation: Explanation) -> Vec<String> {
        explanation.commands(&self.snapshot.name, self.namespace_to_name().as_deref())
    }

    /// The target's namespace, if a command needs `-n` to find it.
    fn namespace_to_name(self) -> Option<String> {
        let cluster = self.cluster;
        let is_implied =
            self.snapshot.namespace == cluster.namespace && !cluster.has_namespace_flag;
        (!is_implied).then(|| self.snapshot.namespace.clone())
    }

    /// Formats the heading of a prompt: `Roll back shop/web in context prod-eu`.
    pub(super) fn heading(self, what: &str) -> Line {
        let place = self.cluster.place();
        let Snapshot { namespace, name, .. } = self.snapshot;
        Line::new().with(Paint::Bold, format!("{what} {namespace}/{name} in {place}"))
    }
}

pub(super) fn warn_of_outages<'o>(
    outages: impl IntoIterator<Item = &'o Outage>,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    for Outage { fact, command } in outages {
        let warning = Line::from((Paint::Warn, "warning: "));
        session.out.note(warning.plain(format!("{fact}: this waits until an operator runs")))?;
        session.out.note(format!("hint: {command}"))?;
    }
    Ok(())
}

/// The target of this name, or else those that the selector matches.
pub(super) async fn selected(
    name: Option<&str>,
    selector: Option<&str>,
    session: &mut Session<'_>,
) -> Result<Vec<String>, Error> {
    if let Some(name) = name {
        return Ok(vec![name.to_owned()]);
    }

    let cluster = session.cluster()?;
    let targets = cluster.targets(Some(&cluster.namespace), selector).await.map_err(installed)?;
    if targets.is_empty() {
        session.out.note("No targets found.")?;
    }
    Ok(targets.iter().map(ResourceExt::name_any).collect())
}

/// Returns the exit code of a target that did not succeed. Among several targets, an error is only
/// printed, so that it does not stop the rest.
pub(super) fn go_on(
    result: Result<Exit, Error>,
    has_others: bool,
    session: &mut Session<'_>,
) -> Result<Option<Exit>, Error> {
    match result {
        Ok(Exit::Done) => Ok(None),
        Ok(exit) => Ok(Some(exit)),
        Err(error) if has_others => {
            for line in error.lines(session.global.verbosity > 0) {
                session.out.note(line)?;
            }
            Ok(Some(error.exit()))
        }
        Err(error) => Err(error),
    }
}

/// Returns the suffix that marks a result line as a dry run.
pub(super) fn suffix(dry_run: DryRun) -> &'static str {
    match dry_run {
        DryRun::None => "",
        DryRun::Client => " (dry run)",
        DryRun::Server => " (server dry run)",
    }
}

/// Prints the plan, and asks for confirmation if `asks` is set and this is not a dry run. With
/// machine-readable output, the plan goes to standard error, and only before a prompt. Returns
/// `false` if the user declines.
///
/// # Errors
/// `refusal`, if there is no terminal to ask on.
pub(super) fn confirm_plan(
    plan: impl IntoIterator<Item = Line>,
    asks: bool,
    refusal: &str,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<bool, Error> {
    if let Some(review) = &mut session.review {
        let lines = plan.into_iter().map(|line| line.plain_text(Style::default()));
        review.plan = Some(lines.collect());
        return Ok(review.is_agreed());
    }

    let asks = asks && change.dry_run == DryRun::None;
    let is_for_people = change.output.machine_format().is_none();
    for line in plan {
        if is_for_people {
            session.out.line(line)?;
        } else if asks {
            session.out.note(line)?;
        }
    }

    let is_agreed = !asks || session.confirm("Proceed?", refusal)?;
    if !is_agreed {
        session.out.note("nothing was changed")?;
    }
    Ok(is_agreed)
}

/// Like [`confirm_plan`], for a verb that never asks. On the command line, only a dry run shows its
/// plan.
pub(super) fn preview_plan(
    plan: Vec<Line>,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<bool, Error> {
    if change.dry_run == DryRun::None && session.review.is_none() {
        return Ok(true);
    }
    confirm_plan(plan, false, "", change, session)
}

/// Prints the result of a write: `deployment.apps/web held`, or the object in the requested format.
pub(super) fn print_result(
    object: &impl Serialize,
    verb: &str,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let object = json!(object);
    let named = object::name_of(&object);
    match change.output.machine_format() {
        None => session.out.line(format!("{named} {verb}{}", suffix(change.dry_run)))?,
        Some(format) => object::print_one(object, format, session.out)?,
    }
    Ok(Exit::Done)
}

/// How long to wait for the operator to act.
pub(super) const OPERATOR_TIMEOUT: Duration = Duration::from_secs(30);
