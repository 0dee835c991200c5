//! The guide's commands, with nothing but the packages.

use anyhow::{Result, ensure};
use belay_dist::{Platform, VERSION};
use belay_suite::helms::Major;
use belay_testkit::{Cluster, cluster::Options};
use rstest::rstest;

use crate::{
    home::{Home, documented},
    packed::{URL, packages},
};

#[rstest]
#[tokio::test]
async fn a_new_user_installs_everything(
    #[values(Major::Three, Major::Four)] major: Major,
) -> Result<()> {
    let packages = packages().await?;
    // The chart brings the CRDs, so it needs a cluster without them.
    let cluster = Cluster::start(Options::server_alone()).await?;
    let home = Home::new(&cluster, major)?;
    let said = home.run(packages, &documented("sha256sum")?).await?;
    ensure!(said.contains("STATUS: deployed") && !said.contains("image.repository"), "{said}");
    home.both_programs_work().await
}

#[tokio::test]
async fn helm_4_needs_only_the_plugin_archive() -> Result<()> {
    let home = Home::new(Cluster::shared().await?, Major::Four)?;
    home.run(packages().await?, &documented("helm plugin install")?).await?;
    let list = home.run(home.path(), "helm plugin list").await?;
    ensure!(list.contains(URL), "{list}");
    home.upgrade_keeps_the_image().await.map(drop)
}

#[rstest]
#[tokio::test]
async fn a_program_needs_no_c_library_and_has_its_licences(
    #[values("belay", "kubectl-release")] name: &str,
) -> Result<()> {
    let home = Home::new(Cluster::shared().await?, Major::Four)?;
    let archive = Platform::here()?.archive(name);
    let commands = format!(
        "tar -xzf {archive} -C ~
         unshare --map-root-user --root ~ /{name} --help
         cat ~/LICENSE ~/THIRD-PARTY-LICENSES"
    );
    let said = home.run(packages().await?, &commands).await?;
    for words in ["Usage: ", "Tokio Contributors", "======== aws-lc-sys", "GNU C Library"] {
        ensure!(said.contains(words), "{words} is missing");
    }
    ensure!(!said.contains("\nrstest "), "a crate of the tests is listed");
    Ok(())
}

#[rstest]
#[tokio::test]
async fn a_chart_has_the_files_that_helm_packs(
    #[values("belay", "belay-image")] name: &str,
) -> Result<()> {
    let home = Home::new(Cluster::shared().await?, Major::Four)?;
    home.run(&belay_dist::root(), &format!("helm package charts/{name} -d ~")).await?;
    let (packages, chart) = (packages().await?, format!("{name}-{VERSION}.tgz"));
    let files = format!("tar -tvzf {chart} | awk '/^-/ && !/LICENSE/ {{print $NF}}' | sort");
    assert_eq!(home.run(packages, &files).await?, home.run(home.path(), &files).await?);
    let shown = home.run(packages, &format!("helm lint {chart}; helm show chart {chart}")).await?;
    ensure!(shown.contains(&format!("home: {URL}\n")), "{shown}");
    Ok(())
}

#[rstest]
#[tokio::test]
async fn the_packer_installs_both_programs(
    #[values(Major::Three, Major::Four)] major: Major,
) -> Result<()> {
    let home = Home::new(Cluster::shared().await?, major)?;
    let programs = std::env::var("BELAY_PROGRAMS")?;
    let packer = belay_suite::programs::beside_test("dist")?;
    let install = format!(
        r#"'{}' --programs '{programs}' --out dist --install "$HOME/.local/bin""#,
        packer.display()
    );
    home.run(home.path(), &install).await?;
    home.both_programs_work().await
}
