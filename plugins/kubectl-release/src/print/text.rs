//! Lines made of styled spans. Every span is sanitized when it is printed, so no text from the
//! cluster reaches the terminal unchecked.

use unicode_width::UnicodeWidthStr as _;

use super::{
    clean,
    style::{Icon, Paint, Style},
};

/// Returns the width of the text in terminal columns.
pub fn width(text: &str) -> usize {
    text.width()
}

/// A piece of text with one style.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Span {
    paint: Paint,
    text: String,
}

/// A line, or a cell of a table.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Line(Vec<Span>);

impl Line {
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Appends styled text.
    #[must_use]
    pub fn with(mut self, paint: Paint, text: impl Into<String>) -> Self {
        self.0.push(Span { paint, text: text.into() });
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
    pub fn and(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|span| span.text.is_empty())
    }

    /// Returns the text to print, with colour codes.
    pub fn render(&self, style: Style) -> String {
        self.0.iter().map(|span| style.paint(span.paint, &span.shown(style))).collect()
    }

    /// Returns the text to print without colour codes, for measuring.
    pub fn plain_text(&self, style: Style) -> String {
        self.0.iter().map(|span| span.shown(style)).collect()
    }

    /// Like `render`, but truncated to `columns`.
    pub fn clipped(&self, style: Style, columns: usize) -> String {
        let mut left = columns;
        let mut shown = String::new();
        for span in &self.0 {
            let text = span.shown(style);
            if width(&text) <= left {
                left -= width(&text);
                shown.push_str(&style.paint(span.paint, &text));
                continue;
            }
            let mut part = String::new();
            for char in text.chars() {
                let size = width(char.encode_utf8(&mut [0; 4]));
                if size > left {
                    break;
                }
                left -= size;
                part.push(char);
            }
            shown.push_str(&style.paint(span.paint, &part));
            break;
        }
        shown
    }

    /// Truncates each span at its first newline.
    #[must_use]
    pub fn cell(mut self) -> Self {
        for span in &mut self.0 {
            if span.text.contains('\n') {
                span.text = clean::cell(&span.text).into_owned();
            }
        }
        self
    }
}

impl Span {
    fn shown(&self, style: Style) -> String {
        style.characters(&clean::line(&self.text)).into_owned()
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

impl From<(Paint, &str)> for Line {
    fn from((paint, text): (Paint, &str)) -> Self {
        Self::new().with(paint, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_cleaned_and_coloured_piece_by_piece() {
        let line = Line::new().plain("a\u{1b}[2J ").icon(Icon::Bad, "Stalled");
        let style = Style { colour: true, ascii: false };
        assert_eq!(line.render(style), "a^[[2J \u{1b}[31m✖ Stalled\u{1b}[0m");
        assert_eq!(line.render(Style { colour: false, ascii: true }), "a^[[2J x Stalled");
    }

    #[test]
    fn a_line_is_clipped_by_columns_not_by_bytes() {
        let line = Line::new().plain("日本").dim("語x");
        assert_eq!(line.clipped(Style::default(), 5), "日本");
        assert_eq!(line.clipped(Style::default(), 6), "日本語");
        assert_eq!(line.clipped(Style::default(), 99), "日本語x");
    }
}
