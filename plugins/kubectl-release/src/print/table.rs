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
}

const GAP: usize = 2;

impl Table {
    pub fn of(names: &[&'static str]) -> Self {
        Self { columns: names.to_vec(), rows: Vec::new() }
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
        widths
    }

    /// Formats the table with these column widths.
    pub fn lines(&self, style: Style, widths: &[usize], headers: bool) -> Vec<Line> {
        let header = self.columns.iter().map(|column| Line::from(*column)).collect::<Vec<_>>();
        let rows = headers.then_some(&header).into_iter().chain(&self.rows);
        rows.map(|row| aligned(row, style, widths)).collect()
    }

    pub fn print(&self, out: &mut Out, headers: bool) -> io::Result<()> {
        let style = out.style;
        self.lines(style, &self.widths(style), headers)
            .into_iter()
            .try_for_each(|line| out.line(line))
    }
}

fn aligned(cells: &[Line], style: Style, widths: &[usize]) -> Line {
    let mut line = Line::new();
    let last = cells.len().saturating_sub(1);
    for (index, cell) in cells.iter().enumerate() {
        line = line.and(cell.clone());
        if index < last {
            let wanted = widths.get(index).copied().unwrap_or_default();
            let missing = wanted.saturating_sub(width(&cell.plain_text(style)));
            line = line.plain(" ".repeat(missing + GAP));
        }
    }
    line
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
