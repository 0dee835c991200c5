//! Lines made of styled spans. Every span is sanitized when it is printed, so no text from the
//! cluster reaches the terminal unchecked.

use belay_engine::support::commits;
use unicode_width::UnicodeWidthStr as _;

use super::{
    clean,
    style::{Icon, Paint, Style},
};

/// Returns the width of the text in terminal columns.
pub fn width(text: &str) -> usize {
    text.width()
}

/// Splits text before each space at which a line may break. A command counts as one word.
fn words(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let (word, rest) = text.split_at(first_word_length(text));
        text = rest;
        if word.is_empty() { None } else { Some(word) }
    })
}

/// Returns the length of the first word or command in bytes, with the spaces before it.
fn first_word_length(text: &str) -> usize {
    let word = text.trim_start_matches(' ').trim_start_matches('`');
    let is_command = ["kubectl ", "helm "].iter().any(|program| word.starts_with(program));
    // A command contains spaces, so it ends only at what follows a command in Belay's messages.
    let terminators: &[&str] = if is_command { &["; ", "  ", "`", " ("] } else { &[" "] };
    let end = terminators.iter().filter_map(|end| word.find(end)).min().unwrap_or(word.len());

    // Punctuation after a command stays on its line.
    let end = match word[end..].find(' ') {
        Some(space) => end + space,
        None => word.len(),
    };
    text.len() - word.len() + end
}

/// A piece of text with one style.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Span {
    paint: Paint,
    text: String,
}

/// A line, or a cell of a table.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Line {
    spans: Vec<Span>,
    /// The column at which the line continues after a break. It is `None` for a line that must not
    /// wrap, such as a table's row.
    indent: Option<usize>,
}

impl Line {
    pub const fn new() -> Self {
        Self { spans: Vec::new(), indent: None }
    }

    pub fn styled(paint: Paint, text: impl Into<String>) -> Self {
        Self::new().with(paint, text)
    }

    /// Lets the line wrap and continue at column `indent`. An indent that is already set is kept.
    #[must_use]
    pub fn with_hanging_indent(self, indent: usize) -> Self {
        Self { indent: self.indent.or(Some(indent)), ..self }
    }

    /// Breaks the line at spaces to fit `columns`. A command stays whole, so that it can be pasted.
    pub fn wrapped(&self, style: Style, columns: usize) -> Vec<Self> {
        let Some(indent) = self.indent else { return vec![self.clone()] };

        // A word can cross spans. So the breaks are found in the plain text, and each word then
        // takes its characters with their colours from `chars`.
        let mut chars = self.spans.iter().flat_map(|span| {
            span.printable(style).chars().map(|char| (span.paint, char)).collect::<Vec<_>>()
        });
        let text = self.plain_text(style);

        let mut lines = Vec::new();
        let mut line = Self::new();
        let mut column = 0;
        for mut word in words(&text) {
            let trimmed = word.trim_start_matches(' ');
            let overflows = column > indent && column + width(word) > columns;
            // A word that is too long for any line stays here, unless this line is half full.
            let break_helps = indent + width(trimmed) <= columns || column > columns / 2;
            if overflows && !trimmed.is_empty() && break_helps {
                lines.push(std::mem::replace(&mut line, " ".repeat(indent).into()));
                // Skip the spaces at the break.
                chars.by_ref().take(word.len() - trimmed.len()).for_each(drop);
                column = indent;
                word = trimmed;
            }

            column += width(word);
            for (paint, char) in chars.by_ref().take(word.chars().count()) {
                match line.spans.last_mut() {
                    Some(span) if span.paint == paint => span.text.push(char),
                    _ => line = line.with(paint, char),
                }
            }
        }
        lines.push(line);
        lines
    }

    /// Shortens the line to `columns` by replacing its middle with `…`. The ends are kept, because
    /// that is where names and versions differ most. Of a digest the start is kept, because people
    /// know it by that.
    #[must_use]
    pub fn elided(&self, style: Style, columns: usize) -> Self {
        let text: Vec<char> = self.plain_text(style).chars().collect();
        let Some(first) = self.spans.first() else { return self.clone() };
        if text.len() <= columns {
            return self.clone();
        }

        let ellipsis = width(&style.fit_charset("…"));
        if let Some((name, digest)) = split_off_digest(&self.plain_text(style))
            && let Some(room) = columns.checked_sub(1 + digest.len() + ellipsis)
            && room > ellipsis
        {
            let name = Self::new().with(first.paint, name).elided(style, room);
            return name.with(first.paint, format!("@{digest}…"));
        }

        let kept = columns.saturating_sub(ellipsis);
        let start = &text[..kept / 2];
        let end = &text[text.len() - kept.div_ceil(2)..];
        Self::new().with(first.paint, start.iter().chain(&['…']).chain(end).collect::<String>())
    }

    /// Appends styled text.
    #[must_use]
    pub fn with(mut self, paint: Paint, text: impl Into<String>) -> Self {
        self.spans.push(Span { paint, text: text.into() });
        self
    }

    /// Appends plain text.
    #[must_use]
    pub fn plain(self, text: impl Into<String>) -> Self {
        self.with(Paint::Plain, text)
    }

    /// Appends dimmed text.
    #[must_use]
    pub fn dim(self, text: impl Into<String>) -> Self {
        self.with(Paint::Dim, text)
    }

    /// Appends an icon and a word, in the icon's colour.
    #[must_use]
    pub fn icon(self, icon: Icon, word: &str) -> Self {
        self.with(icon.paint(), format!("{} {word}", icon.as_str()).trim_end().to_owned())
    }

    /// Appends another line's spans.
    #[must_use]
    pub fn append(mut self, other: Self) -> Self {
        self.spans.extend(other.spans);
        self
    }

    pub fn is_empty(&self) -> bool {
        self.spans.iter().all(|span| span.text.is_empty())
    }

    /// Returns the text to print, with colour codes.
    pub fn render(&self, style: Style) -> String {
        self.spans.iter().map(|span| style.paint(span.paint, &span.printable(style))).collect()
    }

    /// Returns the text to print without colour codes, for measuring.
    pub fn plain_text(&self, style: Style) -> String {
        self.spans.iter().map(|span| span.printable(style)).collect()
    }

    /// Like `render`, but truncated to `columns`.
    pub fn render_clipped(&self, style: Style, columns: usize) -> String {
        let mut remaining = columns;
        let mut clipped = String::new();
        for span in &self.spans {
            let text = span.printable(style);
            if width(&text) <= remaining {
                remaining -= width(&text);
                clipped.push_str(&style.paint(span.paint, &text));
                continue;
            }

            let mut part = String::new();
            for char in text.chars() {
                let size = width(char.encode_utf8(&mut [0; 4]));
                if size > remaining {
                    break;
                }
                remaining -= size;
                part.push(char);
            }
            clipped.push_str(&style.paint(span.paint, &part));
            break;
        }
        clipped
    }

    #[must_use]
    pub fn with_short_commits(mut self) -> Self {
        for span in &mut self.spans {
            span.text = commits::shorten(&span.text);
        }
        self
    }

    /// Truncates each span at its first newline.
    #[must_use]
    pub fn into_cell(mut self) -> Self {
        for span in &mut self.spans {
            if span.text.contains('\n') {
                span.text = clean::cell(&span.text).into_owned();
            }
        }
        self
    }
}

impl Span {
    /// Returns the text without control characters, and in ASCII if the style requires that.
    fn printable(&self, style: Style) -> String {
        style.fit_charset(&clean::line(&self.text)).into_owned()
    }
}

impl From<&str> for Line {
    fn from(text: &str) -> Self {
        Self::new().plain(text)
    }
}

impl From<String> for Line {
    fn from(text: String) -> Self {
        Self::new().plain(text)
    }
}

/// Splits `site:latest@sha256:3f9c1ab2…` into the name and the first digits of the digest.
fn split_off_digest(text: &str) -> Option<(&str, &str)> {
    const KEPT_DIGITS: usize = 7;

    let (name, digest) = text.rsplit_once('@')?;
    let digits = digest.strip_prefix("sha256:").unwrap_or(digest);
    let is_digest =
        digits.len() > KEPT_DIGITS && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_digest.then(|| (name, &digits[..KEPT_DIGITS]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[rstest::rstest]
    #[case::fits("Cause: one two", &["Cause: one two"])]
    #[case::text(
        "Cause: one two three four five six",
        &["Cause: one two three four five", "       six"]
    )]
    #[case::command(
        "Cause: it waits; run: kubectl release why a; or not",
        &["Cause: it waits; run:", "       kubectl release why a;", "       or not"]
    )]
    #[case::long_command(
        "Fix:   kubectl release resume web --allow 1.0",
        &["Fix:   kubectl release resume web --allow 1.0"]
    )]
    #[case::quoted_command(
        "Cause: the next `helm upgrade x` keeps it",
        &["Cause: the next", "       `helm upgrade x` keeps", "       it"]
    )]
    fn text_wraps_and_a_command_stays_whole(#[case] text: &str, #[case] expected: &[&str]) {
        let lines = Line::from(text).with_hanging_indent(7).wrapped(Style::default(), 30);
        let lines: Vec<_> = lines.iter().map(|line| line.render(Style::default())).collect();
        assert_eq!(lines, expected);
    }

    #[test]
    fn a_line_is_cleaned_and_coloured_piece_by_piece() {
        let line = Line::new().plain("a\u{1b}[2J ").icon(Icon::Bad, "Stalled");
        let style = Style { uses_colour: true, is_ascii_only: false };
        assert_eq!(line.render(style), "a^[[2J \u{1b}[31m✖ Stalled\u{1b}[0m");
        assert_eq!(
            line.render(Style { uses_colour: false, is_ascii_only: true }),
            "a^[[2J x Stalled"
        );
    }

    #[rstest::rstest]
    #[case::fits("site:latest@3f9c1ab2d4e5", 24, "site:latest@3f9c1ab2d4e5")]
    #[case::short_digest("site:latest@3f9c1ab2d4e5", 20, "site:latest@3f9c1ab…")]
    #[case::whole_digest("site:latest@sha256:3f9c1ab2d4e58a3c4184b7", 20, "site:latest@3f9c1ab…")]
    #[case::long_name("storefront:latest@3f9c1ab2d4e5", 20, "store…atest@3f9c1ab…")]
    #[case::no_digest("storefront@2.10.0-alpine", 20, "storefron…0.0-alpine")]
    fn a_shortened_line_keeps_the_start_of_a_digest(
        #[case] text: &str,
        #[case] columns: usize,
        #[case] expected: &str,
    ) {
        let style = Style::default();
        assert_eq!(Line::from(text).elided(style, columns).render(style), expected);
    }

    #[test]
    fn a_line_is_clipped_by_columns_not_by_bytes() {
        let line = Line::new().plain("日本").dim("語x");
        assert_eq!(line.render_clipped(Style::default(), 5), "日本");
        assert_eq!(line.render_clipped(Style::default(), 6), "日本語");
        assert_eq!(line.render_clipped(Style::default(), 99), "日本語x");
    }
}
