//! `history --diff`: compares the pod templates of two Releases. A Release's template comes from
//! the ReplicaSet with its images. If there is none, only the images are compared.

use std::{ffi::OsString, fs, process::Command};

use belay_api::Release;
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

pub(super) fn run(
    pair: &str,
    args: &HistoryArgs,
    snapshot: &Snapshot,
    all: &[Entry],
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let wrong = || Error::usage(format!("--diff {pair:?}: expected two Releases, as in -1,-2"));
    let (one, other) = pair.split_once(',').ok_or_else(wrong)?;
    let (one, other) = (chosen(one.trim(), all)?, chosen(other.trim(), all)?);
    // A diff reads from old to new, whatever the order of the arguments.
    let (new, old) = if one <= other { (one, other) } else { (other, one) };
    let entry = |index: usize| all.get(index).ok_or_else(wrong);
    let (old, new) = (entry(old)?, entry(new)?);
    let (old_text, new_text, is_whole) = texts(snapshot, old, new)?;
    if !is_whole {
        session
            .out
            .note("note: a Release has no ReplicaSet any more, so only the images are compared")?;
    }
    let differs = old_text != new_text;
    if let Some(program) = session.out.variable("KUBECTL_EXTERNAL_DIFF").map(str::to_owned) {
        session.out.flush()?;
        external(&program, (&old.name, &old_text), (&new.name, &new_text))?;
    } else if differs {
        print(session, (&old.name, &old_text), (&new.name, &new_text))?;
    } else {
        session.out.note(format!("{} and {} do not differ", old.name, new.name))?;
    }
    Ok(if differs && args.exit_code { Exit::Error } else { Exit::Done })
}

/// Returns the index of the Release that an argument names. `-1` is the newest.
fn chosen(word: &str, all: &[Entry]) -> Result<usize, Error> {
    if let Some(back) = word.strip_prefix('-').and_then(|back| back.parse::<usize>().ok()) {
        let index = back.checked_sub(1).filter(|index| *index < all.len());
        return index.ok_or_else(|| {
            Error::usage(format!("--diff {word}: there are {} Releases", all.len()))
        });
    }
    let is_it = |entry: &Entry| {
        entry.name == word
            || entry.tag == word
            || belay_engine::version::VersionId::from(entry.tag.as_str()).is_called(word)
    };
    all.iter().position(is_it).ok_or_else(|| {
        Error::new(Class::NotFound, format!("no Release {word:?}")).hint(format!(
            "known: {}",
            all.iter().map(|one| one.name.as_str()).collect::<Vec<_>>().join(", ")
        ))
    })
}

fn texts(snapshot: &Snapshot, old: &Entry, new: &Entry) -> Result<(String, String, bool), Error> {
    let release =
        |entry: &Entry| snapshot.releases.values().find(|one| one.name_any() == entry.name);
    let sets = snapshot.replica_sets.items();
    let template = |entry: &Entry| template(release(entry)?, sets);
    if let (Some(old), Some(new)) = (template(old), template(new)) {
        return Ok((object::yaml(&old)?, object::yaml(&new)?, true));
    }
    let images = |entry: &Entry| {
        let status = release(entry).and_then(|release| release.status.as_ref());
        let images = status.map(|status| status.images.as_slice()).unwrap_or_default();
        object::yaml(&json!({ "images": images }))
    };
    Ok((images(old)?, images(new)?, false))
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
    // The order of `kubectl get -o yaml`.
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

fn print(
    session: &mut Session<'_>,
    (old_name, old): (&str, &str),
    (new_name, new): (&str, &str),
) -> Result<(), Error> {
    session.out.line(Line::new().with(Paint::Bold, format!("--- {old_name}")))?;
    session.out.line(Line::new().with(Paint::Bold, format!("+++ {new_name}")))?;
    let diff = TextDiff::from_lines(old, new);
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
fn external(
    program: &str,
    (old_name, old): (&str, &str),
    (new_name, new): (&str, &str),
) -> Result<(), Error> {
    let failed =
        |why: String| Error::other(format!("run KUBECTL_EXTERNAL_DIFF {program:?}: {why}"));
    let folder = tempfile::tempdir().map_err(|error| failed(error.to_string()))?;
    let write = |name: &str, text: &str| -> Result<OsString, Error> {
        let path = folder.path().join(format!("{name}.yaml"));
        fs::write(&path, text).map_err(|error| failed(error.to_string()))?;
        Ok(path.into_os_string())
    };
    let mut words = program.split_whitespace();
    let command = words.next().ok_or_else(|| failed("it is empty".to_owned()))?;
    let files = [write(old_name, old)?, write(new_name, new)?];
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
