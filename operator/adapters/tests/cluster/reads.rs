//! Other reads and writes: CRDs, pull secrets, events, and the API server's time.

use anyhow::{Result, bail};
use belay_adapters::{
    cluster::{
        self, Events, SchemaProblem, SecretsError, ServerClock, check_crds, read_keyring,
        workload_reference,
    },
    registry::{Image, PullCredential},
};
use belay_api::{AnnotationPrefix, target::EventReason};
use belay_engine::plan::PlannedEvent;
use k8s_openapi::{
    ByteString,
    api::{
        core::v1::{Secret, ServiceAccount},
        events::v1::Event,
    },
};
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::json;

use crate::bed::{Bed, client, web};

#[tokio::test]
async fn the_crds_of_this_version_are_found() -> Result<()> {
    let bed = Bed::new().await?;
    check_crds(&bed.client, &AnnotationPrefix::default()).await?;
    // With another prefix, the CRDs' version annotation is not found.
    let problem = check_crds(&bed.client, &"other.example".parse()?).await.err();
    let Some(SchemaProblem::Older { found: None, .. }) = problem else { bail!("{problem:?}") };
    let access = bed.with_rights(&[]).await?;
    let problem = check_crds(&client(&access)?, &AnnotationPrefix::default()).await.err();
    let Some(SchemaProblem::Unreadable { .. }) = problem else { bail!("{problem:?}") };
    Ok(())
}

async fn pull_secret(bed: &Bed, name: &str) -> Result<()> {
    let config = json!({ "auths": { "r.example": { "username": name, "password": "p" } } });
    let data = ByteString(config.to_string().into_bytes());
    let secret = json!({
        "metadata": { "name": name }, "type": "kubernetes.io/dockerconfigjson",
        "data": { ".dockerconfigjson": serde_json::to_value(data)? },
    });
    bed.create::<Secret>("test", &secret).await?;
    Ok(())
}

#[tokio::test]
async fn pull_secrets_are_read_by_the_kubelets_rules() -> Result<()> {
    let bed = Bed::new().await?;
    for name in ["one", "two", "three"] {
        pull_secret(&bed, name).await?;
    }
    let patch = json!({ "imagePullSecrets": [{ "name": "three" }] });
    let accounts = bed.api::<ServiceAccount>();
    accounts.patch("default", &PatchParams::default(), &Patch::Merge(patch)).await?;
    let image = Image::parse("r.example/web:1")?;
    let of_pod = ["two".to_owned(), "missing".to_owned(), "one".to_owned()];
    for (named, expected) in [(&of_pod[..], &["two", "one"][..]), (&[][..], &["three"][..])] {
        let keyring = read_keyring(&bed.client, &bed.namespace, named, "").await?;
        let found = keyring.lookup(&image);
        let found: Vec<_> = found.iter().map(PullCredential::secret_name).collect();
        assert_eq!(found, expected);
    }
    Ok(())
}

#[tokio::test]
async fn a_secret_that_may_not_be_read_is_named() -> Result<()> {
    let bed = Bed::new().await?;
    pull_secret(&bed, "one").await?;
    let robot = client(&bed.with_rights(&[("get", "/serviceaccounts")]).await?)?;
    let error = read_keyring(&robot, &bed.namespace, &["one".to_owned()], "").await.err();
    let Some(SecretsError::Denied { operation }) = &error else { bail!("{error:?}") };
    assert_eq!(*operation, format!("read Secret {}/one", bed.namespace));
    // No permissions are needed if the pod names no pull secret.
    read_keyring(&robot, &bed.namespace, &[], "").await?;
    Ok(())
}

#[tokio::test]
async fn notices_become_events_of_the_workload() -> Result<()> {
    let bed = Bed::new().await?;
    bed.deploy(&web()).await?;
    let workload = bed.facts().await?;
    let access = bed.with_rights(&[("create,patch", "events.k8s.io/events")]).await?;
    let (events, publish) = Events::new(client(&access)?, "belay-operator", "pod-1");
    let moving = || PlannedEvent::new(EventReason::Applying, "to v2");
    let notices = vec![moving(), moving(), PlannedEvent::new(EventReason::Failed, "to v3")];
    events.queue(workload_reference(&bed.namespace, &workload), notices);
    drop(events);
    publish.await;
    let params = ListParams::default().fields("reportingController=belay-operator");
    let mut found: Vec<_> = bed
        .api::<Event>()
        .list(&params)
        .await?
        .into_iter()
        .map(|event| {
            let count = event.series.map_or(1, |series| series.count);
            let uid = event.regarding.and_then(|object| object.uid).unwrap_or_default();
            (event.note.unwrap_or_default(), event.type_.unwrap_or_default(), count, uid)
        })
        .collect();
    found.sort();
    let uid = || workload.uid.clone();
    let expected = [
        ("to v2".to_owned(), "Normal".to_owned(), 2, uid()),
        ("to v3".to_owned(), "Warning".to_owned(), 1, uid()),
    ];
    assert_eq!(found, expected);
    Ok(())
}

#[tokio::test]
async fn the_clock_follows_the_answers_of_the_server() -> Result<()> {
    let bed = Bed::new().await?;
    let clock = ServerClock::new();
    // Start far in the future. The first response from the API server must correct that.
    clock.record_date("2031-01-01T00:00:00Z".parse()?, std::time::Instant::now());
    let config = belay_testkit::cluster::config(bed.cluster.admin_access())?;
    let client = cluster::build_client(&config, &clock)?;
    client.apiserver_version().await?;
    // The server is on this machine.
    let apart = clock.now().duration_since(jiff::Timestamp::now()).abs();
    assert!(apart < jiff::SignedDuration::from_mins(5), "{apart}");
    Ok(())
}
