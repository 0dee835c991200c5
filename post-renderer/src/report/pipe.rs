//! Formats what `belay` prints in a pipe: what it has kept, its warnings and its hints.

use belay_render_rules::{ObjectName, format_values, one_line};

use crate::report::{FieldLine, Line, Report, Word};

pub(super) fn format_summary(report: &Report) -> String {
    let images = report.decisions.iter().filter_map(describe_image);
    let fields = report.fields.iter().filter_map(describe_field);

    let lines = images.chain(fields).chain(report.problems.lines());
    lines.map(|line| ["belay: ", &one_line(&line), "\n"].concat()).collect()
}

fn describe_image(line: &Line) -> Option<String> {
    let Line { kind, namespace, name, container, .. } = line;
    let workload = ObjectName { kind, namespace, name };
    let live = line.live_image.as_deref()?;

    Some(match line.chart_image.as_deref().map(str::trim) {
        Some(written) if written != live => {
            format!("{workload}: {container} keeps {live}, in place of {written}")
        }
        _ => format!("{workload}: {container} keeps {live}"),
    })
}

fn describe_field(line: &FieldLine) -> Option<String> {
    if !matches!(line.decision, Word::Preserve | Word::Strip) {
        return None;
    }
    let FieldLine { kind, namespace, name, path, .. } = line;
    let object = ObjectName { kind, namespace, name };

    // The line of a Secret has no values.
    Some(match (&line.live_value, &line.chart_value) {
        (Some(live), Some(written)) if live != written => {
            let [live, written] = format_values(kind, [live, written]);
            format!("{object}: {path} keeps {live}, in place of {written}")
        }
        _ => format!("{object}: {path} keeps its live value"),
    })
}
