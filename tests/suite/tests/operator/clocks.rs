//! The API server's clock differs from the node's, or jumps in the middle of a rollout.

use std::{
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering::Relaxed},
    },
    time::Duration,
};

use anyhow::Result;
use belay_adapters::cluster::{self, ServerClock};
use belay_suite::operator::{Bed, Wiring};
use jiff::{SignedDuration, Timestamp};
use kube::api::ListParams;
use rstest::rstest;
use serde_json::json;
use tower::ServiceExt as _;

use crate::support::{roll, wait_for_release};

#[rstest]
#[case::ahead(5, 5)]
#[case::exhaustive_behind(-5, -5)]
#[case::exhaustive_a_day_forward(0, 1440)]
#[case::a_day_back(0, -1440)]
#[tokio::test]
async fn no_verdict_comes_early_or_stays_away(
    #[case] before: i64,
    #[case] after: i64,
) -> Result<()> {
    let bed = Bed::new("clock").await?;
    let clock = ServerClock::new();
    let config = belay_testkit::cluster::config(&bed.world.operator)?;
    let minutes = Arc::new(AtomicI64::new(before));
    let shift = minutes.clone();
    let shifted = cluster::build_transport(&config)?.map_response(move |mut answer| {
        let date = Timestamp::now() + SignedDuration::from_mins(shift.load(Relaxed));
        answer
            .headers_mut()
            .insert("date", date.strftime("%a, %d %b %Y %T GMT").to_string().parse().unwrap());
        answer
    });
    let client = Some(cluster::build_client_with_transport(&config, &clock, shifted));
    // Each renewal of the Lease brings the server's time.
    let operator = bed
        .following(Wiring { client, clock, lease: Duration::from_secs(6), ..Wiring::default() })
        .await?;
    bed.annotate("web", "bake", json!("5s")).await?;
    bed.release("v1.1.0").await?;
    wait_for_release(&bed, "web", "v1.1.0", ("Active", "True", "Applied")).await?;
    minutes.store(after, Relaxed);
    let status = bed.wait_for_healthy("web", "v1.1.0").await?.status.unwrap_or_default();
    let since = |kind| {
        belay_api::conditions::find(&status.conditions, kind).unwrap().last_transition_time.0
    };
    let took = since("Healthy").duration_since(since("Active")).as_secs();
    assert!((5..600).contains(&took), "judged after {took} s");
    bed.annotate("web", "bake", json!("1s")).await?;
    roll(&bed, "v1.2.0").await?;
    assert_eq!(bed.rollbacks().list(&ListParams::default()).await?.items, []);
    operator.stop().await
}
