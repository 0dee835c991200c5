//! Tells whether a status is older than a `resume`, or than a change of `writeNamespaces`. A wait
//! that starts right after such a command must not fail on what the command has just lifted.

use belay_api::{
    AnnotationPrefix, Release,
    annotations::AnnotationKey,
    reasons::TargetReadyReason,
    target::{Gate, StalledReason, TargetStatus},
};
use belay_engine::history::{activations, is_same_tag, tag};

use super::view::TargetView;
use crate::{Cluster, facts::setup::OperatorDeployment, verbs::resume::allowed_run};

impl TargetView<'_> {
    /// Whether the status still reports something that `resume` has already lifted.
    pub(super) async fn predates_resume(&self, cluster: &Cluster) -> bool {
        if self.reports_adopted_image() || self.reports_allowed_block() {
            return true;
        }
        // The operator polls namespaces, so it sees the end of a freeze a few seconds late.
        self.reports_hold_that_no_workload_has()
            && cluster.is_frozen(&self.snapshot.namespace, &self.prefix).await == Some(false)
    }

    /// Whether the status says that the namespace is not in `writeNamespaces`, although the
    /// operator's Deployment has it by now.
    pub(super) async fn predates_listing(&self, cluster: &Cluster) -> bool {
        if !self.summary.is_read_only {
            return false;
        }

        let operators = cluster.list_operators_with_fallback(self.status.instance.as_deref()).await;
        OperatorDeployment::find(&operators.unwrap_or_default(), &self.status).is_some_and(
            |operator| operator.write_namespaces_with(&self.snapshot.namespace).is_none(),
        )
    }

    fn reports_hold_that_no_workload_has(&self) -> bool {
        let members = self.snapshot.group.iter().flat_map(|group| group.members.items());

        // The hold of another member shows only as a gate. The group is read only by a wait that
        // looks at gates.
        let is_reported = self.summary.reason == Some(TargetReadyReason::Held)
            || self.status.hold.is_some()
            || members.clone().filter_map(|member| member.status()).any(has_hold_gate);
        if !is_reported {
            return false;
        }

        let Some(own_workload) = &self.live else { return false };
        let workloads = members.filter_map(|member| member.live.value()?.as_ref());
        !workloads.chain([own_workload]).any(|workload| workload.is_held(&self.prefix))
    }

    /// Whether the status reports a person's image, although `adopt` now lets Belay take it over.
    fn reports_adopted_image(&self) -> bool {
        let stall = self.summary.stalled.as_ref().and_then(|cause| cause.reason);
        if stall != Some(StalledReason::ChangedByPerson) {
            return false;
        }

        let adoption = self.annotation(AnnotationKey::Adopt).and_then(|text| text.split_once('='));
        let Some((_manager, image)) = adoption else { return false };
        self.followed_containers().iter().any(|container| container.image == image)
    }

    /// Whether the status reports a version as blocked, although `allow` now names it.
    fn reports_allowed_block(&self) -> bool {
        let Some(allowed) = self.annotation(AnnotationKey::Allow) else { return false };
        let is_reported_blocked = self.status.candidates.iter().any(|candidate| {
            candidate.known_gate() == Some(Gate::Blocked) && is_same_tag(&candidate.tag, allowed)
        });
        let releases: Vec<_> = self.snapshot.releases.values().collect();
        is_reported_blocked && !has_had_its_try(allowed, &releases, &self.prefix)
    }
}

/// Whether the run that `allow` grants is over, so that a block must be a new one. The operator
/// records the grant before it starts that run, and before it rewrites the status.
fn has_had_its_try(allowed: &str, releases: &[&Release], prefix: &AnnotationPrefix) -> bool {
    let granted =
        releases.iter().find_map(|release| allowed_run(&release.metadata, prefix, allowed));
    let Some(ordinal) = granted else { return false };

    releases
        .iter()
        .filter(|release| is_same_tag(tag(release), allowed))
        .flat_map(|release| activations(release))
        .any(|run| run.ordinal >= ordinal && run.end_time.is_some())
}

fn has_hold_gate(status: &TargetStatus) -> bool {
    status.candidates.iter().any(|candidate| candidate.known_gate() == Some(Gate::Hold))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    const TIME: &str = "2026-01-01T00:00:00Z";

    #[rstest]
    #[case::only_granted(1, Some(TIME), false)]
    #[case::running(2, None, false)]
    #[case::rolled_back_again(2, Some(TIME), true)]
    fn an_allowed_version_has_had_its_try_once_that_run_has_ended(
        #[case] last_run: i64,
        #[case] end: Option<&str>,
        #[case] expected: bool,
    ) {
        let block = json!({
            "from": { "tag": "v1.2.0" }, "reason": "RolledBack", "count": 1, "ordinal": 1,
            "allowed": { "value": "v1.2.0", "ordinal": 2 },
        });
        let run = json!({ "ordinal": last_run, "startTime": TIME, "endTime": end });
        let revision = json!({ "name": "application", "id": "v1.2.0" });
        let release: Release = serde_json::from_value(json!({
            "apiVersion": "belay.dev/v1alpha1", "kind": "Release",
            "metadata": { "annotations": { "belay.dev/blocked": block.to_string() } },
            "config": { "targetName": "web", "revisions": [revision] },
            "status": { "activations": [run] },
        }))
        .unwrap();

        assert_eq!(has_had_its_try("v1.2.0", &[&release], &AnnotationPrefix::default()), expected);
    }
}
