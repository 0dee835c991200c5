//! Runs the pods of the `belay` chart, whether `helm install`, an upgrade or a hook created them.
//!
//! Each scheduled pod runs as [`operator`](super) describes, with its own command, environment and
//! ServiceAccount. It is reported Ready while its process answers the readiness probe.
//! Deleting a pod ends its process, as with a kubelet. A Job's pod ends with the exit code of its
//! process. A process that ends by itself is not started again.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use tokio::{sync::watch, time::interval};

use super::{LABEL, RunningPod, readiness};
use crate::{
    TestbedError,
    cluster::Cluster,
    fate::Fate,
    kubelet::{Kubelet, Pace},
};

/// Interval for checking the pods and their processes.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Interval for probing a pod that is Ready. At `POLL_INTERVAL`, the probes would cost more than
/// all that the operator does in a test.
const READY_PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Where a pod has the token of its ServiceAccount.
const TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs the chart's pods of one cluster. Dropping it kills their processes.
#[derive(Debug)]
pub struct ChartNode {
    stop: watch::Sender<bool>,
    trouble: Arc<Mutex<String>>,
    processes: watch::Receiver<BTreeMap<String, u32>>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl ChartNode {
    /// Starts handling the chart's pods in all namespaces.
    pub fn start(cluster: &'static Cluster) -> Result<Self, TestbedError> {
        let selector = format!("{}={}", LABEL.0, LABEL.1);
        let kubelet = Kubelet::of_pods(cluster.admin_access(), None, &selector, Pace::WhenTold)?;
        let failed = |source| TestbedError::Start {
            name: "the node of the chart's pods".to_owned(),
            program: "a thread".into(),
            source,
        };
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;

        let (stop, stopped) = watch::channel(false);
        let trouble = Arc::<Mutex<String>>::default();
        let (started, processes) = watch::channel(BTreeMap::new());
        let thread_trouble = Arc::clone(&trouble);
        // It needs its own thread and runtime, because each test has a different runtime.
        let thread = std::thread::Builder::new()
            .name("chart-node".to_owned())
            .spawn(move || {
                runtime.block_on(serve(cluster, &kubelet, &thread_trouble, &started, stopped));
            })
            .map_err(failed)?;
        Ok(Self { stop, trouble, processes, thread: Some(thread) })
    }

    /// The process of the pod with this `HOSTNAME`, until it has ended.
    pub fn process_id(&self, hostname: &str) -> Option<u32> {
        self.processes.borrow().get(hostname).copied()
    }

    /// The last error in starting a pod. Empty if all pods started.
    pub fn trouble(&self) -> String {
        self.trouble.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Drop for ChartNode {
    fn drop(&mut self) {
        self.stop.send_replace(true);
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, it has already printed that.
            let _ = thread.join();
        }
    }
}

async fn serve(
    cluster: &Cluster,
    kubelet: &Kubelet,
    trouble: &Mutex<String>,
    processes: &watch::Sender<BTreeMap<String, u32>>,
    mut stopped: watch::Receiver<bool>,
) {
    let http = reqwest::Client::builder().timeout(PROBE_TIMEOUT).build().unwrap_or_default();
    let mut running = BTreeMap::<String, RunningPod>::new();
    let mut last_ready = BTreeMap::<String, Instant>::new();
    let mut ticker = interval(POLL_INTERVAL);
    loop {
        let pods = kubelet.all_pods();
        let exists = |uid: &String| pods.iter().any(|pod| pod.uid().as_ref() == Some(uid));
        let gone: Vec<String> = running.keys().filter(|uid| !exists(uid)).cloned().collect();
        // Old processes end before new ones start, because the chart's strategy is `Recreate`.
        for deleted in gone.iter().filter_map(|uid| running.remove(uid)) {
            // A process that ignores SIGTERM is killed when it is dropped.
            let _ = deleted.terminate().await;
        }

        last_ready.retain(|_, time| time.elapsed() < READY_PROBE_INTERVAL);
        for pod in pods.iter().filter(|pod| is_due(pod)) {
            let uid = pod.uid().unwrap_or_default();
            if let Some(hosted) = running.get(&uid) {
                let is_probe_due =
                    !last_ready.contains_key(&uid) || hosted.process.ended().is_some();
                if is_probe_due && report(kubelet, &http, pod, hosted).await {
                    last_ready.insert(uid, Instant::now());
                }
                continue;
            }
            let started = start(cluster, pod).await;
            let why = started.as_ref().err().map(ToString::to_string).unwrap_or_default();
            *trouble.lock().unwrap_or_else(PoisonError::into_inner) = why;
            if let Ok(hosted) = started {
                running.insert(uid, hosted);
            }
        }

        let alive = running
            .values()
            .map(|hosted| &hosted.process)
            .filter(|process| process.ended().is_none());
        processes
            .send_replace(alive.map(|process| (process.name().to_owned(), process.id())).collect());
        tokio::select! {
            _ = stopped.changed() => break,
            _ = ticker.tick() => {}
        }
    }
}

/// Whether the pod is scheduled, and neither terminating nor finished.
fn is_due(pod: &Pod) -> bool {
    let scheduled = pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some());
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let ended = matches!(phase, Some("Succeeded" | "Failed"));
    scheduled && !ended && pod.metadata.deletion_timestamp.is_none()
}

async fn start(cluster: &Cluster, pod: &Pod) -> Result<RunningPod, TestbedError> {
    let namespace = pod.namespace().unwrap_or_default();
    let name = format!("pod-{namespace}-{}", pod.name_any());
    let mut spec = pod.spec.clone().unwrap_or_default();
    // `KUBECONFIG` replaces the token volume that admission adds to a pod.
    for container in &mut spec.containers {
        let mounts = container.volume_mounts.iter_mut();
        mounts.for_each(|mounts| mounts.retain(|mount| mount.mount_path != TOKEN));
    }
    RunningPod::launch(cluster, &name, &namespace, &spec, None).await
}

/// Gives the pod the status that its process has, and returns whether it is Ready.
async fn report(kubelet: &Kubelet, http: &reqwest::Client, pod: &Pod, hosted: &RunningPod) -> bool {
    let ended = hosted.process.ended();
    let Some(addresses) = &hosted.addresses else {
        match ended {
            Some(status) => kubelet.complete(pod, status.code().unwrap_or(137)),
            None => kubelet.become_(pod, Fate::NeverReady),
        }
        return false;
    };

    let is_ready = ended.is_none() && readiness::probe(http, &addresses.ready_url).await.is_ok();
    kubelet.become_(pod, if is_ready { Fate::Ready } else { Fate::NeverReady });
    is_ready
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;
    use crate::objects::typed;

    #[rstest]
    #[case::running(json!({ "spec": { "nodeName": "n", "containers": [] } }), true)]
    #[case::not_scheduled(json!({ "spec": { "containers": [] } }), false)]
    #[case::ended(
        json!({ "spec": { "nodeName": "n", "containers": [] }, "status": { "phase": "Failed" } }),
        false
    )]
    #[case::leaving(
        json!({ "metadata": { "deletionTimestamp": "2026-01-01T00:00:00Z" },
                "spec": { "nodeName": "n", "containers": [] } }),
        false
    )]
    fn only_scheduled_pods_that_have_not_ended_are_due(#[case] pod: Value, #[case] expected: bool) {
        let pod: Pod = typed(&pod).unwrap();
        assert_eq!(is_due(&pod), expected);
    }
}
