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
    /// The width to fit, and how to get there.
    fit: Option<(usize, &'static [Shrink])>,
}

/// A column, and the least width that it may be cut to. At 0 it is left out.
pub type Shrink = (&'static str, usize);

const GAP: usize = 2;

impl Table {
    pub fn of(names: &[&'static str]) -> Self {
        Self { columns: names.to_vec(), ..Self::default() }
    }

    /// Takes these steps in turn, for as long as the table is wider than `columns`.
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
            for (known, cell) in widths.iter_mut().zip(row) {
                *known = (*known).max(width(&cell.plain_text(style)));
            }
        }
        let (limit, steps) = self.fit.unwrap_or_default();
        for (name, least) in steps {
            let total: usize = widths.iter().filter(|it| **it > 0).map(|it| it + GAP).sum();
            let excess = total.saturating_sub(limit + GAP);
            let column = self.columns.iter().zip(&mut widths).find(|(column, _)| *column == name);
            if let Some((_, width)) = column.filter(|_| excess > 0) {
                *width = if *least == 0 {
                    0
                } else {
                    width.saturating_sub(excess).max(*least).min(*width)
                };
            }
        }
        widths
    }

    /// Formats the table with these column widths.
    pub fn lines(&self, style: Style, widths: &[usize], headers: bool) -> Vec<Line> {
        let header = self.columns.iter().map(|column| Line::from(*column)).collect::<Vec<_>>();
        let rows = headers.then_some(&header).into_iter().chain(&self.rows);
        rows.map(|row| self.aligned(row, style, widths)).collect()
    }

    fn aligned(&self, cells: &[Line], style: Style, widths: &[usize]) -> Line {
        let (_, steps) = self.fit.unwrap_or_default();
        let shown = cells.iter().zip(&self.columns).zip(widths).filter(|(_, width)| **width > 0);
        let (mut line, mut padding) = (Line::new(), 0);
        for ((cell, column), &wanted) in shown {
            // A watch keeps its first widths, and a later cell may exceed them by as much as a step allows.
            let cell = match steps.iter().find(|(name, least)| name == column && *least > 0) {
                Some((_, least)) => cell.elided(style, wanted.max(*least)),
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
        self.lines(style, &self.widths(style), headers)
            .into_iter()
            .try_for_each(|line| out.line(line))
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
