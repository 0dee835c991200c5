//! The settings that are off by default, and that a team would miss at its first bad release.

use belay_api::{
    AnnotationPrefix, NamedValue as _,
    annotations::{AnnotationKey, Approval},
};
use belay_engine::{advice::VALUES_FILE, workload::WorkloadKind};
use belay_plugin_core::facts::setup::OperatorDeployment;

use crate::{
    facts::{Advice, ImageUse},
    verb::notes::name_some,
};

/// Returns one sentence for each setting that is missing. `namespaces` are the other ones in which
/// the same image runs.
pub(super) fn list(
    members: &[&ImageUse],
    advice: &Advice,
    operator: Option<&OperatorDeployment>,
    namespaces: &[String],
    prefix: &AnnotationPrefix,
) -> Vec<String> {
    let setting = |key| {
        advice.setting(key).or_else(|| members.iter().find_map(|member| member.setup.setting(key)))
    };
    let has_pods = members.iter().any(|member| member.kind != WorkloadKind::CronJob);
    let mut offers = Vec::new();

    if has_pods && setting(AnnotationKey::FailFast).is_none() {
        offers.push(format!(
            "To let a crash fail an update after 30 seconds, and not at the deadline, add \
             the annotation `{}: \"true\"`.",
            prefix.key(AnnotationKey::FailFast)
        ));
    }
    if has_pods && !operator.is_some_and(|operator| operator.values.failure_logs) {
        offers.push(format!(
            "To keep the last lines of a failed version's log, which may have secrets, add \
             `failureLogs: {{enabled: true}}` to {VALUES_FILE}."
        ));
    }

    let all = Approval::All.as_str();
    let waits_for_person = advice.is_manual() || setting(AnnotationKey::Approval) == Some(all);
    if !namespaces.is_empty() && !waits_for_person {
        offers.push(format!(
            "The same image runs in {}. To try each version in staging first, give production \
             `{}: {all}`, and approve it afterwards.",
            name_some(namespaces),
            prefix.key(AnnotationKey::Approval)
        ));
    }
    offers
}
