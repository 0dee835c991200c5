//! `adopt`: lets the operator take the image over, once, from its current field manager.

use belay_api::{NextStep, ReleaseTarget, annotations::AnnotationKey};
use belay_engine::{
    annotations::{is_gitops, is_helm},
    plan::forecast::Change,
};
use belay_ownership::Identity;
use clap::Args;
use kube::{api::DynamicObject, runtime::wait::await_condition};

use super::{
    change::{OPERATOR_TIMEOUT, print_result},
    plan::{Agreement, Answer, NEXT, Prompt},
    target::Target,
};
use crate::{
    Error, Exit, Session,
    cli::change::{ChangeArgs, DryRun},
    error::ErrorClass,
    facts::{
        helm::{Forecast, HelmRelease},
        live::LiveContainer,
        plan::{describe_next, followed_containers},
        snapshot::Object,
        summary::TargetSummary,
    },
    print::plan::{Plan, row},
    read::{SnapshotParts, api::api_resource},
};

const REFUSAL: &str = "refusing to adopt without confirmation; pass --yes";

/// The manager name in the annotation if the image has no owner.
const UNKNOWN_MANAGER: &str = "unknown";

#[derive(Debug, Clone, Args)]
pub struct AdoptArgs {
    /// Name of the target
    pub name: String,
    /// Skip the confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

pub(crate) async fn run(args: &AdoptArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let mut agreement = Agreement::default();
    loop {
        // The future of an attempt is boxed because it is large.
        if let Some(exit) = Box::pin(attempt(args, &mut agreement, session)).await? {
            return Ok(exit);
        }
    }
}

/// Returns `None` if the target must be read again.
async fn attempt(
    args: &AdoptArgs,
    agreement: &mut Agreement,
    session: &mut Session<'_>,
) -> Result<Option<Exit>, Error> {
    let parts =
        SnapshotParts { helm_records: true, surroundings: true, ..SnapshotParts::for_plan() };
    let target = Target::read(&args.name, parts, session).await?;
    if agreement.is_new() {
        target.warn_of_outage(session)?;
    }

    let Some(adoption) = find_adoption(&target)? else {
        let operator = &target.live.operator_manager;
        session
            .out
            .print_note(format!("unchanged: {operator} owns the image of {} alone", args.name))?;
        print_result(&target.workload, "unchanged", &args.change, session)?;
        return Ok(Some(Exit::Done));
    };

    let value = adoption.to_annotation();
    let change = Change::Resume { ends_hold: false, allow: None, adopt: Some(&value) };
    let next = describe_next(&target.forecast(change, session));
    let plan = build_plan(&target, &adoption, next);
    match agreement.confirm(plan, Prompt::unless(args.yes, REFUSAL), &args.change, session)? {
        Answer::GoOn => {}
        Answer::Stop => return Ok(Some(Exit::Done)),
        Answer::ReadAgain => return Ok(None),
    }

    let changes = [(AnnotationKey::Adopt, Some(value.as_str()))];
    let object = target.annotate(&changes, args.change.dry_run).await?;
    // Where Belay may not write, a stall is about something else, and does not end.
    if args.change.dry_run == DryRun::None && target.why_read_only().is_none() {
        await_end_of_stall(&target).await?;
    }

    print_result(&object, "adopted", &args.change, session)?;
    session.out.print_note(format!("hint: {}", target.command_to_follow()))?;
    Ok(Some(Exit::Done))
}

/// The field manager to take an image from.
pub(super) struct Adoption {
    pub(super) manager: String,
    /// The names of all owners other than the operator, for display.
    pub(super) owners: String,
    /// The live image.
    pub(super) image: String,
    pub(super) container: String,
}

impl Adoption {
    /// Returns the value of the `adopt` annotation. It names the image too, so that it allows
    /// nothing once the image has changed.
    pub(super) fn to_annotation(&self) -> String {
        format!("{}={}", self.manager, self.image)
    }
}

/// Finds the image to adopt. Returns `None` if the operator already owns all followed images alone.
pub(super) fn find_adoption(target: &Target) -> Result<Option<Adoption>, Error> {
    let containers = followed_containers(&target.snapshot, &target.live, &target.prefix);
    if containers.is_empty() {
        return Err(Error::other(format!("{} has no followed container", target.snapshot.name))
            .with_hint(target.command(NextStep::Why)));
    }

    let other_owners = other_owners(&containers, &target.live.operator_manager);
    if let Some(owner) = other_owners.iter().find(|owner| is_gitops(owner.manager)) {
        let message = format!(
            "{} owns the image of {}, and puts its own back",
            owner.manager, owner.container.name
        );
        return Err(Error::other(message)
            .with_cause("Belay does not fight a GitOps controller")
            .with_hint("take the workload out of the GitOps controller"));
    }

    // Prefer another owner to Helm, from which the operator takes the image anyway.
    let other_than_helm = other_owners.iter().find(|owner| !is_helm(owner.manager));
    let preferred = other_than_helm.or(other_owners.first());
    let unowned = containers.iter().find(|container| container.owners.is_empty());
    let (container, manager) = match (preferred, unowned) {
        (Some(owner), _) => (owner.container, owner.manager),
        (None, Some(container)) => (*container, UNKNOWN_MANAGER),
        (None, None) => return Ok(None),
    };

    let container_owners =
        other_owners.iter().filter(|owner| owner.container.name == container.name);
    let managers: Vec<_> = container_owners.map(|owner| owner.manager).collect();
    Ok(Some(Adoption {
        manager: manager.to_owned(),
        owners: if managers.is_empty() { "nobody".to_owned() } else { managers.join(", ") },
        image: container.image.clone(),
        container: container.name.to_string(),
    }))
}

/// A field manager that owns the image of a container.
struct ImageOwner<'a> {
    container: &'a LiveContainer,
    manager: &'a str,
}

/// Returns the owners of the containers' images, except the operator.
fn other_owners<'a>(containers: &[&'a LiveContainer], operator: &str) -> Vec<ImageOwner<'a>> {
    let mut owners = Vec::new();
    for &container in containers {
        for manager in container.owners.iter().map(Identity::manager) {
            if manager != operator {
                owners.push(ImageOwner { container, manager });
            }
        }
    }
    owners
}

/// Waits until a stalled target shows that the operator has accepted the adoption. A target that is
/// not stalled has nothing to wait for, because the image changes owner only with an update.
async fn await_end_of_stall(target: &Target) -> Result<(), Error> {
    let Some(stall) = TargetSummary::from_status(target.snapshot.status()).stalled else {
        return Ok(());
    };

    let api =
        target.cluster.api(&api_resource::<ReleaseTarget>(), Some(&target.snapshot.namespace));
    let stall_ends = await_condition(api, &target.snapshot.name, has_stall_ended);

    let error = match tokio::time::timeout(OPERATOR_TIMEOUT, stall_ends).await {
        Ok(Ok(_)) => return Ok(()),
        Ok(Err(error)) => Error::other(format!(
            "the annotation is written, but the result cannot be watched: {error}"
        )),
        Err(_) => Error::new(
            ErrorClass::Timeout,
            format!(
                "the annotation is written, but the target is still Stalled (it was {})",
                stall.reason_text
            ),
        ),
    };
    Err(error.with_hint(target.command(NextStep::Why)))
}

/// Whether the ReleaseTarget is no longer stalled. That includes one that has been deleted.
fn has_stall_ended(object: Option<&DynamicObject>) -> bool {
    let Some(object) = object else { return true };
    let Ok(target) = Object::<ReleaseTarget>::parse(object.clone()) else { return false };
    TargetSummary::from_status(target.value.status.as_ref()).stalled.is_none()
}

fn build_plan(target: &Target, adoption: &Adoption, next: String) -> Plan {
    let mut rows = vec![
        row("container", format!("{}  {}", adoption.container, adoption.image)),
        row("held by", adoption.owners.clone()),
        row("once", "Belay's next update takes the image over, unless it changes before then"),
        row(NEXT, next),
    ];

    let Target { snapshot, live, prefix, .. } = target;
    let helm_release = HelmRelease::from_records(live, &snapshot.helm_records);
    for container in followed_containers(snapshot, live, prefix) {
        let image = &container.image;
        let forecast = Forecast::after_apply(&helm_release, live, container, image, prefix);
        for line in forecast.map(|forecast| forecast.lines()).unwrap_or_default() {
            rows.push(row("helm, then", line));
        }
    }
    target.plan("Adopt", rows)
}
