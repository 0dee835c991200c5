//! Prints findings for people. A finding that many targets share appears once, with their names.

use belay_plugin_core::{
    Error, Session,
    print::{Line, Paint, width},
};

use crate::facts::{Finding, Level};

/// The width that is assumed without a terminal. A fix that does not fit goes on the next line.
const MAX_LINE_WIDTH: usize = 160;
/// Where a finding continues on the next line.
const FIX_COLUMN: usize = 9;
/// What separates a finding from a fix on the same line.
const FIX_GAP: &str = "    ";
/// How many objects must have a finding before it is printed only once for all of them.
const MIN_GROUP_SIZE: usize = 3;

/// Which findings are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// All problems, and the installation's checks that pass.
    Brief,
    /// Also the forecast for `helm upgrade`.
    Forecast,
    /// Every finding, each on a line of its own.
    Full,
}

/// A finding, and every object that has it.
#[derive(Debug)]
struct FindingGroup<'a> {
    finding: &'a Finding,
    objects: Vec<&'a str>,
}

pub(super) fn print(
    findings: &[Finding],
    detail: Detail,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let groups = group_findings(findings, detail);
    let ungrouped = groups.iter().filter(|group| group.objects.len() == 1);
    let name_width = ungrouped.map(|group| width(&group.finding.object)).max().unwrap_or_default();
    let max_width = session.out.columns().unwrap_or(MAX_LINE_WIDTH);

    for (index, group) in groups.iter().enumerate() {
        let finding = group.finding;
        let line = first_line(group, name_width);

        // The findings about one Helm release's fields share a fix, which follows the last of them.
        let next = groups.get(index + 1).map(|next| next.finding);
        let is_fix_shared =
            next.is_some_and(|next| next.field.is_some() && shown_fix(next) == shown_fix(finding));
        let fix =
            if is_fix_shared { None } else { shown_fix(finding).map(|fix| format!("fix: {fix}")) };

        // Put the fix on the finding's own line, if it belongs to that line alone and fits.
        if let Some(fix) = &fix
            && group.objects.len() == 1
            && finding.field.is_none()
            && width(&line.plain_text(session.out.style)) + FIX_GAP.len() + width(fix) <= max_width
        {
            session.out.print_line(line.plain(FIX_GAP).plain(fix.as_str()))?;
            continue;
        }

        session.out.print_line(line)?;
        let names = if group.objects.len() > 1 { Some(group.objects.join(", ")) } else { None };
        for text in names.into_iter().chain(fix) {
            session.out.print_line(
                Line::from(" ".repeat(FIX_COLUMN) + &text).with_hanging_indent(FIX_COLUMN),
            )?;
        }
    }
    Ok(())
}

/// A check that has passed gets no advice.
fn shown_fix(finding: &Finding) -> Option<&str> {
    if finding.level == Level::Ok { None } else { finding.fix.as_deref() }
}

fn first_line(group: &FindingGroup<'_>, name_width: usize) -> Line {
    let finding = group.finding;
    let line =
        Line::new().with_hanging_indent(FIX_COLUMN).plain(" ").icon(finding.level.icon(), "");
    let line = line.dim(format!(" {} ", finding.check.id()));

    if group.objects.len() > 1 {
        let count = format!("{} targets", group.objects.len());
        return line.with(Paint::Bold, count).plain(format!("  {}", finding.general_message()));
    }
    let is_about_installation = finding.object.is_empty();
    if is_about_installation {
        return line.plain(finding.message.clone());
    }
    let pad = " ".repeat(name_width.saturating_sub(width(&finding.object)));
    line.with(Paint::Bold, finding.object.clone()).plain(format!("{pad}  {}", finding.message))
}

impl Detail {
    fn shows(self, finding: &Finding) -> bool {
        let is_about_installation = finding.object.is_empty();
        if finding.level != Level::Ok || is_about_installation {
            return true;
        }

        match self {
            Self::Brief => false,
            Self::Forecast => finding.forecast.is_some(),
            Self::Full => true,
        }
    }
}

fn group_findings(findings: &[Finding], detail: Detail) -> Vec<FindingGroup<'_>> {
    let shown: Vec<_> = findings.iter().filter(|finding| detail.shows(finding)).collect();

    let mut groups: Vec<FindingGroup<'_>> = Vec::new();
    for finding in shown.iter().copied() {
        // Skip a finding whose object an earlier group already lists.
        if groups
            .iter()
            .any(|group| group.objects.len() > 1 && group.finding.can_merge_with(finding))
        {
            continue;
        }

        let alike = shown.iter().filter(|other| other.can_merge_with(finding));
        let mut objects: Vec<_> = alike.map(|other| other.object.as_str()).collect();
        // A target has some findings once for each container.
        objects.dedup();
        if detail == Detail::Full || objects.len() < MIN_GROUP_SIZE {
            objects = vec![&finding.object];
        }
        groups.push(FindingGroup { finding, objects });
    }
    groups
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::facts::Check;

    #[rstest]
    #[case(Detail::Brief, &["a b d", "c", "e", "f"])]
    #[case(Detail::Full, &["a", "b", "c", "d", "e", "f", "g"])]
    fn finding_of_many_targets_is_printed_once(#[case] detail: Detail, #[case] expected: &[&str]) {
        let label = |name| {
            Finding::new(Check::VersionLabel, Level::Note, name, name).with_shared_message("old")
        };
        let stall = |name| Finding::new(Check::Summary, Level::Error, name, "Stalled");
        let findings = [
            label("a"),
            label("b"),
            label("c").with_fix("its own fix"),
            label("d"),
            stall("e"),
            stall("f"),
            Finding::new(Check::Summary, Level::Ok, "g", "Ready"),
        ];
        let groups = group_findings(&findings, detail);
        let objects: Vec<_> = groups.iter().map(|group| group.objects.join(" ")).collect();
        assert_eq!(objects, expected);
    }
}
