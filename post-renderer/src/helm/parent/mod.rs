//! Finds the Helm process that started this program, even through shells and pipes.

mod name;
#[cfg(any(not(target_os = "linux"), test))]
mod portable;
#[cfg(target_os = "linux")]
mod procfs;

#[cfg(test)]
mod tests;

use std::{ffi::OsString, io, path::PathBuf};

#[cfg(not(target_os = "linux"))]
use portable as platform;
#[cfg(target_os = "linux")]
use procfs as platform;

use super::{Command, Invocation, ParseProblem, ask::ask, unknown};

/// Ends the search if reused process IDs form a loop.
const MAX_ANCESTORS: usize = 64;

/// The program that started this one.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "there is only one such value in a run")]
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
        reason: String,
    },
}

impl Parent {
    pub fn helm(&self) -> Option<&Invocation> {
        match self {
            Self::Helm(invocation) => Some(invocation),
            Self::Other { .. } | Self::Hidden { .. } => None,
        }
    }

    /// Whether it is a program that embeds Helm, such as OpenTofu's provider.
    pub fn embeds_helm(&self) -> bool {
        matches!(self, Self::Other { program } if belay_workload::is_helm(program))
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
    let parent_id = id();
    let parent = match parent_id.or_else(parent_id_in_process_table) {
        None => Parent::Hidden { reason: "it is not visible on this platform".to_owned() },
        Some(0) => Parent::Hidden { reason: "it runs in another PID namespace".to_owned() },
        Some(parent) => search(parent, platform::read_process),
    };

    // If the parent exited meanwhile, another process may have reused its ID.
    if id() == parent_id { parent } else { Parent::Hidden { reason: "it has ended".to_owned() } }
}

fn parent_id_in_process_table() -> Option<u32> {
    platform::read_process(std::process::id()).ok()?.parent
}

/// How a process was started. The arguments may contain secrets.
pub(super) struct ProcessCommand {
    /// The arguments after the program's name.
    pub(super) arguments: Vec<String>,
    pub(super) folder: PathBuf,
}

pub(super) fn command_of(id: u32) -> Option<ProcessCommand> {
    let Process { arguments, folder, .. } = platform::read_process(id).ok()?;
    let arguments = arguments.into_iter().skip(1).map(|argument| argument.into_string().ok());
    Some(ProcessCommand { arguments: arguments.collect::<Option<_>>()?, folder: folder? })
}

/// Whether OpenTofu or Terraform runs above this process, and only makes a plan. Its Helm provider
/// calls a post-renderer for a plan too, and only the command line of OpenTofu itself shows that.
pub fn is_planning() -> bool {
    is_planning_above(std::process::id(), platform::read_process)
}

fn is_planning_above(id: u32, read: impl Fn(u32) -> io::Result<Process>) -> bool {
    let terraform = ancestors(id, &read)
        .map(|ancestor| ancestor.process)
        .find(|process| matches!(&*process.program(), "tofu" | "terraform"));
    let Some(terraform) = terraform else { return false };

    let mut words = terraform.arguments.iter().skip(1).map(|word| word.to_string_lossy());
    let command = words.find(|word| !word.starts_with('-')).unwrap_or_default();
    // Only these commands write to the cluster.
    !matches!(&*command, "apply" | "destroy" | "test")
}

/// What the operating system shows of a process.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Process {
    parent: Option<u32>,
    executable: Option<PathBuf>,
    /// Starts with the program name.
    arguments: Vec<OsString>,
    /// Its working directory.
    folder: Option<PathBuf>,
}

impl Process {
    /// The base name of its executable, or an empty string if that is not visible.
    fn program(&self) -> String {
        let first_argument = self.arguments.first().map(AsRef::as_ref);
        let Some(path) = self.executable.as_deref().or(first_argument) else {
            return String::new();
        };
        name::base(&path.to_string_lossy()).to_owned()
    }
}

struct Ancestor {
    id: u32,
    process: Process,
}

/// The process `id` and those above it.
fn ancestors(
    id: u32,
    read: &impl Fn(u32) -> io::Result<Process>,
) -> impl Iterator<Item = Ancestor> {
    let read_ancestor = |id| Some(Ancestor { id, process: read(id).ok()? });
    std::iter::successors(read_ancestor(id), move |child| read_ancestor(child.process.parent?))
        .take(MAX_ANCESTORS)
}

/// Finds the nearest Helm, starting at the parent. Without one, describes the parent itself.
fn search(parent: u32, read: impl Fn(u32) -> io::Result<Process>) -> Parent {
    let process = match read(parent) {
        Ok(process) => process,
        Err(error) => return Parent::Hidden { reason: error.to_string() },
    };
    let direct = match identify(&process) {
        Parent::Helm(helm) => return Parent::Helm(Invocation { process_id: Some(parent), ..helm }),
        other => other,
    };

    for ancestor in ancestors(parent, &read).skip(1) {
        // A Helm further up counts only if it has `--post-renderer`. Otherwise it has started the
        // script for another purpose, such as downloading a chart.
        if let Parent::Helm(helm) = identify(&ancestor.process)
            && helm.post_renderer.is_some()
        {
            return Parent::Helm(Invocation {
                process_id: Some(ancestor.id),
                is_behind_script: true,
                ..helm
            });
        }
    }
    direct
}

fn identify(process: &Process) -> Parent {
    let Process { arguments, executable, folder, .. } = process;
    let program = process.program();
    if program.is_empty() {
        return Parent::Hidden {
            reason: "neither its executable nor its name is visible".to_owned(),
        };
    }
    if !name::is_helm(&program) {
        return Parent::Other { program };
    }
    let Some((_, arguments)) = arguments.split_first() else {
        return Parent::Hidden { reason: format!("the arguments of {program} are not visible") };
    };

    let words: Vec<_> =
        arguments.iter().map(|argument| argument.to_string_lossy().into_owned()).collect();
    // Helm's help is needed only to tell how to read a flag that `belay` does not know.
    let help = |command: &str| ask(executable.as_deref()?, &[command, "--help"]);
    let mut invocation =
        Invocation { executable: executable.clone(), ..unknown::parse(&words, help) };
    if arguments.iter().any(|argument| argument.to_str().is_none()) {
        invocation = invocation.with_problem(ParseProblem::Encoding);
    }

    if invocation.command == Command::PluginOrNone {
        return Parent::Other { program: format!("{program} (a plugin's command)") };
    }
    // Helm starts a post-renderer in Helm's own working directory.
    if let Some(folder) = folder.clone().or_else(|| std::env::current_dir().ok()) {
        invocation = invocation.resolve(&folder);
    }
    Parent::Helm(invocation)
}
