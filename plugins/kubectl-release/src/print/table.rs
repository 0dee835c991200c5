//! Tables in kubectl's style: upper-case headers, two spaces between columns, and no padding after
//! the last. Widths are measured in terminal columns.

use std::io;

use super::{
    style::{Paint, Style},
    text::{Line, width},
};
use crate::out::Out;

#[derive(Debug, Clone, Default)]
pub struct Table {
    columns: Vec<&'static str>,
    rows: Vec<Vec<Line>>,
    /// The width that the table must fit into, and the steps that make it narrower.
    fit: Option<(usize, &'static [Shrink])>,
}

/// A column's name, and the smallest width that it may be cut to. A width of 0 removes the column.
pub type Shrink = (&'static str, usize);

const GAP: usize = 2;

impl Table {
    pub fn of(names: &[&'static str]) -> Self {
        Self { columns: names.to_vec(), ..Self::default() }
    }

    /// Makes the table shrink by these steps, in order, until it is no wider than `columns`.
    pub fn fit(&mut self, columns: usize, steps: &'static [Shrink]) {
        self.fit = Some((columns, steps));
    }

    /// Appends a row. Extra cells are dropped, and an empty cell shows as `-`.
    pub fn row(&mut self, cells: impl IntoIterator<Item = Line>) {
        let mut cells: Vec<Line> =
            cells.into_iter().take(self.columns.len()).map(Line::cell).collect();
        for cell in &mut cells {
            if cell.is_empty() {
                *cell = Line::from((Paint::Dim, "-"));
            }
        }
        self.rows.push(cells);
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the width that each column needs.
    pub fn widths(&self, style: Style) -> Vec<usize> {
        let mut widths: Vec<usize> = self.columns.iter().map(|column| width(column)).collect();
        for row in &self.rows {
            for (widest, cell) in widths.iter_mut().zip(row) {
                *widest = (*widest).max(width(&cell.plain_text(style)));
            }
        }

        let (limit, steps) = self.fit.unwrap_or_default();
        for &(name, min_width) in steps {
            let total: usize =
                widths.iter().filter(|width| **width > 0).map(|width| width + GAP).sum();
            let excess = total.saturating_sub(limit + GAP);
            if excess == 0 {
                break;
            }

            let Some(index) = self.columns.iter().position(|column| *column == name) else {
                continue;
            };
            let width = &mut widths[index];
            *width = if min_width == 0 {
                0
            } else {
                width.saturating_sub(excess).max(min_width).min(*width)
            };
        }
        widths
    }

    /// Formats the table with these column widths.
    pub fn lines(&self, style: Style, widths: &[usize], headers: bool) -> Vec<Line> {
        let header = self.columns.iter().map(|column| Line::from(*column)).collect::<Vec<_>>();

        let mut lines = Vec::new();
        if headers {
            lines.push(self.aligned(&header, style, widths));
        }
        lines.extend(self.rows.iter().map(|row| self.aligned(row, style, widths)));
        lines
    }

    fn aligned(&self, cells: &[Line], style: Style, widths: &[usize]) -> Line {
        let (_, steps) = self.fit.unwrap_or_default();
        let shown = cells.iter().zip(&self.columns).zip(widths).filter(|(_, width)| **width > 0);

        let mut line = Line::new();
        let mut padding = 0;
        for ((cell, column), &wanted) in shown {
            // A watch keeps the widths of its first table. A later cell may be wider than that, so
            // it is never cut below the column's minimum.
            let cell = match steps.iter().find(|(name, min_width)| name == column && *min_width > 0)
            {
                Some((_, min_width)) => cell.elided(style, wanted.max(*min_width)),
                None => cell.clone(),
            };
            line = line.plain(" ".repeat(padding));
            padding = wanted.saturating_sub(width(&cell.plain_text(style))) + GAP;
            line = line.and(cell);
        }
        line
    }

    pub fn print(&self, out: &mut Out, headers: bool) -> io::Result<()> {
        let style = out.style;
        for line in self.lines(style, &self.widths(style), headers) {
            out.line(line)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::print::Icon;

    fn text(table: &Table, style: Style) -> String {
        let lines = table.lines(style, &table.widths(style), true);
        lines.iter().flat_map(|line| [line.render(style), "\n".to_owned()]).collect()
    }

    #[test]
    fn columns_are_as_wide_as_a_terminal_shows_them() {
        let mut table = Table::of(&["NAME", "STATUS", "INFO"]);
        table.row(["日本".into(), Line::new().icon(Icon::Good, "Ready"), Line::new()]);
        table.row(["a".into(), "b".into(), "more\nlines".into()]);
        assert_eq!(
            text(&table, Style::default()),
            "NAME  STATUS   INFO\n日本  ✔ Ready  -\na     b        more…\n"
        );
        assert_eq!(
            text(&table, Style { colour: false, ascii: true }).lines().nth(2).unwrap(),
            "a                 b        more..."
        );
    }

    #[test]
    fn colour_takes_no_room() {
        let mut table = Table::of(&["A", "B"]);
        table.row([(Paint::Bad, "xx").into(), "y".into()]);
        assert_eq!(
            text(&table, Style { colour: true, ascii: false }),
            "A   B\n\u{1b}[31mxx\u{1b}[0m  y\n"
        );
    }

    #[test]
    fn cells_beyond_the_columns_are_dropped() {
        for (count, expected) in [(1, "A\n1\n"), (2, "A  B\n1  2\n")] {
            let mut table = Table::of(&["A", "B"][..count]);
            table.row(["1".into(), "2".into()]);
            assert_eq!(text(&table, Style::default()), expected);
        }
    }
}
