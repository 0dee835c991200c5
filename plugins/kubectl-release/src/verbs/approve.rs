//! `approve`: lets a version start that waits for a person, or for its window.
//!
//! The approval is an annotation on the version's Release. It names the exact images that the plan
//! showed, so that nobody can push another image under an approved tag. In a group, the Release of
//! every member gets one.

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
        chain::is_same_tag,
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
    /// The version to approve. You can leave it out if only one version is waiting
    pub tag: Option<String>,
    /// Start the update even outside the target's time window
    #[arg(long)]
    pub now: bool,
    /// Skip the confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

/// A member that does not run the version yet, and its Release of that version.
struct PendingUpdate<'a> {
    member: &'a Snapshot,
    release: &'a Release,
}

pub async fn run(args: &ApproveArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let parts = Parts { rollbacks: true, lease: true, helm: true, ..approval::parts() };
    let target = Target::read(&args.name, None, parts, session).await?;
    target.warn_of_outage(session)?;

    let version = match &args.tag {
        Some(text) => &target.candidate_called(text)?.tag,
        None => &only_waiting(&target)?.tag,
    };
    let members = target.snapshot.members()?;
    let mut updates = Vec::new();
    for member in members.iter().filter(|member| !is_same_tag(running(member), version)) {
        updates.push(PendingUpdate { member, release: stored_release(&target, member, version)? });
    }
    let Some(first) = updates.first().map(|update| update.release) else {
        return Err(Error::other(format!("{} runs {version} already", args.name)));
    };

    let is_approved =
        |update: &PendingUpdate<'_>| sufficient_approval(update.release, &target, args).is_some();
    if let Some(approved) = Approved::valid(first, &target.prefix)
        && updates.iter().all(is_approved)
    {
        session.out.note(format!("unchanged: {version} is approved by {}", approved.by))?;
        if !approved.now && target.annotation(AnnotationKey::Window).is_some() {
            session.out.note(format!("hint: {}", start_now_command(&target, version)))?;
        }
        return print_result(first, "unchanged", &args.change, session);
    }
    require_need_for_approval(&target, &updates, version, args)?;

    let starts = describe_start(&target, members, version, args.now, session.out.now());
    let refusal = "refusing to approve without confirmation; pass --yes";
    if !confirm_plan(plan(&target, &updates, starts), !args.yes, refusal, &args.change, session)? {
        return Ok(Exit::Done);
    }

    let by = who::principal(&target.cluster, session).await;
    let mut written = Vec::new();
    for update in &updates {
        let approval = Approved {
            members: group_names(members),
            ..Approved::new(update.release, &target.prefix, &by, args.now)
        };
        written.push(write_approval(&target, update, &approval, version, args).await?);
    }

    let exit = print_result(written.first().unwrap_or(first), "approved", &args.change, session)?;
    let target_args = target.subject().command_args();
    session.out.note(format!("hint: kubectl release status {target_args} -w"))?;
    Ok(exit)
}

/// Returns the Release's approval if it already allows all that the user asks for. With `--now`, an
/// approval that waits for the window is not enough.
fn sufficient_approval(release: &Release, target: &Target, args: &ApproveArgs) -> Option<Approved> {
    Approved::valid(release, &target.prefix).filter(|approved| approved.now || !args.now)
}

fn start_now_command(target: &Target, version: &str) -> String {
    format!("kubectl release approve {} {} --now", target.subject().command_args(), quote(version))
}

/// The names of a group's members. It is empty for a target that stands alone.
fn group_names(members: &[Snapshot]) -> Vec<String> {
    if members.len() <= 1 {
        return Vec::new();
    }
    members.iter().map(|member| member.name.clone()).collect()
}

/// Fails if an approval would change nothing, because the version waits neither for a person nor,
/// with `--now`, for its window.
fn require_need_for_approval(
    target: &Target,
    updates: &[PendingUpdate<'_>],
    version: &str,
    args: &ApproveArgs,
) -> Result<(), Error> {
    let waits_for_window_only = |update: &PendingUpdate<'_>| {
        let candidate = gated_candidate(update.member, version);
        candidate.and_then(CandidateStatus::known_gate) == Some(Gate::Window)
            && Approved::valid(update.release, &target.prefix).is_none()
    };
    let has_window = target.annotation(AnnotationKey::Window).is_some();
    let needs_approval = target.annotation(AnnotationKey::Approval).is_some()
        && !updates.iter().all(waits_for_window_only);
    if needs_approval || (args.now && has_window) {
        return Ok(());
    }

    let hint = if has_window {
        format!("to start it outside its window: {}", start_now_command(target, version))
    } else {
        format!("kubectl release why {}", target.subject().command_args())
    };
    let message = format!("approve {version} for {}: it needs no approval", args.name);
    Err(Error::other(message).hint(hint))
}

/// Writes the approval into a member's Release, and returns that Release. If somebody else has
/// approved it in the meantime, their approval stays.
async fn write_approval(
    target: &Target,
    update: &PendingUpdate<'_>,
    approval: &Approved,
    version: &str,
    args: &ApproveArgs,
) -> Result<Release, Error> {
    let target_args = target.subject().command_args();
    let annotation = |current: &Release| {
        let earlier = sufficient_approval(current, target, args);
        Some(earlier.as_ref().unwrap_or(approval).to_annotation())
    };
    let write = target.annotate_release(
        update.release,
        AnnotationKey::Approved,
        args.change.dry_run,
        annotation,
    );
    let release = write.await.map_err(|error| {
        let command = format!("kubectl release approve {target_args} {}", quote(version));
        error.hint(format!("to finish it: {command}"))
    })?;

    // The approval names the images of the plan. If the Release has others by now, it has no
    // effect.
    if pinned_images(&release, &target.prefix) != approval.images {
        let name = &update.member.name;
        let message = format!("approve {version}: its image for {name} has just changed");
        return Err(Error::other(message).hint(format!("kubectl release why {target_args}")));
    }
    Ok(release)
}

/// The member's candidate for the version, if it waits at a gate.
fn gated_candidate<'s>(member: &'s Snapshot, version: &str) -> Option<&'s CandidateStatus> {
    candidates(member).find(|candidate| candidate.tag == version && candidate.gate.is_some())
}

/// The version that waits for an approval or a window. It fails unless there is exactly one.
fn only_waiting(target: &Target) -> Result<&CandidateStatus, Error> {
    let waits = |candidate: &&CandidateStatus| match candidate.known_gate() {
        Some(Gate::Approval | Gate::Window) => true,
        // During a hold, Belay makes a Release only for a version that will wait for one of those
        // two.
        Some(Gate::Hold) => {
            target.snapshot.releases.values().any(|release| tag(release) == candidate.tag)
        }
        _ => false,
    };

    let name = &target.snapshot.name;
    let target_args = target.subject().command_args();
    match candidates(&target.snapshot).filter(waits).collect::<Vec<_>>()[..] {
        [only] => Ok(only),
        [] => Err(Error::other(format!("no version of {name} waits for an approval or a window"))
            .hint(format!("kubectl release why {target_args}"))),
        ref several => {
            let error =
                Error::usage(format!("{} versions of {name} wait; name one", several.len()));
            let hints = several.iter().map(|candidate| {
                format!("kubectl release approve {target_args} {}", quote(&candidate.tag))
            });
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
    let Snapshot { name, namespace, .. } = member;
    let refuse = |why: String| Error::other(format!("approve {version} for {name}: {why}"));
    if let Some(by) = target.rejected_by(member, version) {
        let undo =
            format!("kubectl release resume {name} -n {namespace} --allow {}", quote(version));
        return Err(refuse(format!("{by} has rejected it")).hint(undo));
    }

    let candidate = gated_candidate(member, version);
    let is_ruled_out = candidate
        .and_then(CandidateStatus::known_gate)
        .is_some_and(|gate| gate == Gate::Blocked || gate.step().is_none());
    let release = member
        .releases
        .values()
        .find(|release| tag(release) == version && !images(release).is_empty());
    if let Some(release) = release
        && !is_ruled_out
    {
        return Ok(release);
    }

    let obstacle =
        candidate.and_then(|candidate| Some((candidate.gate()?, candidate.message.as_deref()?)));
    let why = match obstacle {
        Some((gate, message)) if !matches!(gate.known(), Some(Gate::Approval | Gate::Window)) => {
            format!("{gate}: {message}")
        }
        _ => "Belay has not stored its Release yet".to_owned(),
    };
    Err(refuse(why).hint(format!("kubectl release why {name} -n {namespace}")))
}

fn plan(target: &Target, updates: &[PendingUpdate<'_>], starts: String) -> Vec<Line> {
    let mut lines = vec![target.subject().heading("Approve"), Line::new()];
    for PendingUpdate { member, release } in updates {
        let label = label(release).map(|label| format!(" ({label})")).unwrap_or_default();
        let change = format!("{} from {} to {}{label}", member.name, running(member), tag(release));
        lines.push(row("updates", change));
        lines.extend(
            pinned_images(release, &target.prefix).into_iter().map(|image| row("  image", image)),
        );
    }

    let notes =
        updates.iter().find_map(|update| revision(update.release)?.metadata.as_ref()?.url.as_ref());
    lines.extend(notes.map(|url| row("notes", url)));

    if let Some(template) = migration_template(target)
        && !updates.iter().any(|update| has_succeeded(update.release, &target.prefix))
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

/// The CronJob whose Job runs before the update. Any member of the group may name it.
fn migration_template(target: &Target) -> Option<&String> {
    let key = target.prefix.key(AnnotationKey::Before);
    if let Some(template) = target.live.annotations.get(&key) {
        return Some(template);
    }
    let mut members = target.snapshot.group.iter().flat_map(|group| group.members.items());
    members.find_map(|member| member.live.value()?.as_ref()?.annotations.get(&key))
}

/// Says when the update starts once it is approved: `after the hold has ended`, or `now`.
fn describe_start(
    target: &Target,
    members: &[Snapshot],
    version: &str,
    skips_window: bool,
    now: Timestamp,
) -> String {
    let waits = remaining_waits(target, members, version, now);
    let after = (!waits.is_empty()).then(|| format!("after {}", waits.join(", and ")));
    let window = target.annotation(AnnotationKey::Window);
    let opens = window.and_then(|text| text.parse::<Windows>().ok()?.closed_until(now));

    match (after, window, opens) {
        (after, Some(_), _) if skips_window => {
            format!("{}, even outside its window", after.as_deref().unwrap_or("now"))
        }
        (Some(after), Some(window), _) => format!("{after}, inside the window {window}"),
        (None, Some(window), Some(opens)) => {
            format!("inside the window {window}, on {}", opens.strftime("%a %F at %R %Q"))
        }
        (after, ..) => after.unwrap_or_else(|| "now".to_owned()),
    }
}

/// Lists what the update waits for besides its approval and its window. Each item is a clause that
/// can follow "after".
fn remaining_waits(
    target: &Target,
    members: &[Snapshot],
    version: &str,
    now: Timestamp,
) -> Vec<String> {
    let is_group = members.len() > 1;
    let mut waits = Vec::new();
    for member in members {
        waits.extend(waits_in_status(target, member, version, is_group));
    }

    if waits.is_empty() {
        // The status shows only the first gate, so check those that come after the approval.
        for member in members.iter().filter(|member| !is_same_tag(running(member), version)) {
            if let Some((gate, why)) =
                gate_after_approval(member, members, &target.prefix, version, now)
            {
                waits.push(format!("it has passed the gate {gate} on {} ({why})", member.name));
            }
        }
    }

    let mut seen = BTreeSet::new();
    waits.retain(|wait| seen.insert(wait.clone()));
    waits
}

/// The waits that one member's status shows: a hold, a stall or a rollout, and another gate.
fn waits_in_status(
    target: &Target,
    member: &Snapshot,
    version: &str,
    is_group: bool,
) -> Vec<String> {
    let Some(status) = member.status() else { return Vec::new() };
    let name = &member.name;
    let true_condition =
        |kind| find(&status.conditions, kind).filter(|condition| condition.status == "True");
    let mut waits = Vec::new();

    // Read the hold from the workload, because the status may be a moment behind.
    let hold_key = target.prefix.key(AnnotationKey::Hold);
    let hold = member.workload().and_then(|workload| workload.annotations().get(&hold_key));
    if hold.is_some_and(|hold| hold != "false") {
        waits.push(if is_group {
            format!("the hold of {name} has ended")
        } else {
            "the hold has ended".to_owned()
        });
    } else if hold.is_none() && status.hold.is_none() && true_condition("Held").is_some() {
        waits.push("the hold of the namespace has ended".to_owned());
    }

    if let Some(stall) = true_condition("Stalled")
        && !stall.reason.parse().is_ok_and(StalledReason::is_ended_by_update)
    {
        waits.push(format!("{name} is no longer stalled ({})", stall.reason));
    } else if let Some(progress) = true_condition("Progressing")
        && active(member).and_then(last_activation).is_none_or(|last| last.verdict.is_none())
    {
        waits.push(format!("{name} is no longer in progress ({})", progress.reason));
    }

    if let Some(other) = gated_candidate(member, version).and_then(CandidateStatus::known_gate)
        && !matches!(other, Gate::Approval | Gate::Window | Gate::Hold | Gate::InFlight)
    {
        waits.push(format!("it has passed the gate {other} on {name}"));
    }
    waits
}
