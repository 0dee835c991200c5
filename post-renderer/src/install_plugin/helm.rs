//! Asks an installed Helm for its version and its plugin folders.

use std::{
    env, io,
    path::{Path, PathBuf},
    process::Command,
};

use super::InstallError;

#[derive(Debug)]
pub(super) struct Helm {
    pub(super) program: PathBuf,
    /// The folders in `HELM_PLUGINS`.
    pub(super) plugins: Vec<PathBuf>,
    major: u32,
}

impl Helm {
    /// Finds Helm on `PATH` under its usual names. Fails if there is none.
    pub(super) fn on_path() -> Result<Vec<Self>, InstallError> {
        let mut helms = Vec::new();
        let mut failure = None;
        for name in ["helm", "helm4", "helm3"] {
            match Self::ask(Path::new(name)) {
                Ok(helm) => helms.push(helm),
                Err(InstallError::AskHelm { cause, .. })
                    if cause.kind() == io::ErrorKind::NotFound => {}
                Err(error) => failure = failure.or(Some(error)),
            }
        }

        match failure {
            // The one that failed might be Helm 4.
            Some(error) if !helms.iter().any(Self::needs_plugin) => Err(error),
            _ if helms.is_empty() => Err(InstallError::NoHelm),
            _ => Ok(helms),
        }
    }

    pub(super) fn ask(program: &Path) -> Result<Self, InstallError> {
        let major = ask(program, ["version", "--short"], |version| {
            version.strip_prefix('v')?.split('.').next()?.parse().ok()
        })?;
        let plugins = ask(program, ["env", "HELM_PLUGINS"], |list| {
            Some(env::split_paths(list).filter(|path| !path.as_os_str().is_empty()).collect())
        })?;
        Ok(Self { program: program.to_owned(), plugins, major })
    }

    pub(super) fn needs_plugin(&self) -> bool {
        self.major >= 4
    }
}

/// Runs Helm with these arguments, and parses what it prints.
fn ask<T>(
    program: &Path,
    words: [&str; 2],
    parse: fn(&str) -> Option<T>,
) -> Result<T, InstallError> {
    let answer = Command::new(program).args(words).output().and_then(|output| {
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            return Err(io::Error::other(format!("{} {:?}", output.status, stderr.trim())));
        }
        let text = String::from_utf8(output.stdout).map_err(io::Error::other)?;
        let text = text.trim_end_matches(['\r', '\n']);
        parse(text).ok_or_else(|| io::Error::other(format!("unexpected answer {text:?}")))
    });

    answer.map_err(|cause| InstallError::AskHelm {
        command: format!("{} {}", program.display(), words.join(" ")),
        cause,
    })
}
