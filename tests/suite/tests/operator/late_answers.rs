//! The API server's answers come late, get lost or contradict the caches, and the operator still
//! ends up right without a restart.

use anyhow::{Context as _, Result, ensure};
use belay_api::{
    AutomatedRollbackPolicy,
    conditions::{self, AVAILABLE, ConditionStatus},
    target::StalledReason,
};
use belay_operator::admin::Inspect as _;
use belay_suite::operator::{Bed, Running, Wiring, reason};
use belay_testkit::{
    cluster::restore::Revision,
    fate::Fate,
    fault::{Answer, Calls, Fault, FaultPlan, Hold, Nth, PatchKind, Verb},
    kubelet::{Kubelet, Pace},
    objects::Workload,
    wait,
};
use http::{HeaderValue, StatusCode, header::RETRY_AFTER};
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api,
    api::{DeleteParams, ListParams, PostParams},
};
use rstest::rstest;
use serde_json::json;

use crate::{
    automation::policy,
    notifications::Webhook,
    support::{
        APP, REPO, following_to, kubectl, polls, release, release_name, roll, stalled, traced,
        wait_for_release, wait_for_target,
    },
};

/// The wiring of an operator whose calls go through `plan`.
fn through(bed: &Bed, plan: &FaultPlan) -> Result<Wiring> {
    Ok(Wiring { client: Some(traced(bed, plan)?), ..Wiring::default() })
}

/// Holds back the answer to the operator's next write to `resource`, which `provoke` causes.
async fn hold_answer(
    bed: &Bed,
    plan: &FaultPlan,
    resource: &str,
    provoke: impl Future<Output = Result<()>>,
) -> Result<Hold> {
    let hold = Hold::default();
    let writes = Calls::any().writes().resource(resource);
    plan.inject(writes, Nth::Only(1), Fault::HoldAfter(hold.clone()));

    provoke.await?;
    bed.wait(&format!("a write to {resource}"), || async {
        hold.is_holding().then_some(()).context("none yet")
    })
    .await?;
    Ok(hold)
}

/// Holds back the answer to a write to the Release of `tag`.
async fn hold_answer_about_release(bed: &Bed, plan: &FaultPlan, tag: &str) -> Result<Hold> {
    at_rest(bed, tag).await?;
    let name = release_name(bed, "web", tag).await?;

    // The operator saves the status again.
    let remove_copy = ["annotate", "releases.belay.dev", &name, "belay.dev/saved-status-"];
    hold_answer(bed, plan, "releases", async { kubectl(bed, &remove_copy).await.map(drop) }).await
}

async fn at_rest(bed: &Bed, tag: &str) -> Result<()> {
    wait_for_target(bed, "web", "at rest", |status| {
        let is_running = status.current.as_ref()?.tag.as_deref() == tag.strip_prefix('v');
        (is_running && reason(&status.conditions, "Ready") == "Ready").then_some(())
    })
    .await?;
    polls(bed, 2).await
}

/// Waits until the operator's view of `web` has no object with this uid.
async fn wait_until_unseen(bed: &Bed, operator: &Running, uid: Option<String>) -> Result<()> {
    let uid = uid.context("an object without a uid")?;
    bed.wait("the operator to see the deletion", || async {
        let page = operator.handle.debug_page(&bed.namespace, "web").unwrap_or_default();
        ensure!(!page.to_string().contains(&uid), "it still has {uid}");
        Ok(())
    })
    .await
}

/// Publishes a crashing version, which must be rolled back to `running`, and then a good one.
async fn still_rolls_back(bed: &Bed, running: &str) -> Result<()> {
    bed.release("v2.0.0+crash-loop").await?;
    wait_for_release(bed, "web", "v2.0.0+crash-loop", ("Blocked", "True", "RolloutFailed")).await?;
    bed.wait_for_condition("web", "Ready", "RolledBack").await?;
    assert_eq!(bed.live("web").await?, bed.image(running));

    roll(bed, "v2.0.1").await.map(drop)
}

/// The operator can rebuild its records from the workload and GitHub.
#[tokio::test]
async fn records_that_a_person_deletes_are_made_anew_and_nothing_moves() -> Result<()> {
    let bed = Bed::new("records").await?;
    let plan = FaultPlan::new();
    let operator = following_to(&bed, through(&bed, &plan)?, &["v1.1.0"]).await?;
    let generation = bed.deployments().get("web").await?.metadata.generation;
    let hold = hold_answer_about_release(&bed, &plan, "v1.1.0").await?;

    let releases = bed.releases().list(&ListParams::default()).await?;
    kubectl(&bed, &["delete", "releasetargets.belay.dev,releases.belay.dev", "--all"]).await?;
    for release in releases {
        wait_until_unseen(&bed, &operator, release.metadata.uid).await?;
    }
    hold.release();

    wait_for_release(&bed, "web", "v1.1.0", ("Healthy", "True", "Baked")).await?;
    at_rest(&bed, "v1.1.0").await?;
    assert_eq!(bed.deployments().get("web").await?.metadata.generation, generation);
    still_rolls_back(&bed, "1.1.0").await?;
    operator.stop().await
}

#[tokio::test]
async fn a_namespace_that_is_created_again_starts_afresh() -> Result<()> {
    let bed = Bed::new("nsagain").await?;
    let plan = FaultPlan::new();
    let mut wiring = through(&bed, &plan)?;
    // The operator's Lease must survive the namespace.
    wiring.settings.instance = format!("default/{}", bed.namespace);
    let operator = bed.following(wiring).await?;
    let hold = hold_answer_about_release(&bed, &plan, "v1.0.0").await?;

    let namespaces: Api<Namespace> = Api::all(bed.client.clone());
    namespaces.delete(&bed.namespace, &DeleteParams::default()).await?;
    let namespace = serde_json::from_value(json!({ "metadata": { "name": bed.namespace } }))?;
    bed.wait("the namespace's name to be free", || async {
        Ok(namespaces.create(&PostParams::default(), &namespace).await?)
    })
    .await?;
    hold.release();

    bed.create(&bed.web("1.0.0"), "helm").await?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    still_rolls_back(&bed, "1.0.0").await?;
    operator.stop().await
}

#[rstest]
#[case::plain(Revision::OfBackup)]
#[case::raised(Revision::Raised)]
#[tokio::test]
async fn an_update_that_a_restore_of_etcd_has_undone_is_repeated(
    #[case] revision: Revision,
) -> Result<()> {
    let bed = Bed::apart("restore").await?;
    let operator = bed.following(Wiring::default()).await?;
    at_rest(&bed, "v1.0.0").await?;
    let backup = bed.world.cluster.back_up().await?;
    let renewed = || kubectl(&bed, &["get", "lease/belay-operator", "-o=jsonpath={..renewTime}"]);
    let backed_up = renewed().await?;
    roll(&bed, "v1.1.0").await?;
    at_rest(&bed, "v1.1.0").await?;
    bed.wait("a renewal of the Lease", || async {
        ensure!(renewed().await? != backed_up);
        Ok(())
    })
    .await?;

    bed.world.cluster.restore(backup, revision).await?;

    // The watches have backed off while the API server was down.
    wait::until("the update to be repeated", 2 * wait::SOON, || async {
        let live = bed.live("web").await?;
        ensure!(live == bed.image("1.1.0"), "{live}");
        Ok(())
    })
    .await?;

    // After a plain restore, the mock kubelet's own watch misses the new pod.
    if revision == Revision::Raised {
        bed.wait_for_healthy("web", "v1.1.0").await?;
        still_rolls_back(&bed, "1.1.0").await?;
    }
    operator.stop().await
}

#[tokio::test]
async fn a_false_404_removes_no_workload() -> Result<()> {
    let bed = Bed::new("false404").await?;
    let plan = FaultPlan::new();
    let operator = bed.following(through(&bed, &plan)?).await?;

    // The first hits the read before a verdict, and the second a write.
    let page = Answer::new(StatusCode::NOT_FOUND).body("<html>Not Found</html>");
    let deployments = |verb| Calls::any().verb(verb).resource("deployments");
    plan.inject(deployments(Verb::Get), Nth::Only(1), Fault::Answer(page));
    let of_webhook = json!({
        "status": "Failure", "reason": "NotFound", "details": { "kind": "configmaps", "name": "web" },
    });
    let of_webhook = Answer::new(StatusCode::NOT_FOUND).body(of_webhook.to_string());
    plan.inject(
        deployments(Verb::Patch(PatchKind::Apply)),
        Nth::Only(1),
        Fault::Answer(of_webhook),
    );

    still_rolls_back(&bed, "1.0.0").await?;
    operator.stop().await
}

#[tokio::test]
async fn an_unreadable_release_stalls_only_its_target() -> Result<()> {
    let bed = Bed::new("unreadable").await?;
    let operator = bed.following(Wiring::default()).await?;
    let other = Workload::deployment("other").replicas(1).image(APP, &bed.image("1.0.0"));
    let other = other.annotation("belay.dev/repo", REPO).annotation("belay.dev/bake", "1s");
    bed.create(&other, "helm").await?;
    bed.wait_for_healthy("other", "v1.0.0").await?;

    let name = release_name(&bed, "web", "v1.0.0").await?;
    let set_time = async |time: &str| {
        let path = "/status/conditions/0/lastTransitionTime";
        let patch = json!([{ "op": "replace", "path": path, "value": time }]).to_string();
        let words =
            ["patch", "release", &name, "--subresource=status", "--type=json", "-p", &patch];
        kubectl(&bed, &words).await
    };
    let is_stalled = || async {
        let message = stalled(&bed, "web", StalledReason::UnreadableObject).await?;
        ensure!(message.contains(&format!("the Release {name} cannot be read")), "{message}");
        Ok(())
    };
    let runs = async |name: &str, tag: &str| {
        bed.wait(&format!("{name} to run {tag}"), || async {
            ensure!(bed.live(name).await? == bed.image(tag));
            Ok(())
        })
        .await
    };

    // The watch meets it first, and then the list of the next operator.
    set_time("2026-01-01T11:45:00:123Z").await?;
    is_stalled().await?;
    operator.stop().await?;
    let operator = Running::start(&bed, Wiring::default())?;
    bed.release("v1.1.0").await?;
    runs("other", "1.1.0").await?;
    is_stalled().await?;
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));

    set_time("2026-01-01T11:45:00Z").await?;
    runs("web", "1.1.0").await?;
    operator.stop().await
}

#[tokio::test]
async fn a_deleted_policy_rolls_nothing_back() -> Result<()> {
    let bed = Bed::new("policygone").await?;
    let node = format!("kubelet-{}", bed.namespace);
    let kubelet = Kubelet::start(bed.world.cluster, &node, Pace::AtOnce)?;
    let plan = FaultPlan::new();
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0").on_node(&node), "helm").await?;
    let operator = Running::start(&bed, through(&bed, &plan)?)?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    roll(&bed, "v1.1.0").await?;
    at_rest(&bed, "v1.1.0").await?;

    let trigger = json!({ "conditionType": "Available", "conditionStatus": "False" });
    let create = policy(&bed, json!({ "trigger": trigger }));
    let hold = hold_answer(&bed, &plan, "automatedrollbackpolicies/status", create).await?;
    let policies = Api::<AutomatedRollbackPolicy>::namespaced(bed.client.clone(), &bed.namespace);
    let uid = policies.get("guard").await?.metadata.uid;
    policies.delete("guard", &DeleteParams::default()).await?;
    wait_until_unseen(&bed, &operator, uid).await?;
    hold.release();

    for pod in kubelet.pods(&bed.namespace) {
        kubelet.become_(&pod, Fate::CrashLoop);
    }
    wait::until("the outage", 2 * wait::SOON, || async {
        let status = release(&bed, "web", "v1.1.0").await?.status.unwrap_or_default();
        let is_unavailable =
            conditions::status(&status.conditions, AVAILABLE) == ConditionStatus::False;
        let has_rollback = !bed.rollbacks().list(&ListParams::default()).await?.items.is_empty();
        ensure!(has_rollback || is_unavailable, "{status:?}");
        Ok(())
    })
    .await?;
    polls(&bed, 4).await?;

    assert_eq!(bed.rollbacks().list(&ListParams::default()).await?.items, []);
    assert_eq!(bed.live("web").await?, bed.image("1.1.0"));
    operator.stop().await
}

/// Somebody changes the ReleaseTarget, or creates it, and the watch never says so.
#[rstest::rstest]
#[case::conflict(true)]
#[case::already_exists(false)]
#[tokio::test]
async fn a_write_that_is_refused_again_and_again_leads_to_a_list(
    #[case] is_cached: bool,
) -> Result<()> {
    let bed = Bed::new("refused").await?;
    let plan = FaultPlan::new();
    let targets = || Calls::any().resource("releasetargets");
    plan.inject(targets().verb(Verb::Watch), Nth::Only(1), Fault::Hang);
    if !is_cached {
        let timeout = Answer::new(StatusCode::GATEWAY_TIMEOUT);
        plan.inject(targets().verb(Verb::Create), Nth::Only(1), Fault::AnswerAfter(timeout));
    }
    let operator = bed.following(through(&bed, &plan)?).await?;
    at_rest(&bed, "v1.0.0").await?;

    kubectl(&bed, &["label", "releasetargets.belay.dev", "web", "team=shop"]).await?;
    bed.annotate("web", "bake", json!("soon")).await?;

    stalled(&bed, "web", StalledReason::InvalidConfig).await?;
    assert_eq!(plan.trace().count(&targets().verb(Verb::List)), 2);
    operator.stop().await
}

#[tokio::test]
async fn a_stall_is_announced_once_although_the_answer_to_its_status_is_lost() -> Result<()> {
    let bed = Bed::new("lostalarm").await?;
    let plan = FaultPlan::new();
    let webhook = Webhook::start()?;
    let wiring = Wiring { client: Some(traced(&bed, &plan)?), ..webhook.wiring()? };
    let operator = bed.following(wiring).await?;
    at_rest(&bed, "v1.0.0").await?;

    let statuses = Calls::any().writes().resource("releasetargets/status");
    plan.inject(statuses, Nth::Every, Fault::AnswerAfter(Answer::new(StatusCode::GATEWAY_TIMEOUT)));
    bed.annotate("web", "bake", json!("soon")).await?;
    webhook.heard(&bed, "target.stalled").await?;
    bed.annotate("web", "bake", json!("1s")).await?;
    webhook.heard(&bed, "target.resumed").await?;

    assert_eq!(webhook.types(), ["target.stalled", "target.resumed"]);
    operator.stop().await
}

#[tokio::test]
async fn no_event_cuts_a_retry_after_short() -> Result<()> {
    let bed = Bed::new("throttled").await?;
    let plan = FaultPlan::new();
    let operator = bed.following(through(&bed, &plan)?).await?;
    at_rest(&bed, "v1.0.0").await?;

    let statuses = Calls::any().writes().resource("releasetargets/status");
    let earlier = plan.trace().count(&statuses);
    let for_an_hour =
        Answer::new(StatusCode::TOO_MANY_REQUESTS).header(RETRY_AFTER, HeaderValue::from(3600));
    plan.inject(statuses.clone(), Nth::Every, Fault::Answer(for_an_hour));
    bed.annotate("web", "range", json!("<2.0.0")).await?;
    // Each of these becomes a candidate in the status.
    for tag in ["v2.0.0", "v2.1.0", "v2.2.0"] {
        bed.release(tag).await?;
        bed.wait("the write", || async {
            (plan.trace().count(&statuses) > earlier).then_some(()).context("none yet")
        })
        .await?;
        polls(&bed, 2).await?;
    }

    assert_eq!(plan.trace().count(&statuses), earlier + 1);
    operator.stop().await
}

#[tokio::test]
async fn a_workload_that_is_gone_gets_no_release_target() -> Result<()> {
    let bed = Bed::new("nowatch").await?;
    following_to(&bed, Wiring::default(), &[]).await?.stop().await?;
    let plan = FaultPlan::new();
    plan.inject(Calls::any().resource("deployments").verb(Verb::Watch), Nth::Every, Fault::Hang);
    let operator = Running::start(&bed, through(&bed, &plan)?)?;
    operator.ready().await?;
    at_rest(&bed, "v1.0.0").await?;

    // The garbage collector deletes the ReleaseTarget, and the operator sees only that.
    let uid = bed.deployments().get("web").await?.metadata.uid;
    bed.deployments().delete("web", &DeleteParams::default()).await?;
    wait_until_unseen(&bed, &operator, uid).await?;

    assert_eq!(plan.trace().count(&Calls::any().resource("releasetargets").verb(Verb::Create)), 0);
    operator.stop().await
}
