//! `approve`: lets a version start that waits for a person, or for its window.

use std::collections::BTreeSet;

use belay_api::{
    Release,
    annotations::AnnotationKey,
    conditions::find,
    shell::quote,
    target::{CandidateStatus, Gate, StalledReason},
};
use belay_engine::{
    annotations::Windows,
    approval::{Approved, pinned_images},
    history::{images, label, last_activation, revision, tag},
    migration::has_succeeded,
};
use clap::Args;
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::{
    adopt::row,
    approval::{self, candidates},
    change::{Target, confirm_plan, print_result},
    who,
};
use crate::{
    Error, Exit, Session,
    cli::change::ChangeArgs,
    facts::{
        chain::is_same,
        helm::{Source, review::skipped_hook},
        plan::{active, gate_after_approval, running},
    },
    print::Line,
    read::{Parts, Snapshot},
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
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

/// A member that has yet to move, and its Release of the version.
type Move<'a> = (&'a Snapshot, &'a Release);

pub async fn run(args: &ApproveArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let parts = Parts { rollbacks: true, lease: true, helm: true, ..approval::parts() };
    let target = Target::read(&args.name, None, parts, session).await?;
    target.warn_of_outage(session)?;
    let version = match &args.tag {
        Some(text) => &target.candidate_called(text)?.tag,
        None => &only_waiting(&target)?.tag,
    };
    let members = target.snapshot.members()?;
    let behind = members.iter().filter(|member| !is_same(running(member), version));
    let moves: Vec<Move<'_>> = behind
        .map(|member| Ok((member, stored_release(&target, member, version)?)))
        .collect::<Result<_, Error>>()?;
    let Some(&(_, first)) = moves.first() else {
        return Err(Error::other(format!("{} runs {version} already", args.name)));
    };
    let said = target.subject().command_args();
    let valid = |release: &Release| Approved::valid(release, &target.prefix);
    let is_enough = |approved: &Approved| approved.now || !args.now;
    let start_now = format!("kubectl release approve {said} {} --now", quote(version));
    if let Some(approved) = valid(first)
        && moves.iter().all(|(_, one)| valid(one).is_some_and(|it| is_enough(&it)))
    {
        session.out.note(format!("unchanged: {version} is approved by {}", approved.by))?;
        if !approved.now && target.annotation(AnnotationKey::Window).is_some() {
            session.out.note(format!("hint: {start_now}"))?;
        }
        return print_result(first, "unchanged", &args.change, session);
    }
    let waits_for_window_only = |(member, release): &Move<'_>| {
        gate(member, version).is_some_and(|one| one.known_gate() == Some(Gate::Window))
            && valid(release).is_none()
    };
    let has_window = target.annotation(AnnotationKey::Window).is_some();
    let asks = target.annotation(AnnotationKey::Approval).is_some()
        && !moves.iter().all(waits_for_window_only);
    if !(asks || (args.now && has_window)) {
        let error =
            Error::other(format!("approve {version} for {}: it needs no approval", args.name));
        return Err(if has_window {
            error.hint(format!("to start it outside its window: {start_now}"))
        } else {
            error.hint(format!("kubectl release why {said}"))
        });
    }
    let starts = starts(&target, members, version, args.now, session.out.now());
    let refusal = "refusing to approve without confirmation; pass --yes";
    if !confirm_plan(plan(&target, &moves, starts), !args.yes, refusal, &args.change, session)? {
        return Ok(Exit::Done);
    }
    let by = who::principal(&target.cluster, session).await;
    let mut written = Vec::new();
    for (member, shown) in &moves {
        // The images are those of the plan. If the Release has others by now, this approves
        // nothing.
        let members =
            members.iter().filter(|_| members.len() > 1).map(|one| one.name.clone()).collect();
        let own = Approved { members, ..Approved::new(shown, &target.prefix, &by, args.now) };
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
        if pinned_images(&release, &target.prefix) != own.images {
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
    let waits = |one: &&CandidateStatus| match one.known_gate() {
        Some(Gate::Approval | Gate::Window) => true,
        // Under a hold, Belay stores only the versions that will wait for one of those.
        Some(Gate::Hold) => target.snapshot.releases.values().any(|it| tag(it) == one.tag),
        _ => false,
    };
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

fn plan(target: &Target, moves: &[Move<'_>], starts: String) -> Vec<Line> {
    let mut lines = vec![target.subject().heading("Approve"), Line::new()];
    for (member, release) in moves {
        let label = label(release).map(|label| format!(" ({label})")).unwrap_or_default();
        let way = format!("{} from {} to {}{label}", member.name, running(member), tag(release));
        lines.push(row("updates", way));
        lines.extend(
            pinned_images(release, &target.prefix).into_iter().map(|image| row("  image", image)),
        );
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
    let source = Source::of(&target.live, &target.snapshot.helm);
    if let Some(hook) = skipped_hook(&source, &target.live, &target.prefix) {
        lines.push(row("warning", format!("{}. {}", hook.problem, hook.fix)));
    }
    lines.extend([row("starts", starts), Line::new()]);
    lines
}

/// Says what the update still waits for once it is approved.
fn starts(
    target: &Target,
    members: &[Snapshot],
    version: &str,
    now: bool,
    time: Timestamp,
) -> String {
    let mut waits = Vec::new();
    for member in members {
        let (name, Some(status)) = (&member.name, member.status()) else { continue };
        let is_true = |kind| find(&status.conditions, kind).filter(|one| one.status == "True");
        // The status of a hold that was just set may be a moment behind.
        let hold = member
            .workload()
            .and_then(|one| one.annotations().get(&target.prefix.key(AnnotationKey::Hold)));
        if hold.is_some_and(|hold| hold != "false") {
            waits.push(if members.len() > 1 {
                format!("the hold of {name} has ended")
            } else {
                "the hold has ended".to_owned()
            });
        } else if hold.is_none() && status.hold.is_none() && is_true("Held").is_some() {
            waits.push("the hold of the namespace has ended".to_owned());
        }
        if let Some(stall) = is_true("Stalled")
            .filter(|one| !one.reason.parse().is_ok_and(StalledReason::is_ended_by_update))
        {
            waits.push(format!("{name} is no longer stalled ({})", stall.reason));
        } else if let Some(progress) = is_true("Progressing").filter(|_| {
            active(member).and_then(last_activation).is_none_or(|last| last.verdict.is_none())
        }) {
            waits.push(format!("{name} is no longer in progress ({})", progress.reason));
        }
        if let Some(other) = gate(member, version).and_then(CandidateStatus::known_gate)
            && !matches!(other, Gate::Approval | Gate::Window | Gate::Hold | Gate::InFlight)
        {
            waits.push(format!("it has passed the gate {other} on {name}"));
        }
    }
    if waits.is_empty() {
        // The status shows only the first gate, so ask those behind the approval.
        for member in members.iter().filter(|member| !is_same(running(member), version)) {
            if let Some((gate, why)) =
                gate_after_approval(member, members, &target.prefix, version, time)
            {
                waits.push(format!("it has passed the gate {gate} on {} ({why})", member.name));
            }
        }
    }
    let mut seen = BTreeSet::new();
    waits.retain(|one| seen.insert(one.clone()));
    let after = (!waits.is_empty()).then(|| format!("after {}", waits.join(", and ")));
    let window = target.annotation(AnnotationKey::Window);
    let opens = window.and_then(|text| text.parse::<Windows>().ok()?.closed_until(time));
    match (after, window, opens) {
        (after, Some(_), _) if now => {
            format!("{}, even outside its window", after.as_deref().unwrap_or("now"))
        }
        (Some(after), Some(window), _) => format!("{after}, inside the window {window}"),
        (None, Some(window), Some(opens)) => {
            format!("inside the window {window}, on {}", opens.strftime("%a %F at %R %Q"))
        }
        (after, ..) => after.unwrap_or_else(|| "now".to_owned()),
    }
}
