//! `cargo install --git`, outside the checkout.

use std::{fs, os::unix::fs::symlink, path::Path};

use anyhow::{Context as _, Result, ensure};
use belay_suite::helms::Major;
use belay_testkit::Cluster;
use tokio::process::Command;

use crate::{
    home::{Home, documented},
    packed::ok,
};

/// Makes a bare repository of the work tree. The same files give the same commit, which cargo does
/// not check out again.
async fn publish(bare: &Path) -> Result<()> {
    const COMMANDS: &str =
        "git init --bare; git --work-tree=. add --all; git --work-tree=. commit -qm Snapshot";
    if bare.exists() {
        fs::remove_dir_all(bare)?;
    }
    fs::create_dir_all(bare)?;
    let mut shell = Command::new("sh");
    shell.env_clear().env("PATH", std::env::var("PATH")?).env("GIT_DIR", bare);
    for (key, value) in [("NAME", "test"), ("EMAIL", "test@example.com"), ("DATE", "@0 +0000")] {
        shell.env(format!("GIT_AUTHOR_{key}"), value).env(format!("GIT_COMMITTER_{key}"), value);
    }
    ok(shell.current_dir(belay_dist::root()).args(["-euc", COMMANDS])).await.map(drop)
}

#[tokio::test]
async fn cargo_installs_both_programs_for_both_helms() -> Result<()> {
    let cluster = Cluster::shared().await?;
    let cache = cluster.components().cache();
    let _lock = cache.lock_of("git-install")?;
    let kept = cache.root().join("git-install");
    publish(&kept.join("belay.git")).await?;

    // Cargo would mistake an earlier commit's crates for this one's, so only dependencies are kept.
    let mut clean = Command::new("cargo");
    clean.args(["clean", "--workspace", "--target-dir"]).arg(kept.join("target"));
    ok(clean.current_dir(belay_dist::root())).await?;

    let commands = documented("cargo install")?;
    let (install, register) = commands.split_once('\n').context("the guide has one command")?;
    let installed = tempfile::tempdir()?;
    let install = install.replace("--profile quick", "");
    let install = install.replace("URL", r#""file://$KEPT/belay.git""#)
        + r#" --debug --target-dir "$KEPT/target" --root ."#;
    let mut shell = Command::new("sh");
    shell.current_dir(&installed).env("KEPT", &kept).env_remove("AWS_LC_SYS_NO_JITTER_ENTROPY");
    ok(shell.args(["-c", &install])).await?;
    let belay = fs::read(installed.path().join("bin/belay"))?;
    let has = |symbol: &str| memchr::memmem::find(&belay, symbol.as_bytes()).is_some();
    ensure!(
        has("RAND_bytes") && !has("jent_read_entropy"),
        "belay measures CPU jitter when it starts"
    );

    let mut git = Command::new("git");
    let commit = ok(git.env("GIT_DIR", kept.join("belay.git")).args(["rev-parse", "HEAD"])).await?;
    for program in ["belay", "kubectl-release"] {
        let said =
            ok(Command::new(installed.path().join("bin").join(program)).arg("--version")).await?;
        assert_eq!(said, format!("{program} {}\ncommit {commit:.12}", belay_dist::VERSION));
    }

    for major in [Major::Three, Major::Four] {
        let home = Home::new(cluster, major)?;
        fs::create_dir(home.path().join(".local"))?;
        symlink(installed.path().join("bin"), home.path().join(".local/bin"))?;
        home.run(home.path(), register).await?;
        home.both_programs_work().await?;
    }
    Ok(())
}
