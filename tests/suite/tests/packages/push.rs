//! `--push`, with small files in place of the programs.

use std::fs;

use anyhow::{Result, ensure};
use belay_dist::{Platform, VERSION, archive::Archive, sha256};
use belay_suite::operator::World;
use belay_testkit::fault::{Answer, Calls, Fault, FaultPlan, Nth, Relay};
use flate2::Compression;
use http::{HeaderValue, StatusCode, header::WWW_AUTHENTICATE};
use oci_client::{manifest::OCI_IMAGE_INDEX_MEDIA_TYPE, secrets::RegistryAuth};
use rstest::rstest;
use serde_json::Value;
use tempfile::TempDir;

use crate::packed::{ok, packer, registry_client};

fn programs() -> Result<TempDir> {
    let folder = tempfile::tempdir()?;
    for name in ["belay", "belay-operator", "kubectl-release"] {
        fs::write(folder.path().join(name), name)?;
    }
    Ok(folder)
}

#[rstest]
#[case(
    "login",
    "/token",
    Fault::Answer(Answer::new(StatusCode::UNAUTHORIZED)),
    "refused the login"
)]
#[case(
    "denied",
    "/v2/denied/",
    Fault::Answer(Answer::new(StatusCode::FORBIDDEN)),
    "an account that may push"
)]
#[case("cut", "/v2/cut/manifests/", Fault::ResetAfter, "the connection broke off")]
#[case("tagged:1", "/", Fault::Pass, "without a scheme or a tag")]
#[tokio::test]
async fn a_failed_push_leaves_no_tag_and_no_file(
    #[case] name: &str,
    #[case] path: &str,
    #[case] fault: Fault,
    #[case] says: &str,
) -> Result<()> {
    let registry = World::shared().await?.registry.host();
    let plan = FaultPlan::new();
    let relay = Relay::start(&plan, registry).await?;
    let challenge = HeaderValue::try_from(format!(r#"Bearer realm="{}/token""#, relay.url()))?;
    let challenge = Answer::new(StatusCode::UNAUTHORIZED).header(WWW_AUTHENTICATE, challenge);
    let token = Answer::new(StatusCode::OK).body(r#"{"token":"secret-token"}"#);
    plan.inject(Calls::any().path(path), Nth::Every, fault);
    plan.inject(Calls::any().path("/token"), Nth::Every, Fault::Answer(token));
    plan.inject(Calls::any().path(&format!("/v2/{name}/")), Nth::Every, Fault::Pass);
    plan.inject(Calls::any(), Nth::Every, Fault::Answer(challenge));

    let programs = programs()?;
    let out = programs.path().join("out");
    let mut packer = packer(programs.path(), &out, &format!("{}/{name}", relay.host()))?;
    packer.env("BELAY_REGISTRY_USERNAME", "ci").env("BELAY_REGISTRY_PASSWORD", "secret-password");
    let done = packer.output().await?;
    let said = String::from_utf8(done.stderr)?;
    ensure!(done.status.code() == Some(1) && said.contains(says), "{said}");
    ensure!(!said.contains("secret-") && !out.exists(), "{said}");
    let tag = reqwest::get(format!("http://{registry}/v2/{name}/manifests/{VERSION}")).await?;
    assert_eq!(tag.status(), StatusCode::NOT_FOUND);
    Ok(())
}

#[tokio::test]
async fn a_chart_never_replaces_the_image() -> Result<()> {
    let programs = programs()?;
    let out = programs.path().join("out");
    let registry = World::shared().await?.registry.host();
    let mut packer = packer(programs.path(), &out, &format!("{registry}/clash/belay"))?;

    let said = String::from_utf8(packer.arg("--for-release").output().await?.stderr)?;

    ensure!(said.contains("the chart belay would replace the image") && !out.exists(), "{said}");
    let tag = reqwest::get(format!("http://{registry}/v2/clash/belay/manifests/{VERSION}")).await?;
    assert_eq!(tag.status(), StatusCode::NOT_FOUND);
    Ok(())
}

#[tokio::test]
async fn the_layout_is_the_pushed_image_and_both_have_the_other_architecture() -> Result<()> {
    let programs = programs()?;
    let out = tempfile::tempdir()?;
    for platform in Platform::ALL.into_iter().filter(|platform| platform.os == "linux") {
        let layer = Archive::default().pack(Compression::none())?;
        fs::write(out.path().join(platform.archive("belay-operator")), layer)?;
    }
    let repository = format!("{}/two", World::shared().await?.registry.host());
    let said = ok(&mut packer(programs.path(), out.path(), &repository)?).await?;
    let name = format!("{repository}:{VERSION}");
    let (index, digest) = registry_client()
        .pull_manifest_raw(&name.parse()?, &RegistryAuth::Anonymous, &[OCI_IMAGE_INDEX_MEDIA_TYPE])
        .await?;
    ensure!(said.starts_with(&format!("pushed {name}@{digest}\n")), "{said}");
    let read = |path: &str| fs::read(out.path().join(path));
    let layout: Value = serde_json::from_slice(&read("image/index.json")?)?;
    assert_eq!(layout["manifests"][0]["digest"], digest);
    assert_eq!(read(&format!("image/blobs/sha256/{}", sha256(&index)))?, index);
    let index: Value = serde_json::from_slice(&index)?;
    assert_eq!(
        [0, 1].map(|at| &index["manifests"][at]["platform"]["architecture"]),
        ["amd64", "arm64"]
    );
    let archive = read(&Platform::here()?.archive("kubectl-release"))?;
    ensure!(String::from_utf8(read("release.yaml")?)?.contains(&sha256(&archive)));
    Ok(())
}
