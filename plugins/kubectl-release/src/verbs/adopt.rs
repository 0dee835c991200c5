//! `adopt`: lets the operator take the image over, once, from its current field manager.

use belay_api::{ReleaseTarget, annotations::AnnotationKey};
use belay_engine::annotations::{is_gitops, is_helm};
use clap::Args;
use kube::{api::DynamicObject, runtime::wait::await_condition};

use super::change::{OPERATOR_TIMEOUT, Target, confirm_plan, print_result};
use crate::{
    Error, Exit, Session,
    cli::change::{ChangeArgs, DryRun},
    error::Class,
    facts::{
        helm::{Forecast, Source},
        plan::followed,
        summary::Summary,
    },
    print::Line,
    read::{Object, Parts, api::kind_of},
};

/// The manager name in the annotation if the image has no owner.
const NO_OWNER: &str = "unknown";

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

pub async fn run(args: &AdoptArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let parts = Parts { helm: true, lease: true, ..Parts::default() };
    let target = Target::read(&args.name, None, parts, session).await?;
    target.warn_of_outage(session)?;
    let Some(adoption) = adoption(&target)? else {
        let operator = &target.live.operator;
        session.out.note(format!("unchanged: {operator} owns the image of {} alone", args.name))?;
        return print_result(&target.workload, "unchanged", &args.change, session);
    };
    let refusal = "refusing to adopt without confirmation; pass --yes";
    if !confirm_plan(plan(&target, &adoption), !args.yes, refusal, &args.change, session)? {
        return Ok(Exit::Done);
    }
    let object = target
        .annotate(&[(AnnotationKey::Adopt, Some(adoption.value().as_str()))], args.change.dry_run)
        .await?;
    if args.change.dry_run == DryRun::None {
        await_operator(&target).await?;
    }
    let exit = print_result(&object, "adopted", &args.change, session)?;
    session
        .out
        .note(format!("hint: kubectl release status {} -w", target.subject().command_args()))?;
    Ok(exit)
}

/// The field manager to take an image from.
pub(super) struct Adoption {
    pub(super) manager: String,
    /// All other owners with their operations, for display.
    pub(super) owners: String,
    /// The live image.
    pub(super) image: String,
    pub(super) container: String,
}

impl Adoption {
    /// Returns the value of the `adopt` annotation.
    pub(super) fn value(&self) -> String {
        format!("{}={}", self.manager, self.image)
    }
}

/// Finds the image to adopt. Returns `None` if the operator already owns all followed images alone.
pub(super) fn adoption(target: &Target) -> Result<Option<Adoption>, Error> {
    let containers = followed(&target.snapshot, &target.live, &target.prefix);
    if containers.is_empty() {
        return Err(Error::other(format!("{} has no followed container", target.snapshot.name))
            .hint(format!("kubectl release why {}", target.subject().command_args())));
    }
    let operator = target.live.operator.as_str();
    let others = || {
        containers.iter().flat_map(|container| {
            container
                .owners
                .iter()
                .filter(|one| one.manager() != operator)
                .map(move |one| (*container, one))
        })
    };
    if let Some((container, gitops)) = others().find(|(_, one)| is_gitops(one.manager())) {
        return Err(Error::other(format!(
            "{} owns the image of {}, and puts its own back",
            gitops.manager(),
            container.name
        ))
        .cause("Belay does not fight a GitOps controller")
        .hint("take the workload out of the GitOps controller"));
    }
    // Prefer another owner to Helm, from which the operator takes the image anyway.
    let first = others().min_by_key(|(_, one)| is_helm(one.manager()));
    let first = first.map(|(container, one)| (container, one.manager()));
    let unowned =
        || containers.iter().find(|one| one.owners.is_empty()).map(|one| (*one, NO_OWNER));
    Ok(first.or_else(unowned).map(|(container, manager)| {
        let owners: Vec<_> = others()
            .filter(|(of, _)| of.name == container.name)
            .map(|(_, owner)| owner.manager().to_owned())
            .collect();
        Adoption {
            manager: manager.to_owned(),
            owners: if owners.is_empty() { "nobody".to_owned() } else { owners.join(", ") },
            image: container.image.clone(),
            container: container.name.to_string(),
        }
    }))
}

/// Waits until the operator no longer reports a stall.
async fn await_operator(target: &Target) -> Result<(), Error> {
    let stall = |record: Option<&ReleaseTarget>| Summary::of(record?.status.as_ref()).stalled;
    let Some(before) = stall(target.snapshot.target()) else { return Ok(()) };
    let api = target.cluster.api(&kind_of::<ReleaseTarget>(), Some(&target.snapshot.namespace));
    let goes_on = await_condition(api, &target.snapshot.name, |record: Option<&DynamicObject>| {
        let Some(record) = record else { return true };
        Object::read(record.clone()).is_ok_and(|record| stall(Some(&record.value)).is_none())
    });
    let error = match tokio::time::timeout(OPERATOR_TIMEOUT, goes_on).await {
        Ok(Ok(_)) => return Ok(()),
        Ok(Err(error)) => Error::other(format!(
            "the annotation is written, but the result cannot be watched: {error}"
        )),
        Err(_) => Error::new(
            Class::Timeout,
            format!(
                "the annotation is written, but the target is still Stalled (it was {})",
                before.word
            ),
        ),
    };
    Err(error.hint(format!("kubectl release why {}", target.subject().command_args())))
}

fn plan(target: &Target, adoption: &Adoption) -> Vec<Line> {
    let mut lines = vec![
        target.subject().heading("Adopt"),
        Line::new(),
        row("container", format!("{}  {}", adoption.container, adoption.image)),
        row("held by", adoption.owners.clone()),
        row("once", "Belay's next update takes the image over, unless it changes before then"),
    ];
    let source = Source::of(&target.live, &target.snapshot.helm);
    let owners = [belay_ownership::Identity::applier(&target.live.operator)];
    for container in followed(&target.snapshot, &target.live, &target.prefix) {
        let image = &container.image;
        let after =
            Forecast::after(&source, &target.live, container, image, &owners, &target.prefix);
        for line in after.map(|forecast| forecast.lines()).unwrap_or_default() {
            lines.push(row("helm, then", line));
        }
    }
    lines.push(Line::new());
    lines
}

/// Formats a labelled line of a plan.
pub(super) fn row(name: &str, text: impl Into<String>) -> Line {
    Line::new().dim(format!("  {name:<14}")).plain(text).hanging(16)
}
