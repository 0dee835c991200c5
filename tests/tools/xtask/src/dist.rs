//! `cargo xtask dist`: builds the programs for release, and hands them to the packer.

use std::{
    env, fs,
    path::{self, PathBuf},
    process::{Command, ExitCode},
};

use anyhow::{Context as _, Result, ensure};

use crate::cargo::{self, Cargo, Profile};

/// The variable for a folder of prebuilt release programs. The package tests read it too.
pub(crate) const PROGRAMS_VARIABLE: &str = "BELAY_PROGRAMS";

const TAG: &str = concat!("v", env!("CARGO_PKG_VERSION"));

/// The advice for a machine that cannot build the operator. It is printed before the long build.
const NEEDS_LINUX: &str = "only Linux can build the operator's image. To build it in a container, \
     follow the section \"On a Mac\" in docs/build.md";

/// What to pack, and where to.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Where the packages go, instead of `dist` in cargo's target folder.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Also installs the programs into cargo's `bin` folder, and the Helm 4 plugin. To finish
    /// sooner, it optimises less, and builds the operator only with `--image` or `--push`.
    #[arg(long)]
    install: bool,
    /// Builds the operator and writes its image, also with `--install`.
    #[arg(long)]
    image: bool,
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
    /// Also uploads both charts beside the image, and writes the commands that install this release
    /// to `notes.md`.
    #[arg(long, requires_all = ["url", "push"])]
    for_release: bool,
    /// Fails unless this git tag matches the version.
    #[arg(long)]
    tag: Option<String>,
    /// Runs the packed `belay` and `kubectl release` on example files before anything is published.
    #[arg(long)]
    smoke_test: bool,
    /// Packs the programs in this folder instead of building them. The image needs a static
    /// operator.
    #[arg(long, value_name = "DIR", env = PROGRAMS_VARIABLE)]
    programs: Option<PathBuf>,
}

impl Options {
    /// Whether the command line names the image. Without `--install`, a run makes every package
    /// that its platform can build.
    fn asks_for_image(&self) -> bool {
        self.image || self.push.is_some()
    }

    fn builds_operator(&self) -> bool {
        cfg!(target_os = "linux") && (self.asks_for_image() || !self.install)
    }
}

pub(crate) fn run(cargo: &Cargo, options: Options) -> Result<ExitCode> {
    if let Some(tag) = &options.tag {
        ensure!(
            tag == TAG,
            "cannot release {TAG} as {tag}: change the tag, or the version in Cargo.toml"
        );
    }

    let with_operator = options.builds_operator();
    if !cfg!(target_os = "linux") {
        ensure!(!options.asks_for_image(), "cannot make the image: {NEEDS_LINUX}");
        eprintln!("note: {NEEDS_LINUX}");
    } else if !with_operator {
        eprintln!("note: to build the operator's image too, add --push REPOSITORY or --image");
    }

    let target = env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    let out = options.out.unwrap_or_else(|| cargo.root().join(target).join("dist"));
    let install = if options.install { Some(install_folder()?) } else { None };

    let profile = if options.install { Profile::Quick } else { Profile::Release };
    // The packer is built in the programs' profile, so that their dependencies are built only once.
    let packer_profile = if options.programs.is_some() { Profile::Debug } else { profile };
    let programs = programs(cargo, options.programs, profile, with_operator)?;

    let mut packer = cargo.program("dist", packer_profile)?;
    if let Some(folder) = install {
        packer.arg("--install").arg(folder);
    }
    packer.arg("--programs").arg(programs);
    packer.arg("--out").arg(path::absolute(out).context("find the folder of --out")?);
    if !with_operator {
        packer.arg("--without-operator");
    }
    if let Some(repository) = options.push {
        packer.arg(format!("--push={repository}"));
    }
    if options.plain_http {
        packer.arg("--plain-http");
    }
    if options.for_release {
        packer.arg("--for-release");
    }
    if options.smoke_test {
        packer.arg("--smoke-test");
    }
    if let Some(url) = options.url {
        packer.arg(format!("--url={url}"));
    }
    cargo::hand_over(packer)
}

/// Cargo's `bin` folder. It is checked here, so that the long build does not end in an error.
fn install_folder() -> Result<PathBuf> {
    let home = env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| Some(env::home_dir()?.join(".cargo")));
    let folder = home.context("cannot find cargo's folder: set CARGO_HOME")?.join("bin");

    let probe = folder.join(".belay.new");
    fs::create_dir_all(&folder)
        .and_then(|()| fs::write(&probe, ""))
        .and_then(|()| fs::remove_file(&probe))
        .with_context(|| {
            format!("cannot install into {}; leave out --install", folder.display())
        })?;
    Ok(folder)
}

/// The folder of the released programs: the given one, or else that of a build.
pub(crate) fn programs(
    cargo: &Cargo,
    given: Option<PathBuf>,
    profile: Profile,
    with_operator: bool,
) -> Result<PathBuf> {
    if let Some(folder) = given {
        return path::absolute(folder).context("find the folder of the programs");
    }
    if cfg!(all(target_os = "linux", target_env = "gnu")) {
        check_c_library(cargo)?;
    }

    let mut others = vec!["kubectl-release"];
    if with_operator {
        others.push("belay-operator");
    }

    let mut folder = cargo.executable("belay", &others, profile)?;
    folder.pop();
    Ok(folder)
}

/// Checks the C library first, so that the long build does not end in a linker error, or in
/// programs that cannot resolve host names.
fn check_c_library(cargo: &Cargo) -> Result<()> {
    if let Ok(getconf) = Command::new("getconf").arg("GNU_LIBC_VERSION").output() {
        check_glibc(String::from_utf8_lossy(&getconf.stdout).trim())?;
    }

    let folder = cargo.xtask().with_file_name("static-probe");
    let source = folder.join("empty.rs");
    fs::create_dir_all(&folder)
        .and_then(|()| fs::write(&source, "fn main() {}"))
        .with_context(|| format!("write {}", source.display()))?;

    let mut rustc = cargo.child(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    rustc.args(["-C", "target-feature=+crt-static", "--out-dir"]).arg(&folder).arg(&source);
    let linked = rustc.output().context("start rustc")?;
    ensure!(
        linked.status.success(),
        "{}cannot link a static program: install the static C library, which is glibc-static on \
         Fedora and its relatives, and glibc-devel-static on SUSE",
        String::from_utf8_lossy(&linked.stderr)
    );
    Ok(())
}

/// Refuses a glibc that is too old. `name` has the form `glibc 2.36`, and any other form passes.
fn check_glibc(name: &str) -> Result<()> {
    let numbers = name.split([' ', '.']).filter_map(|part| part.parse().ok()).collect::<Vec<u32>>();
    ensure!(
        numbers.is_empty() || numbers >= vec![2, 34],
        "cannot build static programs with {name}: they resolve host names only from 2.34 on. \
         Build on a newer system, or use `cargo install` and operator/Dockerfile, as \
         docs/build.md shows"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("", true)]
    #[case("--install", false)]
    #[case("--install --image", true)]
    #[case("--install --push registry.example/belay-operator", true)]
    fn an_installation_builds_the_operator_only_for_an_image(
        #[case] words: &str,
        #[case] on_linux: bool,
    ) {
        #[derive(Parser)]
        #[command(no_binary_name = true)]
        struct CommandLine {
            #[command(flatten)]
            options: Options,
        }

        let CommandLine { options } = CommandLine::parse_from(words.split_whitespace());
        assert_eq!(options.builds_operator(), on_linux && cfg!(target_os = "linux"));
    }

    #[test]
    fn glibc_must_resolve_names_in_a_static_program() {
        let names = ["glibc 2.4", "glibc 2.31", "glibc 2.34", "glibc 2.41.9000", "glibc 3.0", ""];
        let passes = names.map(|name| check_glibc(name).is_ok());
        assert_eq!(passes, [false, false, true, true, true, true]);
    }

    #[test]
    fn the_docker_command_gives_the_name_that_the_chart_expects() {
        let values = include_str!("../../../../charts/belay/values.yaml");
        assert!(values.contains("repository: localhost/belay-operator\n"));
        let name = format!("--tag localhost/belay-operator:{} .", &TAG[1..]);
        assert!(include_str!("../../../../operator/Dockerfile").contains(&name));
        assert!(include_str!("../../../../docs/build.md").contains(&name));
    }

    #[test]
    fn builds_in_a_container_use_the_pinned_toolchain() {
        let toolchain = include_str!("../../../../rust-toolchain.toml");
        let channel = toolchain.split('"').nth(1).unwrap();
        let guide = include_str!("../../../../docs/build.md");
        let (_, recipe) = guide.split_once("## On a Mac\n").unwrap();
        for text in [recipe, include_str!("../../../../operator/Dockerfile")] {
            assert!(text.contains(&format!("rust:{channel}-bookworm")));
        }
    }
}
