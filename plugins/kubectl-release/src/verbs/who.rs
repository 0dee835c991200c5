//! Identifies the user for the record of a rollback, an approval or a rejection.

use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use kube::{Api, api::PostParams};

use crate::{Cluster, Session};

/// Returns the user's name from a SelfSubjectReview. If that fails, it returns the local login,
/// marked as not verified.
pub(super) async fn principal(cluster: &Cluster, session: &Session<'_>) -> String {
    let api: Api<SelfSubjectReview> = Api::all(cluster.client.clone());
    let review = SelfSubjectReview::default();
    let params = PostParams::default();
    let asked = cluster.within("create selfsubjectreviews", api.create(&params, &review)).await;
    let user = asked.ok().and_then(|review| review.status?.user_info?.username);
    let user = user.filter(|name| !name.is_empty()).unwrap_or_else(|| {
        let login = session.out.variable("USER").or_else(|| session.out.variable("USERNAME"));
        login.map_or_else(|| "unknown".to_owned(), |login| format!("{login} (not verified)"))
    });
    belay_api::limits::clip(&user, belay_api::limits::PRINCIPAL)
}
