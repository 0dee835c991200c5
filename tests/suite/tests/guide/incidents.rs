//! In each incident, `why` shows the true cause or says that nothing has changed. Its first step
//! does no harm, and the next release deploys afterwards.

use anyhow::{Context as _, Result};
use belay_suite::{guide::bed::Bed, helms::Major};
use belay_testkit::cluster::{Options, PrivateCluster};
use futures::future::try_join_all;

use super::stories::read;

struct Incident {
    name: &'static str,
    /// A script for `sed`, which changes the chart's Deployment.
    chart: &'static str,
    target: &'static str,
    /// The commands between a healthy 1.0.1 and the next release, with their output.
    session: &'static str,
}

const RECREATE: &str = r"s/^spec:/&\n  strategy: {type: Recreate}/";
const STATEFUL_SET: &str = r"s/^kind: .*/kind: StatefulSet/; s/^spec:/&\n  serviceName: web/";

const INCIDENTS: [Incident; 10] = [
    Incident {
        name: "values-crash",
        chart: RECREATE,
        target: "web",
        session: "\
$ upgrade --set podAnnotations.testbed/fate=crash-loop
$ kubectl release why web
…
…exit code 1 (Error)…the pod template has changed since 1.0.1 was last healthy
…
Latest changes of the pod template:
  … ago  annotation testbed/fate added
  … ago  image 1.0.0 → …, by Belay
Next:   if that change came before the failure, undo it where it was made; …
        kubectl logs web-… -n shop -c web --previous
        if 1.0.1 is at fault:
        kubectl release rollback web -n shop
$ kubectl release why web -o jsonpath='{.changes.entries[0].text}'
annotation testbed/fate added
$ upgrade && runs 1.0.1",
    },
    Incident {
        name: "values-unready",
        // With `Recreate`, Kubernetes does not always report the rollout as unfinished, so the
        // status can have either of two messages.
        chart: RECREATE,
        target: "web",
        session: "\
$ upgrade --set podAnnotations.testbed/fate=never-ready --set service.port=8081
$ ready() { kubectl get releasetarget web -o jsonpath='{..conditions[?(@.type==\"Ready\")].message}'; }
$ progress='a rollout that Belay did not begin is under way|its pods are not available yet'
$ eventually 'ready | grep -qxE \"($progress); the pod template has changed since 1.0.1 was last healthy\"'
$ kubectl release why web
…
…the pod template has changed since 1.0.1 was last healthy
…
  … ago  ports.http.containerPort 80 → 8081, annotation testbed/fate added
…
Next:   if that change came before the failure, undo it where it was made; …
        kubectl logs web-… -n shop --all-containers
…
$ upgrade && runs 1.0.1",
    },
    Incident {
        name: "values-kill-slowly",
        chart: RECREATE,
        target: "web",
        session: "\
$ upgrade --set resources.limits.memory=128Mi
$ eventually '[ \"$(healthy_template)\" != $healthy ]' && become out-of-memory
$ watch_target web 2m yaml 'keeps crashing: .*OOMKilled'
$ kubectl release why web
shop/web … No pod is ready.
…
 ✖ …OOMKilled…
…
Latest changes of the pod template:
  … ago  limits.memory none → 128Mi
…
Next:   check the container's memory limit, and how much memory it needs
        kubectl logs web-… -n shop -c web --previous
        if 1.0.1 is at fault:
        kubectl release rollback web -n shop
$ upgrade && runs 1.0.1",
    },
    Incident {
        name: "image-behind-upgrade",
        chart: RECREATE,
        target: "web",
        session: "\
$ upgrade --set podAnnotations.testbed/start=10s && crash_next
$ kubectl rollout restart deployment/web && crash_next
$ kubectl release why web
…
  … ago  restarted
  … ago  annotation testbed/start added
…
Next:   if that change came before the failure, undo it where it was made; …
…
        kubectl release rollback web -n shop
$ upgrade && crash_next
$ kubectl release why web
…
Next:   read the log and the latest changes of the pod template
…
        if 1.0.1 is at fault:
        kubectl release rollback web -n shop
$ kubectl release rollback web --yes --wait=2m",
    },
    Incident {
        name: "database",
        chart: RECREATE,
        target: "web",
        session: "\
$ become crash-loop
$ kubectl release why web
…
The pod template has not changed since Belay set the image:
  … ago  image 1.0.0 → …, by Belay
Next:   read the log and the latest changes of the pod template
…
$ become ready && runs 1.0.1",
    },
    Incident {
        name: "evicted",
        // With `Recreate`, Kubernetes can miss that the last running pod is gone while an ended one
        // remains, and then does not create the next ReplicaSet.
        chart: "",
        target: "web",
        session: "\
$ pod=$(kubectl get pods -o name) && kubectl get $pod -o json | jq '.status |= (.phase = \"Succeeded\" |
>   .conditions = [] | .containerStatuses[0] += {ready: false, state: {terminated: {exitCode: 0}}})' |
>   kubectl replace --subresource=status -f -
$ eventually 'kubectl get pods | grep -q \"1/1 *Running\"'
$ kubectl release status web --until ready --for 1.0.1 --timeout 2m
$ lacks CrashLoop kubectl release why web
$ kubectl get $pod -o jsonpath='{.status.phase}'
Succeeded",
    },
    Incident {
        name: "quota",
        chart: "",
        target: "web",
        session: "\
$ kubectl create quota none --hard=pods=0 && eventually 'kubectl get quota none | grep -q /0'
$ kubectl delete pods --all
$ watch_target web 2m yaml 'reason: Outage'
$ kubectl release why web
shop/web … No pod is ready.
…
 ✖ health   …exceeded quota: none…
…
Next:   raise the quota of the namespace
        if 1.0.1 is at fault:
        kubectl release rollback web -n shop
$ kubectl delete quota none && kubectl rollout restart deployment/web && runs 1.0.1",
    },
    Incident {
        name: "only-ended-pods",
        // Kubernetes misses that the running pod is gone only if that takes a moment to stop.
        chart: RECREATE,
        target: "web",
        session: "\
$ pod=$(kubectl get pods -o name) && kubectl get $pod -o json | jq '.status |= (.phase = \"Failed\" |
>   .reason = \"Evicted\" | .conditions = [] | .containerStatuses = [])' |
>   kubectl replace --subresource=status -f -
$ eventually 'kubectl get pods | grep -q \"1/1 *Running\"' && kubectl annotate pods --all testbed/stop=3s
$ upgrade --set service.port=8081
$ kubectl release why web
shop/web … No pod is ready.
…
 ✖ rollout  no new pod exists, because Kubernetes waits for the pod web-…, which has ended…
…
Next:   kubectl delete pod web-… -n shop
…
$ eval \"$(kubectl release why web -o jsonpath='{.next[0]}')\"
$ kubectl rollout status deployment/web --timeout=1m && runs 1.0.1",
    },
    Incident {
        name: "stateful-one",
        // If a pod of the same name appears at once, `kubectl delete` can wait for that one to go.
        chart: STATEFUL_SET,
        target: "statefulset.web",
        session: "\
$ kubectl create rolebinding ann --clusterrole=view --user=ann
$ upgrade --set podAnnotations.testbed/fate=crash-loop
$ kubectl release why statefulset.web --as ann
…
  … ago  annotation testbed/fate added
…
Next:   if that change came before the failure, undo it where it was made; …
…
$ upgrade
$ kubectl release why statefulset.web
…
  … ago  annotation testbed/fate removed
  … ago  annotation testbed/fate added
…
Next:   kubectl delete pod web-0 -n shop
$ kubectl delete pod web-0 -n shop --wait=false && runs 1.0.1 statefulset.web",
    },
    Incident {
        name: "stateful-three",
        chart: STATEFUL_SET,
        target: "statefulset.web",
        session: "\
$ echo 'replicaCount: 3' >> values.yaml && upgrade --wait
$ upgrade --set podAnnotations.testbed/fate=never-ready
$ eventually 'kubectl get pod web-2 -o yaml | grep -q never-ready' && upgrade
$ kubectl release why statefulset.web
…
…delete it unless it is only slow to start
…
Next:   kubectl delete pod web-2 -n shop
$ kubectl delete pod web-2 -n shop --wait=false && runs 1.0.1 statefulset.web",
    },
];

async fn play(bed: &Bed, incident: &Incident) -> Result<()> {
    let Incident { name, chart, target, session } = incident;
    let story = read(&["incident"])?
        .replace("CHART_EDIT", chart)
        .replace("TARGET", target)
        .replace("SESSION", session);

    let played = bed.play_with(name, &story, Major::Four, "").await;
    played.map(drop).with_context(|| format!("the incident {name}\n{}", bed.trouble()))
}

#[tokio::test]
async fn why_shows_what_has_changed_and_its_first_step_does_no_harm() -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let bed = Bed::installed_in(private.cluster, &["kinds={Deployment,StatefulSet}"]).await?;

    try_join_all(INCIDENTS.iter().map(|incident| play(&bed, incident))).await.map(drop)
}
