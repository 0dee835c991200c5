//! Writing the running versions into the values changes no image in the next ordinary upgrade, and
//! does not make it fail, whatever has happened in between.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use proptest::{
    prelude::*,
    strategy::ValueTree as _,
    test_runner::{Config, RngSeed, TestRunner},
};
use rstest::rstest;
use tempfile::NamedTempFile;

use self::Step::{Deploy, DeployHotfix, RollBack, Update, Upgrade, Write};
use crate::story::{Story, Way};

#[derive(Debug, Clone, Copy)]
enum Step {
    Update,
    RollBack,
    Deploy,
    DeployHotfix,
    Write,
    Upgrade,
}

/// Draws an order of steps, after the one that teams meet first.
fn draw(seed: u64) -> Result<Vec<Step>> {
    let steps = [vec![Update, Deploy, DeployHotfix], [RollBack, Write, Upgrade].repeat(3)].concat();
    let mut runner =
        TestRunner::new(Config { rng_seed: RngSeed::Fixed(seed), ..Config::default() });
    let drawn = Just(steps).prop_shuffle().new_tree(&mut runner).map_err(anyhow::Error::msg)?;
    let first = vec![Update, Write, Update, Upgrade];
    Ok([first, drawn.current(), vec![Upgrade, Write, Upgrade]].concat())
}

struct Team {
    story: Story,
    values: NamedTempFile,
    /// The versions that are not blocked, up to the running one.
    versions: Vec<String>,
}

impl Team {
    fn running(&self) -> &str {
        self.versions.last().map_or("1.0.0", String::as_str)
    }

    /// `number` is higher at each step, and makes its tag unique.
    async fn take(&mut self, step: Step, number: usize) -> Result<()> {
        let file = self.values.path().display().to_string();
        match step {
            Update => {
                let tag = format!("1.0.{number}");
                self.story.bed.push(&tag).await?;
                self.versions.push(tag);
            }
            Deploy | DeployHotfix => {
                let suffix = if matches!(step, Deploy) { "rc.1" } else { "hotfix" };
                let tag = format!("1.0.{number}-{suffix}");
                self.story.bed.push(&tag).await?;
                self.story.plugin(&format!("deploy web {tag} --yes --wait=2m")).await?;
                self.versions.push(tag);
            }
            RollBack if self.versions.pop().is_some() => {
                self.story.plugin("rollback web --yes --wait=2m").await?;
            }
            RollBack => {}
            Write => {
                self.story.plugin(&format!("values web -f {file} --write")).await?;
                let rendered =
                    self.story.helm(&format!("template web CHART -f {file}")).await?.ok()?;
                let rendered = self.images_in(&rendered);
                ensure!(rendered == [self.running()].into(), "plain Helm renders {rendered:?}");
            }
            Upgrade => self.upgrade(&file).await?,
        }
        self.story.runs(self.running()).await
    }

    async fn upgrade(&self, file: &str) -> Result<()> {
        let list = async |kind| {
            self.story.kubectl(&format!("get {kind} -o=jsonpath={{..containers[*].image}}")).await
        };
        let all_have_moved = || async {
            let images = list("deployments").await?;
            ensure!(self.images_in(&images).iter().all(|image| self.is_running(image)), "{images}");
            Ok(images)
        };
        let before = self.story.bed.wait("the whole group to move", all_have_moved).await?;

        let words = format!("upgrade web CHART BELAY --post-renderer-args=--strict -f {file}");
        self.story.helm(&words).await?.ok()?;

        assert_eq!(list("deployments").await?, before);
        let cron_jobs = list("cronjobs").await?;
        ensure!(
            self.images_in(&cron_jobs).iter().all(|image| self.is_running(image)),
            "{cron_jobs}"
        );
        Ok(())
    }

    fn is_running(&self, image: &str) -> bool {
        image.split('@').next() == Some(self.running())
    }

    /// The application's images in a text, without their repository.
    fn images_in<'t>(&self, text: &'t str) -> BTreeSet<&'t str> {
        let repository = self.story.bed.image("");
        text.split([' ', '\n', '"']).filter_map(|word| word.strip_prefix(&repository)).collect()
    }
}

#[rstest]
#[case::several_keys("written", Way::Unforced, 1)]
#[case::exhaustive_several_keys_with_helm_3("written", Way::Helm3, 2)]
#[case::several_containers("shapes", Way::Unforced, 3)]
#[case::exhaustive_client_side("written", Way::ClientSide, 4)]
#[case::exhaustive_several_containers("shapes", Way::Helm3, 5)]
#[case::exhaustive_plain("accidents", Way::Unforced, 6)]
#[case::exhaustive_plain_with_helm_3("accidents", Way::Helm3, 7)]
#[tokio::test(flavor = "multi_thread")]
async fn a_strict_upgrade_accepts_what_values_has_written(
    #[case] chart: &'static str,
    #[case] way: Way,
    #[case] seed: u64,
) -> Result<()> {
    let story = Story::prepare(chart, way, "warn").await?;
    story.helm("install web CHART BELAY").await?.ok()?;
    story.runs("1.0.0").await?;
    let mut team = Team { story, values: NamedTempFile::new()?, versions: Vec::new() };

    let steps = draw(seed)?;
    for (index, step) in steps.iter().enumerate() {
        team.take(*step, index + 1).await.with_context(|| format!("{:?}", &steps[..=index]))?;
    }
    Ok(())
}
