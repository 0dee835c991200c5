//! Refuses an upgrade in which Helm itself would lose something: a setting that was made with
//! kubectl, or the last newline of a text.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, shell::quote};
use belay_ownership::FieldPath;

use super::Refusal;
use crate::{ApplyMode, ObjectName, Settings};

/// Losing these is harmless: the operator restores a hold, and the other two count only once.
const DISPENSABLE: [AnnotationKey; 3] =
    [AnnotationKey::Hold, AnnotationKey::Allow, AnnotationKey::Adopt];

/// With `--force`, Helm replaces the whole workload, so only the chart's annotations remain.
/// `set_by_hand` are the workload's settings that the chart lacks.
pub fn refuse_lost_settings<'v>(
    workload: ObjectName<'_>,
    set_by_hand: impl Iterator<Item = (AnnotationKey, &'v str)>,
    prefix: &AnnotationPrefix,
    settings: &Settings,
) -> Option<Refusal> {
    // Helm itself refuses this flag under server-side apply, so nothing is lost there.
    if !settings.force_replace || settings.apply == ApplyMode::ServerSide {
        return None;
    }

    let lost: Vec<_> = set_by_hand
        .filter(|(key, _)| !DISPENSABLE.contains(key))
        .map(|(key, value)| (prefix.key(key), value))
        .collect();
    if lost.is_empty() {
        return None;
    }

    let lines: Vec<_> = lost.iter().map(|(key, value)| format!("`{key}: {value:?}`")).collect();
    let removals: Vec<_> = lost.iter().map(|(key, _)| format!("{key}-")).collect();
    let command = settings.cluster_flags.kubectl(format!(
        "annotate {} {} -n {}",
        quote(&format!("{}/{}", workload.kind.to_lowercase(), workload.name)),
        removals.join(" "),
        quote(workload.namespace),
    ));
    Some(Refusal {
        object: workload.to_string(),
        problem: "--force (--force-replace) would remove settings that are not in the chart"
            .to_owned(),
        fix: format!(
            "Leave that flag out, or add {} to the chart's values. To drop them, run `{command}`",
            lines.join(" and ")
        ),
    })
}

/// Describes a text whose last newline Helm 4 has cut off, or may have.
pub fn describe_lost_newline(
    object: ObjectName<'_>,
    path: &FieldPath,
    is_certain: bool,
) -> Refusal {
    let verb = if is_certain { "loses" } else { "may lose" };
    Refusal {
        object: object.to_string(),
        problem: format!("{path} {verb} its last newline"),
        fix: "Unless the chart says `|-`, Helm cut it before belay ran: put a comment line below \
              that text in the template, or use Helm 4.2.4 or newer and end the file with a newline"
            .to_owned(),
    }
}
