//! Helm's accidents with the real operator, for a chart that has its settings in `podAnnotations`.

use anyhow::{Result, ensure};
use belay_api::target::StalledReason;
use belay_suite::{
    guard::KEPT,
    operator::support::{release, stalled},
};
use rstest::rstest;

use crate::story::{Story, Way};

impl Story {
    pub(crate) async fn fails_atomically(&self, flags: &str, tag: &str) -> Result<()> {
        let ended =
            self.helm(&format!("upgrade web CHART BELAY --atomic --set=motd=new {flags}")).await?;
        ensure!(ended.stderr.contains("has been rolled back"), "{ended:?}");
        self.rests_on(tag).await?;
        assert_eq!(self.kubectl("get deploy/web -o=jsonpath={..env..value}").await?, "first");
        Ok(())
    }

    async fn meets_an_update(&self, tag: &str) -> Result<()> {
        let hook = async {
            self.kubectl("wait --for=create pod/hook --timeout=2m").await?;
            self.update(tag).await?;
            self.kubectl(r#"patch pod/hook --subresource=status --type=merge -p {"status":{"phase":"Succeeded"}}"#).await
        };
        let (ended, _) =
            tokio::try_join!(self.helm("upgrade web CHART BELAY --set=waits=true"), hook)?;
        ended.ok()?;
        self.rests_on(tag).await
    }

    async fn forgets_the_flag(&self, tag: &str) -> Result<()> {
        for _ in 0..2 {
            self.helm("upgrade web CHART").await?.ok()?;
            self.rests_on(tag).await?;
        }
        if self.keeps {
            assert_eq!(self.annotation("approval").await?, "minor");
        } else {
            let message = stalled(&self.bed, "web", StalledReason::InvalidConfig).await?;
            ensure!(message.contains("--post-renderer belay"), "{message}");
            // `Ready` is Unknown until the operator has read the source again.
            let is_listed = || async {
                let behind = self.plugin("status --behind").await?;
                ensure!(behind.contains("Stalled"), "{behind}");
                Ok(())
            };
            self.bed.wait("the stall in the list", is_listed).await?;
        }
        assert_eq!(self.helm("upgrade web CHART BELAY").await?.stderr, "");
        self.bed.wait_for_condition("web", "Ready", "Ready").await
    }

    async fn stays_held_on(&self, tag: &str) -> Result<()> {
        let look = || async {
            ensure!(self.annotation("hold").await? == "true");
            let active = release(&self.bed, "web", tag).await?;
            let copies = active.metadata.annotations.unwrap_or_default();
            // The copy has all settings, so it exists before it has the hold.
            let copy = copies.get("belay.dev/held");
            ensure!(copy.is_some_and(|copy| copy.contains(r#""hold":"true""#)), "{copy:?}");
            Ok(())
        };
        self.bed.wait("the hold and its copy", look).await?;
        self.runs(tag).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_automatic_rollback_is_repaired() -> Result<()> {
    let story = Story::start("accidents", Way::Helm3, "warn").await?;
    story.update("1.0.1").await?;
    story.fails_atomically("--set=fails=post-upgrade", "1.0.1").await
}

#[rstest]
#[tokio::test(flavor = "multi_thread")]
async fn exhaustive_only_a_person_changes_the_version(
    #[values(Way::Helm3, Way::ClientSide, Way::ServerSide)] way: Way,
    #[values("warn", "keep")] guard: &str,
) -> Result<()> {
    let story = Story::start("accidents", way, guard).await?;
    story.forgets_the_flag("1.0.0").await?;
    story.update("1.0.1").await?;
    story.fails_atomically("--set=fails=post-upgrade", "1.0.1").await?;
    story.fails_atomically("--set=fails=pre-upgrade", "1.0.1").await?;
    story.meets_an_update("1.0.2").await?;
    story.plugin("hold web").await?;
    story.stays_held_on("1.0.2").await?;
    if way != Way::ServerSide {
        story.fails_atomically("--force --set=fails=post-upgrade", "1.0.2").await?;
        story.helm("upgrade web CHART BELAY --force").await?.ok()?;
        story.stays_held_on("1.0.2").await?;
    }
    story.plugin("resume web").await?;
    story.forgets_the_flag("1.0.2").await?;
    story.update("1.0.3").await?;
    if story.keeps {
        ensure!(story.plugin("doctor web -o json").await?.contains(r#""guard": "keep""#));
        for tag in ["1.0.0", "1.0.1"] {
            let status = release(&story.bed, "web", tag).await?.status.unwrap_or_default();
            assert_eq!(status.activations.len(), 1, "{tag} has run again");
        }
    }

    story.plugin("hold web").await?;
    story.stays_held_on("1.0.3").await?;
    story.bed.push("1.0.4").await?;
    story.helm("uninstall web").await?.ok()?;
    story.helm("install web CHART BELAY").await?.ok()?;
    story.stays_held_on("1.0.3").await?;
    ensure!(story.plugin("rollback web --dry-run").await?.contains("1.0.2"));
    story.plugin("resume web").await?;
    story.rests_on("1.0.4").await?;

    // The revision of the second install has 1.0.3.
    assert_eq!(story.helm("upgrade web CHART BELAY --atomic --set=motd=new").await?.stderr, "");
    let rollback = story.helm("rollback web").await?;
    assert_eq!(rollback.stderr.contains(KEPT), story.keeps, "{rollback:?}");
    story.rests_on("1.0.4").await?;

    // Without the post-renderer, settings still change and go.
    story.helm("upgrade web CHART").await?.ok()?;
    story.helm("upgrade web CHART --set=range=~1.0").await?.ok()?;
    assert_eq!(story.annotation("range").await?, if story.keeps { "~1.0" } else { "" });
    story.helm("upgrade web CHART --set=range=").await?.ok()?;
    story.kubectl("wait --for=delete releasetarget/web --timeout=1m").await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn exhaustive_a_chosen_version_is_the_way_back_and_an_undo_ends_no_hold() -> Result<()> {
    let story = Story::start("accidents", Way::Helm3, "warn").await?;
    story.bed.push("1.3.0").await?;
    story.bed.wait("the offer", || release(&story.bed, "web", "1.3.0")).await?;
    let accepts = "--post-renderer-args=--accept-image --set=tag=1.3.0";
    story.helm(&format!("upgrade web CHART BELAY {accepts}")).await?.ok()?;
    story.rests_on("1.3.0").await?;
    story.update("1.3.1").await?;
    let folder = tempfile::tempdir()?;
    let template = format!("template web CHART BELAY --output-dir={}", folder.path().display());
    ensure!(story.helm(&template).await?.stderr.contains("redirect the output"));
    ensure!(story.plugin("rollback web --dry-run").await?.contains("1.3.0"));
    story.plugin("hold web").await?;
    story.stays_held_on("1.3.1").await?;
    story.bed.push("1.3.2").await?;
    story.kubectl("rollout undo deploy/web").await?;
    story.stays_held_on("1.3.0").await?;
    story.plugin("leave web --yes").await?;
    story.kubectl("wait --for=delete releasetarget/web --timeout=1m").await.map(drop)
}
