//! Checks the commands that Belay advises against the program's command line.

use belay_api::{
    NamedValue, NextStep,
    reasons::{HealthyReason, HeldReason, Rejection},
    shell::ClusterFlags,
    target::{Gate, ProgressingReason, StalledReason},
};
use belay_engine::advice::{Explanation, JobName, Placeholders, PodName};
use clap::Parser as _;

use crate::cli::Cli;

fn commands_of<T: NamedValue>() -> Vec<NextStep> {
    let steps = T::ALL.iter().flat_map(|reason| reason.steps()).copied();
    steps.filter(|step| step.is_command()).collect()
}

fn steps() -> Vec<NextStep> {
    [
        commands_of::<Gate>(),
        commands_of::<HealthyReason>(),
        commands_of::<HeldReason>(),
        commands_of::<ProgressingReason>(),
        commands_of::<StalledReason>(),
    ]
    .concat()
}

#[test]
fn every_command_of_a_reason_can_be_pasted_or_is_left_out() {
    let pod = PodName { name: "api-7", container: Some("main") };
    let job = JobName { namespace: "pay", name: "api-migrate-1", has_pod: true };
    let flags = ClusterFlags::default().with("context", None, ["test"]);
    let few = Placeholders {
        target: "api",
        cluster: Some(&flags),
        namespace: Some("pay"),
        ..Placeholders::default()
    };
    let all = Placeholders {
        workload: Some("api-v2"),
        candidate: Some("v2"),
        held_tag: Some("v1"),
        pod: Some(pod),
        job: Some(job),
        ..few
    };

    assert!(steps().len() > 50);
    for step in steps().into_iter().chain([NextStep::EndFreeze]) {
        let show = |names: &Placeholders<'_>| names.show(names.suggest(step).first()?);
        for command in [show(&all).unwrap()].into_iter().chain(show(&few)) {
            assert!(command.ends_with(" --context=test"), "{command}");
            assert!(!command.contains(|c: char| c.is_ascii_uppercase() || c == '{'), "{command}");
            assert!(command.contains(" -n pay"), "{command}");
            if command.starts_with("kubectl release ") {
                Cli::try_parse_from(command.split(' ').skip(1)).unwrap();
            }
        }
    }

    let without_pod = JobName { has_pod: false, ..job };
    let failed = Explanation::from_reason(StalledReason::MigrationFailed);
    let commands = failed.commands_for(&Placeholders { job: Some(without_pod), ..few });
    assert_eq!(commands[0], "kubectl describe job api-migrate-1 -n pay --context=test");
    assert!(StalledReason::ALL.iter().all(|reason| !reason.next_steps().is_empty()));
    assert!(Rejection::ALL.iter().all(|reason| !reason.next_steps().is_empty()));
}
