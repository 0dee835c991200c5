//! `reject`: blocks one version that has not been deployed.
//!
//! That version may have no Release, so the rejection is an annotation on another Release of the
//! target, usually the active one. In a group, every member records it.

use belay_api::{Release, annotations::AnnotationKey, shell::quote};
use belay_engine::approval::Rejected;
use clap::Args;

use super::{
    adopt::row,
    approval,
    change::{Target, preview_plan, print_result},
    who,
};
use crate::{
    Error, Exit, Session,
    cli::change::ChangeArgs,
    facts::{
        chain::is_same_tag,
        explanation::{NO_WAY_BACK, can_roll_back},
        plan::{Destination, active, running},
    },
    print::Line,
    read::Snapshot,
};

#[derive(Debug, Clone, Args)]
pub struct RejectArgs {
    /// Name of the target
    pub name: String,
    /// The version to block
    pub tag: String,
    /// This has no effect, because this command never asks for confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

pub async fn run(args: &RejectArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let target = Target::read(&args.name, None, approval::parts(), session).await?;
    let version = &target.candidate_called(&args.tag)?.tag;
    let target_args = target.subject().command_args();
    let members = target.snapshot.members()?;

    // The Releases that have yet to record the rejection, one for each member.
    let mut holders = Vec::new();
    for member in members {
        let name = &member.name;
        let refuse = |why| Error::other(format!("reject {version}: {name} {why}"));
        if is_same_tag(running(member), version) {
            let member = &Snapshot { members: members.to_vec(), ..member.clone() };
            let hint =
                if can_roll_back(member, &target.prefix, &Destination::Latest, session.out.now()) {
                    format!("kubectl release rollback {name} -n {}", member.namespace)
                } else {
                    NO_WAY_BACK.to_owned()
                };
            return Err(refuse("runs it already").hint(hint));
        }

        let Some(holder) = active(member).or_else(|| member.releases.values().next()) else {
            let hint = format!("kubectl release hold {target_args}");
            return Err(refuse("has no Release to record that in").hint(hint));
        };
        if target.rejected_by(member, version).is_none() {
            holders.push(holder);
        }
    }

    if !preview_plan(plan(&target, version), &args.change, session)? {
        return Ok(Exit::Done);
    }

    let by = who::principal(&target.cluster, session).await;
    let add = |current: &Release| {
        let others =
            Rejected::all(current, &target.prefix).filter(|rejection| rejection.tag != version);
        Rejected::to_annotation(others.chain([Rejected { tag: version, by: &by }]))
    };
    for holder in holders {
        let written =
            target.annotate_release(holder, AnnotationKey::Rejected, args.change.dry_run, &add);
        written.await.map_err(|error| {
            error.hint(format!("kubectl release reject {target_args} {}", quote(version)))
        })?;
    }

    let exit =
        print_result(&target.workload, &format!("will not take {version}"), &args.change, session)?;
    if let Some(others) = target.others() {
        session.out.note(format!("note: this also holds for {others}"))?;
    }
    session.out.note(format!(
        "hint: to undo it: kubectl release resume {target_args} --allow {}",
        quote(version)
    ))?;
    Ok(exit)
}

fn plan(target: &Target, version: &str) -> Vec<Line> {
    let mut lines = vec![
        target.subject().heading("Reject"),
        Line::new(),
        row("blocks", format!("{version}, until somebody allows it again")),
        row("runs", running(&target.snapshot)),
    ];
    if let Some(others) = target.others() {
        lines.push(row("also", format!("blocks it for {others}")));
    }
    lines.push(Line::new());
    lines
}
