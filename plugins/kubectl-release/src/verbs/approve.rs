//! `approve`: lets a version start that waits for a person, or for its window.

use belay_api::{
    Release,
    annotations::AnnotationKey,
    shell::quote,
    target::{CandidateStatus, Gate},
};
use belay_engine::{
    history::{images, label, revision, tag},
    migration::has_succeeded,
    review::{Approved, pinned_images},
};
use clap::Args;

use super::{
    adopt::row,
    change::{Target, confirm_plan, print_result},
    review::{self, candidates, running},
    who,
};
use crate::{
    Error, Exit, Session, cli::change::ChangeArgs, facts::chain::is_same, print::Line,
    read::Snapshot,
};

#[derive(Debug, Clone, Args)]
pub struct ApproveArgs {
    /// Name of the target
    pub name: String,
    /// The version to approve; default: the only one that waits
    pub tag: Option<String>,
    /// Start it even outside its window
    #[arg(long)]
    pub now: bool,
    /// Skip the confirmation
    #[arg(short, long, requires = "tag")]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

/// A member that has yet to move, and its Release of the version.
type Move<'a> = (&'a Snapshot, &'a Release);

pub async fn run(args: &ApproveArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let target = Target::read(&args.name, None, review::parts(), session).await?;
    let version = match &args.tag {
        Some(text) => &target.candidate_called(text)?.tag,
        None => &only_waiting(&target)?.tag,
    };
    let members = target.members().await?;
    let behind = members.iter().filter(|member| !is_same(running(member), version));
    let moves: Vec<Move<'_>> = behind
        .map(|member| Ok((member, stored_release(&target, member, version)?)))
        .collect::<Result<_, Error>>()?;
    let Some(&(_, first)) = moves.first() else {
        return Err(Error::other(format!("{} runs {version} already", args.name)));
    };
    let said = target.subject().command_args();
    let valid = |release: &Release| {
        Approved::of(release, &target.prefix).filter(|it| it.is_valid_for(release))
    };
    let is_enough = |approved: &Approved| approved.now || !args.now;
    let waits = |member: &Snapshot| {
        gate(member, version).is_some_and(|one| one.known_gate() == Some(Gate::Approval))
    };
    if moves
        .iter()
        .all(|(member, one)| valid(one).map_or(!args.now && !waits(member), |it| is_enough(&it)))
    {
        let state = valid(first)
            .map_or("needs no approval".to_owned(), |it| format!("is approved by {}", it.by));
        session.out.note(format!("unchanged: {version} {state}"))?;
        if !args.now && target.annotation(AnnotationKey::Window).is_some() {
            session
                .out
                .note(format!("hint: kubectl release approve {said} {} --now", quote(version)))?;
        }
        return print_result(first, "unchanged", &args.change, session);
    }
    let refusal = "refusing to approve without confirmation; name the version, and pass --yes";
    if !confirm_plan(plan(&target, &moves, args), !args.yes, refusal, &args.change, session)? {
        return Ok(Exit::Done);
    }
    let by = who::principal(&target.cluster, session).await;
    let mut written = Vec::new();
    for (member, shown) in &moves {
        // The images are those of the plan. If the Release has others by now, this approves nothing.
        let own = Approved::new(shown, &by, args.now);
        let first_wins = |now: &Release| {
            Some(valid(now).filter(is_enough).as_ref().unwrap_or(&own).to_annotation())
        };
        let release = target.annotate_release(
            shown,
            AnnotationKey::Approved,
            args.change.dry_run,
            first_wins,
        );
        let release = release.await.map_err(|error| {
            error.hint(format!("to finish it: kubectl release approve {said} {}", quote(version)))
        })?;
        if pinned_images(&release) != own.images {
            return Err(Error::other(format!(
                "approve {version}: its image for {} has just changed",
                member.name
            ))
            .hint(format!("kubectl release why {said}")));
        }
        written.push(release);
    }
    let exit = print_result(written.first().unwrap_or(first), "approved", &args.change, session)?;
    session.out.note(format!("hint: kubectl release status {said} -w"))?;
    Ok(exit)
}

fn gate<'s>(member: &'s Snapshot, version: &str) -> Option<&'s CandidateStatus> {
    candidates(member).find(|one| one.tag == version && one.gate.is_some())
}

fn only_waiting(target: &Target) -> Result<&CandidateStatus, Error> {
    let waits =
        |one: &&CandidateStatus| matches!(one.known_gate(), Some(Gate::Approval | Gate::Window));
    let (name, said) = (&target.snapshot.name, target.subject().command_args());
    match candidates(&target.snapshot).filter(waits).collect::<Vec<_>>()[..] {
        [only] => Ok(only),
        [] => Err(Error::other(format!("no version of {name} waits for an approval or a window"))
            .hint(format!("kubectl release why {said}"))),
        ref several => {
            let error =
                Error::usage(format!("{} versions of {name} wait; name one", several.len()));
            let hints = several
                .iter()
                .map(|one| format!("kubectl release approve {said} {}", quote(&one.tag)));
            Err(hints.fold(error, Error::hint))
        }
    }
}

/// The member's Release of the version, with the images that the operator has checked.
fn stored_release<'s>(
    target: &Target,
    member: &'s Snapshot,
    version: &str,
) -> Result<&'s Release, Error> {
    let (name, namespace) = (&member.name, &member.namespace);
    let refuse = |why: String| Error::other(format!("approve {version} for {name}: {why}"));
    if let Some(by) = target.rejected_by(member, version) {
        let undo =
            format!("kubectl release resume {name} -n {namespace} --allow {}", quote(version));
        return Err(refuse(format!("{by} has rejected it")).hint(undo));
    }
    let held = gate(member, version);
    let is_out = held
        .and_then(CandidateStatus::known_gate)
        .is_some_and(|gate| gate == Gate::Blocked || gate.step().is_none());
    let release =
        member.releases.values().find(|one| tag(one) == version && !images(one).is_empty());
    release.filter(|_| !is_out).ok_or_else(|| {
        let why = match held.and_then(|one| Some((one.gate()?, one.message.as_deref()?))) {
            Some((gate, message))
                if !matches!(gate.known(), Some(Gate::Approval | Gate::Window)) =>
            {
                format!("{gate}: {message}")
            }
            _ => "Belay has not stored its Release yet".to_owned(),
        };
        refuse(why).hint(format!("kubectl release why {name} -n {namespace}"))
    })
}

fn plan(target: &Target, moves: &[Move<'_>], args: &ApproveArgs) -> Vec<Line> {
    let mut lines = vec![target.subject().heading("Approve"), Line::new()];
    for (member, release) in moves {
        let label = label(release).map(|label| format!(" ({label})")).unwrap_or_default();
        let way = format!("{} from {} to {}{label}", member.name, running(member), tag(release));
        lines.push(row("updates", way));
        lines.extend(pinned_images(release).into_iter().map(|image| row("  image", image)));
    }
    let notes = moves.iter().find_map(|(_, one)| revision(one)?.metadata.as_ref()?.url.as_ref());
    lines.extend(notes.map(|url| row("notes", url)));
    let before = target.prefix.key(AnnotationKey::Before);
    let mut peers = target.snapshot.group.iter().flat_map(|group| group.members.items());
    let of_peers = || peers.find_map(|one| one.live.value()?.as_ref()?.annotations.get(&before));
    if let Some(template) = target.live.annotations.get(&before).or_else(of_peers)
        && !moves.iter().any(|(_, one)| has_succeeded(one, &target.prefix))
    {
        lines.push(row(
            "migration",
            format!("the Job of the CronJob {template} runs first; no rollback undoes it"),
        ));
    }
    let starts = match target.annotation(AnnotationKey::Window) {
        _ if target.annotation(AnnotationKey::Hold).is_some_and(|hold| hold != "false") => {
            "after the hold has ended".to_owned()
        }
        Some(_) if args.now => "now, even outside its window".to_owned(),
        Some(window) => format!("inside the window {window}"),
        None => "now".to_owned(),
    };
    lines.extend([row("starts", starts), Line::new()]);
    lines
}
