//! `history --diff`: compares the pod templates of two Releases. A Release's template comes from
//! the ReplicaSet with its images. If there is none, only the images are compared.

use std::{fs, io, process::Command};

use belay_api::release::ContainerImage;
use belay_engine::version::VersionId;
use kube::ResourceExt as _;
use serde_json::{Value, json};
use similar::{ChangeTag, TextDiff};

use super::args::HistoryArgs;
use crate::{
    Error, Exit, Session,
    facts::{
        changes::{HASH_LABEL, has_images},
        history::HistoryEntry,
        snapshot::{Snapshot, slim::ReplicaSet},
    },
    print::{Line, Paint, object},
};

/// One side of the diff.
struct Side<'a> {
    release_name: &'a str,
    yaml: String,
}

struct Sides<'a> {
    old: Side<'a>,
    new: Side<'a>,
    /// Whether they hold whole pod templates. Otherwise they hold only the images.
    has_templates: bool,
}

pub(super) fn run(
    pair: &str,
    args: &HistoryArgs,
    snapshot: &Snapshot,
    entries: &[HistoryEntry],
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let Some((first, second)) = pair.split_once(',') else {
        return Err(Error::usage(format!("--diff {pair:?}: expected two Releases, as in -1,-2")));
    };
    let first = index_of(first.trim(), entries)?;
    let second = index_of(second.trim(), entries)?;

    // A diff reads from old to new, whatever the order of the arguments. The entries are sorted
    // newest first.
    let old = &entries[first.max(second)];
    let new = &entries[first.min(second)];
    let Sides { old, new, has_templates } = build_sides(snapshot, old, new)?;
    if !has_templates {
        session.out.print_note(
            "note: a Release has no ReplicaSet any more, so only the images are compared",
        )?;
    }

    let differs = old.yaml != new.yaml;
    if let Some(program) = session.out.variable("KUBECTL_EXTERNAL_DIFF").map(str::to_owned) {
        session.out.flush()?;
        run_external(&program, &old, &new).map_err(|error| {
            Error::other(format!("run KUBECTL_EXTERNAL_DIFF {program:?}: {error}"))
        })?;
    } else if differs {
        print_diff(session, &old, &new)?;
    } else {
        session
            .out
            .print_note(format!("{} and {} do not differ", old.release_name, new.release_name))?;
    }

    // As with `git diff --exit-code`, the code 1 stands for a difference.
    Ok(if differs && args.exit_code { Exit::Error } else { Exit::Done })
}

/// Returns the index of the Release that an argument names. `-1` is the newest.
fn index_of(argument: &str, entries: &[HistoryEntry]) -> Result<usize, Error> {
    if let Some(back) = argument.strip_prefix('-').and_then(|back| back.parse::<usize>().ok()) {
        if back == 0 || back > entries.len() {
            let count = entries.len();
            return Err(Error::usage(format!("--diff {argument}: there are {count} Releases")));
        }
        return Ok(back - 1);
    }

    let index = entries.iter().position(|entry| {
        entry.name == argument
            || entry.tag == argument
            || VersionId::from(entry.tag.as_str()).matches_typed_digest(argument)
    });
    index.ok_or_else(|| {
        let names: Vec<_> = entries.iter().map(|entry| entry.name.as_str()).collect();
        Error::not_found(format!("no Release {argument:?}"))
            .with_hint(format!("known: {}", names.join(", ")))
    })
}

fn build_sides<'e>(
    snapshot: &Snapshot,
    old: &'e HistoryEntry,
    new: &'e HistoryEntry,
) -> Result<Sides<'e>, Error> {
    let old_images = images_of(snapshot, old);
    let new_images = images_of(snapshot, new);
    let sets = snapshot.replica_sets.items();

    let templates = (find_template(old_images, sets), find_template(new_images, sets));
    let has_templates = matches!(templates, (Some(_), Some(_)));
    let (old_value, new_value) = match templates {
        (Some(old), Some(new)) => (old, new),
        _ => (json!({ "images": old_images }), json!({ "images": new_images })),
    };

    Ok(Sides {
        old: Side { release_name: &old.name, yaml: object::format_yaml(&old_value)? },
        new: Side { release_name: &new.name, yaml: object::format_yaml(&new_value)? },
        has_templates,
    })
}

fn images_of<'s>(snapshot: &'s Snapshot, entry: &HistoryEntry) -> &'s [ContainerImage] {
    let release = snapshot.releases.values().find(|release| release.name_any() == entry.name);
    let status = release.and_then(|release| release.status.as_ref());
    status.map(|status| status.images.as_slice()).unwrap_or_default()
}

/// Returns the pod template of the newest ReplicaSet that has all of these images. `sets` must be
/// sorted newest first, as they are in a snapshot.
fn find_template(images: &[ContainerImage], sets: &[ReplicaSet]) -> Option<Value> {
    let set = sets.iter().find(|set| has_images(&set.spec.template, images))?;
    let mut template = set.spec.template.clone();

    // Sort the keys as `kubectl get -o yaml` does.
    template.sort_all_objects();
    if let Some(metadata) = template.get_mut("metadata").and_then(Value::as_object_mut) {
        // Older API servers send `creationTimestamp: null`.
        metadata.retain(|_, value| !value.is_null());
    }
    // The hash differs between any two ReplicaSets, so it would appear in every diff.
    if let Some(labels) = template.pointer_mut("/metadata/labels").and_then(Value::as_object_mut) {
        labels.shift_remove(HASH_LABEL);
    }
    Some(json!({ "template": template }))
}

fn print_diff(session: &mut Session<'_>, old: &Side<'_>, new: &Side<'_>) -> Result<(), Error> {
    session.out.print_line(Line::styled(Paint::Bold, format!("--- {}", old.release_name)))?;
    session.out.print_line(Line::styled(Paint::Bold, format!("+++ {}", new.release_name)))?;

    let diff = TextDiff::from_lines(old.yaml.as_str(), new.yaml.as_str());
    for hunk in diff.unified_diff().context_radius(3).iter_hunks() {
        session.out.print_line(Line::new().dim(hunk.header().to_string()))?;
        for change in hunk.iter_changes() {
            let (sign, paint) = match change.tag() {
                ChangeTag::Delete => ('-', Paint::Bad),
                ChangeTag::Insert => ('+', Paint::Good),
                ChangeTag::Equal => (' ', Paint::Plain),
            };
            let text = change.value().trim_end_matches('\n');
            session.out.print_line(Line::styled(paint, format!("{sign}{text}")))?;
        }
    }
    Ok(())
}

/// Runs `KUBECTL_EXTERNAL_DIFF` on two files. As in kubectl, the command is split at white space.
/// Exit code 1 means that the files differ, and is not an error.
fn run_external(program: &str, old: &Side<'_>, new: &Side<'_>) -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    let mut words = program.split_whitespace();
    let Some(executable) = words.next() else { return Err(io::Error::other("it is empty")) };

    let mut command = Command::new(executable);
    command.args(words);
    for side in [old, new] {
        let path = folder.path().join(format!("{}.yaml", side.release_name));
        fs::write(&path, &side.yaml)?;
        command.arg(path);
    }

    let status = command.status()?;
    match status.code() {
        Some(0 | 1) => Ok(()),
        _ => Err(io::Error::other(status.to_string())),
    }
}
