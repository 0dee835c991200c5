//! Repeats Helm's command as a dry run, because Helm 3 shows a post-renderer no hooks.
//!
//! That run must never upgrade, and never start `belay` again. A later flag does not clear an
//! earlier `--post-renderer`, so the arguments are built anew from the table of known flags. The
//! output has the chart's Secrets, and none of it may be printed.

use std::{env, path::Path, process, time::Duration};

use belay_render_rules::record::Record;

use super::{
    Command, Invocation, ask, command_line,
    flags::{Flag, LearnedFlags, Meaning, Scope},
    parent, pflag,
};

/// Set for the dry run, so that no `belay` below it would start another one.
const NESTING_VARIABLE: &str = "BELAY_IN_DRY_RUN";

/// The flags that would change the chart's folder or the output's format, or reach a post-renderer.
const DROPPED_FLAGS: [&str; 3] = ["dependency-update", "output", "post-renderer-args"];

/// Why the dry run has shown nothing, as part of a sentence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoDryRun {
    #[error("belay cannot run this Helm again")]
    NoHelm,
    #[error("belay does not know all of Helm's arguments")]
    UnknownArgument,
    #[error("some values do not come from a regular file, so they cannot be read twice")]
    IrregularFile,
    #[error("Helm's dry run has failed, or has taken too long")]
    Failed,
}

/// Returns the revision that this Helm is about to store, as the chart renders it.
pub fn render_again(helm: &Invocation, timeout: Duration) -> Result<Record, NoDryRun> {
    if env::var_os(NESTING_VARIABLE).is_some() {
        return Err(NoDryRun::NoHelm);
    }
    let executable = helm.executable.as_deref().ok_or(NoDryRun::NoHelm)?;
    let process = helm.process_id.and_then(parent::command_of).ok_or(NoDryRun::NoHelm)?;

    let is_regular = |file: &str| is_regular_file(&process.folder.join(file));
    let arguments = build_arguments(&process.arguments, is_regular)?;

    let mut command = process::Command::new(executable);
    command.args(arguments).current_dir(&process.folder).env(NESTING_VARIABLE, "true");
    let output = ask::output_of(&mut command, timeout).ok_or(NoDryRun::Failed)?;

    // Helm may first say which chart it has pulled.
    let json = output.trim_end().lines().next_back().unwrap_or_default();
    serde_json::from_str(json).map_err(|_| NoDryRun::Failed)
}

/// Builds the arguments of the dry run from Helm's own.
fn build_arguments(
    original: &[String],
    is_regular: impl Fn(&str) -> bool,
) -> Result<Vec<String>, NoDryRun> {
    let invocation = command_line::parse(original);
    let (command, scope) = match invocation.command {
        Command::Install => ("install", Scope::Install),
        Command::Upgrade => ("upgrade", Scope::Upgrade),
        _ => return Err(NoDryRun::UnknownArgument),
    };

    let learned = LearnedFlags::new();
    let mut flags = Vec::new();
    let command_index = command_line::find_command(original, &learned);
    let parsed = pflag::parse(original, command_index, scope, &learned, &mut |flag, value| {
        flags.push((flag, value));
        Ok(())
    });
    // A flag that Helm has found by accident would be missing, so the run could reach another
    // place.
    if invocation.problem.is_some()
        || parsed.has_skipped_flag
        || !invocation.accidental_flags.is_empty()
    {
        return Err(NoDryRun::UnknownArgument);
    }

    let mut arguments = [command, "--dry-run=server", "--output=json"].map(str::to_owned).to_vec();
    for (flag, value) in flags.into_iter().filter(|(flag, _)| !is_dropped(flag)) {
        if !files_in(flag, value.unwrap_or_default()).into_iter().all(&is_regular) {
            return Err(NoDryRun::IrregularFile);
        }
        arguments.push(match value {
            Some(value) => format!("--{}={value}", flag.name),
            None => format!("--{}", flag.name),
        });
    }

    arguments.push("--".to_owned());
    arguments.extend(parsed.positional.into_iter().map(str::to_owned));
    Ok(arguments)
}

fn is_dropped(flag: &Flag) -> bool {
    matches!(flag.meaning, Meaning::DryRun | Meaning::PostRenderer | Meaning::RollbackOnFailure)
        || DROPPED_FLAGS.contains(&flag.name)
}

/// The files from which a flag takes values.
fn files_in<'a>(flag: &Flag, value: &'a str) -> Vec<&'a str> {
    let entries = value.split(',');
    match flag.name {
        "values" => entries.collect(),
        "set-file" => {
            entries.map(|entry| entry.split_once('=').map_or("", |(_, file)| file)).collect()
        }
        _ => Vec::new(),
    }
}

/// Whether a second run reads the same from this path. `/dev/stdin` and the like name another file
/// in each process.
fn is_regular_file(path: &Path) -> bool {
    let is_descriptor =
        ["/dev/stdin", "/dev/fd", "/proc"].iter().any(|name| path.starts_with(name));
    !is_descriptor && path.is_file()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::{NoDryRun::*, *};
    use crate::helm::{DryRun, flags::FLAGS};

    fn build(line: &str) -> Result<Vec<String>, NoDryRun> {
        let words: Vec<_> = line.split(' ').map(str::to_owned).collect();
        build_arguments(&words, |file| file.starts_with("values"))
    }

    /// `expected` follows the command and the two flags that every dry run starts with.
    #[rstest]
    #[case::plain("install till ./c --post-renderer belay", Ok("-- till ./c"))]
    #[case::short_flags(
        "-n shop upgrade -if values.yaml till ./c",
        Ok("--namespace=shop --install --values=values.yaml -- till ./c")
    )]
    #[case::no_dry_run("upgrade till ./c --dry-run=none -o yaml --atomic", Ok("-- till ./c"))]
    #[case::a_value_like_a_flag(
        "upgrade till ./c --set --dry-run=false --dependency-update",
        Ok("--set=--dry-run=false -- till ./c")
    )]
    #[case::a_name_like_a_flag("upgrade -- till --dry-run=false", Ok("-- till --dry-run=false"))]
    #[case::files(
        "upgrade till ./c --set-file a=values.a,b=values.b",
        Ok("--set-file=a=values.a,b=values.b -- till ./c")
    )]
    #[case::standard_input("upgrade till ./c -f values.yaml,-", Err(IrregularFile))]
    #[case::a_second_file(
        "upgrade till ./c --set-file a=values.a,b=/dev/stdin",
        Err(IrregularFile)
    )]
    #[case::unknown("upgrade till ./c --colourful", Err(UnknownArgument))]
    #[case::unknown_with_a_value("upgrade till ./c --shade=red", Err(UnknownArgument))]
    #[case::an_unknown_letter("upgrade till ./c -z=red", Err(UnknownArgument))]
    #[case::by_accident("upgrade till ./c --post-renderer-args -nother", Err(UnknownArgument))]
    #[case::a_preview("template till ./c --is-upgrade", Err(UnknownArgument))]
    fn the_dry_run_renders_the_same_or_does_not_start(
        #[case] line: &str,
        #[case] expected: Result<&str, NoDryRun>,
    ) {
        let rest = build(line).map(|arguments| arguments[3..].join(" "));

        assert_eq!(rest, expected.map(str::to_owned));
    }

    #[test]
    fn no_flag_makes_the_dry_run_write_or_start_a_post_renderer() {
        let mut built = 0;
        for flag in FLAGS {
            for value in ["", "=false", "=none", " belay", " --dry-run=false"] {
                let line = format!("upgrade till ./c --post-renderer belay --{}{value}", flag.name);
                let Ok(arguments) = build(&line) else { continue };

                let again = command_line::parse(&arguments);
                assert_eq!(again.dry_run, Some(DryRun::Server), "{line}");
                assert_eq!(again.post_renderer, None, "{line}");
                built += 1;
            }
        }
        assert!(built > FLAGS.len(), "{built}");
    }

    #[rstest]
    #[case(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml"), true)]
    #[case(env!("CARGO_MANIFEST_DIR"), false)]
    #[case("/dev/stdin", false)]
    #[case("/proc/self/cmdline", false)]
    #[case("https://charts.example/values.yaml", false)]
    fn only_a_regular_file_is_read_twice(#[case] path: &str, #[case] expected: bool) {
        assert_eq!(is_regular_file(Path::new(path)), expected);
    }
}
