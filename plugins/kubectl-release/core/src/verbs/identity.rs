//! Identifies the user for the record of a rollback, a hold, an approval or a rejection.

use belay_api::limits;
use belay_engine::stored::held_by::HoldRecord;
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use kube::{Api, api::PostParams};

use crate::{Cluster, Session};

/// Returns the user's name from a SelfSubjectReview. If that fails, it returns the local login,
/// marked as not verified.
pub(super) async fn look_up_user(cluster: &Cluster, session: &Session<'_>) -> String {
    let api: Api<SelfSubjectReview> = Api::all(cluster.client.clone());
    let review = SelfSubjectReview::default();
    let params = PostParams::default();
    let answer = cluster.request("create selfsubjectreviews", api.create(&params, &review)).await;

    let user = match answer.ok().and_then(|review| review.status?.user_info?.username) {
        Some(name) if !name.is_empty() => name,
        _ => local_login(session),
    };
    limits::clip(&user, limits::PRINCIPAL)
}

fn local_login(session: &Session<'_>) -> String {
    match session.out.variable("USER").or_else(|| session.out.variable("USERNAME")) {
        Some(login) => format!("{login} (not verified)"),
        None => "unknown".to_owned(),
    }
}

/// Returns the annotation `held-by` for a hold that the user sets now.
pub(super) async fn build_hold_record(
    hold: &str,
    reason: Option<&str>,
    cluster: &Cluster,
    session: &Session<'_>,
) -> String {
    let now = session.out.now();
    let record = HoldRecord {
        hold: hold.to_owned(),
        by: look_up_user(cluster, session).await,
        time: now.round(jiff::Unit::Second).unwrap_or(now),
        reason: reason.map(str::to_owned),
        request: None,
    };
    record.to_annotation()
}
