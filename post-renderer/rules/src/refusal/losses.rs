//! Refuses an upgrade in which Helm itself would lose something: a setting that was made with
//! kubectl, a stripped image, or the last newline of a text.

use belay_api::annotations::AnnotationKey;
use belay_ownership::FieldPath;

use crate::{
    object::ObjectName,
    problem::{Annotation, Harm, Problem, Way},
    settings::{ApplyMode, Settings},
};

/// Losing these is harmless: the operator restores a hold, and the other two count only once.
const DISPENSABLE: [AnnotationKey; 3] =
    [AnnotationKey::Hold, AnnotationKey::Allow, AnnotationKey::Adopt];

/// With `--force`, Helm replaces the whole workload, so only the chart's annotations remain.
/// `set_by_hand` are the workload's settings that the chart lacks.
pub fn refuse_lost_settings<'v>(
    workload: ObjectName<'_>,
    set_by_hand: impl Iterator<Item = (AnnotationKey, &'v str)>,
    settings: &Settings,
) -> Option<Problem> {
    // Helm itself refuses this flag under server-side apply, so nothing is lost there.
    if !settings.force_replace || settings.apply == ApplyMode::ServerSide {
        return None;
    }

    let lost: Vec<_> = set_by_hand
        .filter(|(key, _)| !DISPENSABLE.contains(key))
        .map(|(key, value)| (key, value.to_owned()))
        .collect();
    if lost.is_empty() {
        return None;
    }

    let annotations = lost.iter().cloned().map(|(key, value)| Annotation { key, value });
    let ways = vec![
        Way::DoNotReplace,
        Way::AddToChart(annotations.collect()),
        Way::DropSettings {
            keys: lost.iter().map(|(key, _)| *key).collect(),
            namespace: workload.namespace.to_owned(),
            workloads: [workload.for_kubectl()].into(),
        },
    ];
    Some(Problem::new(workload, Harm::LostSettings { settings: lost }, ways))
}

/// Refuses `--mode strip` unless the image is known to survive it.
pub(crate) fn refuse_strip(workload: ObjectName<'_>, settings: &Settings) -> Option<Problem> {
    let (harm, ways) = match settings.apply {
        ApplyMode::ServerSide if !settings.force_replace => return None,
        ApplyMode::ServerSide | ApplyMode::ClientSide => {
            (Harm::StripDeletesImage, vec![Way::DoNotStrip])
        }
        ApplyMode::Unknown => {
            (Harm::StripMayDeleteImage, vec![Way::DoNotStrip, Way::DeclareServerSide])
        }
    };
    Some(Problem::new(workload, harm, ways))
}

/// The problem of a text whose last newline Helm 4 has cut off, or may have.
pub fn lost_newline(object: ObjectName<'_>, path: FieldPath, is_certain: bool) -> Problem {
    let harm = Harm::LostNewline { path, is_certain };
    Problem { is_harmful: true, ..Problem::new(object, harm, vec![Way::ProtectNewline]) }
}
