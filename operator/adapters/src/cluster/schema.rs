//! Checks that the cluster's CRDs are recent enough for this operator.

use belay_api::{
    AnnotationPrefix,
    crd::{self, SCHEMA_VERSION},
};
use belay_clock::Clock;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Client, Resource as _,
    api::{GetParams, Request},
    core::PartialObjectMeta,
};

use super::{
    RequestError,
    send::{ApiSender, REQUEST_TIMEOUT},
};

/// Why the operator must not write yet.
#[derive(Debug, thiserror::Error)]
pub enum SchemaProblem {
    #[error("the CustomResourceDefinition {name} is not in the cluster: {UPGRADE_ADVICE}")]
    Missing { name: String },
    /// A CRD is older than this operator, or has no valid schema version.
    #[error(
        "the CustomResourceDefinition {name} has {}, and this operator needs {SCHEMA_VERSION}: \
         {UPGRADE_ADVICE}",
        describe_version(*.found)
    )]
    Older {
        name: String,
        /// The schema version in the cluster.
        found: Option<u32>,
    },
    #[error("read the CustomResourceDefinition {name}")]
    Unreadable { name: String, source: RequestError },
}

const UPGRADE_ADVICE: &str = "run `helm upgrade` with the chart of this operator's version";

fn describe_version(found: Option<u32>) -> String {
    match found {
        Some(version) => format!("schema version {version}"),
        None => "no schema version".to_owned(),
    }
}

/// Checks that all CRDs are installed and not older than this operator.
///
/// # Errors
/// The first [`SchemaProblem`].
pub async fn check_crds(client: &Client, prefix: &AnnotationPrefix) -> Result<(), SchemaProblem> {
    let sender = ApiSender::new(client.clone(), Clock::system(), REQUEST_TIMEOUT);
    for name in crd::names().map(str::to_owned) {
        let crds = Request::new(CustomResourceDefinition::url_path(&(), None));
        let request = crds.get_metadata(&name, &GetParams::default());
        let operation = format!("read CustomResourceDefinition {name}");

        match sender.send_opt::<PartialObjectMeta>(&operation, request).await {
            Ok(Some(crd)) => {
                let version = crd::schema_version_in(&crd.metadata, prefix);
                if version.is_none_or(|version| version < SCHEMA_VERSION) {
                    return Err(SchemaProblem::Older { name, found: version });
                }
            }
            Ok(None) => return Err(SchemaProblem::Missing { name }),
            Err(source) => return Err(SchemaProblem::Unreadable { name, source }),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use belay_api::annotations::AnnotationKey;
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::cluster::fake::{Scripted, Server};

    fn prefix() -> AnnotationPrefix {
        "example.com".parse().unwrap()
    }

    /// Responds with all CRDs, and gives the last one the schema version `last`.
    fn answers(last: Option<&str>) -> Vec<Scripted> {
        let mut crds = crd::all(&prefix());
        let annotations = crds.last_mut().unwrap().metadata.annotations.as_mut().unwrap();
        let key = prefix().key(AnnotationKey::Schema);
        match last {
            Some(version) => annotations.insert(key, version.to_owned()),
            None => annotations.remove(&key),
        };
        crds.iter().map(|crd| Scripted::ok(&serde_json::to_value(crd).unwrap())).collect()
    }

    async fn check(answers: Vec<Scripted>) -> Result<(), String> {
        let server = Server::answering(answers);
        check_crds(&server.client(), &prefix()).await.map_err(|problem| problem.to_string())
    }

    #[rstest]
    #[case::the_same(SCHEMA_VERSION.to_string())]
    #[case::newer((SCHEMA_VERSION + 1).to_string())]
    #[tokio::test]
    async fn crds_of_this_version_or_a_newer_one_are_accepted(#[case] version: String) {
        assert_eq!(check(answers(Some(&version))).await, Ok(()));
    }

    #[rstest]
    #[case::older(Some("0"), "has schema version 0")]
    #[case::no_version(None, "has no schema version")]
    #[case::no_number(Some("two"), "has no schema version")]
    #[tokio::test]
    async fn an_older_crd_is_named_with_advice(#[case] version: Option<&str>, #[case] says: &str) {
        let problem = check(answers(version)).await.unwrap_err();
        let expected = format!(
            "the CustomResourceDefinition releasetargets.belay.dev {says}, and this operator \
             needs {SCHEMA_VERSION}: {UPGRADE_ADVICE}"
        );
        assert_eq!(problem, expected);
    }

    #[tokio::test]
    async fn a_missing_crd_is_named() {
        let missing = Scripted::not_found("customresourcedefinitions", "releases.belay.dev");
        let problem = check(vec![missing]).await.unwrap_err();
        let name = "the CustomResourceDefinition releases.belay.dev is not in the cluster: ";
        assert_eq!(problem, format!("{name}{UPGRADE_ADVICE}"));
    }

    #[tokio::test]
    async fn a_failed_read_is_not_a_missing_crd() {
        let unavailable = Scripted::refusal(503, "ServiceUnavailable", "later", json!({}));
        let server = Server::answering([unavailable]);
        let problem = check_crds(&server.client(), &prefix()).await.unwrap_err();
        assert!(matches!(problem, SchemaProblem::Unreadable { .. }), "{problem}");
    }
}
