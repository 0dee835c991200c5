//! Images for the real node, made of this machine's programs and their libraries.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use belay_dist::{Image, LOCAL_REPOSITORY, Platform, archive::Archive};
use belay_testkit::{
    cluster::real_node::{PAUSE, RealNode},
    fate::Fate,
    registry::{Layer, Registry},
};
use flate2::Compression;
use serde_json::{Value, json};

/// Runs until SIGTERM, or until the file `/flags/crash` exists.
pub(crate) const SERVE: &str =
    "trap 'exit 0' TERM; while [ ! -e /flags/crash ]; do sleep 2 & wait; done; exit 1";

pub(crate) const ARCHITECTURE: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };

pub(crate) struct Images<'n> {
    node: &'n RealNode,
    registry: &'n Registry,
    /// `sh` and `sleep`. An image's configuration says what they do.
    shell: Layer,
}

impl<'n> Images<'n> {
    pub(crate) async fn new(node: &'n RealNode) -> Result<Self> {
        Self::in_registry(node, &node.registry).await
    }

    pub(crate) async fn in_registry(node: &'n RealNode, registry: &'n Registry) -> Result<Self> {
        let shell = layer(&["/bin/sh".into(), "/bin/sleep".into()], "bin")?;
        let images = Self { node, registry, shell: Layer::of(shell.tar()?) };
        let config = json!({ "Entrypoint": ["/bin/sleep", "infinity"] });
        images.push(PAUSE.0, PAUSE.1, &config, &images.shell).await?;
        Ok(images)
    }

    /// Loads this operator from the archive that `dist` would write.
    /// Returns the chart that it would pack with it.
    pub(crate) async fn load_operator(&self, program: PathBuf) -> Result<PathBuf> {
        let mut layer = layer(&[program], "usr/local/bin")?;
        // The operator does not start without a certificate authority.
        layer
            .file("etc/ssl/certs/ca-certificates.crt", self.node.cluster.authority().certificate());
        let here = Platform::here()?;
        let files = [(here.archive("belay-operator"), layer.pack(Compression::none())?)].into();
        let image = Image::of(&files, None)?.context("no image")?;
        let archive = self.node.cluster.run().folder().join("image.tar");
        fs::write(&archive, image.archive(LOCAL_REPOSITORY, here)?)?;
        self.node.import(&archive).await?;
        let chart = archive.with_file_name("belay.tgz");
        fs::write(&chart, belay_dist::chart::pack("belay", None, Some(&image), None)?)?;
        Ok(chart)
    }

    /// Pushes an application that behaves as `fate` says. The pod's probes read `LIVE` and `READY`.
    pub(crate) async fn application(&self, repository: &str, tag: &str, fate: Fate) -> Result<()> {
        let script = match fate {
            Fate::CrashLoop => r"printf 'no such\ttable\n\033[2J' > /dev/termination-log; exit 1",
            Fate::CrashLater => "sleep 20; exit 1",
            Fate::OutOfMemory => "text=x; while :; do text=$text$text; done",
            _ => SERVE,
        };
        let is_ready = matches!(fate, Fate::Ready | Fate::NoVolume);
        let mut config = json!({
            "User": if fate == Fate::RunsAsRoot { "0" } else { "1000" },
            "Env": ["PATH=/bin", format!("READY={is_ready}"), format!("LIVE={}", fate != Fate::NotLive)],
            "Entrypoint": ["/bin/sh", "-c", script],
        });
        match fate {
            Fate::NoEntrypoint => config["Entrypoint"] = json!(["/bin/server"]),
            Fate::NoCommand => config["Entrypoint"] = Value::Null,
            _ => {}
        }
        let layer = if fate == Fate::NoPull { &Layer::missing() } else { &self.shell };
        self.push(repository, tag, &config, layer).await.map(drop)
    }

    /// Pushes an application that runs this shell script.
    pub(crate) async fn with_script(
        &self,
        repository: &str,
        tag: &str,
        script: &str,
    ) -> Result<()> {
        let config = json!({ "User": "1000", "Env": ["PATH=/bin"], "Entrypoint": ["/bin/sh", "-c", script] });
        self.push(repository, tag, &config, &self.shell).await.map(drop)
    }

    /// Pushes an application whose argument names its role. The role `failing` exits with 1.
    /// Returns its digest.
    pub(crate) async fn with_roles(
        &self,
        repository: &str,
        tag: &str,
        failing: &str,
    ) -> Result<String> {
        let script = format!(
            "case $0 in {failing}) echo $0 is broken > /dev/termination-log; exit 1;; \
             migrate|report) sleep 2; exit 0;; esac; {SERVE}"
        );
        let config = json!({ "Env": ["PATH=/bin"], "Entrypoint": ["/bin/sh", "-c", script] });
        self.push(repository, tag, &config, &self.shell).await
    }

    async fn push(
        &self,
        repository: &str,
        tag: &str,
        config: &Value,
        layer: &Layer,
    ) -> Result<String> {
        Ok(self.registry.push_image(repository, tag, ARCHITECTURE, config, &[layer]).await?)
    }
}

/// A layer with these programs in `folder`, and their libraries.
fn layer(programs: &[PathBuf], folder: &str) -> Result<Archive> {
    let mut archive = Archive::default();
    let read = |path: &Path| fs::read(path).with_context(|| format!("read {}", path.display()));
    let mut libraries = BTreeSet::new();
    for program in programs {
        let name = program.file_name().context("no file name")?;
        archive.program(Path::new(folder).join(name), read(program)?);
        let ldd = Command::new("ldd").arg(program).output().context("run ldd")?;
        ensure!(ldd.status.success(), "ldd {}: {}", program.display(), ldd.status);
        let listed = String::from_utf8(ldd.stdout)?;
        let paths = listed.split_whitespace().filter_map(|word| word.strip_prefix('/'));
        libraries.extend(paths.map(PathBuf::from));
    }
    for library in libraries {
        archive.program(&library, read(&Path::new("/").join(&library))?);
    }
    Ok(archive)
}
