//! Formats a report as plain text.

use std::fmt::Write as _;

use belay_render_rules::one_line;

use crate::report::{Fact, Failure, Report};

pub(super) fn format_report(report: &Report) -> String {
    let mut text = String::new();
    let mut line = |words: &str| {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{}", one_line(words));
    };

    let facts = [
        ("server", &report.server),
        ("context", &report.context),
        ("namespace", &report.namespace),
        ("release", &report.release),
        ("apply", &report.apply),
    ];
    for (name, fact) in facts {
        if let Some(Fact { value, from }) = fact {
            line(&format!("{name}: {value} (from: {from})"));
        }
    }

    for decision in &report.decisions {
        line(&decision.sentence);
    }
    for field in &report.fields {
        line(&field.sentence);
    }

    let mut notes: Vec<_> = report.notes.iter().collect();
    notes.sort_by_key(|note| report.problems.level_of(note));
    for marked in notes.into_iter().flat_map(|note| report.problems.lines_of(note)) {
        line(&marked);
    }

    if report.succeeded && report.decisions.is_empty() && report.fields.is_empty() {
        line(match report.input.workloads {
            0 => "no workload in the manifests: nothing to decide",
            _ => "nothing to decide",
        });
    }
    for marked in report.error.iter().flat_map(Failure::lines) {
        line(&marked);
    }
    text
}

#[cfg(test)]
mod tests {
    use belay_render_rules::message::Message;

    use super::*;
    use crate::report::{Level, Line, Word};

    fn decision(sentence: &str) -> Line {
        Line {
            decision: Word::Pass,
            kind: "Deployment".to_owned(),
            namespace: "shop".to_owned(),
            name: "web".to_owned(),
            container: "app".to_owned(),
            list: "containers",
            chart_image: None,
            live_image: None,
            sentence: sentence.to_owned(),
        }
    }

    #[test]
    fn facts_decisions_notes_and_the_error_are_one_line_each() {
        let report = Report {
            server: Some(Fact::new("https://cluster", "helm default")),
            decisions: vec![decision("pass Deployment shop/web app a:1 (--offline)")],
            notes: vec!["two\nlines".to_owned()],
            error: Some(Failure {
                messages: vec![Message::new("it failed")],
                place_of_report: None,
            }),
            ..Report::new()
        };
        assert_eq!(
            report.to_text(),
            "server: https://cluster (from: helm default)\n\
             pass Deployment shop/web app a:1 (--offline)\n\
             note: two\u{fffd}lines\n\
             error: it failed\n"
        );
    }

    #[test]
    fn each_note_is_marked_and_the_worst_comes_first() {
        let mut report = Report { notes: vec!["a".to_owned()], ..Report::new() };
        report.notes.extend(report.problems.add(Level::Hint, Message::new("b")));
        report.warn([Message::new("c").with_command("to end it", "d")]);

        assert_eq!(report.to_text(), "warning: c\nhint: to end it: d\nhint: b\nnote: a\n");
        assert_eq!(report.problems.lines(), ["warning: c", "hint: to end it: d", "hint: b"]);
    }

    #[test]
    fn a_run_without_workloads_says_so() {
        let report = Report { succeeded: true, ..Report::new() };
        assert_eq!(report.to_text(), "no workload in the manifests: nothing to decide\n");
    }
}
