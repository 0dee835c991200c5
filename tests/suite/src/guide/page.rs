//! Parses a guide page into the commands to run, their expected output, and the files to write.

use crate::helms::Major;
use anyhow::{Result, bail, ensure};

/// Languages of blocks that are not run.
const TEXT: [&str; 4] = ["json", "sh", "text", "yaml"];

/// Why a command may be left out: it needs a cloud, or GitHub itself.
const REASONS: [&str; 2] = ["cloud", "github"];

const END_OF_COMMENT: &str = "-->";

/// A page, as one Helm runs it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Page {
    pub steps: Vec<Step>,
    /// The commands that are not run, each as `REASON: COMMAND`.
    pub not_run: Vec<String>,
    /// The lines that must arrive in the chat.
    pub chat: Vec<String>,
    /// The hidden commands that no sentence of the page names as a precondition.
    pub unannounced: Vec<String>,
    /// Whether a block belongs to one Helm, so that the page is run with each.
    pub for_each_helm: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// `shown` is the output that the page expects.
    Command { line: usize, command: String, shown: Vec<String> },
    /// A file that the page shows.
    File { name: String, text: String },
    /// YAML that the reader adds to a file, which keeps all that it has.
    Addition { name: String, text: String },
}

/// A fenced code block, or a `<!-- console` comment, which runs but is hidden from readers.
struct Block<'p> {
    line: usize,
    info: &'p str,
    /// For a comment, the words with which the page says that its commands have happened.
    given: Option<&'p str>,
    end: &'static str,
    lines: Vec<&'p str>,
}

impl Step {
    pub fn command(&self) -> Option<&str> {
        match self {
            Self::Command { command, .. } => Some(command),
            Self::File { .. } | Self::Addition { .. } => None,
        }
    }
}

impl Page {
    pub fn read(text: &str, major: Major) -> Result<Self> {
        let mut page = Self::default();
        for block in blocks(text)? {
            let first = page.steps.len();
            page.add(&block, major)?;

            if let Some(words) = block.given {
                let line = block.line;
                ensure!(says(text, words), "line {line}: the page does not say {words:?}");
            } else if block.end == END_OF_COMMENT {
                let commands = page.steps[first..].iter().filter_map(Step::command);
                page.unannounced.extend(commands.map(str::to_owned));
            }
        }
        Ok(page)
    }

    fn add(&mut self, block: &Block<'_>, major: Major) -> Result<()> {
        let Block { line, info, .. } = *block;
        match (info, major) {
            ("console", _) => self.session(block),
            ("console helm3", Major::Three) | ("console helm4", Major::Four) => {
                self.for_each_helm = true;
                self.session(block)
            }
            ("console helm3" | "console helm4", _) => {
                self.for_each_helm = true;
                Ok(())
            }
            (info, _) if info.starts_with("console not-run=") => self.left_out(block),
            (info, _) if info.starts_with("yaml file=") || info.starts_with("yaml add=") => {
                let name = info.split_once('=').unwrap_or_default().1.to_owned();
                let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
                ensure!(name.chars().all(plain), "line {line}: {name:?} is no plain name");

                let text = block.lines.join("\n") + "\n";
                self.steps.push(if info.starts_with("yaml add=") {
                    Step::Addition { name, text }
                } else {
                    Step::File { name, text }
                });
                Ok(())
            }
            ("text chat", _) => {
                self.chat.extend(block.lines.iter().map(|line| (*line).to_owned()));
                Ok(())
            }
            (info, _) if TEXT.contains(&info) => {
                let command = block.lines.iter().find(|line| line.starts_with("$ "));
                ensure!(command.is_none(), "line {line}: nothing runs {command:?}");
                Ok(())
            }
            (info, _) => bail!("line {line}: a block is marked {info:?}"),
        }
    }

    fn session(&mut self, block: &Block<'_>) -> Result<()> {
        let first = self.steps.len();
        for (number, text) in (block.line + 1..).zip(&block.lines) {
            if let Some(command) = text.strip_prefix("$ ") {
                let command = command.to_owned();
                self.steps.push(Step::Command { line: number, command, shown: Vec::new() });
                continue;
            }
            let step = self.steps[first..].last_mut();
            let Some(Step::Command { command, shown, .. }) = step else {
                bail!("line {number} has no command");
            };
            match text.strip_prefix("> ") {
                Some(more) if shown.is_empty() => {
                    command.push('\n');
                    command.push_str(more);
                }
                _ => shown.push((*text).to_owned()),
            }
        }
        Ok(())
    }

    fn left_out(&mut self, block: &Block<'_>) -> Result<()> {
        let reason = block.info.trim_start_matches("console not-run=");
        let line = block.line;
        ensure!(REASONS.contains(&reason), "line {line}: {reason:?} is no reason to leave it out");
        let commands = block.lines.iter().filter_map(|text| text.strip_prefix("$ "));
        self.not_run.extend(commands.map(|command| format!("{reason}: {command}")));
        Ok(())
    }
}

/// Whether the page has these words outside the first lines of its comments.
fn says(text: &str, words: &str) -> bool {
    let lines: Vec<_> = text.lines().filter(|line| !line.starts_with("<!--")).collect();
    lines.join(" ").contains(words)
}

fn blocks(text: &str) -> Result<Vec<Block<'_>>> {
    let mut blocks = Vec::new();
    let mut open: Option<Block<'_>> = None;
    for (line, text) in (1..).zip(text.lines()) {
        if let Some(block) = &mut open {
            if text.starts_with(block.end) {
                blocks.extend(open.take());
            } else {
                block.lines.push(text);
            }
        } else if let Some(info) = text.strip_prefix("```") {
            open = Some(Block { line, info, given: None, end: "```", lines: Vec::new() });
        } else if let Some(info) = text.strip_prefix("<!-- ")
            && info.starts_with("console")
        {
            let (info, given) = match info.split_once(" given: ") {
                Some((info, words)) => (info, Some(words)),
                None => (info, None),
            };
            open = Some(Block { line, info, given, end: END_OF_COMMENT, lines: Vec::new() });
        } else {
            ensure!(!text.starts_with("$ "), "line {line}: a command outside a block is not run");
        }
    }
    let left = open.map(|block| block.line);
    ensure!(left.is_none(), "the block of line {left:?} has no end");
    Ok(blocks)
}
