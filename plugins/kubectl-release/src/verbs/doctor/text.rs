//! Prints findings for people. A finding that many targets share appears once, with their names.

use crate::{
    Error, Session,
    facts::doctor::{Finding, Level},
    print::{Line, Paint, width},
};

/// A fix that would make its line wider than this goes on the next line.
const MAX_LINE_WIDTH: usize = 160;
/// Where a finding continues on the next line.
const FIX_COLUMN: usize = 9;
/// From this many objects on, the same finding is printed once.
const MANY: usize = 3;

/// Which findings are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// Of the checks that pass, only those of the installation.
    Brief,
    /// Also the forecast for `helm upgrade`.
    Forecast,
    /// All of them, and each for itself.
    Full,
}

/// A finding, and every object that has it.
#[derive(Debug)]
struct Entry<'a> {
    finding: &'a Finding,
    objects: Vec<&'a str>,
}

pub(super) fn print(
    findings: &[Finding],
    detail: Detail,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let entries = entries(findings, detail);
    let single = entries.iter().filter(|entry| entry.objects.len() == 1);
    let column = single.map(|entry| width(&entry.finding.object)).max().unwrap_or_default();
    let terminal = session.out.terminal;
    let limit = match terminal.width {
        Some(columns) if terminal.stdout => usize::from(columns),
        _ => MAX_LINE_WIDTH,
    };

    for (index, entry) in entries.iter().enumerate() {
        let finding = entry.finding;
        let line = first_line(entry, column);

        // All fields of a release share one command.
        let next = entries.get(index + 1).map(|next| next.finding);
        let is_fix_shared =
            next.is_some_and(|next| next.field.is_some() && next.fix == finding.fix);
        let fix = match &finding.fix {
            Some(fix) if !is_fix_shared => Some(format!("fix: {fix}")),
            _ => None,
        };

        if let Some(fix) = &fix
            && entry.objects.len() == 1
            && finding.field.is_none()
            && width(&line.plain_text(session.out.style)) + width(fix) + 4 <= limit
        {
            session.out.line(line.plain("    ").plain(fix.as_str()))?;
            continue;
        }

        session.out.line(line)?;
        let names = (entry.objects.len() > 1).then(|| entry.objects.join(", "));
        for text in names.into_iter().chain(fix) {
            session.out.line(Line::from(" ".repeat(FIX_COLUMN) + &text).hanging(FIX_COLUMN))?;
        }
    }
    Ok(())
}

/// `column` is the width of the objects' names.
fn first_line(entry: &Entry<'_>, column: usize) -> Line {
    let finding = entry.finding;
    let line = Line::new().hanging(FIX_COLUMN).plain(" ").icon(finding.level.icon(), "");
    let line = line.dim(format!(" {} ", finding.check.id()));

    if entry.objects.len() > 1 {
        let count = format!("{} targets", entry.objects.len());
        return line.with(Paint::Bold, count).plain(format!("  {}", finding.gist()));
    }
    if finding.object.is_empty() {
        return line.plain(finding.message.clone());
    }
    let pad = " ".repeat(column.saturating_sub(width(&finding.object)));
    line.with(Paint::Bold, finding.object.clone()).plain(format!("{pad}  {}", finding.message))
}

fn entries(findings: &[Finding], detail: Detail) -> Vec<Entry<'_>> {
    let is_shown = |finding: &&Finding| match detail {
        _ if finding.level != Level::Ok || finding.object.is_empty() => true,
        Detail::Brief => false,
        Detail::Forecast => finding.forecast.is_some(),
        Detail::Full => true,
    };
    let shown: Vec<_> = findings.iter().filter(is_shown).collect();

    let mut entries: Vec<Entry<'_>> = Vec::new();
    for finding in shown.iter().copied() {
        if entries.iter().any(|entry| entry.objects.len() > 1 && entry.finding.is_like(finding)) {
            continue;
        }
        let alike = shown.iter().filter(|other| other.is_like(finding));
        let mut objects: Vec<_> = alike.map(|other| other.object.as_str()).collect();
        // A target has some findings once for each container.
        objects.dedup();
        if detail == Detail::Full || objects.len() < MANY {
            objects = vec![&finding.object];
        }
        entries.push(Entry { finding, objects });
    }
    entries
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::facts::doctor::Check;

    #[rstest]
    #[case(Detail::Brief, &["a b d", "c", "e", "f"])]
    #[case(Detail::Full, &["a", "b", "c", "d", "e", "f", "g"])]
    fn a_finding_of_many_targets_is_one_entry(#[case] detail: Detail, #[case] expected: &[&str]) {
        let label = |name| Finding::new(Check::VersionLabel, Level::Note, name, name).shared("old");
        let stall = |name| Finding::new(Check::Summary, Level::Error, name, "Stalled");
        let findings = [
            label("a"),
            label("b"),
            label("c").fix("its own fix"),
            label("d"),
            stall("e"),
            stall("f"),
            Finding::new(Check::Summary, Level::Ok, "g", "Ready"),
        ];
        let entries = entries(&findings, detail);
        let objects: Vec<_> = entries.iter().map(|entry| entry.objects.join(" ")).collect();
        assert_eq!(objects, expected);
    }
}
