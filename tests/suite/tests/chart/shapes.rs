//! Charts that give one image to several places, with the real operator.

use anyhow::{Context as _, Result, ensure};
use belay_api::target::Gate;
use belay_suite::operator::support::{gated, release, target};
use rstest::rstest;
use serde_json::{Value, json};

use crate::story::{Story, Way};

impl Story {
    /// Returns `belay`'s lines about the chart.
    async fn upgrade(&self, flags: &str) -> Result<String> {
        let words = format!("upgrade web CHART BELAY --reuse-values {flags}");
        let ended = self.helm(words.trim_end()).await?;
        ensure!(ended.status.success(), "{ended:?}");
        let lines = ended.stderr.lines().filter(|line| line.starts_with("belay: "));
        Ok(lines.collect::<Vec<_>>().join("\n"))
    }

    /// Returns `belay`'s refusal of an upgrade.
    async fn is_refused(&self, flags: &str) -> Result<String> {
        let ended = self.helm(&format!("upgrade web CHART BELAY --reuse-values {flags}")).await?;
        ensure!(ended.stderr.contains("belay has refused"), "{ended:?}");
        let lines = ended.stderr.lines().filter(|line| line.starts_with("belay: "));
        Ok(lines.collect::<Vec<_>>().join("\n"))
    }

    /// Waits until an object's containers have these tags, init containers first.
    async fn has(&self, object: &str, tags: &str) -> Result<()> {
        let paths = "{.spec..initContainers[*].image}{'\\t'}{.spec..containers[*].image}";
        let look = || async {
            let images = self.kubectl(&format!("get {object} -o=jsonpath={paths}")).await?;
            let without_digests =
                images.split_whitespace().filter_map(|image| image.split('@').next());
            let found: Vec<_> =
                without_digests.filter_map(|image| image.rsplit(':').next()).collect();
            ensure!(found.join(" ") == tags, "{images}");
            Ok(())
        };
        self.bed.wait(&format!("{object} to have {tags}"), look).await
    }

    async fn moves_to(&self, tag: &str, tags: &str) -> Result<()> {
        self.bed.push(tag).await?;
        self.is_healthy_on(tag, tags).await
    }

    async fn is_healthy_on(&self, tag: &str, tags: &str) -> Result<()> {
        self.has("deploy/web", tags).await?;
        self.bed.wait_for_healthy("web", tag).await.map(drop)
    }
}

const ACCEPT: &str = "--post-renderer-args=--accept-image";
const STRICT: &str = "--post-renderer-args=--strict";

#[rstest]
#[case::server_side(Way::Unforced, "deny")]
#[case::exhaustive_helm_3(Way::Helm3, "keep")]
#[case::exhaustive_client_side(Way::ClientSide, "deny")]
#[tokio::test(flavor = "multi_thread")]
async fn the_containers_of_one_image_move_together(
    #[case] way: Way,
    #[case] guard: &str,
) -> Result<()> {
    let story = Story::start("shapes", way, guard).await?;
    story.moves_to("1.0.1", "1.0.1 1 1.0.1").await?;
    ensure!(story.plugin("doctor web").await?.contains("app.kubernetes.io/version=1.0.0"));

    assert_eq!(
        story
            .upgrade(&format!("{STRICT} --set-string=exporter=2 --set=timer=true,tools=true"))
            .await?,
        ""
    );
    story.has("deploy/web", "1.0.1 2 1.0.1 1.0.1 tools").await?;
    story.moves_to("1.0.2", "1.0.2 2 1.0.2 1.0.2 tools").await?;
    assert_eq!(story.upgrade("").await?, "");

    story.upgrade("--set=timer=false,tools=false,main=server").await?;
    story.has("deploy/web", "1.0.2 2 1.0.2").await?;
    story.moves_to("1.0.3", "1.0.3 2 1.0.3").await?;

    story.bed.push("2.0.0").await?;
    ensure!(story.is_refused("--set=tag=2.0.0").await?.contains(ACCEPT));
    story.has("deploy/web", "1.0.3 2 1.0.3").await?;
    let accepted = story.upgrade(&format!("{STRICT} {ACCEPT} --set=tag=2.0.0")).await?;
    ensure!(accepted.contains("is accepted"), "{accepted}");
    story.is_healthy_on("2.0.0", "2.0.0 2 2.0.0").await?;
    ensure!(story.plugin("history web").await?.contains("helm (accepted)"));

    ensure!(story.upgrade(&format!("{ACCEPT} --set=tag=1.0.2")).await?.contains("as a rollback"));
    let is_blocked = || async {
        let blocked = target(&story.bed, "web").await?.blocked;
        ensure!(blocked.iter().any(|block| block.from == "2.0.0"), "{blocked:?}");
        Ok(())
    };
    story.bed.wait("the block", is_blocked).await?;
    story.is_healthy_on("1.0.2", "1.0.2 2 1.0.2").await?;
    assert_eq!(story.upgrade("").await?, "");
    Ok(())
}

#[rstest]
#[case::server_side(Way::Unforced)]
#[case::exhaustive_helm_3(Way::Helm3)]
#[tokio::test(flavor = "multi_thread")]
async fn nothing_runs_ahead_unnamed_and_the_log_has_the_remedy(#[case] way: Way) -> Result<()> {
    let story = Story::start("shapes", way, "warn").await?;
    let said = story.upgrade(&format!("{STRICT} --set=hook=true")).await?;
    ensure!(said.contains("Helm hook Job db-migrate-hook"), "{said}");
    ensure!(story.plugin("doctor").await?.contains("RL303"));
    story.moves_to("1.0.1", "1.0.1 1 1.0.1").await?;

    story.bed.push("1.1.0").await?;
    story.bed.wait("the offer", || release(&story.bed, "web", "1.1.0")).await?;
    let refusal = story.is_refused("--set=tag=1.1.0").await?;
    story.upgrade("").await?;
    story.has("job/db-migrate-hook", if way == Way::Helm3 { "1.0.0" } else { "1.0.1" }).await?;
    story.upgrade("--set=worker=true").await?;
    story.has("deploy/worker", "1.0.1").await?;

    // An approval would start 1.1.0 without its migration.
    ensure!(!refusal.contains("kubectl release approve"), "{refusal}");
    let option = first_command(&refusal).context("no option")?;
    story.upgrade(&format!("{option} --set=tag=1.1.0")).await?;
    story.has("job/db-migrate-hook", "1.1.0").await?;
    story.is_healthy_on("1.1.0", "1.1.0 1 1.1.0").await?;
    story.has("deploy/worker", "1.1.0").await?;
    assert_eq!(story.upgrade(STRICT).await?, "");
    Ok(())
}

/// What the first way out of a refusal ends with.
fn first_command(refusal: &str) -> Option<&str> {
    let way = refusal.lines().find_map(|line| line.strip_prefix("belay: hint: "))?;
    Some(way.split_once(": ")?.1)
}

/// The names and the line of each `… add to a, b: LINE`.
fn additions(message: &str) -> impl Iterator<Item = (&str, &str)> {
    message.lines().filter_map(|line| line.split_once(" add to ")?.1.split_once(": "))
}

/// The values that a user writes after reading those lines.
fn pasted_values(message: &str) -> Result<Value> {
    let mut annotations = json!({});
    for (names, line) in additions(message) {
        let (key, value) = line.split_once(": ").context("no value")?;
        for name in names.split(", ") {
            annotations[name][key] = serde_yaml::from_str(value)?;
        }
    }
    Ok(json!({ "podAnnotations": annotations["web"], "annotationsOf": annotations }))
}

#[rstest]
#[case::server_side(Way::Unforced)]
#[case::exhaustive_helm_3(Way::Helm3)]
#[tokio::test(flavor = "multi_thread")]
async fn one_round_of_pasting_moves_all_images_of_a_product(#[case] way: Way) -> Result<()> {
    let story = Story::start("shapes", way, "warn").await?;
    let publish = async |tag| {
        for image in ["store", "control", "scanner", "web"] {
            let repository = format!("{}/{image}", story.bed.namespace);
            story.bed.world.registry.push(&repository, tag).await?;
        }
        anyhow::Ok(())
    };
    let all_run = async |tag| {
        story.has("deploy/files", &format!("{tag} {tag}")).await?;
        story.has("statefulset/scanner", tag).await?;
        story.has("cronjob/cleanup", tag).await?;
        story.is_healthy_on(tag, &format!("{tag} 1 {tag}")).await?;
        story.bed.wait_for_healthy("files", tag).await?;
        story.bed.wait_for_healthy("statefulset.scanner", tag).await.map(drop)
    };
    publish("1.0.0").await?;

    let advice = story.upgrade(&format!("{STRICT} --set=product=true")).await?;
    ensure!(advice.lines().all(|line| line.starts_with("belay: hint: ")), "{advice}");
    ensure!(advice.contains("/runner in an argument") && !advice.contains("kinds"), "{advice}");
    ensure!(story.plugin("doctor").await?.contains("RL304"));
    let values = tempfile::NamedTempFile::new()?;
    std::fs::write(&values, pasted_values(&advice)?.to_string())?;
    let advice = story.upgrade(&format!("{STRICT} --values={}", values.path().display())).await?;
    ensure!(additions(&advice).next().is_none(), "{advice}");
    all_run("1.0.0").await?;

    publish("1.0.1").await?;
    all_run("1.0.1").await?;

    // The chart's next version names a version that waits for an approval.
    publish("1.1.0").await?;
    gated(&story.bed, "web", "1.1.0", Gate::Approval).await?;
    gated(&story.bed, "files", "1.1.0", Gate::Approval).await?;
    let advice = story.is_refused("--set=tag=1.1.0").await?;
    ensure!(
        advice.matches("would go on running").count() == 1 && !advice.contains(ACCEPT),
        "{advice}"
    );
    let command = first_command(&advice).and_then(|text| text.strip_prefix("kubectl release "));
    let (command, _place) = command.and_then(|text| text.split_once(" -n ")).context("no step")?;
    story.plugin(&format!("{command} --yes")).await?;
    all_run("1.1.0").await?;
    story.upgrade("--set=tag=1.1.0").await.map(drop)
}

#[rstest]
#[tokio::test(flavor = "multi_thread")]
async fn exhaustive_an_accepting_upgrade_that_fails_changes_nothing(
    #[values("warn", "deny", "keep")] guard: &str,
) -> Result<()> {
    let story = Story::start("shapes", Way::Helm3, guard).await?;
    story.moves_to("1.0.1", "1.0.1 1 1.0.1").await?;
    story.bed.push("2.0.0").await?;
    let words = format!("upgrade web CHART BELAY {ACCEPT} --atomic --set=tag=2.0.0,fails=true");
    let ended = story.helm(&words).await?;
    ensure!(ended.stderr.contains("has been rolled back"), "{ended:?}");
    story.is_healthy_on("1.0.1", "1.0.1 1 1.0.1").await?;
    ensure!(target(&story.bed, "web").await?.blocked.is_empty());
    Ok(())
}
