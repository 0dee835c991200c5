//! Shell sessions that are too long for the guide. They are in the folder `stories`, in the format
//! of its pages, and paste the commands that Belay prints.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_suite::{
    guide::{bed::Bed, session::top},
    helms::Major,
};
use belay_testkit::{
    argo,
    cluster::{Options, PrivateCluster, pki::Authority},
    exhaustive,
    keda::Keda,
    webhook::Webhook,
};
use rstest::rstest;
use serde_json::{Value, json};

/// The files of a story, after the beginning that all stories share.
pub(super) fn read(names: &[&str]) -> Result<String> {
    let read_file =
        |name| fs::read_to_string(top(&format!("tests/suite/tests/guide/stories/{name}.md")));
    Ok(["start"].iter().chain(names).map(read_file).collect::<Result<_, _>>()?)
}

async fn play(bed: &Bed, name: &str, major: Major) -> Result<()> {
    let text = read(&[name])?;
    let suffix = if major == Major::Three { "-3" } else { "-4" };
    let played = bed.play_with(name, &text, major, suffix).await;
    played.map(drop).with_context(|| format!("the story {name}\n{}", bed.trouble()))
}

#[rstest]
#[case::advice("advice", Major::Four)]
#[case::everyday("everyday", Major::Four)]
#[case::choices("choices", Major::Four)]
#[case::plans("plans", Major::Four)]
#[case::odd_tags("odd-tags", Major::Four)]
#[case::jobs("jobs", Major::Four)]
#[case::skipped_job("skipped-job", Major::Four)]
#[case::exhaustive_skipped_job_with_helm_3("skipped-job", Major::Three)]
#[case::developer("developer", Major::Four)]
#[case::two_clusters("two-clusters", Major::Four)]
#[case::ways_back("ways-back", Major::Four)]
#[case::same_name("same-name", Major::Four)]
#[case::replaced("replaced", Major::Four)]
#[case::exhaustive_replaced_with_helm_3("replaced", Major::Three)]
#[case::forgotten_flag("forgotten-flag", Major::Three)]
#[case::exhaustive_forgotten_flag_with_helm_4("forgotten-flag", Major::Four)]
#[case::dropped("dropped", Major::Four)]
#[case::exhaustive_dropped_with_helm_3("dropped", Major::Three)]
#[tokio::test]
async fn a_person_steps_in(#[case] name: &str, #[case] major: Major) -> Result<()> {
    play(Bed::installed().await?, name, major).await
}

/// The last story stops the operator, so these need a cluster of their own.
#[rstest]
#[tokio::test]
async fn a_hotfix_reaches_a_group_during_a_freeze_but_only_through_the_operator(
    #[values(exhaustive(Major::Three), Major::Four)] major: Major,
) -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let values = ["kinds={Deployment,StatefulSet,CronJob}", "migrations.enabled=true"];
    let bed = Bed::installed_in(private.cluster, &values).await?;

    play(&bed, "hotfix", major).await?;
    play(&bed, "no-operator", Major::Four).await
}

#[tokio::test]
async fn a_team_that_leaves_keel_loses_nothing_in_silence() -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let values = ["kinds={Deployment,CronJob}"];
    play(&Bed::installed_in(private.cluster, &values).await?, "keel", Major::Four).await
}

#[tokio::test]
async fn after_keel_an_ordinary_apply_changes_no_version() -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let bed = Bed::with_private_images_of("keel-versions-4", private.cluster).await?;
    play(&bed, "keel-versions", Major::Four).await
}

/// The story stops the operator.
#[tokio::test]
async fn helm_undoes_an_accepted_image_and_a_removed_worker() -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    play(&Bed::installed_in(private.cluster, &[]).await?, "careful", Major::Four).await
}

/// The first story changes the operator's values, so these need a cluster of their own.
#[rstest]
#[tokio::test]
async fn a_failed_update_says_why(
    #[values(exhaustive(Major::Three), Major::Four)] major: Major,
) -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let bed = Bed::installed_in(private.cluster, &[]).await?;

    play(&bed, "last-lines", Major::Four).await?;
    play(&bed, "bad-values", major).await?;

    let chat = bed.chat_lines();
    ensure!(chat.iter().all(|line| !line.contains("discount_code")), "{chat:#?}");
    let says_it_serves = |line: &String| line.replace(" still ", " ").contains("`1.0.1` serves");
    ensure!(!chat.iter().any(says_it_serves), "{chat:#?}");
    Ok(())
}

#[rstest]
#[case::helm_4(Major::Four)]
#[case::exhaustive_helm_3(Major::Three)]
#[tokio::test]
async fn a_fix_with_helm_outlasts_a_refused_rollback(#[case] major: Major) -> Result<()> {
    let bed = Bed::installed().await?;
    let text = read(&["unsigned", "refused-rollback"])?;
    let suffix = if major == Major::Three { "-3" } else { "-4" };
    let played = bed.play_with("refused", &text, major, suffix).await;
    played.map(drop).with_context(|| bed.trouble())
}

#[tokio::test]
async fn a_rollback_works_once_its_denial_is_lifted() -> Result<()> {
    let bed = Bed::installed().await?;
    let text = read(&["unsigned", "denied-rollback"])?;
    let played = bed.play_with("denied", &text, Major::Four, "").await;
    played.map(drop).with_context(|| bed.trouble())
}

/// The story changes the operator's values, so it needs a cluster of its own.
#[tokio::test]
async fn the_printed_values_allow_what_a_webhook_adds_to_an_update() -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let bed = Bed::installed_in(private.cluster, &[]).await?;

    let namespace = "shop-edited-update-4";
    private.cluster.tool(Binary::Kubectl)?.args(["create", "namespace", namespace]).ok().await?;
    let note_image = |deployment: &Value| {
        let template = &deployment["spec"]["template"];
        let mut annotations = template["metadata"]["annotations"].clone();
        annotations["checks.example/image"] = template["spec"]["containers"][0]["image"].clone();
        json!([{ "op": "add", "path": "/spec/template/metadata/annotations", "value": annotations }])
    };
    let _webhook = Webhook::start(private.cluster, namespace, note_image).await?;

    play(&bed, "edited-update", Major::Four).await
}

#[tokio::test]
async fn needs_keda_the_first_advice_ends_an_outage_from_bad_values() -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let _keda = Keda::start(private.cluster).await?;
    play(&Bed::installed_in(private.cluster, &[]).await?, "outage", Major::Four).await
}

#[tokio::test]
async fn needs_keda_the_operator_changes_only_the_listed_namespaces() -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let _keda = Keda::start(private.cluster).await?;
    argo::serve(private.cluster, &["AnalysisRun", "AnalysisTemplate", "ClusterAnalysisTemplate"])
        .await?;
    play(&Bed::empty(private.cluster).await?, "namespaces", Major::Four).await
}

#[tokio::test]
async fn outdated_works_without_belay_and_says_what_it_cannot_know() -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let bed = Bed::with_private_images_of("logins-4", private.cluster).await?;
    play(&bed, "logins", Major::Four).await
}

#[tokio::test]
async fn the_steps_that_outdated_prints_lead_to_updates() -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let bed = Bed::with_private_images_of("first-steps-4", private.cluster).await?;
    play(&bed, "first-steps", Major::Four).await
}

#[rstest]
#[case::helm_4(Major::Four, "whole-release-4")]
#[case::exhaustive_helm_3(Major::Three, "whole-release-3")]
#[tokio::test]
async fn needs_keda_one_list_of_steps_sets_up_a_whole_helm_release(
    #[case] major: Major,
    #[case] page: &str,
) -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let _keda = Keda::start(private.cluster).await?;
    play(&Bed::with_private_images_of(page, private.cluster).await?, "whole-release", major).await
}

#[tokio::test]
async fn the_printed_steps_work_at_a_company() -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let bed = Bed::empty(private.cluster).await?;

    let mut text = read(&["company"])?;
    let mut registries = Vec::new();
    for name in ["harbor", "nexus"] {
        let authority = Authority::new()?;
        let registry = bed.company_registry("company", &authority)?;
        let file = private.cluster.run().folder().join(format!("{name}.crt"));
        fs::write(&file, authority.certificate())?;

        text = text.replace(&format!("{name}.corp.example"), registry.host());
        text = text.replace(&format!("/etc/{name}.crt"), &file.to_string_lossy());
        registries.push(registry);
    }

    let played = bed.play_with("company", &text, Major::Four, "").await;
    played.map(drop).with_context(|| bed.trouble())
}
