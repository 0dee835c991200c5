//! `belay install-plugin` registers this program with Helm 4, which only accepts plugins as
//! post-renderers.

mod folder;
mod helm;

use std::{
    env,
    io::{self, Write as _},
    path::PathBuf,
    process::ExitCode,
};

use clap::Parser;

pub use self::folder::manifest;
use self::helm::Helm;
use crate::{
    helm::{Parent, parent},
    program::exit::Exit,
};

/// Registers this program with Helm 4 as the post-renderer plugin "belay". Helm 3 needs no plugin.
///
/// The plugin goes into the folder that `helm env HELM_PLUGINS` shows. To remove it, run
/// `helm plugin uninstall belay`.
#[derive(Debug, Parser)]
#[command(name = "install-plugin", bin_name = "belay install-plugin", max_term_width = 100)]
pub struct InstallCli {
    /// The Helm 4 to register with, if it is not on PATH as helm or helm4
    #[arg(long, value_name = "PROGRAM")]
    helm: Option<PathBuf>,
}

/// Whether the command line is `belay install-plugin`. Always false under Helm, which would treat
/// the output as manifests.
pub fn is_requested() -> bool {
    env::args_os().nth(1).is_some_and(|word| word == "install-plugin")
        && !matches!(parent::detect(), Parent::Helm(_))
}

pub fn main() -> ExitCode {
    // Ignore errors from printing: a closed stream does not change what was installed.
    match run(InstallCli::parse_from(env::args_os().skip(1))) {
        Ok(()) => Exit::Done.into(),
        Err(why) => {
            let _ = writeln!(io::stderr(), "belay: cannot install the Helm plugin: {why}");
            Exit::Failed.into()
        }
    }
}

/// Why the plugin cannot be installed.
#[derive(Debug, thiserror::Error)]
enum InstallError {
    #[error("there is no helm on PATH; install Helm, or name it with --helm")]
    NoHelm,
    #[error("run `{command}`: {cause}; name a working Helm with --helm")]
    AskHelm { command: String, cause: io::Error },
    #[error("find this program: {0}")]
    FindProgram(io::Error),
    #[error("HELM_PLUGINS is empty; unset it, or name a folder")]
    NoPluginFolder,
    #[error(
        "a plugin named belay is already in {}; to replace it, first run `{} plugin uninstall \
         belay`",
        folder.display(),
        helm.display()
    )]
    OtherPlugin { folder: PathBuf, helm: PathBuf },
    #[error("read {}: {cause}; make it readable, or remove it", path.display())]
    Read { path: PathBuf, cause: io::Error },
    #[error("write {}: {cause}; {advice}", folder.display())]
    Write { folder: PathBuf, cause: io::Error, advice: &'static str },
}

/// Installs the plugin. Errors from printing are ignored, as in [`main`].
fn run(cli: InstallCli) -> Result<(), InstallError> {
    let helms = match cli.helm {
        Some(program) => vec![Helm::ask(&program)?],
        None => Helm::on_path()?,
    };
    let Some(helm) = helms.iter().find(|helm| helm.needs_plugin()) else {
        let _ = writeln!(
            io::stdout(),
            "Helm 3 needs no plugin: with belay on PATH, `--post-renderer belay` works. \
             Found no Helm 4, so nothing was installed."
        );
        return Ok(());
    };

    let program = env::current_exe().map_err(InstallError::FindProgram)?;
    let folder = folder::install(helm, &program)?;
    let _ = writeln!(
        io::stdout(),
        "Installed the Helm 4 plugin in {}. It runs {}.",
        folder.display(),
        program.display()
    );

    let helm_3 = helms.iter().find(|other| !other.needs_plugin() && other.plugins == helm.plugins);
    if let Some(helm_3) = helm_3 {
        let _ = writeln!(
            io::stderr(),
            "Warning: {} is Helm 3 and uses the same folder, where it now cannot load its own \
             plugins. To avoid that, run `{} plugin uninstall belay`, give Helm 4 its own \
             HELM_DATA_HOME, and install again with --helm.",
            helm_3.program.display(),
            helm.program.display()
        );
    }
    Ok(())
}
