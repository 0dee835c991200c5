//! The output of `explain`, as a table or as JSON.

use std::fmt::Write as _;

use belay_api::target::Gate;
use belay_engine::{Timestamp, annotations::TargetSettings};
use serde::Serialize;

use super::selection::SelectionResult;

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    pub repository: ExplainedRepository,
    /// The value of `--running`.
    pub running: Option<String>,
    /// A description of which releases are followed.
    pub follows: String,
    /// The number of releases that were read.
    #[serde(rename = "read")]
    pub read_count: usize,
    /// Whether the repository has more releases than were read.
    pub truncated: bool,
    /// The candidates, best first. There are at most as many as in a target's status.
    pub candidates: Vec<ExplainedCandidate>,
    /// The tag of the chosen candidate.
    pub chosen: Option<String>,
    /// When a waiting candidate becomes eligible.
    #[serde(rename = "again")]
    pub eligible_at: Option<Timestamp>,
    /// Why nothing is chosen although a version may be newer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unclear: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExplainedRepository {
    /// The current `owner/name`.
    pub name: String,
    pub id: u64,
    pub private: bool,
    /// Whether the requested name is an old one.
    pub renamed: bool,
    /// Whether it was read without a credential.
    pub anonymous: bool,
    /// Whether it is an image repository, for which only `name` and `anonymous` are known.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub registry: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExplainedCandidate {
    pub tag: String,
    pub published: Option<Timestamp>,
    /// The image tag for this release, or empty if there is none.
    pub image_tag: String,
    /// The gate that holds it back.
    pub gate: Option<Gate>,
    /// The reason, for users.
    pub message: String,
    /// Whether the operator would deploy it.
    pub chosen: bool,
}

const HEADER: [&str; 6] = ["", "TAG", "PUBLISHED", "IMAGE TAG", "GATE", "WHY"];

impl Explanation {
    pub(super) fn new(
        repository: ExplainedRepository,
        settings: &TargetSettings,
        running: Option<&str>,
        selected: SelectionResult,
    ) -> Self {
        let SelectionResult { candidates, choice, eligible_at, read_count, truncated, unclear } =
            selected;
        let candidates: Vec<_> = candidates
            .into_iter()
            .enumerate()
            .map(|(index, candidate)| ExplainedCandidate {
                tag: candidate.tag.to_string(),
                published: candidate.rank.published,
                image_tag: candidate.image_tag,
                gate: candidate.gate,
                message: candidate.message,
                chosen: choice == Some(index),
            })
            .collect();

        let chosen = choice.and_then(|index| candidates.get(index));
        Self {
            repository,
            running: running.map(str::to_owned),
            follows: describe_followed_versions(settings),
            read_count,
            truncated,
            chosen: chosen.map(|candidate| candidate.tag.clone()),
            candidates,
            eligible_at,
            unclear,
        }
    }

    /// Formats the inputs, a table of candidates, and the outcome.
    pub fn to_table(&self) -> String {
        let running =
            self.running.as_deref().unwrap_or("not given, so every release counts as newer");

        // Writing to a String cannot fail.
        let mut text = String::new();
        let _ = writeln!(text, "repository  {}", self.repository.describe());
        let _ = writeln!(text, "follows     {}", self.follows);
        let _ = writeln!(text, "running     {running}");

        if !self.candidates.is_empty() {
            text.push('\n');
            self.write_rows(&mut text);
        }
        let _ = writeln!(text, "\n{}", self.describe_outcome());
        without_control_characters(&text)
    }

    fn write_rows(&self, text: &mut String) {
        let mut rows = vec![HEADER.map(str::to_owned)];
        rows.extend(self.candidates.iter().map(ExplainedCandidate::row));

        let mut widths = [0; HEADER.len()];
        for row in &rows {
            for (width, cell) in widths.iter_mut().zip(row) {
                *width = cell.chars().count().max(*width);
            }
        }

        for row in &rows {
            let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}"));
            let line = cells.collect::<Vec<_>>().join("  ");
            text.push_str(line.trim_end());
            text.push('\n');
        }
    }

    fn describe_outcome(&self) -> String {
        let mut text = match &self.chosen {
            Some(tag) => format!("{tag} would be rolled out, once its image is there."),
            None if !self.candidates.is_empty() => "Nothing would be rolled out.".to_owned(),
            None if self.repository.registry => {
                format!("There is no candidate: {}.", self.unclear.as_deref().unwrap_or("no tags"))
            }
            None => "There is no candidate: the repository has no such release.".to_owned(),
        };

        if let Some(time) = self.eligible_at {
            let _ = write!(text, " That changes by itself at {time}.");
        }

        let shown = self.candidates.len();
        if self.repository.registry {
            text.push_str(" Only the highest tags of the running form are shown.");
        } else if shown < self.read_count {
            let read_count = self.read_count;
            let _ = write!(text, " Of {read_count} releases that were read, {shown} are shown.");
        }

        if self.truncated {
            text.push_str(" The repository has more, which are not read.");
        }
        text
    }
}

impl ExplainedRepository {
    fn describe(&self) -> String {
        let Self { name, id, .. } = self;
        if self.registry {
            let access = if self.anonymous { ", listed without a credential" } else { "" };
            return format!("{name} (tags{access})");
        }

        let visibility = if self.private { "private" } else { "public" };
        let renamed = if self.renamed { ", asked for under an old name" } else { "" };
        let access = if self.anonymous { ", read without a token" } else { "" };
        format!("{name} ({visibility}, id {id}{renamed}{access})")
    }
}

impl ExplainedCandidate {
    /// The cells of this candidate, in the order of [`HEADER`].
    fn row(&self) -> [String; 6] {
        let mark = if self.chosen { "*" } else { "" };
        let published = self.published.map_or("-".to_owned(), |time| time.to_string());
        let image_tag = if self.image_tag.is_empty() { "-" } else { &self.image_tag };
        let gate = self.gate.map_or("free".to_owned(), |gate| gate.to_string());
        let message = if self.chosen { "the operator would take it" } else { &self.message };

        [
            mark.to_owned(),
            self.tag.clone(),
            published,
            image_tag.to_owned(),
            gate,
            message.to_owned(),
        ]
    }
}

/// Describes which releases the settings follow.
fn describe_followed_versions(settings: &TargetSettings) -> String {
    let noun = if settings.repo.is_registry() { "tag" } else { "release" };
    let mut text = match &settings.range {
        Some(range) => format!("the highest {noun} in {range}"),
        None if settings.needs_release_list() => format!("the highest {noun}"),
        None => "GitHub's latest release".to_owned(),
    };
    let _ = write!(text, " by the pattern {}", settings.tag_pattern);
    text
}

/// Replaces control characters, because the text comes from a server and goes to a terminal.
fn without_control_characters(text: &str) -> String {
    let printable = |character: char| {
        if character.is_control() && character != '\n' { '\u{fffd}' } else { character }
    };
    text.chars().map(printable).collect()
}
