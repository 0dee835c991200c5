//! Turns a refusal into an error, with the commands that lead on.

use belay_api::{NextStep, shell::quote};
use belay_engine::{
    history::tag,
    stored::deploy::{Refusal, RefusalKind},
};
use jiff::Timestamp;

use super::{args::DeployArgs, readings::members_of};
use crate::{
    Error,
    facts::{
        explanation::can_roll_back,
        plan::{Destination, Members},
        snapshot::Snapshot,
    },
    verbs::target::Target,
};

pub(super) fn to_error(
    refusal: &Refusal,
    target: &Target,
    args: &DeployArgs,
    now: Timestamp,
) -> Error {
    let hints = match refusal.kind {
        RefusalKind::NeedsForce => {
            let mut hints =
                vec![format!("to deploy it all the same: {}", forced_command(target, args))];
            // After `--force`, the hold would stop the next job too.
            if target.live.is_in_manual_mode(&target.prefix) {
                let members = members_of(&target.snapshot, target, now);
                let steps = steps_to_end_holds(members);
                hints.extend(steps.map(|steps| format!("to let every job deploy again: {steps}")));
            }
            hints
        }
        RefusalKind::Lower => steps_down(target, args, now),
        RefusalKind::Image => {
            vec!["nothing will be deployed; correct that, and run this command again".to_owned()]
        }
        RefusalKind::Other => vec![target.command(NextStep::Why)],
    };
    let error = Error::other(format!("deploy {} to {}: {refusal}", args.tag, args.name));
    hints.into_iter().fold(error, Error::with_hint)
}

/// The command line that ends the members' holds and the freeze. `None` if there are none.
pub(super) fn steps_to_end_holds(members: Members<'_>) -> Option<String> {
    let is_held =
        |member: &&Snapshot| members.live(member).is_some_and(|live| live.is_held(members.prefix));

    let held = members.all.iter().filter(is_held);
    let mut commands: Vec<_> = held.map(|member| member.command(NextStep::Resume)).collect();
    if members.is_frozen
        && let Some(member) = members.all.first()
    {
        commands.push(member.command(NextStep::EndFreeze));
    }
    (!commands.is_empty()).then(|| commands.join(" && "))
}

fn forced_command(target: &Target, args: &DeployArgs) -> String {
    let hold = if args.hold { " --hold" } else { "" };
    let reason = args.reason.as_ref().map(|reason| format!(" --reason={}", quote(reason)));
    format!(
        "{} --force{hold}{}",
        target.version_command(NextStep::Deploy, &args.tag),
        reason.unwrap_or_default()
    )
}

/// A rollback goes only to a version that has run. Any other is reached from one below it.
fn steps_down(target: &Target, args: &DeployArgs, now: Timestamp) -> Vec<String> {
    let is_reachable = |version: &str| {
        can_roll_back(
            &target.snapshot,
            &target.prefix,
            &Destination::Named(version.to_owned()),
            now,
        )
    };
    let roll_back_to = |version| target.version_command(NextStep::RollBackToHeld, version);
    if is_reachable(&args.tag) {
        return vec![roll_back_to(&args.tag)];
    }

    let releases = || target.snapshot.releases.values();
    let order = target.live.order(releases(), &target.prefix);
    let wanted = order.rank_of_image(&args.tag).version;
    let lower = releases().filter_map(|release| {
        let rank = order.rank(tag(release), None);
        let is_above = rank.version.as_ref()?.has_higher_numbers_than(wanted.as_ref()?);
        (!is_above && is_reachable(tag(release))).then_some((rank, tag(release)))
    });
    match lower.max_by(|(left, _), (right, _)| left.total_cmp(right)) {
        Some((_, base)) => vec![
            format!("first go below it: {} --hold --wait", roll_back_to(base)),
            format!("and then up: {}", forced_command(target, args)),
        ],
        None => vec![
            "no version as low as that has been healthy here, so no rollback leads there".to_owned(),
            "to run it without a migration or a rollback, hold the target and set its image yourself".to_owned(),
            target.command(NextStep::Hold),
        ],
    }
}
