//! Creates a hundred annotation sets at once, and checks what the operator reports for each.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, bail, ensure};
use belay_suite::operator::Bed;
use belay_testkit::wait;
use k8s_openapi::api::apps::v1::Deployment;
use kube::api::{DeleteParams, ListParams, PostParams};
use tokio::task::JoinSet;

use crate::{
    generator::{BATCH, KEYS, Label, Set, Terms},
    targets::Targets,
};

pub(crate) const SIZE: usize = 100;
/// Another seed generates other sets.
const SEED: u64 = 5;

/// A batch that was created and reported correctly.
pub(crate) struct Batch {
    number: usize,
    pub(crate) sets: Vec<Set>,
}

impl Batch {
    /// Creates all Deployments of a batch at once, and checks the status of each.
    pub(crate) async fn show(
        bed: &Bed,
        targets: &Targets,
        terms: &Terms,
        number: usize,
    ) -> Result<Self> {
        let sets = (0..SIZE).map(|one| Set::new(SEED, number * SIZE + one, terms));
        let sets: Vec<_> = sets.collect();
        let objects = sets.iter().map(|set| serde_json::from_value(set.workload(number)));
        let objects: Vec<Deployment> = objects.collect::<Result<_, _>>()?;
        let mut creates = JoinSet::new();
        for (at, object) in objects.into_iter().enumerate() {
            let api = bed.deployments();
            creates.spawn(async move {
                let manager = Some("helm".to_owned());
                let as_helm = PostParams { field_manager: manager, ..PostParams::default() };
                (at, api.create(&as_helm, &object).await)
            });
        }
        while let Some(answer) = creates.join_next().await {
            let (at, made) = answer?;
            made.with_context(|| format!("create {}", sets[at].describe()))?;
        }
        await_words(targets, &sets).await?;
        let batch = Self { number, sets };
        batch.check(targets)?;
        Ok(batch)
    }

    /// Checks that each set is still reported correctly.
    pub(crate) fn check(&self, targets: &Targets) -> Result<()> {
        for set in &self.sets {
            check(targets, set).with_context(|| set.describe())?;
        }
        Ok(())
    }

    /// Deletes the Deployments, and waits until their records are gone.
    pub(crate) async fn delete(&self, bed: &Bed, targets: &Targets) -> Result<()> {
        let of_batch = ListParams::default().labels(&format!("{BATCH}={}", self.number));
        bed.deployments().delete_collection(&DeleteParams::background(), &of_batch).await?;
        wait::until("the records of a batch to be gone", wait::SOON, || {
            let left = self.sets.iter().find(|set| targets.says(&set.shown_as, |_| true));
            std::future::ready(left.map_or(Ok(()), |set| Err(set.describe())))
        })
        .await?;
        Ok(())
    }
}

/// Waits until each followed set has a result: invalid for a bad set, anything for a good one.
async fn await_words(targets: &Targets, sets: &[Set]) -> Result<()> {
    let mut open: Vec<_> = sets.iter().filter(|set| set.label != Label::NotFollowed).collect();
    wait::until("a word about each set", wait::SOON, || {
        open.retain(|set| {
            let is_bad = matches!(set.label, Label::Bad(_));
            !targets.says(&set.shown_as, |told| {
                told.invalid.is_some() || !is_bad && !told.status.conditions.is_empty()
            })
        });
        let left = open.first().map(|set| format!("{} are left: {}", open.len(), set.describe()));
        std::future::ready(left.map_or(Ok(()), Err))
    })
    .await?;
    Ok(())
}

fn check(targets: &Targets, set: &Set) -> Result<()> {
    let told = targets.of(&set.shown_as);
    match (&set.label, told) {
        (Label::NotFollowed, None) => Ok(()),
        (Label::NotFollowed, Some(told)) => bail!("it is followed: {:?}", told.status),
        (_, None) => bail!("nothing is said of it"),
        (Label::Valid, Some(told)) => match told.invalid {
            None => Ok(()),
            Some(invalid) => bail!("it is valid: {invalid}"),
        },
        (Label::Bad(groups), Some(told)) => {
            let invalid = told.invalid;
            let invalid = invalid.with_context(|| format!("it is bad: {:?}", told.status))?;
            check_blame(groups, &invalid)
        }
    }
}

/// Checks that the message names each group, and nothing else.
fn check_blame(groups: &BTreeSet<Vec<&str>>, message: &str) -> Result<()> {
    let is_blamed = |key: &str| {
        let word = format!("belay.dev/{key}: ");
        message.starts_with(&word) || message.contains(&format!("; {word}"))
    };
    for group in groups {
        ensure!(group.iter().any(|key| is_blamed(key)), "{group:?} is not named in {message:?}");
    }
    for key in KEYS.iter().filter(|key| is_blamed(key)) {
        ensure!(groups.iter().flatten().any(|bad| bad == key), "{key} is blamed in {message:?}");
    }
    Ok(())
}
