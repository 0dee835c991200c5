//! The logs of scripted containers, which the API server fetches from their node.

use http::{Response, StatusCode, request::Parts};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use crate::fate::Fate;

/// What every run of a container prints first.
pub const STARTING: &str = "INFO  starting, listening on :8080";

/// What a run prints before it exits with an error, unless its pod has the annotation
/// `testbed/log`.
pub const STACK_TRACE: &str = "\
panic: column \"discount_code\" does not exist

goroutine 1 [running]:
main.(*Store).LoadOrders(0xc0000a4000)
\t/src/store/orders.go:48 +0x1d4
main.main()
\t/src/main.go:31 +0x9b";

/// Answers `GET /containerLogs/NAMESPACE/POD/CONTAINER`. `find_pod` takes `NAMESPACE/POD`.
pub(crate) fn answer(
    request: &Parts,
    find_pod: impl FnOnce(&str) -> Option<Pod>,
) -> http::Result<Response<String>> {
    let path = request.uri.path().strip_prefix("/containerLogs/");
    let log = path.and_then(|path| {
        let (pod, container) = path.rsplit_once('/')?;
        log_of(&find_pod(pod)?, container)
    });
    match log {
        Some(log) => Response::builder().body(log),
        None => Response::builder().status(StatusCode::NOT_FOUND).body("not found".to_owned()),
    }
}

/// Each run of a container has the same log, which follows from the pod's spec. The status would
/// not do: the mock restarts a container at once, and its copy of the pod lags behind its writes.
fn log_of(pod: &Pod, container: &str) -> Option<String> {
    let containers = &pod.spec.as_ref()?.containers;
    let container = containers.iter().find(|candidate| candidate.name == container)?;

    let fate = Fate::of_container(pod, container.image.as_deref()?);
    if !matches!(fate, Fate::CrashLoop | Fate::CrashLater) {
        return Some(format!("{STARTING}\n"));
    }
    let end = pod.annotations().get("testbed/log").map_or(STACK_TRACE, String::as_str);
    Some(format!("{STARTING}\n{end}\n"))
}
