//! Finds the Helm process that started this program, even through shells and pipes.

mod name;
#[cfg(any(not(target_os = "linux"), test))]
mod portable;
#[cfg(target_os = "linux")]
mod procfs;

#[cfg(test)]
mod tests;

use std::{ffi::OsString, path::PathBuf};

#[cfg(not(target_os = "linux"))]
use portable as platform;
#[cfg(target_os = "linux")]
use procfs as platform;
use serde::{Deserialize, Serialize};

use super::{Command, Invocation, ParseProblem, ask::ask, unknown};

/// Ends the search if reused process IDs form a loop.
const MAX_ANCESTORS: usize = 64;

/// The program that started this one.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a process has one parent")]
pub enum Parent {
    /// The nearest Helm that runs a post-renderer.
    Helm(Invocation),
    /// No such Helm was found, and the parent process is another program.
    Other {
        /// The base name of its executable. Its arguments may contain secrets and are not stored.
        program: String,
    },
    /// The process tree cannot be read.
    Hidden {
        /// The reason, as part of a sentence.
        why: String,
    },
}

impl Parent {
    pub fn helm(&self) -> Option<&Invocation> {
        match self {
            Self::Helm(invocation) => Some(invocation),
            Self::Other { .. } | Self::Hidden { .. } => None,
        }
    }
}

/// The parent's process ID. It changes when the parent exits.
#[cfg(unix)]
pub fn id() -> Option<u32> {
    Some(std::os::unix::process::parent_id())
}

/// Windows keeps reporting the ID of a parent that has exited, so there is nothing to watch.
#[cfg(not(unix))]
pub fn id() -> Option<u32> {
    None
}

/// Searches this process's ancestors for Helm.
pub fn detect() -> Parent {
    let watched = id();
    let found = match watched.or_else(|| platform::process(std::process::id()).ok()?.parent) {
        None => Parent::Hidden { why: "this platform does not show it".to_owned() },
        Some(0) => Parent::Hidden { why: "it runs in another PID namespace".to_owned() },
        Some(parent) => search(parent, platform::process),
    };
    // If the parent exited meanwhile, another process may have reused its ID.
    if id() == watched { found } else { Parent::Hidden { why: "it has ended".to_owned() } }
}

/// Reads a process, so that [`identify`] can be asked about it after it has ended.
pub fn read(id: u32) -> Result<Process, String> {
    platform::process(id)
}

/// A process that has ended shows no arguments, even before its parent has collected it.
pub fn is_running(id: u32) -> bool {
    platform::process(id).is_ok_and(|process| !process.arguments.is_empty())
}

/// The paths are `OsString`s, because serde refuses a `PathBuf` that is not UTF-8.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    parent: Option<u32>,
    executable: Option<OsString>,
    /// Starts with the program name.
    arguments: Vec<OsString>,
    folder: Option<OsString>,
}

fn search(parent: u32, read: impl Fn(u32) -> Result<Process, String>) -> Parent {
    let process = match read(parent) {
        Ok(process) => process,
        Err(why) => return Parent::Hidden { why },
    };
    let direct = match identify(&process) {
        Parent::Helm(helm) => return Parent::Helm(Invocation { process_id: Some(parent), ..helm }),
        other => other,
    };
    let above = |(_, child): &(u32, Process)| Some((child.parent?, read(child.parent?).ok()?));
    let mut ancestors =
        std::iter::successors(Some((parent, process)), above).skip(1).take(MAX_ANCESTORS);
    let helm = ancestors.find_map(|(id, one)| match identify(&one) {
        Parent::Helm(helm) if helm.post_renderer => {
            Some(Invocation { process_id: Some(id), ..helm })
        }
        _ => None,
    });
    helm.map_or(direct, |helm| Parent::Helm(Invocation { behind_script: true, ..helm }))
}

pub fn identify(process: &Process) -> Parent {
    let arguments = &process.arguments;
    let executable = process.executable.as_ref().map(PathBuf::from);
    let called = executable.as_deref().or(arguments.first().map(AsRef::as_ref));
    let called = called.map(|path| path.to_string_lossy()).unwrap_or_default();
    let program = name::base(&called);
    if program.is_empty() {
        return Parent::Hidden { why: "neither its executable nor its name shows".to_owned() };
    }
    if !name::is_helm(program) {
        return Parent::Other { program: program.to_owned() };
    }
    let Some((_, arguments)) = arguments.split_first() else {
        return Parent::Hidden { why: format!("the arguments of {program} do not show") };
    };
    let words: Vec<_> = arguments.iter().map(|one| one.to_string_lossy().into_owned()).collect();
    let help = |command: &str| ask(executable.as_deref()?, &[command, "--help"]);
    let mut invocation =
        Invocation { executable: executable.clone(), ..unknown::parse(&words, help) };
    if arguments.iter().any(|one| one.to_str().is_none()) {
        invocation = invocation.with_problem(ParseProblem::Encoding);
    }
    if invocation.command == Command::Foreign {
        return Parent::Other { program: format!("{program} (a plugin's command)") };
    }
    // Helm starts a post-renderer in Helm's own working directory.
    let folder = process.folder.as_ref().map(PathBuf::from);
    if let Some(folder) = folder.or_else(|| std::env::current_dir().ok()) {
        invocation = invocation.resolve(&folder);
    }
    Parent::Helm(invocation)
}
