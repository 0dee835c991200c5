//! `completion`, and the hidden verb `__complete`.
//!
//! To complete a plugin's arguments, kubectl runs the program `kubectl_complete-release`. That is a
//! small script, the shim, which runs `__complete`. The answer has one candidate per line,
//! optionally with a tab and a description, and ends with a line that tells kubectl whether to
//! offer file names. After an error or a timeout, it has no candidates and no message.

pub(crate) mod args;
mod names;

use std::{ffi::OsString, io, time::Duration};

use belay_api::shell::quote;
use belay_plugin_core::{
    Error, Exit, Session,
    connect::{connect, kubeconfig_names},
};
use clap::{CommandFactory as _, Parser as _};
use clap_complete::engine;

use self::{
    args::{CompleteArgs, CompletionArgs, Shell},
    names::{NameKind, PartialName},
};
use crate::cli::Cli;

/// The timeout for finding candidates.
const CANDIDATE_TIMEOUT: Duration = Duration::from_millis(500);

/// Tells Cobra, kubectl's library for command lines, not to fall back to file names.
const NO_FILE_NAMES_DIRECTIVE: &str = ":4\n";

/// Leaves the completion to the shell, which offers file names.
const FILE_NAMES_DIRECTIVE: &str = ":0\n";

const SHIM: &str = "\
#!/bin/sh
# Completion of `kubectl release`, for kubectl 1.26 and later.
# To be saved as kubectl_complete-release in a folder on the PATH, and made executable.
exec kubectl-release __complete \"$@\"
";

/// Prints the shim or a shell's completion script.
pub(crate) fn run(args: &CompletionArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let shell = match args.shell {
        Shell::Kubectl => {
            session.out.write_raw(SHIM)?;
            session.out.print_note(
                "hint: save it as kubectl_complete-release in a folder on the PATH, such as \
                 ~/.krew/bin, and make it executable",
            )?;
            return Ok(Exit::Done);
        }
        Shell::Bash => clap_complete::Shell::Bash,
        Shell::Zsh => clap_complete::Shell::Zsh,
        Shell::Fish => clap_complete::Shell::Fish,
        Shell::Powershell => clap_complete::Shell::PowerShell,
    };

    let mut script = Vec::new();
    let mut command = Cli::command();
    clap_complete::generate(shell, &mut command, "kubectl-release", &mut script);
    let script = String::from_utf8(script).map_err(|error| io::Error::other(error.to_string()))?;
    session.out.write_raw(&script)?;
    Ok(Exit::Done)
}

/// Prints the candidates for kubectl.
pub(crate) async fn complete(
    args: &CompleteArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    if let [.., flag, _] = &args.words[..]
        && names::takes_path(&flag.to_string_lossy())
    {
        session.out.write_raw(FILE_NAMES_DIRECTIVE)?;
        return Ok(Exit::Done);
    }

    let candidates =
        tokio::time::timeout(CANDIDATE_TIMEOUT, find_candidates(&args.words, session)).await;
    for Completion { value, description } in candidates.unwrap_or_default() {
        // Other people choose tags and the names of field managers, and before 1.34, kubectl lets
        // the shell evaluate a candidate.
        if quote(&value) != value {
            continue;
        }
        match description {
            Some(text) => {
                session.out.write_raw(&format!("{value}\t{}\n", printable_first_line(&text)))?;
            }
            None => session.out.write_raw(&format!("{value}\n"))?,
        }
    }
    session.out.write_raw(NO_FILE_NAMES_DIRECTIVE)?;
    Ok(Exit::Done)
}

fn printable_first_line(text: &str) -> String {
    let first = text.lines().next().unwrap_or_default();
    first.chars().map(|char| if char.is_control() { ' ' } else { char }).collect()
}

/// A word that could complete the command line.
struct Completion {
    value: String,
    description: Option<String>,
}

impl Completion {
    fn without_description(value: String) -> Self {
        Self { value, description: None }
    }
}

async fn find_candidates(words: &[OsString], session: &mut Session<'_>) -> Vec<Completion> {
    let current = words.last().and_then(|word| word.to_str()).unwrap_or_default().to_owned();
    let mut before: Vec<_> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    before.pop();

    if let Some(partial) = PartialName::parse(&before, &current)
        && let Some(mut candidates) = read_dynamic_candidates(&partial, &before, session).await
    {
        candidates.retain(|candidate| candidate.value.starts_with(&partial.typed));
        for candidate in &mut candidates {
            candidate.value.insert_str(0, &partial.flag_prefix);
        }
        return candidates;
    }
    static_candidates(words)
}

/// Returns the static candidates: verbs, flags and their fixed values.
fn static_candidates(words: &[OsString]) -> Vec<Completion> {
    let mut command = Cli::command();
    let mut command_line: Vec<OsString> = vec!["kubectl-release".into()];
    command_line.extend(words.iter().cloned());
    // The last word is the one to complete. If nothing is typed yet, that must be an empty word,
    // and not the program's name.
    if words.is_empty() {
        command_line.push("".into());
    }

    let last = command_line.len() - 1;
    let completions = engine::complete(&mut command, command_line, last, None).unwrap_or_default();
    completions
        .into_iter()
        .filter(|candidate| !candidate.is_hide_set())
        .map(|candidate| Completion {
            value: candidate.get_value().to_string_lossy().into_owned(),
            description: candidate.get_help().map(ToString::to_string),
        })
        .collect()
}

/// Returns candidates from the cluster or the kubeconfig.
async fn read_dynamic_candidates(
    partial: &PartialName,
    before: &[String],
    session: &mut Session<'_>,
) -> Option<Vec<Completion>> {
    // The flags typed so far select the cluster and the namespace. The parser also demands a verb,
    // so they are followed by one that takes no arguments.
    let flags = names::cluster_flags(before);
    let words =
        ["kubectl-release".to_owned()].into_iter().chain(flags).chain(["version".to_owned()]);
    session.global = Cli::try_parse_from(words).ok()?.global;

    let environment = session.out.environment.clone();
    if let NameKind::Kubeconfig(entry) = partial.kind {
        let names = kubeconfig_names(&session.global.cluster, &environment, entry).ok()?;
        return Some(names.into_iter().map(Completion::without_description).collect());
    }

    // This may run a credential plugin, which can block for longer than the timeout.
    let args = session.global.cluster.clone();
    let connecting = tokio::task::spawn_blocking(move || connect(&args, &environment));
    let cluster = connecting.await.ok()?.ok()?;
    Some(names::list(&partial.kind, &cluster).await)
}
