//! Parses Helm's arguments the way Helm does.
//!
//! Helm makes three passes: one for its global flags, before it knows any command's flags; one to
//! find the command; and one with all flags known. This module reproduces all three, including
//! their mistakes, because it must know where Helm will really apply.

#[cfg(test)]
mod hostile;
#[cfg(test)]
mod tests;

use std::{collections::HashSet, mem, path::PathBuf};

use clap::ValueEnum as _;

use super::{
    Command, DryRun, Invocation, ParseProblem, Secret, ServerSide,
    flags::{self, Arity, Flag, LearnedFlags, Meaning, Scope},
    parse_bool,
    pflag::{self, BadValue, ParsedArguments},
};

/// Parses the arguments that follow the program name.
///
/// Relative paths are left for [`Invocation::resolve`].
pub fn parse(args: &[String]) -> Invocation {
    parse_with(args, &LearnedFlags::new()).invocation
}

/// A command line, as far as the known flags explain it.
pub(super) struct Reading {
    pub(super) invocation: Invocation,
    /// The first flag that is not known, with its dashes.
    pub(super) unknown_flag: Option<String>,
}

/// Parses the arguments like [`parse`], but also knows the `learned` flags. Those are flags that
/// Belay's own table lacks, each with an assumption about what kind of flag it is.
pub(super) fn parse_with(args: &[String], learned: &LearnedFlags) -> Reading {
    let command_index = find_command(args, learned);
    let command = command_index.map_or(Command::PluginOrNone, |index| parse_command(&args[index]));
    let scope = match command {
        Command::Install => Some(Scope::Install),
        Command::Upgrade => Some(Scope::Upgrade),
        Command::Template => Some(Scope::Template),
        Command::Other(_) | Command::PluginOrNone => None,
    };

    // Helm's first pass knows only the global flags.
    let mut builder = InvocationBuilder::default();
    builder.invocation.command = command;
    let skip_nothing = None;
    pflag::parse(args, skip_nothing, Scope::Root, learned, &mut |flag, value| {
        builder.set(flag, value)
    });
    let Some(scope) = scope else {
        // An unknown flag may have taken the command for its value.
        let before = &args[..command_index.unwrap_or(args.len())];
        let parsed = pflag::parse(before, skip_nothing, Scope::Root, learned, &mut |_, _| Ok(()));
        let invocation = builder.finish().with_problem(ParseProblem::Command);
        return Reading { invocation, unknown_flag: parsed.unknown_flag };
    };

    // Its last pass knows the command's flags too.
    builder.first_pass = mem::take(&mut builder.invocation.given_flags);
    let ParsedArguments { positional, problem, unknown_flag, .. } =
        pflag::parse(args, command_index, scope, learned, &mut |flag, value| {
            builder.set(flag, value)
        });
    let (release, release_problem) = match builder.release(&positional, scope) {
        Ok(release) => (release, None),
        Err(problem) => (None, Some(problem)),
    };

    let malformed = builder.malformed();
    let mut invocation = builder.finish();
    invocation.release = release;
    for problem in [problem, release_problem, malformed].into_iter().flatten() {
        invocation = invocation.with_problem(problem);
    }
    Reading { invocation, unknown_flag }
}

/// Returns the index of the command. Like cobra, it takes the first argument that is neither a flag
/// nor, judging by the global flags alone, a flag's value.
pub(super) fn find_command(args: &[String], learned: &LearnedFlags) -> Option<usize> {
    let mut index = 0;
    while let Some(word) = args.get(index) {
        if word == "--" {
            return None;
        }
        if !word.is_empty() && !word.starts_with('-') {
            return Some(index);
        }

        index += if takes_next_argument(word, learned) { 2 } else { 1 };
    }
    None
}

/// Whether Helm takes the argument after `word` for its value while it looks for the command.
fn takes_next_argument(word: &str, learned: &LearnedFlags) -> bool {
    if word.contains('=') {
        return false;
    }

    let known = match (word.strip_prefix("--"), word.as_bytes()) {
        (Some(name), _) => flags::find_long(name, Scope::Root),
        (None, [b'-', letter]) => flags::find_short(*letter, Scope::Root),
        _ => return false,
    };
    let learned = learned.get(word).copied().filter(|flag| flag.is_known_to(Scope::Root));
    // cobra assumes that a flag which it does not know has a value.
    known.or(learned).is_none_or(|flag| flag.arity == Arity::Value)
}

fn parse_command(word: &str) -> Command {
    match word {
        "install" => Command::Install,
        "upgrade" => Command::Upgrade,
        "template" => Command::Template,
        // Helm's other commands, with their aliases.
        "__complete" | "__completeNoDesc" | "completion" | "create" | "del" | "delete" | "dep"
        | "dependencies" | "dependency" | "docs" | "env" | "fetch" | "get" | "help" | "hist"
        | "history" | "inspect" | "lint" | "list" | "ls" | "package" | "plugin" | "pull"
        | "push" | "registry" | "repo" | "rollback" | "search" | "show" | "status" | "test"
        | "un" | "uninstall" | "verify" | "version" => Command::Other(word.to_owned()),
        _ => Command::PluginOrNone,
    }
}

/// Accumulates flags during parsing.
#[derive(Default)]
struct InvocationBuilder<'a> {
    invocation: Invocation,
    /// The global flags seen in the first pass.
    first_pass: Vec<&'static str>,
    server_side: Option<&'a str>,
    dry_run: Option<&'a str>,
    validate: bool,
    generate_name: bool,
    name_template: bool,
}

impl<'a> InvocationBuilder<'a> {
    fn set(&mut self, flag: &'static Flag, value: Option<&'a str>) -> Result<(), BadValue> {
        let text = value.unwrap_or_default();
        let is_on = match flag.arity {
            Arity::Switch => parse_bool(value.unwrap_or("true")).ok_or(BadValue)?,
            Arity::Value | Arity::OptionalValue => true,
        };
        // An empty value counts as unset.
        let non_empty = || if text.is_empty() { None } else { Some(text.to_owned()) };
        let invocation = &mut self.invocation;
        let kube = &mut invocation.kube;

        match flag.meaning {
            Meaning::Nothing => {}
            Meaning::Integer => {
                text.parse::<i32>().map_err(|_| BadValue)?;
            }
            Meaning::Namespace => kube.namespace = non_empty(),
            Meaning::KubeContext => kube.kube_context = non_empty(),
            Meaning::Kubeconfig => kube.kubeconfig = non_empty().map(PathBuf::from),
            Meaning::KubeApiserver => kube.kube_apiserver = non_empty(),
            Meaning::KubeToken => kube.kube_token = non_empty().map(Secret::from),
            Meaning::KubeCaFile => kube.kube_ca_file = non_empty().map(PathBuf::from),
            Meaning::KubeAsUser => kube.kube_as_user = non_empty(),
            Meaning::KubeAsGroup => kube.kube_as_group.push(text.to_owned()),
            Meaning::KubeTlsServerName => kube.kube_tls_server_name = non_empty(),
            Meaning::KubeInsecureSkipTlsVerify => kube.kube_insecure_skip_tls_verify = is_on,
            Meaning::ServerSide if flag.arity == Arity::Switch => {
                self.server_side = Some(if is_on { "true" } else { "false" });
            }
            Meaning::ServerSide => self.server_side = Some(text),
            Meaning::DryRun => self.dry_run = Some(value.unwrap_or("client")),
            Meaning::PostRenderer => invocation.post_renderer = non_empty(),
            Meaning::Timeout => invocation.timeout = text.parse().ok(),
            Meaning::Validate => self.validate = is_on,
            Meaning::ForceReplace => invocation.force_replace = is_on,
            Meaning::TakeOwnership => invocation.take_ownership = is_on,
            Meaning::RollbackOnFailure => invocation.rollback_on_failure = is_on,
            Meaning::Wait => invocation.waits = is_on && !matches!(text, "false" | "hookOnly"),
            Meaning::ForceConflicts => invocation.force_conflicts = is_on,
            Meaning::IsUpgrade => invocation.is_upgrade = is_on,
            Meaning::OutputDir => invocation.has_output_dir = !text.is_empty(),
            Meaning::NoHooks => invocation.no_hooks = is_on,
            Meaning::GenerateName => self.generate_name = is_on,
            Meaning::NameTemplate => self.name_template = !text.is_empty(),
        }

        // Only the connection flags are recorded, because each of them overrides one of Helm's
        // variables by being present.
        let is_connection_flag = flag.scopes == [Scope::Root]
            && !matches!(flag.meaning, Meaning::Nothing | Meaning::Integer);
        if is_connection_flag && !invocation.given_flags.contains(&flag.name) {
            invocation.given_flags.push(flag.name);
        }
        Ok(())
    }

    /// Picks the release name from the positional arguments.
    fn release(&self, positional: &[&str], scope: Scope) -> Result<Option<String>, ParseProblem> {
        let is_generated = self.generate_name || self.name_template;
        // The arguments are `RELEASE CHART`, or only `CHART` if Helm makes up the name.
        match positional {
            [_, _] if is_generated => Err(ParseProblem::NamedTwice),
            [release, _] => Ok(Some((*release).to_owned())),
            [_] if scope == Scope::Template || (scope == Scope::Install && is_generated) => {
                Ok(None)
            }
            _ => Err(ParseProblem::Names { count: positional.len() }),
        }
    }

    fn server_side(&self) -> Result<Option<ServerSide>, ParseProblem> {
        let Some(text) = self.server_side else { return Ok(None) };
        let ignore_case = false;
        match ServerSide::from_str(text, ignore_case) {
            Ok(server_side) => Ok(Some(server_side)),
            Err(_) => Err(ParseProblem::Value { flag: "server-side" }),
        }
    }

    fn dry_run(&self) -> Result<Option<DryRun>, ParseProblem> {
        let mut dry_run = None;
        if let Some(text) = self.dry_run {
            let parsed = parse_dry_run(text, &self.invocation.command);
            dry_run = Some(parsed.ok_or(ParseProblem::Value { flag: "dry-run" })?);
        }

        // Only `helm template` has `--validate`.
        Ok(if self.validate { Some(DryRun::Server) } else { dry_run })
    }

    /// Finds an invalid value that Helm rejects only after parsing all flags.
    fn malformed(&self) -> Option<ParseProblem> {
        self.server_side().err().or(self.dry_run().err())
    }

    fn finish(self) -> Invocation {
        let server_side = self.server_side().unwrap_or_default();
        let dry_run = self.dry_run().unwrap_or_default();
        let mut invocation = Invocation { server_side, dry_run, ..self.invocation };

        // A flag that only the first pass has seen was found by accident. That pass reads the `-n`
        // in `--post-renderer-args -n` as a flag, and the last pass reads it as a value.
        let last_pass = mem::take(&mut invocation.given_flags);
        invocation.accidental_flags =
            self.first_pass.iter().copied().filter(|flag| !last_pass.contains(flag)).collect();
        invocation.given_flags =
            without_duplicates(self.first_pass.into_iter().chain(last_pass).collect());

        // Each pass appends the groups again.
        invocation.kube.kube_as_group =
            without_duplicates(mem::take(&mut invocation.kube.kube_as_group));
        invocation
    }
}

fn without_duplicates<T: Clone + Eq + std::hash::Hash>(mut items: Vec<T>) -> Vec<T> {
    let mut seen = HashSet::new();
    items.retain(|item| seen.insert(item.clone()));
    items
}

/// Parses a `--dry-run` value. A value that both Helm 3 and Helm 4 accept means the same in both.
fn parse_dry_run(text: &str, command: &Command) -> Option<DryRun> {
    let is_template = *command == Command::Template;
    match text {
        // Helm 4 uses `unset` internally for the flag without a value.
        "client" | "unset" => Some(DryRun::Client),
        "server" => Some(DryRun::Server),
        // `helm template` is always a dry run, so there these values select the server's.
        "none" | "false" => Some(if is_template { DryRun::Server } else { DryRun::None }),
        "" => Some(if is_template { DryRun::Client } else { DryRun::None }),
        _ => match parse_bool(text) {
            Some(true) => Some(DryRun::Client),
            Some(false) if !is_template => Some(DryRun::None),
            Some(false) | None => None,
        },
    }
}
