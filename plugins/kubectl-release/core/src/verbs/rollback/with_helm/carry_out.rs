//! Shows the plan of a rollback with Helm, stores who has asked for it, and runs Helm.

use std::time::Duration;

use belay_api::{AnnotationPrefix, GROUP, NextStep, Rollback, VERSION, shell::quote};
use belay_engine::{
    history::{has_ended, name},
    stored::helm_undo::{self, HelmUndo},
};
use belay_post_renderer::program::Versions;
use kube::{ResourceExt as _, api::DynamicObject};
use serde::Deserialize as _;
use serde_json::json;

use super::{command, plan};
use crate::{
    Cluster, Error, ErrorClass, Exit, Session,
    cli::change::DryRun,
    facts::{
        helm::{
            revisions::{Revision, Revisions},
            undo::Return,
        },
        history::DEFAULT_REASON,
        live,
        snapshot::Object,
    },
    helm::{Helm, Restore, Rollouts},
    read::api::api_resource,
    verbs::{
        change::{dry_run_suffix, post_params, print_outcome, print_result},
        hold::HOLD_WITHOUT_TAG,
        identity,
        plan::{Prompt, confirm_plan},
        rollback::{REFUSAL, args::RollbackArgs, follow, hold_at},
        target::Target,
    },
};

pub(super) struct HelmRollback<'a> {
    /// The name that the user has given: a target's, or the Helm release's.
    pub(super) name: &'a str,
    pub(super) target: Option<&'a Target>,
    pub(super) revisions: &'a Revisions,
    pub(super) prefix: &'a AnnotationPrefix,
    pub(super) args: &'a RollbackArgs,
}

impl HelmRollback<'_> {
    /// The first of the `returns` leads.
    pub(super) async fn carry_out(
        &self,
        to: &Revision,
        versions: Versions,
        returns: &[Return<'_>],
        session: &mut Session<'_>,
    ) -> Result<Exit, Error> {
        let Self { revisions, prefix, args, .. } = *self;
        let cluster = session.cluster()?;
        let with_way_through = |error: Error| match self.target {
            Some(_) => error.with_hint(format!(
                "to take back only the image: {}",
                command(&cluster, self.name, "--revision keep")
            )),
            None => error,
        };

        let is_aside = args.change.output.machine_format().is_some();
        let helm = Helm::find(&to.record.name, &to.record.namespace, is_aside, session).await;
        let helm = helm.map_err(with_way_through)?;
        let restore = Restore { helm: &helm, revisions, to, versions, prefix };
        let restored = restore.preview().await.map_err(with_way_through)?;
        let user = identity::look_up_user(&cluster, session).await;
        let rollbacks = self.build_rollbacks(to, returns, &user)?;
        if let Some(first) = rollbacks.first() {
            create(&cluster, first, DryRun::Server).await.map_err(with_way_through)?;
        }

        let version = returns
            .first()
            .and_then(|leader| leader.images.first())
            .map(|wanted| live::tag(&wanted.image));
        let to_version =
            version.as_ref().map(|tag| format!(" --to {}", quote(tag))).unwrap_or_default();
        let exactly =
            command(&cluster, self.name, &format!("--revision {}{to_version}", to.number()));
        let shown = plan::build_plan(self, to, &restored, returns, &cluster, session.out.now());
        if let Some(why) = self.why_yes_is_not_enough(to, session) {
            session.out.print_notes(shown.lines())?;
            return Err(Error::usage(format!("{why}, so --yes is not enough"))
                .with_hint(format!("to go on all the same: {exactly} --yes")));
        }
        if !confirm_plan(&shown, Prompt::unless(args.yes, REFUSAL), &args.change, session)? {
            return Ok(Exit::Done);
        }

        let done = format!("the Helm release {} is back at revision {}", helm.release, to.number());
        if args.change.dry_run != DryRun::None {
            print_outcome(
                format!("{done}{}", dry_run_suffix(args.change.dry_run)),
                &args.change,
                session,
            )?;
            return Ok(Exit::Done);
        }
        self.require_same_history(&helm).await?;

        // The leader's Rollback comes last. Its block would let the operator move the other
        // members.
        let mut leading = None;
        for rollback in rollbacks.iter().rev() {
            leading = Some(create(&cluster, rollback, DryRun::None).await?);
        }
        if let Some(rollback) = &leading {
            print_result(rollback, "created", &args.change, session)?;
        }
        if let Some(target) = self.target
            && args.hold
        {
            let running =
                restored.changes.iter().find(|(_, wanted)| wanted.workload == target.live.name);
            let tag = running.map(|(_, wanted)| live::tag(&wanted.image)).or(version);
            hold_at(target, tag.as_deref().unwrap_or(HOLD_WITHOUT_TAG), args, session).await?;
        }

        let again = format!("once the cause is corrected, run this again: {exactly}");
        restore.run(&[], session).await.map_err(|error| error.with_hint(again))?;
        print_outcome(done, &args.change, session)?;

        // The operator judges only a return to another version that it has recorded.
        let leader = returns.iter().find(|each| each.needs_rollback());
        let is_judged = leader.is_some_and(|each| each.to.is_some() && each.changes_version());
        let judged = leading.as_ref().filter(|_| is_judged);
        match (args.wait, self.target) {
            (Some(timeout), _) => self.wait(to, judged, timeout, session).await,
            (None, Some(target)) => {
                session.out.print_note(format!("hint: {}", target.command(NextStep::Watch)))?;
                Ok(Exit::Done)
            }
            (None, None) => Ok(Exit::Done),
        }
    }

    /// What cannot be undone needs a person who has seen the plan, or has named the revision.
    fn why_yes_is_not_enough(&self, to: &Revision, session: &Session<'_>) -> Option<String> {
        if !self.args.yes
            || self.args.revision.is_some()
            || self.args.change.dry_run != DryRun::None
        {
            return None;
        }
        if let Some(lock) = self.revisions.lock() {
            return Some(format!(
                "{}, and Helm may still be running",
                lock.describe_lock(session.out.now())
            ));
        }

        let deleted = self.revisions.deleted_by_rollback(to);
        let (_, claim) = deleted.iter().find(|(kind, _)| *kind == "PersistentVolumeClaim")?;
        Some(format!("Helm would delete the PersistentVolumeClaim {claim}"))
    }

    /// A person may take minutes to agree, and somebody else may have run Helm since.
    async fn require_same_history(&self, helm: &Helm) -> Result<(), Error> {
        let now = helm.cluster.read_helm_revisions(&helm.namespace, &helm.release).await?;
        let state = |revisions: &Revisions| {
            revisions.newest().map(|newest| (newest.number(), newest.record.is_pending()))
        };
        if state(&now) == state(self.revisions) {
            return Ok(());
        }

        let message = format!(
            "the Helm release {} has changed meanwhile, so nothing was changed",
            helm.release
        );
        Err(Error::new(ErrorClass::Conflict, message)
            .with_hint("run this command again, to see the new plan"))
    }

    fn build_rollbacks(
        &self,
        to: &Revision,
        returns: &[Return<'_>],
        user: &str,
    ) -> Result<Vec<DynamicObject>, Error> {
        let rollbacks = returns.iter().filter(|each| each.needs_rollback()).map(|each| {
            let target = each.target;
            let destination = each.to.map(name).unwrap_or_default();
            let undo = HelmUndo {
                revision: to.number(),
                from: target.release_of(target.image()).map(name),
                undoes: each.undoes.as_deref(),
                with_group: each.with_group,
            };

            DynamicObject::deserialize(json!({
                "apiVersion": format!("{GROUP}/{VERSION}"),
                "kind": "Rollback",
                "metadata": {
                    "generateName": format!("{}-helm-", target.snapshot.name),
                    "namespace": target.snapshot.namespace,
                },
                "spec": {
                    "toReleaseRef": { "target": target.snapshot.name, "name": destination },
                    "reason": self.args.reason.as_deref().unwrap_or(DEFAULT_REASON),
                    "initiatedBy": { "principal": user, "type": "user" },
                    "driver": "noop",
                    "deploymentOptions": { helm_undo::OPTION: undo },
                },
            }))
        });
        rollbacks
            .collect::<Result<_, _>>()
            .map_err(|error| Error::other(format!("make the Rollback: {error}")))
    }

    /// Waits for the pods, and then for the operator's verdict, if it runs.
    async fn wait(
        &self,
        to: &Revision,
        rollback: Option<&DynamicObject>,
        timeout: Duration,
        session: &mut Session<'_>,
    ) -> Result<Exit, Error> {
        let cluster = session.cluster()?;
        let started = tokio::time::Instant::now();
        let judged = self.target.filter(|target| target.snapshot.outage().is_none()).zip(rollback);

        let mut rollouts = Rollouts::new(&cluster, to);
        while !rollouts.check(session).await? {
            if let Some((_, rollback)) = judged
                && has_failed(&cluster, rollback).await
            {
                break;
            }
            if started.elapsed() >= timeout {
                let message = format!(
                    "the pods of revision {} do not all serve after {}s",
                    to.number(),
                    timeout.as_secs()
                );
                return Err(
                    Error::new(ErrorClass::Timeout, message).with_hint(cluster.kubectl("get pods"))
                );
            }
        }

        for warning in rollouts.warnings() {
            session.out.print_note(format!("warning: {warning}"))?;
        }
        let Some((target, rollback)) = judged else {
            let done = format!("the rollouts of revision {} have ended", to.number());
            print_outcome(done, &self.args.change, session)?;
            return Ok(Exit::Done);
        };
        follow::follow(
            target.to_ref(),
            &rollback.name_any(),
            timeout.saturating_sub(started.elapsed()),
            session,
        )
        .await
    }
}

async fn create(
    cluster: &Cluster,
    rollback: &DynamicObject,
    dry_run: DryRun,
) -> Result<DynamicObject, Error> {
    let api = cluster.api(&api_resource::<Rollback>(), rollback.metadata.namespace.as_deref());
    cluster.request("create rollbacks.belay.dev", api.create(&post_params(dry_run), rollback)).await
}

async fn has_failed(cluster: &Cluster, rollback: &DynamicObject) -> bool {
    let namespace = rollback.metadata.namespace.as_deref();
    let read = cluster.get(&api_resource::<Rollback>(), namespace, &rollback.name_any()).await;
    let rollback = read.ok().flatten().and_then(|object| Object::<Rollback>::parse(object).ok());
    rollback.is_some_and(|Object { value, .. }| {
        has_ended(&value)
            && value.status.as_ref().is_some_and(|status| !follow::has_succeeded(status))
    })
}
