//! The soak's targets. Each follows its own repository and rolls out one release after another.

use anyhow::{Context as _, Result, ensure};
use belay_api::release::Verdict;
use belay_suite::{keda, operator::Bed, random::SplitMix64};
use belay_testkit::{
    github::NewRelease,
    objects::{ScaledObject, Workload},
    wait,
};
use kube::{ResourceExt as _, api::DeleteParams};

use super::recorder::{Recorder, is_true, verdict};

/// Allows for the operator being killed during the rollout.
const ROLLOUT_TIMEOUT: std::time::Duration = std::time::Duration::from_mins(5);
/// The container whose image the operator updates.
const CONTAINER: &str = "app";
/// In each batch of this many releases, a random one has an image that cannot be pulled.
const BAD_ONE_IN: usize = 5;

pub(super) struct Target<'b> {
    pub(super) bed: &'b Bed,
    pub(super) recorder: &'b Recorder,
    pub(super) name: String,
}

impl Target<'_> {
    pub(super) fn repo(name: &str) -> String {
        format!("acme/{name}")
    }

    fn image(&self, tag: &str) -> String {
        let host = self.bed.world.registry.host();
        format!("{host}/{}/{}:{tag}", self.bed.namespace, self.name)
    }

    async fn release(&self, tag: &str) -> Result<()> {
        let repository = format!("{}/{}", self.bed.namespace, self.name);
        let image_tag = tag.trim_start_matches('v').replace('+', "_");
        self.bed.world.registry.push(&repository, &image_tag).await?;
        self.bed.github.publish(&Self::repo(&self.name), NewRelease::new(tag))?;
        Ok(())
    }

    /// Creates the workload and its ScaledObject, and waits until KEDA has reconciled it.
    pub(super) async fn create(&self) -> Result<()> {
        self.release("v1.0.0").await?;
        let workload = Workload::deployment(&self.name)
            .replicas(1)
            .image(CONTAINER, &self.image("1.0.0"))
            .annotation("belay.dev/repo", &Self::repo(&self.name))
            .annotation("belay.dev/scaledobject", &self.name)
            .annotation("belay.dev/fail-fast", "true")
            .annotation("belay.dev/bake", "1s")
            // Long enough that no rollout times out on a busy machine.
            .annotation("belay.dev/deadline", "2m");
        self.bed.create(&workload, "helm").await?;
        let object = ScaledObject::of(&self.name);
        keda::settle(&self.bed.client, &self.bed.namespace, &object).await
    }

    /// Publishes releases one at a time, waiting for each to finish, then checks which images ran.
    /// Returns the number of bad releases.
    pub(super) async fn roll(&self, releases: usize, mut random: SplitMix64) -> Result<usize> {
        self.until("v1.0.0 to be healthy", |this| this.is_healthy("v1.0.0")).await?;
        let mut images = vec![self.image("1.0.0")];
        let mut good = "v1.0.0".to_owned();
        let mut bad = 0;
        let mut bad_in_turn = 0;
        for minor in 1..=releases {
            let turn = (minor - 1) % BAD_ONE_IN;
            if turn == 0 {
                bad_in_turn = random.below(BAD_ONE_IN);
            }
            if turn != bad_in_turn {
                let tag = format!("v1.{minor}.0");
                self.release(&tag).await?;
                self.until(&format!("{tag} to be healthy"), |this| this.is_healthy(&tag)).await?;
                images.push(self.image(&format!("1.{minor}.0")));
                good = tag;
                continue;
            }

            bad += 1;
            let tag = format!("v1.{minor}.0+no-pull");
            self.release(&tag).await?;
            let what = format!("{tag} to be taken back");
            let rollback = self.until(&what, |this| this.rollback_of(&tag)).await?;
            self.until(&format!("{good} to be healthy again"), |this| this.is_healthy(&good))
                .await?;
            images.push(self.image(&format!("1.{minor}.0_no-pull")));
            images.push(images[images.len() - 2].clone());
            // Two Rollbacks within a day would hold back later releases, which this soak does not
            // test.
            self.bed.rollbacks().delete(&rollback, &DeleteParams::default()).await?;
        }

        self.compare(&images)?;
        Ok(bad)
    }

    fn is_healthy(&self, tag: &str) -> Result<(), String> {
        let seen = self.recorder.lock();
        let release = seen.release(&self.name, tag).ok_or("there is no such Release")?;
        let conditions = release.status.clone().unwrap_or_default().conditions;
        match verdict(release) {
            Some(Verdict::Healthy) if is_true(&conditions, "Active") => Ok(()),
            other => Err(format!("{other:?} {conditions:?}")),
        }
    }

    /// The name of the Rollback for a failed release.
    fn rollback_of(&self, tag: &str) -> Result<String, String> {
        let seen = self.recorder.lock();
        let release = seen.release(&self.name, tag).ok_or("there is no such Release")?;
        if verdict(release) != Some(Verdict::Failed) {
            return Err(format!("{:?}", release.status));
        }

        let from = release.name_any();
        let mut rollbacks = seen.rollbacks.values().filter(|rollback| {
            let status = rollback.status.as_ref();
            let left = status.and_then(|status| status.from_release_ref.as_ref());
            left.is_some_and(|left| left.name == from)
        });
        let rollback = rollbacks.next().ok_or("there is no Rollback")?;
        if let Some(second) = rollbacks.next() {
            return Err(format!("{} and {} answer it", rollback.name_any(), second.name_any()));
        }

        let conditions = rollback.status.clone().unwrap_or_default().conditions;
        if is_true(&conditions, "Succeeded") {
            Ok(rollback.name_any())
        } else {
            Err(format!("{conditions:?}"))
        }
    }

    /// Checks that exactly these images ran, in this order.
    fn compare(&self, images: &[String]) -> Result<()> {
        let seen = self.recorder.lock();
        let ran = seen.images.get(&self.name).context("it was never seen")?;
        ensure!(ran == images, "{} ran {ran:#?}, not {images:#?}", self.name);
        let mut undecided = seen.undecided.iter();
        let own = undecided.find(|name| name.starts_with(&format!("{}-", self.name)));
        ensure!(own.is_none(), "the Release {own:?} failed, and was healthy then");
        Ok(())
    }

    async fn until<T>(&self, what: &str, check: impl Fn(&Self) -> Result<T, String>) -> Result<T> {
        let what = format!("{}: {what}", self.name);
        Ok(wait::until(&what, ROLLOUT_TIMEOUT, || std::future::ready(check(self))).await?)
    }
}
