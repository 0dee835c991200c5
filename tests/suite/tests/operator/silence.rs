//! A load balancer loses its API server but keeps the connections open. New connections work.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use belay_adapters::cluster::{build_client_with_transport, build_transport};
use belay_api::target::Gate;
use belay_suite::operator::{Bed, Running, Wiring, reason};
use belay_testkit::{
    cluster,
    fate::Fate,
    fault::{Calls, Fault, FaultPlan, Nth, Verb},
    kubelet::{Kubelet, Pace},
    server::Server,
    wait,
};
use rstest::rstest;
use serde_json::json;
use tokio::{io::copy_bidirectional, net::TcpStream, sync::watch};
use tower::ServiceExt as _;

use crate::support::{
    ask_for, ended, following_to, kubectl, release, release_name, rollback, target, traced,
    wait_for_release,
};

/// The operator notices a silent watch within this time.
const NOTICE_SILENCE: Duration = Duration::from_secs(100);

/// Which requests pass through the relay.
#[derive(Clone, Copy, PartialEq)]
enum Through {
    All,
    /// The worst case: the Lease and the writes work again at once, while the caches stay stale.
    Watches,
}

struct Relay {
    silence: watch::Sender<()>,
    _server: Server,
}

impl Relay {
    async fn start(bed: &Bed, through: Through) -> Result<(Self, Wiring)> {
        let mut config = cluster::config(&bed.world.operator)?;
        let upstream = config.cluster_url.authority().context("no API server")?.to_string();
        let silence = watch::Sender::new(());
        let signal = silence.clone();
        let server =
            Server::start(move |client| forward(client, upstream.clone(), signal.subscribe()))
                .await?;
        let direct = build_transport(&config)?;
        config.cluster_url = format!("https://{}", server.address).parse()?;
        let relayed = build_transport(&config)?;
        let send = tower::service_fn(move |request: http::Request<kube::client::Body>| {
            let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
            let way = if is_watch || through == Through::All { &relayed } else { &direct };
            way.clone().oneshot(request)
        });
        let mut wiring = Wiring::default();
        wiring.client = Some(build_client_with_transport(&config, &wiring.clock, send));
        Ok((Self { silence, _server: server }, wiring))
    }

    /// Stops forwarding on the connections that are open.
    fn go_silent(&self) {
        self.silence.send_replace(());
    }
}

async fn forward(mut client: TcpStream, upstream: String, mut silence: watch::Receiver<()>) {
    let Ok(mut server) = TcpStream::connect(upstream).await else { return };
    tokio::select! {
        biased;
        _ = silence.changed() => {}
        _ = copy_bidirectional(&mut client, &mut server) => return,
    }
    std::future::pending::<()>().await;
}

#[tokio::test]
async fn pods_that_crash_behind_silent_watches_fail_their_bake() -> Result<()> {
    let bed = Bed::new("silentbake").await?;
    let node = format!("kubelet-{}", bed.namespace);
    let kubelet = Kubelet::start(bed.world.cluster, &node, Pace::AtOnce)?;
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0").on_node(&node), "helm").await?;
    let (relay, wiring) = Relay::start(&bed, Through::Watches).await?;
    let operator = Running::start(&bed, wiring)?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    // The bake ends long before the operator can notice that its watches are silent.
    bed.annotate("web", "bake", json!("15s")).await?;
    bed.release("v1.1.0").await?;
    wait_for_release(&bed, "web", "v1.1.0", ("Healthy", "Unknown", "Baking")).await?;
    relay.go_silent();
    for pod in kubelet.pods(&bed.namespace) {
        kubelet.become_(&pod, Fate::CrashLoop);
    }
    let verdict = wait::until("a verdict", 2 * wait::SOON, || async {
        let status = release(&bed, "web", "v1.1.0").await?.status.unwrap_or_default();
        ensure!(status.activations.iter().any(|run| run.verdict.is_some()), "{status:?}");
        Ok(status.conditions)
    });
    assert_eq!(reason(&verdict.await?, "Healthy"), "BakeFailed");
    bed.wait_for_image("web", &bed.image("1.0.0")).await?;
    operator.stop().await
}

#[tokio::test]
async fn an_update_does_not_overtake_a_rollback_that_no_watch_has_shown() -> Result<()> {
    let bed = Bed::new("silentapply").await?;
    let (relay, wiring) = Relay::start(&bed, Through::Watches).await?;
    let operator = following_to(&bed, wiring, &["v1.1.0"]).await?;
    relay.go_silent();
    ask_for(&bed, rollback("back", &release_name(&bed, "web", "v1.0.0").await?), |_| {}).await?;
    bed.release("v1.2.0").await?;
    let moved = bed.wait("the image to change", || async {
        let image = bed.live("web").await?;
        ensure!(image != bed.image("1.1.0"), "it is still {image}");
        Ok(image)
    });
    assert_eq!(moved.await?, bed.image("1.0.0"));
    operator.stop().await
}

#[rstest]
#[case::on_the_workload("deployment")]
#[case::on_the_namespace("namespace")]
#[tokio::test]
async fn a_hold_that_no_cache_has_shown_stops_the_next_update(#[case] kind: &str) -> Result<()> {
    let bed = Bed::new("silenthold").await?;
    let (relay, wiring) = Relay::start(&bed, Through::Watches).await?;
    let operator = following_to(&bed, wiring, &["v1.1.0"]).await?;
    relay.go_silent();

    let name = if kind == "namespace" { bed.namespace.as_str() } else { "web" };
    kubectl(&bed, &["annotate", kind, name, "belay.dev/hold=true"]).await?;
    bed.release("v1.2.0").await?;
    let image = wait::until("the update to be held or applied", NOTICE_SILENCE, || async {
        let candidates = target(&bed, "web").await?.candidates;
        let is_held = candidates.iter().any(|candidate| candidate.known_gate() == Some(Gate::Hold));
        let image = bed.live("web").await?;
        ensure!(is_held || image != bed.image("1.1.0"), "{candidates:?}");
        Ok(image)
    });

    assert_eq!(image.await?, bed.image("1.1.0"));
    operator.stop().await
}

#[tokio::test]
async fn silent_watches_resume_on_new_connections() -> Result<()> {
    let bed = Bed::new("silentwatch").await?;
    let (relay, wiring) = Relay::start(&bed, Through::All).await?;
    let operator = following_to(&bed, wiring, &["v1.1.0"]).await?;
    relay.go_silent();
    ask_for(&bed, rollback("back", &release_name(&bed, "web", "v1.0.0").await?), |_| {}).await?;
    wait::until("the Rollback to start", NOTICE_SILENCE, || async {
        bed.rollbacks().get("back").await?.status.context("it has no status")
    })
    .await?;
    ended(&bed, "back", "DeploymentSucceeded").await?;
    operator.stop().await
}

#[tokio::test]
async fn a_verdict_waits_while_it_cannot_be_confirmed() -> Result<()> {
    let bed = Bed::new("unconfirmed").await?;
    let plan = FaultPlan::new();
    let wiring = Wiring { client: Some(traced(&bed, &plan)?), ..Wiring::default() };
    let operator = bed.following(wiring).await?;
    plan.inject(Calls::any().verb(Verb::Get).resource("deployments"), Nth::Every, Fault::Reset);
    bed.release("v1.1.0").await?;
    bed.wait("the read to fail twice", || async {
        let failed = plan.look(|calls| calls.iter().filter(|call| call.fault.is_some()).count());
        ensure!(failed >= 2, "it failed {failed} times");
        Ok(())
    })
    .await?;
    let status = release(&bed, "web", "v1.1.0").await?.status.unwrap_or_default();
    assert_eq!(reason(&status.conditions, "Healthy"), "Baking");
    plan.clear();
    bed.wait_for_healthy("web", "v1.1.0").await?;
    operator.stop().await
}
