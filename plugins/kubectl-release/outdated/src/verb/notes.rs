//! Says what the answer does not cover, and sums it up.

use belay_plugin_core::verbs::display::pluralize;

use super::{OutdatedArgs, report::Row};
use crate::facts::{Doubts, Status, UncheckedPods};

/// How many names a note has before it only counts the others.
const MAX_NAMES: usize = 3;

pub(super) fn on_doubts(
    rows: &[Row<'_>],
    unchecked_pods: &UncheckedPods,
    args: &OutdatedArgs,
) -> Vec<String> {
    let rows_with = |has_doubt: fn(Doubts) -> bool| -> Vec<_> {
        rows.iter().filter(|row| has_doubt(row.finding.doubts)).collect()
    };
    let mut notes = Vec::new();

    let undated = rows_with(|doubts| doubts.is_date_unchecked);
    if !undated.is_empty() {
        let mut questions = undated.iter().filter_map(|row| row.used.question.as_ref());
        let saves_pulls = args.name.is_none()
            && questions.any(|question| question.image.repository().host() == "docker.io");
        let remedy =
            if saves_pulls { ". On Docker Hub, name a workload to check them" } else { "" };
        notes.push(format!(
            "note: dates were not checked for {}, so a higher tag may name an older image{remedy}",
            pluralize(undated.len(), "image")
        ));
    }

    let uncompared = rows_with(|doubts| doubts.is_digest_unchecked);
    if !uncompared.is_empty() {
        let workloads: Vec<_> = uncompared.iter().map(|row| row.used.workload()).collect();
        notes.push(format!(
            "note: a tag with two numbers may point to a newer patch, and the digests of {} could \
             not be compared",
            name_some(&workloads)
        ));
    }

    match unchecked_pods {
        Ok(pods) if pods.is_empty() => {}
        Ok(pods) => notes.push(format!(
            "note: pods of other kinds of workloads were not checked: {}",
            name_some(pods)
        )),
        Err(why) => notes.push(format!("note: there may be pods that were not checked: {why}")),
    }
    notes
}

pub(super) fn summary(rows: &[Row<'_>], unchecked_pods: &UncheckedPods) -> String {
    let with = |status| rows.iter().filter(|row| row.finding.status == status).count();
    let pods = match unchecked_pods {
        Ok(pods) if !pods.is_empty() => format!("; {} not checked", pluralize(pods.len(), "pod")),
        Ok(_) | Err(_) => String::new(),
    };
    format!(
        "{} outdated, {} up to date, {} unknown{pods}.",
        with(Status::Outdated),
        with(Status::UpToDate),
        with(Status::Unknown)
    )
}

pub(super) fn name_some(names: &[String]) -> String {
    match names.split_at_checked(MAX_NAMES) {
        Some((first, rest)) if !rest.is_empty() => {
            format!("{} and {} more", first.join(", "), rest.len())
        }
        _ => names.join(", "),
    }
}
