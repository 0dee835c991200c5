//! `approve`: lets a version start that waits for a person, or for its window.
//!
//! The approval is an annotation on the version's Release. It names the exact images that the plan
//! showed, so that nobody can push another image under an approved tag. In a group, the Release of
//! every member gets one.

use belay_api::{
    NextStep, Release,
    annotations::AnnotationKey,
    target::{CandidateStatus, Gate},
};
use belay_engine::{
    advice::Suggestion,
    history::{images, is_same_tag, label, revision, tag},
    image::split_digest,
    plan::forecast::{Change, Forecast, Next},
    stored::approved::{Approved, pinned_images},
};
use clap::Args;
use jiff::Timestamp;

use super::{
    approval::gated_candidate,
    change::print_result,
    identity,
    plan::{Agreement, Answer, Prompt},
    target::{Target, candidates, is_no_update},
};
use crate::{
    Error, Exit, Session,
    cli::change::ChangeArgs,
    facts::{
        digest::ImageDigest,
        obstacle::is_eligible,
        plan::{describe_start, running_version},
        skipped_hook::Update,
        snapshot::Snapshot,
    },
    print::plan::{Plan, Row, detail_row, row},
    read::SnapshotParts,
};

const REFUSAL: &str = "refusing to approve without confirmation; pass --yes";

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

pub(crate) async fn run(args: &ApproveArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let mut agreement = Agreement::default();
    loop {
        if let Some(exit) = Box::pin(attempt(args, &mut agreement, session)).await? {
            return Ok(exit);
        }
    }
}

/// Returns `None` if the target must be read again.
async fn attempt(
    args: &ApproveArgs,
    agreement: &mut Agreement,
    session: &mut Session<'_>,
) -> Result<Option<Exit>, Error> {
    let parts =
        SnapshotParts { helm_records: true, surroundings: true, ..SnapshotParts::for_plan() };
    let target = Target::read(&args.name, parts, session).await?;
    if agreement.is_new() {
        target.warn_of_outage(session)?;
    }

    let version = match &args.tag {
        Some(text) => &target.resolve_candidate(text)?.tag,
        None => &only_waiting_candidate(&target)?.tag,
    };
    let members = target.snapshot.require_members()?;
    let mut updates = Vec::new();
    for member in members.iter().filter(|member| !is_same_tag(running_version(member), version)) {
        updates.push(PendingUpdate {
            member,
            release: find_release_to_approve(&target, member, version)?,
        });
    }
    let Some(first_release) = updates.first().map(|update| update.release) else {
        return Err(Error::other(format!("{} runs {version} already", args.name)));
    };

    // The command has nothing to do only if every member is approved. An earlier run may have
    // failed after it had reached only some of them.
    if let Some(approved) = Approved::from_release_if_valid(first_release, &target.prefix)
        && updates.iter().all(|update| sufficient_approval(update.release, &target, args).is_some())
    {
        session.out.print_note(format!("unchanged: {version} is approved by {}", approved.by))?;
        if !approved.starts_now && target.annotation(AnnotationKey::Window).is_some() {
            session.out.print_note(format!("hint: {}", start_now_command(&target, version)))?;
        }
        print_result(first_release, "unchanged", &args.change, session)?;
        return Ok(Some(Exit::Done));
    }
    require_need_for_approval(&target, &updates, version, args)?;

    let attempt = format!("approve {version} for {}", args.name);
    target.refuse_skipped_hook(
        &attempt,
        version,
        &Update::from_releases(&target.snapshot, version),
    )?;

    let forecast = target.forecast(Change::Approve { version, skips_window: args.now }, session);
    let starts = describe_approved_start(&target, &forecast, version, args.now);
    let plan = build_plan(&target, &updates, starts, session.out.now());
    match agreement.confirm(plan, Prompt::unless(args.yes, REFUSAL), &args.change, session)? {
        Answer::GoOn => {}
        Answer::Stop => return Ok(Some(Exit::Done)),
        Answer::ReadAgain => return Ok(None),
    }

    let approver = identity::look_up_user(&target.cluster, session).await;
    let mut written = Vec::new();
    for update in &updates {
        let approval = Approved {
            members: group_names(members),
            ..Approved::new(update.release, &target.prefix, &approver, args.now)
        };
        written.push(write_approval(&target, update, &approval, version, args).await?);
    }

    print_result(written.first().unwrap_or(first_release), "approved", &args.change, session)?;
    session.out.print_note(format!("hint: {}", target.command_to_follow()))?;
    Ok(Some(Exit::Done))
}

/// Returns the Release's approval if it already allows all that the user asks for. With `--now`, an
/// approval that waits for the window is not enough.
fn sufficient_approval(release: &Release, target: &Target, args: &ApproveArgs) -> Option<Approved> {
    Approved::from_release_if_valid(release, &target.prefix)
        .filter(|approved| approved.starts_now || !args.now)
}

fn start_now_command(target: &Target, version: &str) -> String {
    target.version_command(NextStep::ApproveNow, version)
}

/// Returns the names of a group's members. The list is empty for a target that stands alone.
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
    // The setting `approval` may cover only some updates, such as major ones. A version that has
    // reached the window's gate without an approval therefore needs none.
    let waits_for_window_only = updates.iter().all(|update| {
        let candidate = gated_candidate(update.member, version);
        candidate.and_then(CandidateStatus::known_gate) == Some(Gate::Window)
            && Approved::from_release_if_valid(update.release, &target.prefix).is_none()
    });
    let has_window = target.annotation(AnnotationKey::Window).is_some();
    let needs_approval =
        target.annotation(AnnotationKey::Approval).is_some() && !waits_for_window_only;
    if needs_approval || (args.now && has_window) {
        return Ok(());
    }

    let hint = if has_window {
        format!("to start it outside its window: {}", start_now_command(target, version))
    } else {
        target.command(NextStep::Why)
    };
    let message = format!("approve {version} for {}: it needs no approval", args.name);
    Err(Error::other(message).with_hint(hint))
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
    let dry_run = args.change.dry_run;
    let release = target
        .annotate_release(update.release, AnnotationKey::Approved, dry_run, |stored| {
            let earlier = sufficient_approval(stored, target, args);
            Some(earlier.as_ref().unwrap_or(approval).to_annotation())
        })
        .await
        .map_err(|error| {
            let command = target.version_command(NextStep::Approve, version);
            error.with_hint(format!("to finish it: {command}"))
        })?;

    // The approval names the images of the plan. If the Release has others by now, it has no
    // effect.
    if pinned_images(&release, &target.prefix) != approval.images {
        let name = &update.member.name;
        let message = format!("approve {version}: its image for {name} has just changed");
        return Err(Error::other(message).with_hint(target.command(NextStep::Why)));
    }
    Ok(release)
}

/// Returns the version that waits for an approval or a window. It fails unless there is exactly
/// one.
fn only_waiting_candidate(target: &Target) -> Result<&CandidateStatus, Error> {
    let snapshot = &target.snapshot;
    let waiting: Vec<_> =
        candidates(snapshot).filter(|candidate| can_be_approved(snapshot, candidate)).collect();
    if let [only] = waiting[..] {
        return Ok(only);
    }

    let name = &snapshot.name;
    if waiting.is_empty() {
        let why = target.why_read_only().map(|why| format!("; {why}")).unwrap_or_default();
        let message = format!("no version of {name} waits for an approval or a window{why}");
        return Err(Error::other(message).with_hint(target.command(NextStep::Why)));
    }

    let mut error = Error::usage(format!("{} versions of {name} wait; name one", waiting.len()));
    for candidate in waiting {
        error = error.with_hint(target.version_command(NextStep::Approve, &candidate.tag));
    }
    Err(error)
}

fn can_be_approved(snapshot: &Snapshot, candidate: &CandidateStatus) -> bool {
    match candidate.known_gate() {
        Some(gate) if gate.is_opened_by_approval() => true,
        // During a hold, Belay makes a Release only for a version that will wait for one of those
        // two.
        Some(Gate::Hold) => snapshot.releases.values().any(|release| tag(release) == candidate.tag),
        _ => false,
    }
}

/// Returns the member's Release of the version, with the images that the operator has checked.
fn find_release_to_approve<'s>(
    target: &Target,
    member: &'s Snapshot,
    version: &str,
) -> Result<&'s Release, Error> {
    let name = &member.name;
    let refuse = |why: String| Error::other(format!("approve {version} for {name}: {why}"));
    if let Some(by) = target.rejected_by(member, version) {
        let undo = member.command(Suggestion::for_version(NextStep::Allow, version));
        return Err(refuse(format!("{by} has rejected it")).with_hint(undo));
    }

    let candidate = gated_candidate(member, version);
    // A version may have a Release although it is blocked, or would not be an update at all. An
    // approval would not make it start.
    let is_ruled_out = candidate.is_some_and(|candidate| {
        candidate.known_gate() == Some(Gate::Blocked) || is_no_update(candidate)
    });
    let release = member
        .releases
        .values()
        .find(|release| tag(release) == version && !images(release).is_empty());
    if let Some(release) = release
        && !is_ruled_out
    {
        return Ok(release);
    }

    // Another gate explains why there is no Release. A version that waits only for an approval or
    // a window is about to get one.
    let why = if let Some(why) = target.why_read_only() {
        why.to_owned()
    } else if let Some(candidate) = candidate
        && let Some(gate) = &candidate.gate
        && let Some(message) = &candidate.message
        && !gate.known().is_some_and(Gate::is_opened_by_approval)
    {
        format!("{gate}: {message}")
    } else {
        "Belay has not stored its Release yet".to_owned()
    };
    Err(refuse(why).with_hint(member.command(NextStep::Why)))
}

/// Describes what `approve` will do. `starts` says when the update will start.
fn build_plan(
    target: &Target,
    updates: &[PendingUpdate<'_>],
    starts: String,
    now: Timestamp,
) -> Plan {
    let mut rows = Vec::new();
    for PendingUpdate { member, release } in updates {
        let label = label(release).map(|label| format!(" ({label})")).unwrap_or_default();
        let change =
            format!("{} from {} to {}{label}", member.name, running_version(member), tag(release));
        rows.push(row("updates", change));
        for image in pinned_images(release, &target.prefix) {
            rows.push(detail_row("image", describe_approved(&image, release)));
        }
    }

    let notes_url =
        updates.iter().find_map(|update| revision(update.release)?.metadata.as_ref()?.url.as_ref());
    rows.extend(notes_url.map(|url| row("notes", url)));

    if let Some(first) = updates.first() {
        rows.extend(target.rows_about_jobs(tag(first.release), now));
    }

    rows.extend(updates.first().into_iter().flat_map(|first| other_approvals(target, first)));
    rows.push(row("starts", starts));
    target.plan("Approve", rows)
}

/// Names the other versions that are approved and have yet to start.
fn other_approvals(target: &Target, update: &PendingUpdate<'_>) -> Vec<Row> {
    let is_pending = |release: &&Release| {
        let mut candidates = candidates(update.member);
        tag(release) != tag(update.release)
            && candidates.any(|candidate| candidate.tag == tag(release) && is_eligible(candidate))
    };
    let rows = update.member.releases.values().filter(is_pending).filter_map(|release| {
        let Approved { by, .. } = Approved::from_release_if_valid(release, &target.prefix)?;
        Some(row("also", format!("{} is approved already, by {by}", tag(release))))
    });
    rows.collect()
}

/// Says when the update starts once it is approved.
fn describe_approved_start(
    target: &Target,
    forecast: &Forecast,
    version: &str,
    skips_window: bool,
) -> String {
    let start = describe_start(forecast, version);
    let is_next = matches!(&forecast.next, Next::Update(update) if update.version == version);
    if is_next && skips_window && target.annotation(AnnotationKey::Window).is_some() {
        return format!("{start}, even outside its window");
    }
    start
}

/// An approval names each image with its digest, even if the workload will get only the tag.
fn describe_approved(image: &str, release: &Release) -> String {
    let (name, Some(digest)) = split_digest(image) else { return image.to_owned() };
    if images(release).iter().any(|record| record.asked == name) {
        return ImageDigest::Checked(digest).describe_in_full(name);
    }
    image.to_owned()
}
