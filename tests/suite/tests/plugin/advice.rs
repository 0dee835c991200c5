//! Pastes each command that `status` and `why` print, for every reason, gate and note of the
//! tables. The Releases are the real operator's, and the test writes the status. Other tests follow
//! the advice out of real holds, blocks, conflicts and approvals.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use belay_api::{
    NamedValue,
    reasons::{HeldReason, TargetReadyReason},
    target::{Gate, Note, ProgressingReason, StalledReason},
};
use belay_suite::operator::{
    Bed, Wiring,
    support::{following_to, gated, kubectl, wait_for_release},
};
use kube::api::{Patch, PatchParams};
use kubectl_release::Exit;
use rstest::rstest;
use serde_json::{Value, json};

use crate::{run::Cli, scene::condition};

/// A status for each row of the tables.
fn statuses() -> Result<Vec<Value>> {
    fn words<T: NamedValue>() -> impl Iterator<Item = &'static str> {
        T::ALL.iter().map(|value| value.as_str())
    }
    let status = |ready: &str, other: Option<(&str, &str)>, gate: &str| {
        let mut conditions = vec![condition("Ready", "False", ready, "", 9)?];
        if let Some((kind, reason)) = other {
            conditions.push(condition(kind, "True", reason, "", 9)?);
        }
        // The held version has run only in the rows that have an earlier Release.
        let hold = (ready == "Held").then_some("v1.0.0");
        let candidates = json!([{ "tag": "v1.2.0", "gate": gate }]);
        anyhow::Ok(
            json!({ "instance": null, "hold": hold, "conditions": conditions, "candidates": candidates }),
        )
    };
    let both = |kind: &'static str| move |reason| status(kind, Some((kind, reason)), "Approval");
    let all = words::<TargetReadyReason>().map(|ready| status(ready, None, "Approval"));
    let all = all.chain(words::<StalledReason>().map(both("Stalled")));
    let all = all.chain(words::<ProgressingReason>().map(both("Progressing")));
    let all = all.chain(words::<HeldReason>().map(both("Held")));
    let all = all.chain(words::<Note>().map(|note| status("Ready", Some((note, note)), "Lower")));
    all.chain(words::<Gate>().map(|gate| status("Ready", None, gate))).collect()
}

async fn paste(bed: &Bed, command: &str) -> Result<()> {
    let mut words: Vec<_> = command.split(' ').skip(1).collect();
    if words[0] != "release" {
        return kubectl(bed, &words).await.map(drop);
    }
    if let Some(at) = words.iter().position(|word| *word == "-n") {
        words.drain(at..at + 2);
    }
    match words[1] {
        "status" if words.contains(&"-w") => words.push("--timeout=1s"),
        "status" | "why" | "history" | "owners" | "doctor" => {}
        _ => words.extend(["--yes", "--dry-run=server"]),
    }
    let ran = Cli::new(bed.world.cluster, &bed.namespace, &words[1..]).run().await;
    ensure!(matches!(ran.exit, Exit::Done | Exit::Bad | Exit::Timeout), "{command}: {ran:?}");
    Ok(())
}

#[rstest]
#[case::exhaustive_with_a_way_back(&["v1.1.0"])]
#[case::exhaustive_without_one(&[])]
#[tokio::test(flavor = "multi_thread")]
async fn every_printed_command_works(#[case] updates: &[&str]) -> Result<()> {
    let bed = Bed::new("advice").await?;
    let operator = following_to(&bed, Wiring::default(), updates).await?;
    bed.annotate("web", "approval", json!("all")).await?;
    bed.release("v1.2.0").await?;
    gated(&bed, "web", "v1.2.0", Gate::Approval).await?;
    wait_for_release(&bed, "web", "v1.2.0", ("ApprovalRequested", "True", "Approval")).await?;
    operator.stop().await?;
    bed.annotate("web", "window", json!("02:00-03:00 Europe/Berlin")).await?;
    bed.patch("web", "kubectl", &json!({ "spec": { "paused": true } })).await?;
    let mut pasted = BTreeSet::new();
    for status in statuses()? {
        let patch = Patch::Merge(json!({ "status": status }));
        bed.targets().patch_status("web", &PatchParams::default(), &patch).await?;
        for verb in ["status", "why"] {
            let said =
                Cli::new(bed.world.cluster, &bed.namespace, &[verb, "web"]).run().await.stdout;
            let commands = said.lines().flat_map(|line| line.split("  ")).map(str::trim);
            for command in commands.filter(|text| text.starts_with("kubectl ")) {
                if pasted.insert(command.to_owned()) {
                    paste(&bed, command).await.map_err(|error| error.context(said.clone()))?;
                }
            }
        }
    }
    let rollbacks = pasted.iter().filter(|command| command.contains(" rollback ")).count();
    ensure!(pasted.len() > 10 && rollbacks == 2 * updates.len(), "{pasted:#?}");
    Ok(())
}
