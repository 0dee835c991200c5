//! Finds a block of text at the end of a document whose last newline Helm 4 has cut off.
//!
//! Helm does that only when it runs a post-renderer, and passes on `|-` where the chart has `|`. So
//! adding `belay` could change a configuration file in a ConfigMap.

use std::cell::LazyCell;

use belay_ownership::{Element, FieldPath};
use belay_render_rules::{ObjectName, problem::Problem, refusal::lost_newline};
use serde_json::Value;

use crate::{
    cluster::ObjectRef,
    helm::Invocation,
    program::read::Run,
    report::Report,
    scan::{FILENAME_ANNOTATION, Manifest},
};

/// These versions of Helm cut every document that another one follows in its file. The others cut
/// only a file that does not end with a newline.
const CUTTING_VERSIONS: [&str; 4] = ["v4.2.0", "v4.2.1", "v4.2.2", "v4.2.3"];

/// Refuses a loss that a newer Helm avoids, and warns of the others. For those, the user of a
/// public chart would have no way through.
pub(super) fn check(run: &Run<'_>, report: &mut Report) -> Vec<Problem> {
    let Run { context, manifest, observed, .. } = run;
    if !run.is_helm_4 {
        return Vec::new();
    }

    let objects = manifest.parse_objects(ends_in_a_cut_block).objects;
    if objects.is_empty() {
        return Vec::new();
    }

    let names: Vec<_> = objects.iter().map(|object| observed.object_ref(object).name).collect();
    let history =
        observed.parse_history(|document| names.iter().any(|name| document.contains(name)));
    let helm_cuts = LazyCell::new(|| {
        let version = context.parent.helm().and_then(Invocation::ask_version).unwrap_or_default();
        // Helm prints something like `v4.2.0+g1a2b3c4`.
        let numbers = version.split(['+', '-', '\n']).next().unwrap_or_default();
        CUTTING_VERSIONS.contains(&numbers)
    });

    let mut refusals = Vec::new();
    for object in &objects {
        let Some((path, text)) = last_text(&object.value) else { continue };
        let previous = history.as_ref().ok().and_then(|history| history.find(&object.value).ok());
        // The deployed revision shows whether the text had a newline. Without one to compare with,
        // only Helm's version can tell, and that is asked last because it runs Helm again.
        let is_certain = match previous.and_then(|previous| previous.stored_text(&path)) {
            Some(before) if before.ends_with('\n') && !text.ends_with('\n') => true,
            None if template_continues(manifest, object.document) && *helm_cuts => false,
            _ => continue,
        };

        let ObjectRef { kind, namespace, name, .. } = observed.object_ref(object);
        let loss = lost_newline(ObjectName { kind, namespace, name }, path, is_certain);
        if is_certain && *helm_cuts {
            refusals.push(loss);
        } else {
            report.add_problems([loss], run.wording());
        }
    }
    refusals
}

/// Whether the next document comes from the same template file.
fn template_continues(manifest: &Manifest<'_>, document: usize) -> bool {
    template_name(manifest, document) == template_name(manifest, document + 1)
}

/// The name of the template that a document comes from, according to Helm 4's annotation.
fn template_name<'i>(manifest: &Manifest<'i>, document: usize) -> Option<&'i str> {
    let body = manifest.documents.get(document)?.body(manifest.input);
    let (_, rest) = str::from_utf8(body).ok()?.split_once(FILENAME_ANNOTATION)?;
    let rest = rest.trim_start_matches([':', ' ', '\'', '"']);
    rest.split(['\'', '"', '\n']).next()
}

/// Whether a document ends inside a block scalar that starts with `|-` or `>-`.
fn ends_in_a_cut_block(body: &[u8]) -> bool {
    // Walk up from the last line, and look only at lines that are indented less than all below.
    let mut least_indent = None;
    for line in body.rsplit(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty()) {
        let indent = line.len() - line.trim_ascii_start().len();
        if least_indent.is_some_and(|least_indent| indent >= least_indent) {
            continue;
        }
        if least_indent.is_some()
            && matches!(line, [.., b'|' | b'>', b'-'] | [.., b'|' | b'>', b'1'..=b'9', b'-'])
        {
            return true;
        }
        if indent == 0 {
            break;
        }
        least_indent = Some(indent);
    }
    false
}

/// Returns the value that is written last in an object, with its path, if it is a string. This
/// relies on the feature `preserve_order` of `serde_json`.
fn last_text(mut value: &Value) -> Option<(FieldPath, &str)> {
    let mut path = FieldPath::root();
    loop {
        let (element, inner) = match value {
            Value::Object(fields) => {
                let (key, field) = fields.iter().next_back()?;
                (Element::field(key.as_str()), field)
            }
            Value::Array(items) => {
                let last = items.last()?;
                (Element::Index(i64::try_from(items.len() - 1).ok()?), last)
            }
            other => return Some((path, other.as_str()?)),
        };
        path = path.join(element);
        value = inner;
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("data:\n  a: |-\n    one\n\n      two\n", true)]
    #[case("args:\n- >2-\n   one\n", true)]
    #[case("data:\n  a: |\n    one |-\n", false)]
    #[case("data:\n  a: |-\n    one\n  b: two\n", false)]
    #[case("data:\n  a: |-\n    one\n# end\n", false)]
    #[case("", false)]
    fn only_a_block_at_the_end_of_a_document_counts_as_cut(
        #[case] body: &str,
        #[case] expected: bool,
    ) {
        assert_eq!(ends_in_a_cut_block(body.as_bytes()), expected);
    }
}
