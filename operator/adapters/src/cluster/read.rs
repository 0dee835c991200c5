//! Reads the current state of objects that the operator otherwise takes from its caches, and logs.

use std::time::Duration;

use belay_api::{Release, Rollback};
use belay_clock::Clock;
use belay_engine::{
    slim::Pod,
    stored::failure_log::{LogSource, MAX_BYTES, MAX_LINES},
    workload::{WorkloadKind, WorkloadObject},
};
use kube::{
    Client,
    api::{GetParams, ListParams, LogParams},
    core::ObjectList,
};

use super::{
    RequestError, SlimRelease,
    send::{ApiSender, REQUEST_TIMEOUT, request_builder, within, workload_request_builder},
};

/// The timeout for listing the Releases of one target, while the API server is busy with all.
const LIST_TIMEOUT: Duration = Duration::from_secs(20);

/// Reads from the API server, for decisions that must not rest on a stale cache.
#[derive(Debug, Clone)]
pub struct Reader {
    pub(super) sender: ApiSender,
}

impl Reader {
    pub fn new(client: Client, clock: Clock) -> Self {
        Self { sender: ApiSender::new(client, clock, REQUEST_TIMEOUT) }
    }

    /// Reads a workload, or returns `None` if it does not exist.
    pub async fn read_workload(
        &self,
        kind: WorkloadKind,
        namespace: &str,
        name: &str,
    ) -> Result<Option<WorkloadObject>, RequestError> {
        let request = workload_request_builder(kind, namespace).get(name, &GetParams::default());
        self.sender.send_opt(&format!("read {kind} {namespace}/{name}"), request).await
    }

    /// Lists one page of the workloads of a kind.
    pub async fn list_workloads(
        &self,
        kind: WorkloadKind,
        namespace: &str,
        page: &ListParams,
    ) -> Result<ObjectList<WorkloadObject>, RequestError> {
        let operation = format!("list {} in {namespace}", kind.plural());
        let request = workload_request_builder(kind, namespace).list(page);
        let mut list: ObjectList<WorkloadObject> = self.sender.send(&operation, request).await?;

        // The items of a list do not name their kind.
        for workload in &mut list.items {
            workload.kind = kind;
        }
        Ok(list)
    }

    /// Reads a Release, or returns `None` if it does not exist.
    pub async fn read_release(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Release>, RequestError> {
        // The operator may list Releases, but not get them.
        let by_name = ListParams::default().fields(&format!("metadata.name={name}"));
        let mut list = self.sender.list::<SlimRelease>(namespace, &by_name).await?;
        Ok(list.items.pop().map(Release::from))
    }

    /// Reads the end of a container's log.
    pub async fn read_log(
        &self,
        namespace: &str,
        source: &LogSource,
        timeout: Duration,
    ) -> Result<Vec<u8>, RequestError> {
        // `limitBytes` would keep the beginning of these lines, and not their end.
        let params = LogParams {
            container: Some(source.container.clone()),
            previous: source.previous,
            tail_lines: i64::try_from(MAX_LINES).ok(),
            ..LogParams::default()
        };
        let request = request_builder::<Pod>(namespace).logs(&source.pod, &params);

        let operation = format!("read the log of pod {namespace}/{}", source.pod);
        // This is more than Belay keeps, so that the kept part begins with a whole line.
        let end = self.sender.send_for_end(&operation, request, 2 * MAX_BYTES);
        within(timeout, &operation, end).await
    }

    /// Lists the Releases of a target.
    pub async fn list_releases(
        &self,
        namespace: &str,
        target: &str,
    ) -> Result<Vec<SlimRelease>, RequestError> {
        // Without a page size the API server answers from its cache, and still consistently.
        let by_target = ListParams::default().fields(&format!("config.targetName={target}"));
        let request = request_builder::<Release>(namespace).list(&by_target);

        let operation = format!("list the Releases of {namespace}/{target}");
        let list: ObjectList<SlimRelease> =
            self.sender.send_within(LIST_TIMEOUT, &operation, request).await?;
        Ok(list.items)
    }

    /// Lists the Rollbacks of a target.
    pub async fn list_rollbacks(
        &self,
        namespace: &str,
        target: &str,
    ) -> Result<Vec<Rollback>, RequestError> {
        let by_target = ListParams::default().fields(&format!("spec.toReleaseRef.target={target}"));
        Ok(self.sender.list(namespace, &by_target).await?.items)
    }
}
