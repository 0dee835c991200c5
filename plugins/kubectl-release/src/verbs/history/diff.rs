//! `history --diff`: compares the pod templates of two Releases. A Release's template comes from
//! the ReplicaSet with its images. If there is none, only the images are compared.

use std::{ffi::OsString, fs, process::Command};

use belay_api::Release;
use belay_engine::version::VersionId;
use kube::ResourceExt as _;
use serde_json::{Value, json};
use similar::{ChangeTag, TextDiff};

use super::args::HistoryArgs;
use crate::{
    Error, Exit, Session,
    error::Class,
    facts::history::Entry,
    print::{Line, Paint, object},
    read::{Snapshot, slim::ReplicaSet},
};

/// The label that the Deployment controller adds to each template.
const HASH: &str = "pod-template-hash";

/// One side of the diff.
struct Side<'a> {
    release: &'a str,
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
    entries: &[Entry],
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let malformed = || Error::usage(format!("--diff {pair:?}: expected two Releases, as in -1,-2"));
    let (first, second) = pair.split_once(',').ok_or_else(malformed)?;
    let first = index_of(first.trim(), entries)?;
    let second = index_of(second.trim(), entries)?;

    // A diff reads from old to new, whatever the order of the arguments.
    let old = entries.get(first.max(second)).ok_or_else(malformed)?;
    let new = entries.get(first.min(second)).ok_or_else(malformed)?;
    let Sides { old, new, has_templates } = sides(snapshot, old, new)?;
    if !has_templates {
        session
            .out
            .note("note: a Release has no ReplicaSet any more, so only the images are compared")?;
    }

    let differs = old.yaml != new.yaml;
    if let Some(program) = session.out.variable("KUBECTL_EXTERNAL_DIFF").map(str::to_owned) {
        session.out.flush()?;
        run_external(&program, &old, &new)?;
    } else if differs {
        print(session, &old, &new)?;
    } else {
        session.out.note(format!("{} and {} do not differ", old.release, new.release))?;
    }
    Ok(if differs && args.exit_code { Exit::Error } else { Exit::Done })
}

/// Returns the index of the Release that an argument names. `-1` is the newest.
fn index_of(word: &str, entries: &[Entry]) -> Result<usize, Error> {
    if let Some(back) = word.strip_prefix('-').and_then(|back| back.parse::<usize>().ok()) {
        let index = back.checked_sub(1).filter(|index| *index < entries.len());
        return index.ok_or_else(|| {
            Error::usage(format!("--diff {word}: there are {} Releases", entries.len()))
        });
    }

    let is_named = |entry: &Entry| {
        entry.name == word
            || entry.tag == word
            || VersionId::from(entry.tag.as_str()).is_called(word)
    };
    entries.iter().position(is_named).ok_or_else(|| {
        let names: Vec<_> = entries.iter().map(|entry| entry.name.as_str()).collect();
        Error::new(Class::NotFound, format!("no Release {word:?}"))
            .hint(format!("known: {}", names.join(", ")))
    })
}

fn sides<'e>(snapshot: &Snapshot, old: &'e Entry, new: &'e Entry) -> Result<Sides<'e>, Error> {
    let release =
        |entry: &Entry| snapshot.releases.values().find(|release| release.name_any() == entry.name);
    let template = |entry: &Entry| template(release(entry)?, snapshot.replica_sets.items());
    let (old_value, new_value, has_templates) = match (template(old), template(new)) {
        (Some(old), Some(new)) => (old, new, true),
        _ => (images(release(old)), images(release(new)), false),
    };

    Ok(Sides {
        old: Side { release: &old.name, yaml: object::yaml(&old_value)? },
        new: Side { release: &new.name, yaml: object::yaml(&new_value)? },
        has_templates,
    })
}

fn images(release: Option<&Release>) -> Value {
    let status = release.and_then(|release| release.status.as_ref());
    let images = status.map(|status| status.images.as_slice()).unwrap_or_default();
    json!({ "images": images })
}

/// Returns the pod template of the newest ReplicaSet that has all of the Release's images.
fn template(release: &Release, sets: &[ReplicaSet]) -> Option<Value> {
    let images = &release.status.as_ref()?.images;
    if images.is_empty() {
        return None;
    }

    let has_images = |set: &&ReplicaSet| {
        let pod = &set.spec.template["spec"];
        images.iter().all(|image| {
            let (list, name) = match image.container.strip_prefix("init:") {
                Some(name) => ("initContainers", name),
                None => ("containers", image.container.as_str()),
            };
            let wanted = image.stored.as_ref().unwrap_or(&image.asked);
            let mut containers = pod[list].as_array().into_iter().flatten();
            containers.any(|container| container["name"] == name && container["image"] == *wanted)
        })
    };
    let mut template = sets.iter().find(has_images)?.spec.template.clone();

    // Sort the keys as `kubectl get -o yaml` does.
    template.sort_all_objects();
    if let Some(metadata) = template.get_mut("metadata").and_then(Value::as_object_mut) {
        // Older API servers send `creationTimestamp: null`.
        metadata.retain(|_, value| !value.is_null());
    }
    if let Some(labels) = template.pointer_mut("/metadata/labels").and_then(Value::as_object_mut) {
        labels.shift_remove(HASH);
    }
    Some(json!({ "template": template }))
}

fn print(session: &mut Session<'_>, old: &Side<'_>, new: &Side<'_>) -> Result<(), Error> {
    session.out.line(Line::new().with(Paint::Bold, format!("--- {}", old.release)))?;
    session.out.line(Line::new().with(Paint::Bold, format!("+++ {}", new.release)))?;

    let diff = TextDiff::from_lines(old.yaml.as_str(), new.yaml.as_str());
    for hunk in diff.unified_diff().context_radius(3).iter_hunks() {
        session.out.line(Line::new().dim(hunk.header().to_string()))?;
        for change in hunk.iter_changes() {
            let (sign, paint) = match change.tag() {
                ChangeTag::Delete => ('-', Paint::Bad),
                ChangeTag::Insert => ('+', Paint::Good),
                ChangeTag::Equal => (' ', Paint::Plain),
            };
            let text = change.value().trim_end_matches('\n');
            session.out.line(Line::new().with(paint, format!("{sign}{text}")))?;
        }
    }
    Ok(())
}

/// Runs `KUBECTL_EXTERNAL_DIFF` on two files. As in kubectl, the command is split at white space.
/// Exit code 1 means that the files differ, and is not an error.
fn run_external(program: &str, old: &Side<'_>, new: &Side<'_>) -> Result<(), Error> {
    let failed =
        |why: String| Error::other(format!("run KUBECTL_EXTERNAL_DIFF {program:?}: {why}"));
    let folder = tempfile::tempdir().map_err(|error| failed(error.to_string()))?;
    let write = |side: &Side<'_>| -> Result<OsString, Error> {
        let path = folder.path().join(format!("{}.yaml", side.release));
        fs::write(&path, &side.yaml).map_err(|error| failed(error.to_string()))?;
        Ok(path.into_os_string())
    };

    let mut words = program.split_whitespace();
    let command = words.next().ok_or_else(|| failed("it is empty".to_owned()))?;
    let files = [write(old)?, write(new)?];
    let status = Command::new(command)
        .args(words)
        .args(files)
        .status()
        .map_err(|error| failed(error.to_string()))?;
    match status.code() {
        Some(0 | 1) => Ok(()),
        _ => Err(failed(status.to_string())),
    }
}
