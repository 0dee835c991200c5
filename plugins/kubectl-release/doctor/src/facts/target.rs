//! The checks that `doctor` runs for one target: its state, who owns its image, and what the next
//! `helm upgrade` would do to that image.

use belay_api::{
    NextStep,
    annotations::AnnotationKey,
    reasons::TargetReadyReason,
    target::{Note, TargetStatus, UpdateStep},
};
use belay_engine::advice::Suggestion;
use belay_plugin_core::facts::{
    diagnosis::{CauseOrigin, Diagnosis, Remark, Severity},
    helm::{Forecast, HelmRelease, UpgradeOutcome, chart::used_belay, k3s, review},
    keel::KeelPolicy,
    live::{LiveContainer, LiveWorkload, pod_metadata},
    obstacle::{Reverted, StuckRelease, note_message},
    plan::{followed_containers, why_first_update_waits},
    setup::{
        applied::{is_applied_by_kubectl, pipe_through_belay},
        check_k3s,
    },
    snapshot::Fact,
};
use jiff::Timestamp;
use kube::api::DynamicObject;

use super::{
    check::Check,
    finding::{Finding, Level},
    guard::Guard,
    labels,
    next_upgrade::NextUpgrade,
    owners::{check_overwritten, check_owners},
    target_inputs::{TargetInputs, USE_POST_RENDERER},
};

/// Runs all checks of one target.
pub(crate) fn check_target(target: &TargetInputs<'_>, now: Timestamp) -> Vec<Finding> {
    let status = target.snapshot.status().cloned().unwrap_or_default();
    let diagnosis = Diagnosis::new(target.snapshot, target.prefix, now);

    let mut findings = vec![check_state(target, &diagnosis, now)];
    if !target.is_spoken_for() {
        findings.extend(diagnosis.stuck_release.as_ref().map(|stuck| report_stuck(target, stuck)));
    }
    findings.extend(diagnosis.remarks.iter().map(|remark| report_remark(target, remark)));
    for problem in &diagnosis.setup_problems {
        findings.push(Finding::from_setup_problem(
            Check::Setup,
            target.snapshot.qualified_name(),
            problem.clone(),
            &target.snapshot.cluster_flags,
        ));
    }
    if !target.is_spoken_for() {
        findings.extend(check_first_update(target, &status, now));
    }
    findings.extend(check_pause(target, &status, now));
    findings.extend(check_disarmed_guard(target));

    match &target.snapshot.workload {
        Fact::Known(Some(workload)) => {
            let is_accepted = is_image_accepted(target, &diagnosis, &status);
            findings.extend(check_workload(target, workload, is_accepted));
        }
        Fact::Known(None) => {
            findings.push(target.finding(Check::Workload, Level::Error, "its workload is gone"));
        }
        Fact::Unknown(why) => {
            let message = format!("its workload cannot be read: {}", why.describe());
            findings.push(target.finding(Check::Workload, Level::Warning, message));
        }
    }
    findings
}

fn check_workload(
    target: &TargetInputs<'_>,
    workload: &DynamicObject,
    is_image_accepted: bool,
) -> Vec<Finding> {
    let live = LiveWorkload::from_object(workload, target.prefix);
    let containers = followed_containers(target.snapshot, &live, target.prefix);

    let mut findings = Vec::new();
    if !live.has_managed_fields {
        let message = "has no managedFields (they were cleared): ownership is unknown until the \
                       next server-side apply";
        findings.push(target.finding(Check::Tracking, Level::Warning, message));
    }

    // The fixes of the further checks need `belay`. The check of the setup has the only way out.
    if check_k3s(target.snapshot, target.prefix).is_some() {
        return findings;
    }

    let helm_release = target.helm_releases.find(&live, &target.snapshot.helm_records);
    let chart = match &helm_release {
        HelmRelease::Release(record) => {
            Some((record, review::chart_workloads(record, &[&live], target.prefix)))
        }
        _ => None,
    };
    let flags = &target.snapshot.cluster_flags;
    let next_upgrade = chart.as_ref().map(|(record, workloads)| {
        NextUpgrade::new(record, workloads, &live, target.prefix, flags)
    });
    if let Some(refusal) = next_upgrade.as_ref().and_then(NextUpgrade::skipped_hook) {
        findings.push(Finding::refusal(
            Check::SkippedHook,
            target.snapshot.qualified_name(),
            refusal,
        ));
    } else if let Some(hook) = review::skipped_hook(&helm_release, &live, target.prefix) {
        let finding = target.finding(Check::SkippedHook, Level::Warning, hook.problem);
        findings.push(finding.with_fix(hook.fix));
    }
    findings.extend(check_kubectl_apply(target, workload));
    findings.extend(check_keel(target, workload, &live));
    // Until Belay's first update, the labels are as right or wrong as without Belay.
    if live.annotation(target.prefix, AnnotationKey::Release).is_some() {
        let check = |container: &&_| check_version_labels(target, workload, container);
        findings.extend(containers.iter().find_map(check));
    }

    for container in containers {
        findings.extend(check_owners(target, &live, container));
        if !is_image_accepted {
            findings.extend(check_overwritten(target, &live, workload, container));
        }
        let refusal =
            next_upgrade.as_ref().and_then(|next| check_chart_tag(target, next, container));
        if !target.is_spoken_for() {
            findings.extend(
                refusal.or_else(|| check_helm_upgrade(target, &helm_release, &live, container)),
            );
        }
    }
    findings
}

/// Finds a tag in the chart that `belay` would refuse, such as that of a version which has failed.
fn check_chart_tag(
    target: &TargetInputs<'_>,
    next_upgrade: &NextUpgrade<'_>,
    container: &LiveContainer,
) -> Option<Finding> {
    let snapshot = target.snapshot;
    let releases: Vec<_> = snapshot.releases.values().cloned().collect();
    let refusal = next_upgrade.ignored_image(container, &snapshot.name, &releases)?;
    Some(Finding::refusal(Check::Helm, snapshot.qualified_name(), refusal))
}

/// Nothing shows whether a file passes through `belay`, so this is only a note.
fn check_kubectl_apply(target: &TargetInputs<'_>, workload: &DynamicObject) -> Option<Finding> {
    if !is_applied_by_kubectl(workload) {
        return None;
    }

    let message = "`kubectl apply` deploys it, and brings back the file's image unless the file \
                   passes through the post-renderer";
    let snapshot = target.snapshot;
    let pipe = pipe_through_belay(&snapshot.namespace, target.prefix, &snapshot.cluster_flags);
    let fix = format!("pipe your manifests into: {pipe}");
    Some(target.finding(Check::Apply, Level::Note, message).with_fix(fix))
}

/// Nothing shows whether Keel still runs, so this is never an error.
fn check_keel(
    target: &TargetInputs<'_>,
    workload: &DynamicObject,
    live: &LiveWorkload,
) -> Option<Finding> {
    if live.is_in_observe_mode(target.prefix) {
        return None;
    }

    let name = format!("{}/{}", live.workload_kind().singular(), live.name);
    let snapshot = target.snapshot;
    let commands: Vec<_> = KeelPolicy::find(workload)?
        .removals(&name)
        .iter()
        .map(|removal| {
            snapshot.cluster_flags.kubectl(format!("{removal} -n {}", snapshot.namespace))
        })
        .collect();
    let message = format!(
        "it has {}, so both Keel and Belay update it, and undo each other's changes",
        KeelPolicy::KEY
    );
    let fix = format!("remove that from its file or chart, and run: {}", commands.join(" && "));
    Some(target.finding(Check::Keel, Level::Warning, message).with_fix(fix))
}

fn check_version_labels(
    target: &TargetInputs<'_>,
    workload: &DynamicObject,
    container: &LiveContainer,
) -> Option<Finding> {
    let outdated = labels::find_outdated(&pod_metadata(workload)?["labels"], &container.image);
    if outdated.is_empty() {
        return None;
    }

    let message = format!(
        "its image is {}, but its pods have the label {}, so monitoring may blame the wrong \
         version",
        container.version(),
        outdated.join(" and "),
    );
    let fix = "take the version from the image's tag in your monitoring, or remove the label from \
               the chart's pod template";
    let shared = "the pods have a label with the chart's version, so monitoring may blame the \
                  wrong one";
    Some(
        target
            .finding(Check::VersionLabel, Level::Note, message)
            .with_shared_message(shared)
            .with_fix(fix),
    )
}

fn check_state(target: &TargetInputs<'_>, diagnosis: &Diagnosis, now: Timestamp) -> Finding {
    let state = &diagnosis.state;
    // Another check reports a newer release that is stuck.
    let cause = diagnosis.cause.as_ref().filter(|cause| {
        !matches!(cause.origin, CauseOrigin::Candidate { .. } | CauseOrigin::Selection)
    });
    let level = match state.reason {
        Some(TargetReadyReason::Stalled | TargetReadyReason::Failed) => Level::Error,
        Some(TargetReadyReason::RolledBack | TargetReadyReason::Unknown) => Level::Warning,
        _ if cause.is_some_and(|cause| cause.severity == Severity::Broken) => Level::Warning,
        // `Observed` is not a `TargetReadyReason`, so it is not parsed. Any other reason that this
        // version does not know may need attention.
        None if state.is_in_observe_mode() => Level::Note,
        None => Level::Warning,
        Some(_) => Level::Ok,
    };

    let word = target.snapshot.assess(target.prefix, now).state.label();
    let headline = match &state.stalled {
        Some(stalled) => format!("{word} ({})", stalled.reason_text),
        None => word.to_owned(),
    };
    let details = match (&diagnosis.rollback_reason, cause) {
        (Some(why), _) if state.is_bad() => why.clone(),
        (_, Some(cause)) => cause.text(),
        (_, None) => state.message.clone(),
    };
    let message = if details.is_empty() { headline } else { format!("{headline}: {details}") };
    let finding = target.finding(Check::Summary, level, message);
    if matches!(level, Level::Ok | Level::Note) {
        return finding;
    }

    // Skip the fixes that the check of the setup prints. A warning only introduces the step after
    // it, so it cannot stand alone.
    let step = diagnosis.next_steps.iter().find(|step| {
        let mut problems = diagnosis.setup_problems.iter();
        problems.all(|problem| !problem.fixes.contains(&step.suggestion))
    });
    match step {
        Some(step) if !matches!(step.suggestion, Suggestion::Warning(_)) => {
            finding.with_fix(&step.text)
        }
        _ => finding.with_fix(target.snapshot.command(NextStep::Why)),
    }
}

fn report_stuck(target: &TargetInputs<'_>, stuck: &StuckRelease) -> Finding {
    let fix = stuck.next_step(&target.snapshot.placeholders());
    let finding = target.finding(Check::Stuck, Level::Warning, &stuck.line);
    match fix {
        // The line itself says what to change.
        Some(step) if step.is(NextStep::Doctor) => finding,
        fix => finding.with_fix(target.snapshot.command(fix.unwrap_or(NextStep::Why.into()))),
    }
}

/// The operator reports this wait only once an update is due.
fn check_first_update(
    target: &TargetInputs<'_>,
    status: &TargetStatus,
    now: Timestamp,
) -> Option<Finding> {
    let is_reported = note_message(status, Note::NotChecked).is_some();
    if is_reported || k3s::deploys(target.snapshot.helm_records.items()) {
        return None;
    }

    let why = why_first_update_waits(target.snapshot, target.prefix, now)?;
    Some(target.finding(Check::Stuck, Level::Warning, format!("its first update will wait: {why}")))
}

fn report_remark(target: &TargetInputs<'_>, remark: &Remark) -> Finding {
    let level = if remark.is_warning { Level::Warning } else { Level::Note };
    Finding {
        fix: remark.next_step.clone(),
        ..target.finding(Check::Notes, level, remark.sentence())
    }
}

fn check_pause(
    target: &TargetInputs<'_>,
    status: &TargetStatus,
    now: Timestamp,
) -> Option<Finding> {
    let pause = status.pause.as_ref()?;
    let name = &pause.scaled_object;
    let until = pause.expires.0;

    if until < now {
        let message = format!("its pause of the ScaledObject {name} expired at {until}");
        let finding = target.finding(Check::Pause, Level::Error, message);
        return Some(finding.with_fix("see whether the operator runs; it drops the pause"));
    }
    let message = format!("its pause of the ScaledObject {name} ends by itself at {until}");
    Some(target.finding(Check::Pause, Level::Ok, message))
}

/// Whether the operator has accepted the running image as the active Release, as it does after
/// `--accept-image`. It then does not matter who wrote that image.
fn is_image_accepted(
    target: &TargetInputs<'_>,
    diagnosis: &Diagnosis,
    status: &TargetStatus,
) -> bool {
    let running = status.current.as_ref().and_then(|current| current.release.as_ref());
    // The active Release alone does not show that. A problem at the step `Apply`, such as a field
    // conflict, or a reverted image means that it still matters who wrote the image.
    running.is_some()
        && running == status.active.as_ref()
        && diagnosis.cause.as_ref().is_none_or(|cause| cause.step != UpdateStep::Apply)
        && Reverted::from_status(&target.snapshot.name, status).is_none()
}

/// Checks what the next `helm upgrade` does to the image. That also depends on the guard: the
/// admission policy that the chart's value `helmGuard` installs to protect images from Helm.
fn check_helm_upgrade(
    target: &TargetInputs<'_>,
    helm_release: &HelmRelease,
    live: &LiveWorkload,
    container: &LiveContainer,
) -> Option<Finding> {
    let mut forecast = Forecast::new(helm_release, live, container, target.prefix)?;
    let guard = target.guards.guard_for(&target.snapshot.namespace, live, container, target.prefix);
    let mut message = format!("{}.image: {}", container.name, describe_forecast(&forecast, &guard));

    apply_guard(&mut forecast, &guard);

    let with_belay = [&forecast.helm3_with_belay, &forecast.helm4_with_belay];
    let belay_fails = with_belay
        .iter()
        .any(|outcome| !outcome.keeps_image() && !matches!(outcome, UpgradeOutcome::Unknown(_)));
    let belay_keeps_it = forecast.is_kept_with_belay();
    // If the last revision passed through `belay`, the next one probably will too. What plain Helm
    // would do is then no reason for a warning.
    let uses_belay = matches!(helm_release, HelmRelease::Release(record) if used_belay(record));
    let is_safe = uses_belay || forecast.is_kept_by_plain_helm();
    let level = if belay_fails {
        Level::Error
    } else if guard.lets_plain_helm_succeed() || (belay_keeps_it && is_safe) {
        Level::Ok
    } else {
        Level::Warning
    };

    if level == Level::Ok && uses_belay && !guard.lets_plain_helm_succeed() {
        message = format!(
            "{}.image: the last upgrade used the post-renderer, which keeps it",
            container.name
        );
    }
    if container.is_lent {
        message += "; Helm owns it for now, so that Helm can undo its last upgrade";
    }

    let mut finding = target.finding(Check::Helm, level, message);
    if level == Level::Warning && belay_keeps_it {
        finding = finding.with_fix(USE_POST_RENDERER);
        if matches!(helm_release, HelmRelease::Release(_)) {
            finding = finding.with_shared_message(
                "a `helm upgrade` without the post-renderer resets the image or fails",
            );
        }
    }
    Some(Finding { forecast: Some(forecast), guard: Some(guard), ..finding })
}

/// People disarm the guard during an incident, and then forget it.
fn check_disarmed_guard(target: &TargetInputs<'_>) -> Option<Finding> {
    let snapshot = target.snapshot;
    let key = target.prefix.key(AnnotationKey::HelmGuard);
    snapshot.target()?.metadata.annotations.as_ref()?.get(&key).filter(|value| *value == "off")?;

    let message =
        "the guard is disarmed, so a `helm upgrade` without the post-renderer stops halfway";
    let arm = format!("annotate releasetarget {} -n {} {key}-", snapshot.name, snapshot.namespace);
    let finding = target.finding(Check::Setup, Level::Warning, message);
    Some(finding.with_fix(snapshot.cluster_flags.kubectl(arm)))
}

/// Corrects the outcomes of plain Helm, which cannot reset an image that the guard protects.
fn apply_guard(forecast: &mut Forecast, guard: &Guard) {
    if !guard.protects() {
        return;
    }

    for outcome in [&mut forecast.helm3, &mut forecast.helm4] {
        if matches!(outcome, UpgradeOutcome::Resets(_)) {
            *outcome =
                if *guard == Guard::Keep { UpgradeOutcome::Keeps } else { UpgradeOutcome::Denied };
        }
    }
}

/// Puts the line about the guard between those about plain Helm and those about the post-renderer.
/// A guard that protects the image makes the lines about plain Helm untrue, so they are dropped.
fn describe_forecast(forecast: &Forecast, guard: &Guard) -> String {
    let mut lines = if guard.protects() { Vec::new() } else { forecast.plain_helm_lines() };
    lines.push(guard.describe().to_owned());
    lines.extend(forecast.post_renderer_lines());
    lines.join("; ")
}

#[cfg(test)]
mod tests {
    use belay_api::{
        AnnotationPrefix, ReleaseTarget,
        conditions::{ConditionStatus, State as _},
        target::{PauseStatus, StalledReason, TargetState},
    };
    use belay_plugin_core::facts::snapshot::{Object, Snapshot, UnknownReason};
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use rstest::rstest;
    use serde_json::{Value, json};

    use belay_plugin_core::facts::helm::HelmReleases;

    use super::*;
    use crate::facts::Guards;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn entry(manager: &str, operation: &str, fields: &Value) -> Value {
        json!({ "manager": manager, "operation": operation, "apiVersion": "apps/v1",
                "fieldsType": "FieldsV1", "fieldsV1": { "f:spec": { "f:template": { "f:spec": {
                    "f:containers": { "k:{\"name\":\"app\"}": fields } } } } } })
    }

    fn image() -> Value {
        json!({ ".": {}, "f:name": {}, "f:image": {} })
    }

    fn snapshot(entries: &[Value], status: TargetStatus) -> Snapshot {
        let workload = json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": { "name": "web", "managedFields": entries,
                          "annotations": { "belay.dev/repo": "acme/web" } },
            "spec": { "template": { "spec": { "containers": [
                { "name": "app", "image": "acme/web:1.1.0" }] } } },
        });
        let mut target = ReleaseTarget::new("web", belay_api::target::TargetFields {});

        target.status = Some(status);
        Snapshot {
            namespace: "shop".to_owned(),
            name: "web".to_owned(),
            target: Fact::Known(Some(Object { value: target, raw: Value::Null })),
            workload: Fact::Known(Some(serde_json::from_value(workload).unwrap())),
            ..Snapshot::default()
        }
    }

    fn level_of(snapshot: &Snapshot, check: Check) -> Option<Level> {
        let prefix = AnnotationPrefix::default();
        let target = TargetInputs {
            snapshot,
            prefix: &prefix,
            guards: &Guards::default(),
            helm_releases: &HelmReleases::default(),
        };
        let findings = check_target(&target, at(100));
        findings.iter().find(|finding| finding.check == check).map(|finding| finding.level)
    }

    #[rstest]
    #[case::ours(&[("belay-operator", "Apply")], Check::Owner, Level::Ok)]
    #[case::helms(&[("helm", "Update")], Check::Owner, Level::Ok)]
    #[case::shared(&[("belay-operator", "Apply"), ("helm", "Apply")], Check::Owner, Level::Ok)]
    #[case::a_persons(&[("kubectl-edit", "Update")], Check::Owner, Level::Error)]
    #[case::a_client(&[("kubectl-client-side-apply", "Update")], Check::Owner, Level::Ok)]
    #[case::server_side(&[("kubectl", "Apply")], Check::Owner, Level::Ok)]
    #[case::gitops(&[("argocd-controller", "Apply")], Check::GitOps, Level::Error)]
    #[case::nobodys(&[("x", "")], Check::Owner, Level::Ok)]
    fn the_images_owners_decide_whether_the_next_update_conflicts(
        #[case] owners: &[(&str, &str)],
        #[case] check: Check,
        #[case] level: Level,
    ) {
        let entries: Vec<Value> = owners
            .iter()
            .map(|(manager, operation)| match *operation {
                "" => entry(manager, "Update", &json!({ "f:args": {} })),
                operation => entry(manager, operation, &image()),
            })
            .collect();
        assert_eq!(level_of(&snapshot(&entries, TargetStatus::default()), check), Some(level));
    }

    #[test]
    fn an_image_taken_from_the_operator_is_reported_as_overwritten() {
        let without_image = entry("belay-operator", "Apply", &json!({ ".": {}, "f:name": {} }));
        let entries = [without_image, entry("helm", "Update", &image())];
        let lost = snapshot(&entries, TargetStatus::default());
        assert_eq!(level_of(&lost, Check::Overwritten), Some(Level::Warning));
        let kept = snapshot(&[entry("belay-operator", "Apply", &image())], TargetStatus::default());
        assert_eq!(level_of(&kept, Check::Overwritten), None);
    }

    #[rstest]
    #[case::it_names_the_manager(Some("image-bot"), Level::Ok)]
    #[case::it_names_another(Some("keel"), Level::Error)]
    #[case::it_cannot_be_read(None, Level::Warning)]
    fn the_operators_migrate_from_decides_about_an_older_operator(
        #[case] migrate_from: Option<&str>,
        #[case] level: Level,
    ) {
        let instance = Some("ops/belay-operator".to_owned());
        let status = TargetStatus { instance, ..TargetStatus::default() };
        let mut snapshot = snapshot(&[entry("image-bot", "Apply", &image())], status);
        if let Some(manager) = migrate_from {
            let registry = json!({
                "readPullSecrets": false, "hasOwnLogin": false,
                "credentialsFor": [], "mirrored": [],
            });
            let values = json!({
                "annotationPrefix": "belay.dev", "isNamespaced": false, "kinds": ["Deployment"],
                "migrateFrom": manager, "migrations": false, "failureLogs": false, "allowHosts": [],
                "hasProxy": false, "notificationSecrets": [], "registry": registry,
            });
            let operator = json!({ "metadata": {
                "namespace": "ops", "name": "belay-operator",
                "annotations": { "chart-values": values.to_string() },
            } });
            snapshot.operator_deployments =
                Fact::Known(vec![serde_json::from_value(operator).unwrap()]);
        }
        assert_eq!(level_of(&snapshot, Check::Owner), Some(level));
    }

    #[test]
    fn an_image_that_the_operator_has_accepted_is_not_overwritten() {
        let without_image = entry("belay-operator", "Apply", &json!({ ".": {}, "f:name": {} }));
        let status = json!({ "active": "web-1", "current": { "release": "web-1" } });
        let entries = [without_image, entry("helm", "Update", &image())];
        let accepted = snapshot(&entries, serde_json::from_value(status).unwrap());
        assert_eq!(level_of(&accepted, Check::Overwritten), None);
    }

    #[rstest]
    #[case::both_update("minor", "apply", Some(Level::Warning))]
    #[case::belay_observes("minor", "observe", None)]
    #[case::keel_is_off("never", "apply", None)]
    fn a_workload_that_keel_updates_too_gets_a_warning(
        #[case] policy: &str,
        #[case] mode: &str,
        #[case] level: Option<Level>,
    ) {
        let mut snapshot = snapshot(&[], TargetStatus::default());
        let Fact::Known(Some(workload)) = &mut snapshot.workload else { panic!("no workload") };
        let annotations = workload.metadata.annotations.get_or_insert_default();
        annotations.insert("keel.sh/policy".to_owned(), policy.to_owned());
        annotations.insert("belay.dev/mode".to_owned(), mode.to_owned());

        assert_eq!(level_of(&snapshot, Check::Keel), level);
    }

    #[test]
    fn cleared_managed_fields_give_a_warning_and_no_owner() {
        let cleared = snapshot(&[], TargetStatus::default());
        assert_eq!(level_of(&cleared, Check::Tracking), Some(Level::Warning));
        assert_eq!(level_of(&cleared, Check::Owner), None);
    }

    #[rstest]
    #[case(TargetReadyReason::Ready, Level::Ok)]
    #[case(TargetReadyReason::Held, Level::Ok)]
    #[case(TargetReadyReason::Stalled, Level::Error)]
    #[case(TargetReadyReason::RolledBack, Level::Warning)]
    fn the_targets_state_sets_the_level_of_its_summary(
        #[case] reason: TargetReadyReason,
        #[case] level: Level,
    ) {
        let status = ConditionStatus::True;
        let ready = TargetState::from(reason).condition(status, "", None, Time(at(0)));
        let stalled =
            TargetState::from(StalledReason::Broken).condition(status, "", None, Time(at(0)));
        let mut conditions = vec![ready];
        if reason == TargetReadyReason::Stalled {
            conditions.push(stalled);
        }
        let status = TargetStatus { conditions, ..TargetStatus::default() };
        assert_eq!(level_of(&snapshot(&[], status), Check::Summary), Some(level));
    }

    #[rstest]
    #[case(99, Level::Error)]
    #[case(101, Level::Ok)]
    fn a_pause_is_an_error_once_it_has_expired(#[case] until: i64, #[case] level: Level) {
        let pause = PauseStatus {
            scaled_object: "web".to_owned(),
            mode: belay_api::annotations::PauseMode::ScaleIn.into(),
            release: "web-1234567".to_owned(),
            expires: Time(at(until)),
        };
        let status = TargetStatus { pause: Some(pause), ..TargetStatus::default() };
        assert_eq!(level_of(&snapshot(&[], status), Check::Pause), Some(level));
    }

    #[test]
    fn no_fix_deploys_a_blocked_version() {
        let status = json!({ "candidates": [{ "tag": "v1.2.0", "gate": "Blocked" }] });
        let snapshot = &snapshot(&[], serde_json::from_value(status).unwrap());
        let prefix = &AnnotationPrefix::default();
        let target = TargetInputs {
            snapshot,
            prefix,
            guards: &Guards::default(),
            helm_releases: &HelmReleases::default(),
        };
        let findings = format!("{:?}", check_target(&target, at(100)));
        // Whether a new release helps depends on the cause of the block, which `why` reads.
        assert!(findings.contains("kubectl release why web"), "{findings}");
        assert!(!findings.contains("--allow"), "{findings}");
    }

    #[test]
    fn what_cannot_be_read_is_a_warning_and_no_error() {
        let mut unreadable = snapshot(&[], TargetStatus::default());
        unreadable.workload = Fact::Unknown(UnknownReason::Forbidden("no".to_owned()));
        assert_eq!(level_of(&unreadable, Check::Workload), Some(Level::Warning));
        unreadable.workload = Fact::Known(None);
        assert_eq!(level_of(&unreadable, Check::Workload), Some(Level::Error));
    }
}
