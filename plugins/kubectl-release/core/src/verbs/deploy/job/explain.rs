//! The last lines of a job whose commit has failed. The pods may be gone by now, so the cause comes
//! from what the operator has stored, or else from what the job has seen.

use std::time::Duration;

use belay_api::{AnnotationPrefix, NextStep};
use belay_engine::{history, plan::HelmForecast};

use super::{Job, Trouble, check::steps_to_allow};
use crate::{
    Cluster, Error, Session,
    facts::{
        last_lines::LastLines,
        plan::{Awaited, Members, followed_containers},
        snapshot::Snapshot,
        undone::find_cause,
    },
    read::SnapshotParts,
    verbs::{
        deploy::{args::DeployArgs, readings::Readings},
        display::format_last_lines,
    },
};

/// How long the operator may take to notice Helm's undo.
const WAIT_FOR_OPERATOR: Duration = Duration::from_secs(15);

impl Job<'_> {
    /// `remark` says what became of the undo, if that is worth a line.
    pub(super) async fn explain(
        &self,
        trouble: Option<Trouble>,
        remark: Option<String>,
        session: &mut Session<'_>,
    ) -> Result<(), Error> {
        let Self { args, prefix, .. } = self;
        let tag = &args.tag;
        let snapshot = read_after_undo(&self.helm.cluster, args, session).await;
        let now = session.out.now();
        let members = Members::of(&snapshot, prefix, now);

        let stored = members.all.iter().find_map(|member| {
            Some(Trouble {
                member: member.name.clone(),
                cause: find_cause(member, tag, self.started)?,
            })
        });
        let trouble = stored.or(trouble);
        let member = trouble
            .as_ref()
            .and_then(|trouble| members.all.iter().find(|member| member.name == trouble.member));

        // The action takes what follows the last empty line for the job's summary.
        session.out.print_line("")?;
        if let Some(member) = member
            && args.logs
            && let Some(last_lines) = LastLines::find_for_image(member, tag, prefix, now)
        {
            session.out.print_lines(format_last_lines(&last_lines))?;
        }
        session.out.print_line(describe_workload(&snapshot, prefix))?;

        if let Some(Trouble { member: name, cause }) = &trouble {
            let more = member.filter(|member| !member.is_absent());
            let more = more.map(|member| format!("; for more: {}", member.command(NextStep::Why)));
            let retry = match members.foresight().preview_for_helm(&snapshot, tag) {
                HelmForecast::Blocked(names) => {
                    format!(" after: {}", steps_to_allow(&names, members, tag))
                }
                _ => String::new(),
            };
            session.out.print_lines([
                format!("{tag} has failed on {name}: {cause}"),
                format!("hint: if the commit is at fault, push a fix{}", more.unwrap_or_default()),
                format!(
                    "hint: if the cause is outside the commit, correct it, and run this job \
                     again{retry}"
                ),
            ])?;
        } else {
            session.out.print_line(format!("{tag} has failed, and the lines above say how"))?;
        }
        Ok(session.out.print_lines(remark)?)
    }
}

/// Reads the target, once the operator has recorded that the commit is gone.
async fn read_after_undo(cluster: &Cluster, args: &DeployArgs, session: &Session<'_>) -> Snapshot {
    let first =
        cluster.read_snapshot(&cluster.namespace, &args.name, SnapshotParts::for_plan()).await;
    // Helm uninstalls a first install that fails, and the target may be gone with it.
    if first.is_absent() {
        return first;
    }

    let prefix = first.prefix(session.global.annotation_prefix.as_ref());
    let now = session.out.now();
    let mut newest = first.clone();
    let mut readings = Readings::new(cluster, &first, WAIT_FOR_OPERATOR);
    loop {
        if !is_operator_behind(Members::of(&newest, &prefix, now), &args.tag) {
            return newest;
        }
        match readings.next().await {
            Some(snapshot) => newest = snapshot,
            None => return newest,
        }
    }
}

/// Whether the commit is still the active Release of a workload that has another image.
fn is_operator_behind(members: Members<'_>, tag: &str) -> bool {
    let awaited = Awaited { version: tag, image_tag: tag, request: None };
    members.all.iter().any(|member| {
        let is_active = member.active_release().is_some_and(|active| history::tag(active) == tag);
        is_active && !members.has_tag(member, awaited)
    })
}

fn describe_workload(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> String {
    let name = &snapshot.name;
    if let Some(why) = snapshot.workload.unknown_reason() {
        return format!("the workload of {name} cannot be read: {}", why.describe());
    }
    let Some(live) = snapshot.live(prefix) else {
        return format!("{name} does not exist now");
    };

    match followed_containers(snapshot, &live, prefix).first() {
        Some(container) => format!("{name} is now set to {}", container.image),
        None => format!("Belay follows no container of {name} now"),
    }
}
