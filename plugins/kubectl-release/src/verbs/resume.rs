//! `resume`: follows new releases again, after a hold, a block, or a change by a person.

use std::pin::pin;

use belay_api::{
    Release,
    annotations::AnnotationKey,
    shell::quote,
    target::{CandidateStatus, Gate, StalledReason},
};
use belay_engine::block::Block;
use clap::Args;
use futures::TryStreamExt as _;
use kube::{
    ResourceExt,
    api::ObjectMeta,
    runtime::{WatchStreamExt as _, watcher},
};

use super::{
    adopt::{adoption, row},
    change::{OPERATOR_TIMEOUT, Target, confirm_plan, go_on, print_result, selected},
    freeze::{self, Action},
};
use crate::{
    Error, Exit, Session,
    cli::change::{ChangeArgs, DryRun},
    error::Class,
    facts::{chain::is_same, summary::Summary},
    print::Line,
    read::{Parts, api::kind_of},
};

#[derive(Debug, Clone, Args)]
pub struct ResumeArgs {
    /// Name of the target
    #[arg(required_unless_present_any = ["all", "selector"], conflicts_with = "all")]
    pub name: Option<String>,
    /// Retry this blocked tag or digest once, or take one that Belay has passed over
    #[arg(long, value_name = "TAG", conflicts_with = "all")]
    pub allow: Option<String>,
    /// End the freeze of the namespace; holds of single targets stay
    #[arg(long)]
    pub all: bool,
    /// With --all: in every namespace that has a target
    #[arg(short = 'A', long, requires = "all", conflicts_with = "name")]
    pub all_namespaces: bool,
    /// All targets whose workloads have these labels
    #[arg(short = 'l', long, value_name = "LABELS", conflicts_with_all = ["name", "all", "allow"])]
    pub selector: Option<String>,
    /// Skip the confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

pub async fn run(args: &ResumeArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    if args.all {
        return freeze::run(Action::Thaw, args.all_namespaces, &args.change, session).await;
    }
    let mut exit = Exit::Done;
    for name in selected(args.name.as_deref(), args.selector.as_deref(), session).await? {
        let result = Box::pin(resume(&name, args, session)).await;
        exit = go_on(result, args.selector.is_some(), session)?.unwrap_or(exit);
    }
    Ok(exit)
}

async fn resume(name: &str, args: &ResumeArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let parts = Parts {
        releases: true,
        members: args.allow.is_some(),
        surroundings: true,
        lease: true,
        ..Parts::default()
    };
    let target = Target::read(name, None, parts, session).await?;
    target.warn_of_outage(session)?;
    let allow = args.allow.as_deref().map(|text| target.version_called(text)).transpose()?;
    let args = &ResumeArgs { allow, ..args.clone() };
    let status = target.snapshot.status();
    let summary = Summary::of(status);
    let stalled = summary.stalled.as_ref().and_then(|cause| cause.reason);
    let taken = match stalled {
        Some(StalledReason::ChangedByPerson) => adoption(&target)?,
        _ => None,
    };
    let is_held = target.annotation(AnnotationKey::Hold).is_some();
    if !is_held && args.allow.is_none() && taken.is_none() {
        if target.snapshot.is_frozen {
            let message =
                format!("resume {name}: it has no hold of its own, but its namespace is frozen");
            return Err(Error::other(message).hint(thaw(&target)));
        }
        session.out.note(format!("unchanged: {name} is not held"))?;
        if let Some(cause) = &summary.stalled {
            session.out.note(format!("note: it is Stalled ({}): {}", cause.word, cause.message))?;
            session
                .out
                .note(format!("hint: kubectl release why {}", target.subject().command_args()))?;
        }
        return print_result(&target.workload, "unchanged", &args.change, session);
    }
    let mut lines = vec![target.subject().heading("Resume"), Line::new()];
    if let Some(held) = target.annotation(AnnotationKey::Hold) {
        lines.push(row("hold", format!("{held} is removed")));
        let record = target.live.hold_record(&target.prefix);
        lines.extend(record.map(|record| row("was held", record.to_string())));
    }
    if let Some(taken) = &taken {
        let words =
            format!("{} from {} (container {})", taken.image, taken.owners, taken.container);
        lines.push(row("takes over", words));
    }
    // A member that joined later has no copy of its group's rejection.
    let members = target.snapshot.members().unwrap_or(std::slice::from_ref(&target.snapshot));
    let rejected_by = |tag| members.iter().find_map(|member| target.rejected_by(member, tag));
    if let Some(tag) = &args.allow {
        let by = rejected_by(tag).map(|by| format!(", although {by} rejected it"));
        lines.push(row("allows", format!("{tag} once more{}", by.unwrap_or_default())));
    }
    lines.push(row("next", next(&target, args.allow.as_deref())));
    lines.push(Line::new());
    let asks = taken.is_some() && !args.yes;
    let refusal = "refusing to take the image over without confirmation; pass --yes";
    if !confirm_plan(lines, asks, refusal, &args.change, session)? {
        return Ok(Exit::Done);
    }
    if let Some(tag) = &args.allow {
        if rejected_by(tag).is_some() {
            target.undo_rejection(tag, args.change.dry_run).await?;
        }
        reset_allow(&target, tag, args.change.dry_run, session).await?;
    }
    let adopt = taken.as_ref().map(super::adopt::Adoption::value);
    let mut changes = vec![(AnnotationKey::Hold, None), (AnnotationKey::HeldBy, None)];
    if let Some(tag) = &args.allow {
        changes.push((AnnotationKey::Allow, Some(tag.as_str())));
    }
    if let Some(adopt) = &adopt {
        changes.push((AnnotationKey::Adopt, Some(adopt.as_str())));
    }
    let object = target.annotate(&changes, args.change.dry_run).await?;
    let exit = print_result(&object, "resumed", &args.change, session)?;
    let watch = format!("kubectl release status {} -w", target.subject().command_args());
    session
        .out
        .note(format!("hint: {}", if target.snapshot.is_frozen { thaw(&target) } else { watch }))?;
    Ok(exit)
}

fn thaw(target: &Target) -> String {
    format!(
        "to end the freeze for all its targets: kubectl release resume --all -n {}",
        target.snapshot.namespace
    )
}

/// Describes the update that follows the resume.
fn next(target: &Target, allow: Option<&str>) -> String {
    if target.snapshot.is_frozen {
        return format!("nothing, while the namespace {} is frozen", target.snapshot.namespace);
    }
    let status = target.snapshot.status();
    let candidates = status.map(|status| status.candidates.as_slice()).unwrap_or_default();
    let runs = status.and_then(|status| status.current.as_ref()?.tag.clone());
    let is_allowed = |tag| allow.is_some_and(|allow| is_same(allow, tag));
    let free = candidates.iter().find(|one| match one.gate().map(|gate| gate.known()) {
        None | Some(Some(Gate::Hold)) => true,
        Some(Some(Gate::Blocked | Gate::FailedElsewhere)) => is_allowed(&one.tag),
        // The operator offers `--allow` for the tags that only it doubts.
        Some(Some(Gate::Pattern)) => {
            is_allowed(&one.tag) && one.message.as_ref().is_some_and(|it| it.contains("--allow"))
        }
        Some(_) => false,
    });
    let is_passed =
        |one: &&CandidateStatus| one.known_gate().is_some_and(|gate| gate.step().is_none());
    match (free, candidates.iter().find(|one| !is_passed(one))) {
        (Some(free), _)
            if [AnnotationKey::Approval, AnnotationKey::Window]
                .into_iter()
                .any(|key| target.annotation(key).is_some()) =>
        {
            format!("{}, unless it must wait for an approval or a window", free.tag)
        }
        (Some(free), _) => format!("{} will be applied", free.tag),
        (None, Some(best)) => {
            let gate = best.gate.as_ref().map_or("", belay_api::Open::as_str);
            let message = best.message.clone().unwrap_or_default();
            let message = if message.is_empty() { message } else { format!(": {message}") };
            format!("{} waits: {gate}{message}", best.tag)
        }
        (None, None) => match runs {
            Some(runs) => format!("nothing newer than {runs} is known"),
            None => "no newer release is known".to_owned(),
        },
    }
}

/// Resets an `allow` that was already used. The operator must see the annotation removed before the
/// same value counts again.
async fn reset_allow(
    target: &Target,
    tag: &str,
    dry_run: DryRun,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let key = target.prefix.key(AnnotationKey::Blocked);
    let uses = |release: &ObjectMeta| {
        let text = release.annotations.as_ref().and_then(|all| all.get(&key));
        text.and_then(|text| Block::parse(text).ok()?.allowed).is_some_and(|used| used.value == tag)
    };
    let releases = target.snapshot.releases.values();
    let used: Vec<_> =
        releases.filter(|release| uses(&release.metadata)).map(ResourceExt::name_any).collect();
    if used.is_empty() || dry_run != DryRun::None {
        return Ok(());
    }
    session.out.note(format!(
        "{tag} was allowed and used up before; asking the operator to forget that"
    ))?;
    target.annotate(&[(AnnotationKey::Allow, None)], dry_run).await?;
    let api = target.cluster.api(&kind_of::<Release>(), Some(&target.snapshot.namespace));
    let forgotten = async {
        for name in &used {
            let config = watcher::Config::default().fields(&format!("metadata.name={name}"));
            let mut changes = pin!(watcher(api.clone(), config).applied_objects());
            while let Some(release) = changes.try_next().await? {
                if !uses(&release.metadata) {
                    break;
                }
            }
        }
        Ok::<_, watcher::Error>(())
    };
    match tokio::time::timeout(OPERATOR_TIMEOUT, forgotten).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(Error::other(format!("watch the blocked Releases: {error}"))),
        Err(_) => Err(Error::new(
            Class::Timeout,
            format!("the operator has not cleared the used `allow: {tag}` within 30s"),
        )
        .hint("kubectl release doctor")
        .hint(format!(
            "then again: kubectl release resume {} --allow {}",
            target.subject().command_args(),
            quote(tag)
        ))),
    }
}
