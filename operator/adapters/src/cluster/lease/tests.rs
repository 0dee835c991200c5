//! Elections in virtual time, against a fake server that stores one Lease.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use belay_clock::Clock;
use belay_testkit::fault::{Calls, Fault, FaultPlan, Nth, Verb};
use futures::FutureExt as _;
use http::{Method, Request, Response};
use kube::{Client, client::Body};
use serde_json::{Value, json};
use tower::{BoxError, Layer as _, service_fn};

use super::{Election, LeaseSettings, Role};
use crate::cluster::fake::refusal;

#[derive(Clone, Default)]
struct LeaseServer(Arc<Mutex<Value>>);

impl LeaseServer {
    async fn answer(self, request: Request<Body>) -> Result<Response<Body>, BoxError> {
        let (head, body) = request.into_parts();
        let mut sent: Value =
            serde_json::from_slice(&body.collect_bytes().await?).unwrap_or_default();

        let mut lease = self.0.lock().unwrap();
        let version = lease["metadata"]["resourceVersion"].clone();
        let status = match head.method {
            Method::GET if lease.is_null() => {
                let details = json!({ "kind": "leases", "name": "op" });
                let missing = refusal(404, "NotFound", "", details).to_string();
                return Ok(Response::builder().status(404).body(missing.into_bytes().into())?);
            }
            Method::GET => 200,
            _ if sent["metadata"]["resourceVersion"] != version => 409,
            _ => {
                let last: u64 = version.as_str().unwrap_or("0").parse()?;
                sent["metadata"]["resourceVersion"] = json!((last + 1).to_string());
                *lease = sent;
                200
            }
        };
        Ok(Response::builder().status(status).body(lease.to_string().into_bytes().into())?)
    }

    fn join(&self, holder: &str) -> Pod {
        let server = self.clone();
        let plan = FaultPlan::new();
        let client = Client::new(
            plan.kubernetes().layer(service_fn(move |request| server.clone().answer(request))),
            "belay",
        );

        let settings = LeaseSettings {
            namespace: "belay".to_owned(),
            name: "op".to_owned(),
            holder: holder.to_owned(),
            duration: Duration::from_secs(15),
            annotations: [].into(),
        };
        Pod { election: Election::start(client.clone(), Clock::system(), settings), client, plan }
    }
}

struct Pod {
    election: Election,
    client: Client,
    plan: FaultPlan,
}

/// Returns which pods lead after `seconds`, and asserts that two never lead at once.
async fn leaders<const N: usize>(pods: [&Pod; N], seconds: u32) -> [bool; N] {
    let leading = || pods.map(|pod| pod.election.leadership().is_leader());
    let mut ticks = tokio::time::interval(Duration::from_millis(250));
    for _ in 0..=seconds * 4 {
        ticks.tick().await;
        assert!(
            leading().iter().filter(|leads| **leads).count() <= 1,
            "two leaders: {}",
            pods[0].plan
        );
    }
    leading()
}

async fn leader_and_standby(server: &LeaseServer) -> (Pod, Pod) {
    let first = server.join("first");
    assert_eq!(leaders([&first], 1).await, [true]);
    let second = server.join("second");
    assert_eq!(leaders([&first, &second], 30).await, [true, false]);
    (first, second)
}

#[tokio::test(start_paused = true)]
async fn no_fault_causes_two_leaders_and_one_leads_afterwards() {
    for (fault, nth) in Fault::matrix() {
        for verb in [Verb::Get, Verb::Update] {
            let (first, second) = leader_and_standby(&LeaseServer::default()).await;
            first.plan.inject(Calls::any().verb(verb), nth, fault.clone());
            let during = leaders([&first, &second], 40).await;
            assert_eq!(during[0], nth != Nth::Every, "{}", first.plan);
            first.plan.clear();
            assert!(leaders([&first, &second], 10).await.contains(&true), "{fault} {nth}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_recovers_from_an_outage_unless_it_was_replaced() {
    let server = LeaseServer::default();
    let first = server.join("first");
    assert_eq!(leaders([&first], 1).await, [true]);
    first.plan.inject(Calls::any(), Nth::Every, Fault::Reset);
    assert_eq!(leaders([&first], 120).await, [false]);
    first.plan.clear();
    assert_eq!(leaders([&first], 3).await, [true]);

    first.plan.inject(Calls::any(), Nth::Every, Fault::Hang);
    let second = server.join("second");
    assert_eq!(leaders([&first, &second], 20).await, [false, true]);
    first.plan.clear();
    let replaced = Role::Replaced { by: "second".to_owned() };
    assert!(first.election.leadership().wait_for(|role| *role == replaced).await.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_was_frozen_for_a_minute_sends_no_write() {
    let pod = LeaseServer::default().join("first");
    leaders([&pod], 1).await;
    let fenced = pod.election.leadership().fence(pod.client.clone());
    let write = || fenced.send(Request::post("/other").body(Body::empty()).unwrap());
    write().await.unwrap();

    pod.plan.inject(Calls::any().resource("leases"), Nth::Every, Fault::Hang);
    let begun = write();
    tokio::time::advance(Duration::from_mins(1)).await;
    begun.await.unwrap_err();
    assert_eq!(pod.plan.trace().count(&Calls::any().path("/other")), 1);
}

#[tokio::test(start_paused = true)]
async fn a_deleted_lease_a_restart_and_a_shutdown_leave_no_gap() {
    let server = LeaseServer::default();
    let (first, second) = leader_and_standby(&server).await;
    server.0.lock().unwrap().take();
    assert_eq!(leaders([&first, &second], 20).await, [true, false]);

    drop(first);
    let first = server.join("first");
    assert_eq!(leaders([&first, &second], 1).await, [true, false]);

    first.election.release().await.unwrap();
    assert_eq!(leaders([&second], 3).await, [true]);
}

#[tokio::test(start_paused = true)]
async fn a_lease_that_goes_back_shows_a_restore_of_etcd() {
    let server = LeaseServer::default();
    let pod = server.join("first");
    let mut restores = pod.election.leadership().restores();
    let before_the_lease = Value::Null;
    leaders([&pod], 10).await;
    let early = server.0.lock().unwrap().clone();

    for backup in [early, before_the_lease] {
        assert_eq!(leaders([&pod], 30).await, [true]);
        assert!(restores.next().now_or_never().is_none());

        *server.0.lock().unwrap() = backup;
        assert_eq!(leaders([&pod], 10).await, [true]);
        assert!(restores.next().now_or_never().is_some());
    }
}
