//! The guide's commands, with nothing but the packages.

use anyhow::{Context as _, Result, ensure};
use belay_dist::{Platform, VERSION};
use belay_suite::{
    guide::page::{Page, Step},
    helms::Major,
    programs::beside_test,
};
use belay_testkit::{Cluster, cluster::Options};
use rstest::rstest;
use tokio::process::Command;

use crate::{
    home::{Home, documented, guide},
    packed::{URL, ok, packages},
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

    let page = Page::read(&guide()?, major)?;
    let install = page.steps.iter().find_map(Step::command).context("the guide has no command")?;
    // No pod starts in this cluster.
    let install = install.replace(" --wait", "");

    let unpack = documented("sha256sum")?;
    let said = home.run(packages, &format!("{unpack}cd\n{install}")).await?;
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
    let packages = packages().await?;
    let chart = format!("{name}-{VERSION}.tgz");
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
    let mut packer = Command::new(beside_test("dist")?);
    packer.arg("--programs").arg(std::env::var("BELAY_PROGRAMS")?);
    packer.arg("--out").arg(home.path().join("dist"));
    packer.arg("--install").arg(home.path().join(".local/bin")).arg("--without-operator");
    packer.env("PATH", format!("{}:{}", home.tools().display(), std::env::var("PATH")?));
    // The packer needs cargo and so the real home folder, but the plugin must not go there.
    let said =
        ok(packer.env("HELM_PLUGINS", home.path().join(".local/share/helm/plugins"))).await?;

    ensure!(!said.contains("operator"), "{said}");
    ensure!(said.contains(&format!("belay-{VERSION}.tgz")), "{said}");
    ensure!(!home.path().join(".local/bin/belay-operator").exists());
    home.both_programs_work().await
}

#[tokio::test]
async fn without_a_working_helm_the_packer_installs_the_rest_and_says_what_is_left() -> Result<()> {
    let home = tempfile::tempdir()?;
    std::os::unix::fs::symlink("/bin/false", home.path().join("helm"))?;
    let mut packer = Command::new(beside_test("dist")?);
    packer.arg("--programs").arg(std::env::var("BELAY_PROGRAMS")?);
    packer.arg("--out").arg(home.path().join("dist")).arg("--install").arg(home.path());
    packer.env("PATH", format!("{}:{}", home.path().display(), std::env::var("PATH")?));
    let output = packer.env("HELM_PLUGINS", home.path().join("plugins")).output().await?;
    let said = String::from_utf8([output.stdout, output.stderr].concat())?;
    assert!(output.status.success() && said.contains("run `belay install-plugin`"), "{said}");
    assert!(said.contains("the operator's image runs on linux/"), "{said}");
    assert!(
        ["belay", "belay-operator", "kubectl-release"]
            .iter()
            .all(|name| home.path().join(name).is_file())
    );
    Ok(())
}
