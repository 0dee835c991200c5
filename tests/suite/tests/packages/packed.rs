//! Running the packer.

use std::{
    env,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, anyhow, ensure};
use belay_suite::{operator::World, programs::beside_test};
use oci_client::client::{Client, ClientConfig, ClientProtocol};
use tokio::{process::Command, sync::OnceCell};

pub(crate) const URL: &str = "https://git.example/Acme/belay";

/// The packer, without the credentials of whoever runs the tests.
pub(crate) fn packer(programs: &Path, out: &Path, repository: &str) -> Result<Command> {
    packer_for(URL, programs, out, repository)
}

/// Like `packer`, for a project at another address.
pub(crate) fn packer_for(
    url: &str,
    programs: &Path,
    out: &Path,
    repository: &str,
) -> Result<Command> {
    let mut command = Command::new(beside_test("dist")?);
    command.env_remove("BELAY_REGISTRY_USERNAME").env_remove("BELAY_REGISTRY_PASSWORD");
    command.arg("--programs").arg(programs).arg("--out").arg(out);
    command.args(["--url", url, "--plain-http", "--push", repository]);
    Ok(command)
}

/// The folder with the programs of the release build.
pub(crate) fn released_programs() -> Result<PathBuf> {
    let folder = env::var_os("BELAY_PROGRAMS");
    Ok(folder.context("BELAY_PROGRAMS is not set: run `cargo xtask test --group packages`")?.into())
}

/// The folder with the packages of the release build. Their image is in the shared registry.
pub(crate) async fn packages() -> Result<&'static PathBuf> {
    static FOLDER: OnceCell<Result<PathBuf>> = OnceCell::const_new();
    let pack = || async {
        let programs = released_programs()?;
        let world = World::shared().await?;
        let out = world.cluster.run().folder().join("dist");
        let repository = format!("{}/Acme/belay-operator", world.registry.host());
        ok(packer(&programs, &out, &repository)?.arg("--smoke-test")).await?;
        Ok(out)
    };
    FOLDER.get_or_init(pack).await.as_ref().map_err(|error| anyhow!("{error:#}"))
}

pub(crate) fn registry_client() -> Client {
    Client::new(ClientConfig { protocol: ClientProtocol::Http, ..ClientConfig::default() })
}

/// The output of a command that must succeed.
pub(crate) async fn ok(command: &mut Command) -> Result<String> {
    let name = format!("{:?}", command.as_std());
    let done =
        command.kill_on_drop(true).output().await.with_context(|| format!("start {name}"))?;
    let [stdout, stderr] = [&done.stdout, &done.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(done.status.success(), "{name}: {}\n{stdout}{stderr}", done.status);
    Ok(stdout.trim_end().to_owned())
}
