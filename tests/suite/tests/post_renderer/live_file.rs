//! `--live FILE`: the same decisions as with the cluster that the file was saved from.

use std::fs;

use anyhow::Result;
use belay_components::Binary;
use belay_suite::helms::{Major, suite};
use belay_testkit::Cluster;
use rstest::rstest;

use crate::runs::{Belay, CHART_IMAGE, Ended, Helm, LIVE, WEB_MANIFEST, operated};

const EXAMPLE: &str = include_str!("../../../../docs/examples/post-renderer/live.yaml");

async fn with_file(content: &str, more: &[&str]) -> Result<Ended> {
    let belay = Belay::new()?;
    let path = belay.home().join("saved.yaml");
    fs::write(&path, content)?;
    belay.arg("--live").arg(path).args(more).input(WEB_MANIFEST).run().await
}

#[tokio::test]
async fn what_kubectl_saves_stands_in_for_the_cluster() -> Result<()> {
    let cluster = Cluster::shared().await?;
    let namespace = cluster.namespace("saved").await?;
    operated(cluster, &namespace, LIVE).await?;
    let get = async |words: &str| {
        cluster
            .tool(Binary::Kubectl)?
            .args(["get", "-n", &namespace])
            .args(words.split(' '))
            .ok()
            .await
    };
    for (words, image) in [
        ("deployment/web -o yaml", LIVE),
        ("all -o json", LIVE),
        ("all -o yaml", LIVE),
        ("daemonsets -o yaml", CHART_IMAGE),
    ] {
        let ended = with_file(&get(&format!("{words} --show-managed-fields")).await?, &[]).await?;
        assert_eq!(ended.passed(), WEB_MANIFEST.replace(CHART_IMAGE, image).as_bytes(), "{words}");
    }
    let ended = with_file(&get("deployment/web -o yaml").await?, &[]).await?;
    ended.refused(&["/web has no managedFields", "--show-managed-fields"]);
    Ok(())
}

#[rstest]
#[case::empty("", "no object")]
#[case::malformed("a: [\n", "not valid YAML")]
#[case::a_table("NAME READY\nweb 2/2\n", "not an object")]
#[case::values("replicas: 3\n", "no apiVersion")]
#[case::cut_short(EXAMPLE.split("\nspec:").next().unwrap(), "missing field `spec`")]
#[case::twice(&format!("{EXAMPLE}---\n{EXAMPLE}"), "there twice")]
#[tokio::test]
async fn a_file_that_cannot_stand_in_is_refused(
    #[case] content: &str,
    #[case] why: &str,
) -> Result<()> {
    with_file(content, &[]).await?.refused(&["saved.yaml", why, "kubectl get"]);
    Ok(())
}

#[tokio::test]
async fn of_several_namespaces_one_must_be_named() -> Result<()> {
    let both =
        format!("{EXAMPLE}---\n{}", EXAMPLE.replace("shop", "stage").replace("1.1.0", "2.0.0"));
    with_file(&both, &[]).await?.refused(&["shop and stage", "--namespace"]);
    let ended = with_file(&both, &["-n", "stage"]).await?;
    assert!(str::from_utf8(ended.passed())?.ends_with("image: registry.example/web:2.0.0\n"));
    Ok(())
}

#[rstest]
#[tokio::test]
async fn helm_may_render_from_a_file_but_not_install(
    #[values(Major::Three, Major::Four)] major: Major,
) -> Result<()> {
    let helm = Helm::new(major).await?;
    let live = format!("--live={}", suite("../../docs/examples/post-renderer/live.yaml").display());
    let rendered = helm.web(&["template"], &[&live]).await?.ok().await?;
    assert!(rendered.contains("registry.example/web:1.1.0"), "{rendered}");
    helm.refused(&helm.web(&["install"], &[&live]).await?.run().await?, &["--live is refused"]);
    Ok(())
}
