//! Leases: this operator's and those of others.

use std::time::Duration;

use anyhow::{Context as _, Result};
use belay_adapters::cluster::{Election, LeaseObserver, LeaseSettings, LeaseState, Role};
use belay_clock::Clock;
use belay_testkit::wait;
use k8s_openapi::api::coordination::v1::Lease;

use crate::bed::{Bed, client};

fn terms(bed: &Bed, holder: &str, duration: Duration) -> LeaseSettings {
    LeaseSettings {
        namespace: bed.namespace.clone(),
        name: "op".to_owned(),
        holder: holder.to_owned(),
        duration,
        annotations: [].into(),
    }
}

fn start(bed: &Bed, holder: &str, duration: Duration) -> Election {
    Election::start(bed.client.clone(), Clock::system(), terms(bed, holder, duration))
}

async fn held_by(bed: &Bed, holder: Option<&str>) -> Result<Lease> {
    let api = bed.api::<Lease>();
    let probe = || async {
        let lease = api.get("op").await.map_err(|error| error.to_string())?;
        let found = lease.spec.as_ref().and_then(|spec| spec.holder_identity.clone());
        if found.as_deref() == holder { Ok(lease) } else { Err(format!("{found:?}")) }
    };
    Ok(wait::until(&format!("the Lease to be held by {holder:?}"), wait::SOON, probe).await?)
}

const MINUTE: Duration = Duration::from_mins(1);

#[tokio::test]
async fn an_instance_is_seen_from_its_start_to_its_release() -> Result<()> {
    let bed = Bed::new().await?;
    let instance = format!("{}/op", bed.namespace);
    let leases = LeaseObserver::new(bed.client.clone());
    assert_eq!(leases.read_state(&instance).await, LeaseState::NotHeld);
    let election = start(&bed, "pod-1", MINUTE);
    held_by(&bed, Some("pod-1")).await?;
    assert!(matches!(leases.read_state(&instance).await, LeaseState::Held { .. }));
    election.release().await?;
    held_by(&bed, None).await?;
    assert_eq!(leases.read_state(&instance).await, LeaseState::NotHeld);
    Ok(())
}

#[tokio::test]
async fn a_standby_takes_the_lease_once_it_is_given_back() -> Result<()> {
    let bed = Bed::new().await?;
    let first = start(&bed, "pod-1", MINUTE);
    held_by(&bed, Some("pod-1")).await?;
    let second = start(&bed, "pod-2", MINUTE);
    assert_eq!(
        second.leadership().wait_for(|role| *role != Role::Unknown).await,
        Some(Role::Standby)
    );
    first.release().await?;
    let lease = held_by(&bed, Some("pod-2")).await?;
    let spec = lease.spec.context("no spec")?;
    assert_eq!((spec.lease_transitions, spec.lease_duration_seconds), (Some(1), Some(60)));
    second.release().await?;
    Ok(())
}

#[tokio::test]
async fn a_crashed_instance_counts_as_alive_until_its_lease_has_long_been_unchanged() -> Result<()>
{
    let bed = Bed::new().await?;
    let instance = format!("{}/op", bed.namespace);
    let election = start(&bed, "pod-1", Duration::from_secs(1));
    let before = held_by(&bed, Some("pod-1")).await?;
    // The holder keeps renewing the Lease.
    let api = bed.api::<Lease>();
    let probe = || async {
        let lease = api.get("op").await.map_err(|error| error.to_string())?;
        let renewed = |lease: &Lease| lease.spec.clone().and_then(|spec| spec.renew_time);
        if renewed(&lease) > renewed(&before) { Ok(()) } else { Err(format!("{lease:?}")) }
    };
    wait::until("a renewal", wait::SOON, probe).await?;
    drop(election);
    let leases = LeaseObserver::new(bed.client.clone());
    assert!(leases.read_state(&instance).await.is_held());
    let probe = || async {
        match leases.read_state(&instance).await {
            LeaseState::NotHeld => Ok(()),
            other => Err(format!("{other:?}")),
        }
    };
    wait::until("the Lease to be held no more", wait::SOON, probe).await?;
    held_by(&bed, Some("pod-1")).await?;
    Ok(())
}

#[tokio::test]
async fn a_lease_that_may_not_be_read_counts_as_held() -> Result<()> {
    let bed = Bed::new().await?;
    let access = bed.with_rights(&[]).await?;
    let instance = format!("{}/op", bed.namespace);
    let state = LeaseObserver::new(client(&access)?).read_state(&instance).await;
    let LeaseState::Unknown { message } = &state else { anyhow::bail!("{state:?}") };
    assert!(message.contains("cannot get resource \"leases\""), "{message}");
    assert!(state.is_held());
    Ok(())
}
