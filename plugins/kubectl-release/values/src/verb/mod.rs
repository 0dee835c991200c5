//! `values`: writes the versions that run into Helm values files.

mod save;

use std::path::{Path, PathBuf};

use belay_connect::file;
use belay_plugin_core::{
    Console, Error, Exit, Session,
    print::{Line, Paint},
};
use clap::Args;
use similar::{ChangeTag, TextDiff};

use self::save::FileEdit;
use crate::{
    facts::{NamedKey, ValuesFile},
    read::installation::read_installation,
};

const EXAMPLES: &str = "\
Examples:
  kubectl release values web -f values.yaml           show what would change
  kubectl release values web -f values.yaml --write   change the file
  kubectl release values web -f values.yaml --check   exit with 3 if the file is out of date
  kubectl release values web                          print a file that has only the versions

Only healthy versions are written. If a target has none, its keys stay as they are, and the
command exits with 3.";

#[derive(Debug, Clone, Args)]
#[command(after_help = EXAMPLES)]
pub struct ValuesArgs {
    /// Name of the Helm release, as `helm list` shows it
    #[arg(value_parser = parse_release_name)]
    pub release: String,
    /// A values file of the release; repeat it in the order in which Helm gets the files
    #[arg(short = 'f', long = "values", value_name = "FILE", value_delimiter = ',')]
    pub files: Vec<PathBuf>,
    /// Write the changes into the files, instead of only showing them
    #[arg(long, requires = "files", conflicts_with = "check")]
    pub write: bool,
    /// Change nothing, and exit with 3 if a file is out of date
    #[arg(long, requires = "files")]
    pub check: bool,
    /// The key that holds a target's version, such as web=image.tag. Use it if the plugin cannot
    /// find the key. You can repeat this option
    #[arg(long = "key", value_name = "[TARGET=]KEY")]
    pub keys: Vec<NamedKey>,
}

#[derive(Debug, thiserror::Error)]
#[error("the name of a Helm release has only letters, digits, '-' and '.'")]
struct InvalidReleaseName;

/// Checks the name of a Helm release. It goes into a label selector, where other characters have a
/// meaning.
fn parse_release_name(text: &str) -> Result<String, InvalidReleaseName> {
    let has_valid_chars =
        text.chars().all(|char| char.is_ascii_alphanumeric() || "-.".contains(char));
    if text.is_empty() || !has_valid_chars {
        return Err(InvalidReleaseName);
    }
    Ok(text.to_owned())
}

pub(crate) async fn run(args: &ValuesArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let files =
        args.files.iter().map(|path| read_values_file(path)).collect::<Result<Vec<_>, _>>()?;
    let cluster = session.cluster()?;
    let prefix = session.global.annotation_prefix.as_ref();
    let installation = read_installation(&cluster, &args.release, prefix).await?;

    let plan = if files.is_empty() {
        installation.new_file(&args.keys)?
    } else {
        installation.update(&files, &args.keys)?
    };

    let out = &mut *session.out;
    out.print_notes(plan.notes.iter().map(String::as_str))?;
    let exit = if plan.is_complete { Exit::Done } else { Exit::Bad };
    if files.is_empty() {
        plan.files.iter().try_for_each(|file| out.write_raw(&file.text))?;
        return Ok(exit);
    }

    let mut edits = Vec::new();
    for ((path, before), after) in args.files.iter().zip(&files).zip(&plan.files) {
        if before.text != after.text {
            edits.push(FileEdit { path, before, after });
        }
    }
    if edits.is_empty() {
        if plan.is_complete {
            out.print_note(format!("The values of {} are up to date.", args.release))?;
        }
        return Ok(exit);
    }

    // The files are written before the diff is printed, so that a closed pipe cannot prevent it.
    if args.write {
        save::replace_all(&edits)?;
    }
    for edit in &edits {
        print_diff(out, edit)?;
    }
    out.print_notes(plan.changes.iter().map(String::as_str))?;

    let names: Vec<_> = edits.iter().map(|edit| edit.after.name.as_str()).collect();
    if args.write {
        out.print_note(format!("Wrote {}.", names.join(" and ")))?;
    } else {
        let option = if args.check { "--write instead of --check" } else { "--write" };
        out.print_note(format!(
            "Run this command with {option} to change {}.",
            names.join(" and ")
        ))?;
    }
    Ok(if args.check { Exit::Bad } else { exit })
}

fn read_values_file(path: &Path) -> Result<ValuesFile, Error> {
    let name = path.display().to_string();
    let parsed = file::read(path).map_err(Into::into);
    parsed.and_then(|bytes| ValuesFile::parse(&name, &bytes)).map_err(|error| {
        Error::other(format!("read the values file {name}: {error}")).with_hint(
            "correct the file, or leave -f out to get the versions as a file of their own",
        )
    })
}

/// Prints the diff of a file. It has no lines of context, because they may hold passwords and end
/// up in a job's log.
fn print_diff(out: &mut Console, edit: &FileEdit<'_>) -> Result<(), Error> {
    let before: Vec<_> = edit.before.text.lines().collect();
    let after: Vec<_> = edit.after.text.lines().collect();
    out.print_line(format!("--- {}", edit.before.name))?;
    out.print_line(format!("+++ {}", edit.after.name))?;

    let diff = TextDiff::from_slices(&before, &after);
    for hunk in diff.unified_diff().context_radius(0).iter_hunks() {
        out.print_line(Line::new().dim(hunk.header().to_string()))?;
        for change in hunk.iter_changes() {
            let paint = if change.tag() == ChangeTag::Delete { Paint::Bad } else { Paint::Good };
            out.print_line(Line::styled(paint, format!("{}{}", change.tag(), change.value())))?;
        }
    }
    Ok(())
}
