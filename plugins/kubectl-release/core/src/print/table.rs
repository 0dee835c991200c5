//! Tables in kubectl's style: upper-case headers, two spaces between columns, and no padding after
//! the last. Widths are measured in terminal columns.

use std::io;

use super::{
    style::{Paint, Style},
    text::{Line, width},
};
use crate::out::Console;

#[derive(Debug, Clone, Default)]
pub struct Table {
    columns: Vec<&'static str>,
    rows: Vec<Vec<Line>>,
    has_headers: bool,
    has_whole_commits: bool,
    /// The width to shrink to. It has no effect without `shrink_steps`.
    max_width: usize,
    /// The steps that make the table narrower while it exceeds `max_width`, in order.
    shrink_steps: &'static [Shrink],
}

/// One way to make a table narrower. Each names its column.
#[derive(Debug, Clone, Copy)]
pub enum Shrink {
    Remove(&'static str),
    /// Puts each of the column's cells on a line of its own, below its row.
    MoveBelow(&'static str),
    /// Shortens the column's cells, but not below this width.
    Cut(&'static str, usize),
}

/// The spaces between two columns.
const GAP: usize = 2;

/// What an empty cell shows.
const EMPTY: &str = "-";

impl Table {
    pub fn new(columns: &[&'static str]) -> Self {
        Self { columns: columns.to_vec(), has_headers: true, ..Self::default() }
    }

    #[must_use]
    pub fn with_headers(self, has_headers: bool) -> Self {
        Self { has_headers, ..self }
    }

    /// By default, the cells show commits as short as Git does.
    #[must_use]
    pub fn with_whole_commits(self, has_whole_commits: bool) -> Self {
        Self { has_whole_commits, ..self }
    }

    /// Makes the table shrink by these steps, in order, until it is no wider than `max_width`.
    pub fn fit(&mut self, max_width: usize, steps: &'static [Shrink]) {
        self.max_width = max_width;
        self.shrink_steps = steps;
    }

    /// Appends a row. Extra cells are dropped, and an empty cell shows as `-`.
    pub fn push_row(&mut self, cells: impl IntoIterator<Item = Line>) {
        let mut cells: Vec<Line> =
            cells.into_iter().take(self.columns.len()).map(Line::into_cell).collect();
        for cell in &mut cells {
            if cell.is_empty() {
                *cell = Line::styled(Paint::Dim, EMPTY);
            } else if !self.has_whole_commits {
                *cell = std::mem::take(cell).with_short_commits();
            }
        }
        self.rows.push(cells);
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the width of each column. A column that has been removed has the width 0.
    pub fn widths(&self, style: Style) -> Vec<usize> {
        let mut widths: Vec<usize> = self.columns.iter().map(|column| width(column)).collect();
        for row in &self.rows {
            for (widest, cell) in widths.iter_mut().zip(row) {
                *widest = (*widest).max(width(&cell.plain_text(style)));
            }
        }

        for step in self.shrink_steps {
            let excess = total_width(&widths).saturating_sub(self.max_width);
            if excess == 0 {
                break;
            }

            let (Shrink::Remove(name) | Shrink::MoveBelow(name) | Shrink::Cut(name, _)) = step;
            let Some(index) = self.columns.iter().position(|column| column == name) else {
                continue;
            };
            let width = widths[index];
            widths[index] = match *step {
                Shrink::Remove(_) | Shrink::MoveBelow(_) => 0,
                Shrink::Cut(_, min_width) => width.saturating_sub(excess).max(min_width).min(width),
            };
        }
        widths
    }

    /// Whether a column is there, and has not been removed to fit.
    pub fn shows(&self, column: &str, style: Style) -> bool {
        let mut columns = self.columns.iter().zip(self.widths(style));
        columns.any(|(name, width)| *name == column && width > 0)
    }

    /// The width of the whole table.
    pub fn width(&self, style: Style) -> usize {
        total_width(&self.widths(style))
    }

    pub fn lines(&self, style: Style) -> Vec<Line> {
        self.lines_with_widths(style, &self.widths(style))
    }

    /// Formats the table with the column widths of an earlier one.
    pub fn lines_with_widths(&self, style: Style, widths: &[usize]) -> Vec<Line> {
        let mut lines = Vec::new();
        if self.has_headers {
            let header: Vec<_> = self.columns.iter().map(|column| Line::from(*column)).collect();
            lines.push(self.align_row(&header, style, widths));
        }
        for row in &self.rows {
            lines.push(self.align_row(row, style, widths));
            lines.extend(self.line_below(row, style, widths));
        }
        lines
    }

    /// Returns the row's cell that has been moved below it, unless that is empty.
    fn line_below(&self, cells: &[Line], style: Style, widths: &[usize]) -> Option<Line> {
        let index = self.shrink_steps.iter().find_map(|step| match step {
            Shrink::MoveBelow(name) => self.columns.iter().position(|column| column == name),
            _ => None,
        })?;

        let cell = cells.get(index).filter(|cell| cell.plain_text(style) != EMPTY)?;
        let is_moved = widths.get(index) == Some(&0);
        is_moved.then(|| Line::from(" ".repeat(2 * GAP)).append(cell.clone()))
    }

    fn align_row(&self, cells: &[Line], style: Style, widths: &[usize]) -> Line {
        let mut line = Line::new();
        let mut padding = 0;
        for ((cell, column), &column_width) in cells.iter().zip(&self.columns).zip(widths) {
            if column_width == 0 {
                continue;
            }

            // A watch keeps the widths of its first table. A later cell may be wider than that, so
            // it is never cut below the column's minimum.
            let cell = match self.min_width(column) {
                Some(min_width) => cell.elided(style, column_width.max(min_width)),
                None => cell.clone(),
            };
            line = line.plain(" ".repeat(padding));
            padding = column_width.saturating_sub(width(&cell.plain_text(style))) + GAP;
            line = line.append(cell);
        }
        line
    }

    /// Returns the width that the column may be cut to, or `None` if it is never cut.
    fn min_width(&self, column: &str) -> Option<usize> {
        let widths = self.shrink_steps.iter().filter_map(|step| match *step {
            Shrink::Cut(name, min_width) if name == column => Some(min_width),
            _ => None,
        });
        widths.min()
    }

    /// Prints a long table without keeping it in memory. It goes through `rows` twice: first to
    /// measure the columns, and then to print.
    pub fn print_rows<R: IntoIterator<Item = Line>>(
        mut self,
        rows: impl Iterator<Item = R> + Clone,
        out: &mut Console,
    ) -> io::Result<()> {
        let style = out.style;
        let mut widest = vec![(0, Line::new()); self.columns.len()];
        for row in rows.clone() {
            self.push_row(row);
            for (widest, cell) in widest.iter_mut().zip(self.rows.pop().unwrap_or_default()) {
                let width = width(&cell.plain_text(style));
                if width > widest.0 {
                    *widest = (width, cell);
                }
            }
        }
        self.rows = vec![widest.into_iter().map(|(_, cell)| cell).collect()];
        let widths = self.widths(style);

        for row in rows {
            self.rows.clear();
            self.push_row(row);
            print_lines(self.lines_with_widths(style, &widths), out)?;
            self.has_headers = false;
        }
        Ok(())
    }

    pub fn print(&self, out: &mut Console) -> io::Result<()> {
        print_lines(self.lines(out.style), out)
    }
}

fn print_lines(lines: Vec<Line>, out: &mut Console) -> io::Result<()> {
    // A terminal would break a row that is too long in the middle of a word.
    out.print_lines(lines.into_iter().map(|line| line.with_hanging_indent(2 * GAP)))
}

fn total_width(widths: &[usize]) -> usize {
    let total: usize = widths.iter().filter(|width| **width > 0).map(|width| width + GAP).sum();
    // No gap follows the last column.
    total.saturating_sub(GAP)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::print::Icon;

    fn text(table: &Table, style: Style) -> String {
        let lines = table.lines(style);
        lines.iter().flat_map(|line| [line.render(style), "\n".to_owned()]).collect()
    }

    #[test]
    fn columns_are_as_wide_as_a_terminal_shows_them() {
        let mut table = Table::new(&["NAME", "STATUS", "INFO"]);
        table.push_row(["日本".into(), Line::new().icon(Icon::Good, "Ready"), Line::new()]);
        table.push_row(["a".into(), "b".into(), "more\nlines".into()]);
        assert_eq!(
            text(&table, Style::default()),
            "NAME  STATUS   INFO\n日本  ✔ Ready  -\na     b        more…\n"
        );
        assert_eq!(
            text(&table, Style { uses_colour: false, is_ascii_only: true }).lines().nth(2).unwrap(),
            "a                 b        more..."
        );
    }

    #[test]
    fn a_note_that_does_not_fit_goes_below_its_row() {
        for (columns, expected) in [
            (17, "NAME  NOTE\na     rolled back\nb     -\n"),
            (16, "NAME\na\n    rolled back\nb\n"),
        ] {
            let mut table = Table::new(&["NAME", "NOTE"]);
            table.push_row(["a".into(), "rolled back".into()]);
            table.push_row(["b".into(), Line::new()]);
            table.fit(columns, &[Shrink::MoveBelow("NOTE")]);
            assert_eq!(text(&table, Style::default()), expected);
        }
    }

    #[test]
    fn colour_takes_no_room() {
        let mut table = Table::new(&["A", "B"]);
        table.push_row([Line::styled(Paint::Bad, "xx"), "y".into()]);
        assert_eq!(
            text(&table, Style { uses_colour: true, is_ascii_only: false }),
            "A   B\n\u{1b}[31mxx\u{1b}[0m  y\n"
        );
    }

    #[test]
    fn cells_beyond_the_columns_are_dropped() {
        for (count, expected) in [(1, "A\n1\n"), (2, "A  B\n1  2\n")] {
            let mut table = Table::new(&["A", "B"][..count]);
            table.push_row(["1".into(), "2".into()]);
            assert_eq!(text(&table, Style::default()), expected);
        }
    }
}
