//! Reads objects for assertions and error messages.

use std::fmt::Write as _;

use belay_api::{Release, conditions::find};
use k8s_openapi::{api::events::v1::Event, apimachinery::pkg::apis::meta::v1::Condition};
use kube::{Api, ResourceExt as _, api::ListParams};

use super::Bed;

pub fn condition<'c>(conditions: &'c [Condition], kind: &str) -> Option<&'c Condition> {
    find(conditions, kind)
}

/// The reason of a condition; empty if there is none.
pub fn reason<'c>(conditions: &'c [Condition], kind: &str) -> &'c str {
    find(conditions, kind).map(|condition| condition.reason.as_str()).unwrap_or_default()
}

pub fn active(release: &Release) -> bool {
    release.status.as_ref().is_some_and(|status| {
        find(&status.conditions, "Active").is_some_and(|condition| condition.status == "True")
    })
}

/// Summarizes each object of a bed in a few lines.
pub async fn describe(bed: &Bed) -> String {
    let mut text = String::new();
    let words = |conditions: &[Condition]| {
        let words = conditions.iter().map(|condition| {
            format!(
                "{}={}/{} {:?}",
                condition.type_, condition.status, condition.reason, condition.message
            )
        });
        words.collect::<Vec<_>>().join("\n    ")
    };

    let all = ListParams::default();
    for target in bed.targets().list(&all).await.map(|list| list.items).unwrap_or_default() {
        let status = target.status.clone().unwrap_or_default();
        let _ = writeln!(text, "  rt {}: {}", target.name_any(), words(&status.conditions));
        let _ = writeln!(text, "    {:?} {:?}", status.candidates, status.waiting);
    }

    for release in bed.releases().list(&all).await.map(|list| list.items).unwrap_or_default() {
        let status = release.status.clone().unwrap_or_default();
        let _ = writeln!(text, "  rel {}: {}", release.name_any(), words(&status.conditions));
        let _ = writeln!(text, "    {:?} {:?}", status.activations, status.images);
    }

    for rollback in bed.rollbacks().list(&all).await.map(|list| list.items).unwrap_or_default() {
        let status = rollback.status.clone().unwrap_or_default();
        let _ = writeln!(text, "  rb {}: {}", rollback.name_any(), words(&status.conditions));
    }

    for deployment in bed.deployments().list(&all).await.map(|list| list.items).unwrap_or_default()
    {
        let status = deployment.status.clone().unwrap_or_default();
        let image = deployment
            .spec
            .as_ref()
            .and_then(|spec| spec.template.spec.as_ref()?.containers.first()?.image.clone());
        let _ = writeln!(
            text,
            "  deploy {}: {image:?} generation {:?} observed {:?} replicas {:?} updated {:?} \
             available {:?}",
            deployment.name_any(),
            deployment.metadata.generation,
            status.observed_generation,
            status.replicas,
            status.updated_replicas,
            status.available_replicas,
        );
    }

    let events: Api<Event> = Api::namespaced(bed.client.clone(), &bed.namespace);
    for event in events.list(&all).await.map(|list| list.items).unwrap_or_default() {
        if event.reporting_controller.as_deref() == Some("belay-operator") {
            let object = event.regarding.and_then(|regarding| regarding.name);
            let words =
                [object, event.reason, event.note].map(Option::unwrap_or_default).join(": ");
            let _ = writeln!(text, "  event {words}");
        }
    }
    text
}
