//! Redraws a frame in place on a terminal.

use std::io;

use crate::{
    out::Console,
    print::{Line, Style},
};

// The terminal's escape codes.
const ERASE_REST_OF_ROW: &str = "\u{1b}[K";
const ERASE_REST_OF_SCREEN: &str = "\u{1b}[J";

#[derive(Debug, Default)]
pub(super) struct Screen {
    /// The height of the frame on the screen, in rows.
    drawn_rows: usize,
}

impl Screen {
    /// Draws a frame over the previous one. Lines are wrapped or clipped to the terminal's width,
    /// so that each takes one row. Excess lines are dropped from the bottom.
    pub(super) fn draw(&mut self, lines: &[Line], out: &mut Console) -> io::Result<()> {
        let size = out.current_size();
        let frame = render_frame(lines, out.style, self.drawn_rows, size.columns, Some(size.rows));
        self.drawn_rows = frame.rows;
        out.write_raw(&frame.text)?;
        out.flush()
    }

    /// Draws the final frame at its full height.
    pub(super) fn finish(&mut self, lines: &[Line], out: &mut Console) -> io::Result<()> {
        let height = None;
        let frame =
            render_frame(lines, out.style, self.drawn_rows, out.current_size().columns, height);
        self.drawn_rows = 0;
        out.write_raw(&frame.text)?;
        out.flush()
    }
}

struct RenderedFrame {
    /// The text with its escape codes.
    text: String,
    rows: usize,
}

/// Renders a frame that replaces the last `drawn_rows` rows. Only the final frame has no `height`.
fn render_frame(
    lines: &[Line],
    style: Style,
    drawn_rows: usize,
    width: usize,
    height: Option<usize>,
) -> RenderedFrame {
    let lines: Vec<_> = lines.iter().flat_map(|line| line.wrapped(style, width)).collect();
    // Nothing is drawn over the final frame, so a long command may take two rows there.
    let width = if height.is_some() { width } else { usize::MAX };

    // Move the cursor up to where the previous frame began.
    let mut text = if drawn_rows > 0 { format!("\r\u{1b}[{drawn_rows}A") } else { String::new() };

    // Leave one row for the cursor, below the frame.
    let room = match height {
        Some(height) => height.saturating_sub(1).max(1),
        None => lines.len(),
    };
    let shown = lines.len().min(room);
    let is_cut = shown < lines.len();
    for (index, line) in lines.iter().take(shown).enumerate() {
        // The last row says how many lines are missing, including the one that it replaces. A
        // frame of only one row keeps its first line.
        let shows_omission = is_cut && index + 1 == shown && shown > 1;
        let omission = format!("… {} more lines", lines.len() - shown + 1);
        let line = if shows_omission { Line::new().dim(omission) } else { line.clone() };
        text.push_str(&line.render_clipped(style, width));
        text.push_str(ERASE_REST_OF_ROW);
        text.push('\n');
    }

    // Erase the rest of a taller previous frame.
    text.push_str(ERASE_REST_OF_SCREEN);
    RenderedFrame { text, rows: shown }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(count: usize) -> Vec<Line> {
        (1..=count).map(|number| Line::from(format!("line {number}"))).collect()
    }

    #[test]
    fn a_frame_begins_where_the_one_before_began() {
        let RenderedFrame { text, rows } =
            render_frame(&lines(2), Style::default(), 3, 80, Some(24));
        assert_eq!(text, "\r\u{1b}[3Aline 1\u{1b}[K\nline 2\u{1b}[K\n\u{1b}[J");
        assert_eq!(rows, 2);
    }

    #[test]
    fn a_frame_is_clipped_from_the_bottom_and_at_the_right() {
        let RenderedFrame { text, rows } = render_frame(&lines(9), Style::default(), 0, 4, Some(4));
        assert_eq!(text, "line\u{1b}[K\nline\u{1b}[K\n… 7 \u{1b}[K\n\u{1b}[J");
        assert_eq!(rows, 3);
    }

    #[test]
    fn the_last_frame_is_whole() {
        let RenderedFrame { text, .. } = render_frame(&lines(9), Style::default(), 3, 80, None);
        assert!(text.contains("line 9"));
    }

    #[test]
    fn a_terminal_of_one_row_shows_the_header() {
        let RenderedFrame { text, rows } =
            render_frame(&lines(3), Style::default(), 0, 80, Some(1));
        assert_eq!((text.as_str(), rows), ("line 1\u{1b}[K\n\u{1b}[J", 1));
    }
}
