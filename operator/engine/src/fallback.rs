//! Finds the settings by which Belay goes while a workload's annotations are invalid.
//!
//! A mistake stops updates, but must not stop rollbacks and alarms. The default of a mistyped
//! setting may be just what its author wanted to avoid, so Belay goes by the last valid settings.

use belay_api::{
    AnnotationPrefix, NamedValue as _, Release,
    annotations::{AnnotationKey, OnFailure},
};

use crate::{
    annotations::ParsedAnnotations, settings::Settings, stored::held::SettingsCopy,
    workload::facts::WorkloadFacts,
};

/// These say whether Belay may write, and whose history it reads. If one is invalid, no earlier
/// value can stand in for it.
const ESSENTIAL: [AnnotationKey; 2] = [AnnotationKey::Mode, AnnotationKey::Target];

/// These count as they are now, unless they are the invalid ones. Commands write some of them
/// during an incident, and the controller finds other objects by the rest.
const ALWAYS_CURRENT: [AnnotationKey; 5] = [
    AnnotationKey::Hold,
    AnnotationKey::Allow,
    AnnotationKey::Adopt,
    AnnotationKey::Group,
    AnnotationKey::ScaledObject,
];

/// Parses the workload's annotations. If they are invalid, but its last valid settings still fit
/// its pods, the result has those, with the problems as `gate_problems`.
pub(crate) fn settings_in_force<'r>(
    workload: &WorkloadFacts,
    releases: impl IntoIterator<Item = &'r Release>,
    operator: &Settings,
) -> ParsedAnnotations {
    let parsed = workload.parse_annotations(operator);
    let ParsedAnnotations::Problems(problems) = &parsed else { return parsed };
    let prefix = &operator.prefix;
    let is_valid = |key: AnnotationKey| {
        !problems.iter().any(|problem| prefix.strip(&problem.key) == Some(key.as_str()))
    };
    if !ESSENTIAL.into_iter().all(is_valid) {
        return parsed;
    }
    let Some(mut values) = SettingsCopy::last_valid_of(workload, releases, prefix) else {
        return parsed;
    };

    for key in ESSENTIAL.into_iter().chain(ALWAYS_CURRENT).filter(|key| is_valid(*key)) {
        match workload.annotation(prefix, key) {
            Some(value) => values.insert(key.to_string(), value.to_owned()),
            None => values.remove(key.as_str()),
        };
    }
    let ParsedAnnotations::Followed { mut settings } = workload.parse_settings(&values, operator)
    else {
        return parsed;
    };

    // Whoever writes anything but `rollback` here may know that a migration forbids going back.
    let on_failure = workload.annotation(prefix, AnnotationKey::OnFailure);
    if on_failure.is_some_and(|value| value != OnFailure::Rollback.as_str()) {
        settings.on_failure = OnFailure::Stop;
    }
    settings.gate_problems.clone_from(problems);
    ParsedAnnotations::Followed { settings }
}

/// The value of a setting by which the controller finds other objects. If the workload's own is
/// invalid, it is the last valid one, once the workload has the copy of its settings.
pub fn name_in_force(
    workload: &WorkloadFacts,
    prefix: &AnnotationPrefix,
    key: AnnotationKey,
    is_valid: fn(&str) -> bool,
) -> Option<String> {
    let current = workload.annotation(prefix, key)?;
    if is_valid(current) {
        return Some(current.to_owned());
    }
    SettingsCopy::last_valid_of(workload, [], prefix)?.remove(key.as_str())
}
