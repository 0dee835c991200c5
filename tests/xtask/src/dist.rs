//! `cargo xtask dist`: builds the programs for release, and hands them to the packer.

use std::{
    env,
    path::{self, PathBuf},
    process::ExitCode,
};

use anyhow::{Context as _, Result, ensure};

use crate::cargo::{self, Cargo, Profile};

/// The variable for a folder of prebuilt release programs. The package tests read it too.
pub(crate) const PROGRAMS_VARIABLE: &str = "BELAY_PROGRAMS";

const TAG: &str = concat!("v", env!("CARGO_PKG_VERSION"));

/// What to pack, and where to.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Where the packages go, instead of `dist` in cargo's target folder.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Also installs `belay` and `kubectl release` into cargo's `bin` folder, and the Helm 4 plugin.
    #[arg(long)]
    install: bool,
    /// Uploads the image to HOST/PATH, and makes that the packaged chart's default. Logs in with
    /// BELAY_REGISTRY_USERNAME and BELAY_REGISTRY_PASSWORD.
    #[arg(long, value_name = "REPOSITORY")]
    push: Option<String>,
    /// Pushes without TLS.
    #[arg(long, requires = "push")]
    plain_http: bool,
    /// The project's GitHub address, for the charts, the plugin and krew's downloads.
    #[arg(long)]
    url: Option<String>,
    /// Fails unless this git tag matches the version.
    #[arg(long)]
    tag: Option<String>,
    /// Runs the packed `belay` and `kubectl release` on example files before anything is published.
    #[arg(long)]
    smoke_test: bool,
    /// Packs the programs in this folder instead of building them. The image needs a static operator.
    #[arg(long, value_name = "DIR", env = PROGRAMS_VARIABLE)]
    programs: Option<PathBuf>,
}

pub(crate) fn run(cargo: &Cargo, options: Options) -> Result<ExitCode> {
    if let Some(tag) = options.tag {
        ensure!(
            tag == TAG,
            "cannot release {TAG} as {tag}: change the tag, or the version in Cargo.toml"
        );
    }
    let target = env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    let out = options.out.unwrap_or_else(|| cargo.root().join(target).join("dist"));
    // In the programs' profile, so that their dependencies are built only once.
    let profile = if options.programs.is_some() { Profile::Debug } else { Profile::Release };
    let programs = programs(cargo, options.programs)?;
    let mut packer = cargo.program("dist", profile)?;
    if options.install {
        let home = env::var_os("CARGO_HOME").map(PathBuf::from);
        let home = home.or_else(|| Some(env::home_dir()?.join(".cargo")));
        let home = home.context("cannot find cargo's folder: set CARGO_HOME")?;
        packer.arg("--install").arg(home.join("bin"));
    }
    packer.arg("--programs").arg(programs);
    packer.arg("--out").arg(path::absolute(out).context("find the folder of --out")?);
    packer.args(options.push.map(|repository| format!("--push={repository}")));
    packer.args(options.plain_http.then_some("--plain-http"));
    packer.args(options.smoke_test.then_some("--smoke-test"));
    packer.args(options.url.map(|url| format!("--url={url}")));
    cargo::hand_over(packer)
}

/// The folder of the released programs: the given one, or else that of a build.
pub(crate) fn programs(cargo: &Cargo, given: Option<PathBuf>) -> Result<PathBuf> {
    if let Some(folder) = given {
        return path::absolute(folder).context("find the folder of the programs");
    }
    // The operator is released only for Linux.
    let mut others = vec!["kubectl-release"];
    others.extend(cfg!(target_os = "linux").then_some("belay-operator"));
    let mut folder = cargo.executable("belay", &others, Profile::Release)?;
    folder.pop();
    Ok(folder)
}
