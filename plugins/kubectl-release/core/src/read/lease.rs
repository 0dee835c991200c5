//! Reads the operators' Leases to find out whether they run.

use std::collections::BTreeSet;

use belay_api::target::TargetStatus;
use belay_connect::not_found::{Missing, Requested};
use futures::future::join_all;
use http::StatusCode;
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    Resource as _, ResourceExt as _,
    api::GetParams,
    client::Body,
    core::{Request, Status},
};

use crate::{
    Cluster,
    facts::snapshot::{Operator, Operators, Outage},
};

impl Cluster {
    /// Reads the Lease of each operator that these statuses name, once.
    pub async fn read_leases<'s>(
        &self,
        statuses: impl IntoIterator<Item = &'s TargetStatus>,
    ) -> Operators {
        let instances: BTreeSet<_> =
            statuses.into_iter().filter_map(|status| status.instance.clone()).collect();

        let reads = instances.into_iter().map(async |instance| {
            let attempt = format!("get the Lease {instance}");
            let operator = self.request(&attempt, self.read_lease(&instance)).await;
            (instance, operator.into())
        });
        Operators(join_all(reads).await.into_iter().collect())
    }

    /// Returns an outage if operators are known to be installed, and none has a ready pod. This
    /// serves a target that a pipeline deploys, which has no status that names a Lease.
    pub async fn find_outage_by_pods(&self) -> Option<Outage> {
        let operators = self.list_operators().await;
        if operators.items().iter().any(|operator| operator.status.ready_replicas > 0) {
            return None;
        }
        let namespace = operators.items().first()?.namespace()?;
        Some(Outage::new(&namespace, "no pod of the operator is ready".to_owned(), &self.flags))
    }

    /// Reads a Lease with a raw request, because the header `Date` gives the API server's time.
    async fn read_lease(&self, instance: &str) -> kube::Result<Operator> {
        let (namespace, name) = instance.split_once('/').unwrap_or_default();
        let path = Request::new(Lease::url_path(&(), Some(namespace)));
        let request = path.get(name, &GetParams::default()).map_err(kube::Error::BuildRequest)?;
        let (head, body) = self.client.send(request.map(Body::from)).await?.into_parts();
        let body = body.collect_bytes().await?;

        let lease = if head.status == StatusCode::OK {
            Some(serde_json::from_slice(&body).map_err(kube::Error::SerdeError)?)
        } else {
            // Report a failure as kube's own methods do. The body may not be a `Status`.
            let code = head.status.as_u16();
            let status = Status { code, ..serde_json::from_slice(&body).unwrap_or_default() };
            let requested = Requested { namespace: None, resource: "leases", name: Some(name) };
            if code != 404 || requested.find_missing(&status) != Some(Missing::Object) {
                return Err(kube::Error::Api(status.into()));
            }
            None
        };

        let date = head.headers.get(http::header::DATE);
        let now = date.and_then(|date| DateTimeParser::new().parse_timestamp(date.as_bytes()).ok());
        Ok(Operator::from_lease(
            instance,
            lease.as_ref(),
            now.unwrap_or_else(Timestamp::now),
            &self.flags,
        ))
    }
}
