//! StatefulSets and CronJobs under their real controllers.

use anyhow::{Result, ensure};
use belay_components::Binary;
use belay_engine::workload::WorkloadKind;
use belay_suite::operator::{Bed, Running, Wiring, condition};
use belay_testkit::objects::Workload;

use crate::support::{
    APP, REPO, events, kubectl, wait_for_event, wait_for_release, wait_for_target, wired,
};

const DB: &str = "statefulset.db";
const BROKEN: &str = "v1.2.0+crash-loop";

fn wiring(delete_stuck_pods: bool) -> Wiring {
    wired(|settings| {
        settings.kinds = WorkloadKind::FOLLOWABLE.into();
        settings.delete_stuck_pods = delete_stuck_pods;
    })
}

fn db(bed: &Bed) -> Workload {
    Workload::stateful_set("db")
        .replicas(2)
        .image(APP, &bed.image("1.0.0"))
        .annotation("belay.dev/repo", REPO)
        .annotation("belay.dev/fail-fast", "true")
        .annotation("belay.dev/bake", "1s")
}

async fn create(bed: &Bed, workload: &Workload) -> Result<()> {
    let tool = bed.world.cluster.tool(Binary::Kubectl)?.args(["-n", &bed.namespace]);
    let tool = tool.args(["create", "--field-manager=helm", "-f", "-"]);
    tool.input(workload.json().to_string()).ok().await?;
    Ok(())
}

async fn follow(bed: &Bed, set: &Workload, delete_stuck_pods: bool) -> Result<Running> {
    bed.release("v1.0.0").await?;
    create(bed, set).await?;
    let operator = Running::start(bed, wiring(delete_stuck_pods))?;
    bed.wait_for_healthy(DB, "v1.0.0").await?;
    Ok(operator)
}

/// Asserts that exactly `count` pods exist, and that all are Ready on the image of `tag`.
async fn assert_pods(bed: &Bed, tag: &str, count: usize) -> Result<()> {
    let each = r#"{.spec.containers[0].image} {.status.conditions[?(@.type=="Ready")].status};"#;
    let format = format!("-o=jsonpath={{range .items[*]}}{each}{{end}}");
    let pods = kubectl(bed, &["get", "pods", "-l=app=db", &format]).await?;
    assert_eq!(pods, format!("{} True;", bed.image(tag)).repeat(count));
    Ok(())
}

async fn wait_until_rolled_back(bed: &Bed) -> Result<()> {
    wait_for_target(bed, DB, "rolled back", |status| {
        (condition(&status.conditions, "Ready")?.reason == "RolledBack").then_some(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ordered_stateful_set_rolls_and_returns_from_a_broken_release() -> Result<()> {
    let bed = Bed::new("ordered").await?;
    let operator = follow(&bed, &db(&bed), true).await?;
    bed.release("v1.1.0").await?;
    bed.wait_for_healthy(DB, "v1.1.0").await?;
    assert_pods(&bed, "1.1.0", 2).await?;
    assert_eq!(events(&bed, "PodDeleted").await?, [""; 0]);

    bed.release(BROKEN).await?;
    wait_for_release(&bed, DB, BROKEN, ("Healthy", "False", "CrashLoopBackOff")).await?;
    wait_until_rolled_back(&bed).await?;
    assert_pods(&bed, "1.1.0", 2).await?;
    wait_for_event(&bed, "PodDeleted", &["db-1"]).await?;
    ensure!(events(&bed, "PodDeleted").await?.iter().all(|event| !event.contains("db-0")));
    operator.stop().await
}

mod exhaustive {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;
    use crate::support::{ask_for, ended, gated, rollback};

    async fn stalled(bed: &Bed, target: &str, reason: &str) -> Result<String> {
        wait_for_target(bed, target, reason, |status| {
            let stalled = condition(&status.conditions, "Stalled")?;
            (stalled.reason == reason).then(|| stalled.message.clone())
        })
        .await
    }

    async fn image(bed: &Bed, workload: &str) -> Result<String> {
        kubectl(bed, &["get", workload, "-o=jsonpath={.spec..containers[0].image}"]).await
    }

    /// The second case is also a crash between the apply and the deletion.
    #[rstest]
    #[case::a_person_runs_the_command(false)]
    #[case::the_next_operator_may_delete(true)]
    #[tokio::test(flavor = "multi_thread")]
    async fn a_stateful_set_stalls_and_names_the_command_if_pods_may_not_be_deleted(
        #[case] restarts: bool,
    ) -> Result<()> {
        let bed = Bed::new("stuck").await?;
        let mut operator = follow(&bed, &db(&bed), false).await?;
        bed.release(BROKEN).await?;
        stalled(&bed, DB, "StuckPod").await?;
        let next = r#"-o=jsonpath={.status.conditions[?(@.type=="NextCommand")].message}"#;
        let next = kubectl(&bed, &["get", "releasetarget", DB, next]).await?;
        let command = format!("delete pod db-1 -n {}", bed.namespace);
        assert_eq!(next, format!("kubectl {command}"));
        assert_eq!(image(&bed, "sts/db").await?, bed.image("1.0.0"));
        if restarts {
            operator.kill().await;
            operator = Running::start(&bed, wiring(true))?;
        } else {
            let kubectl = bed.world.cluster.tool(Binary::Kubectl)?;
            kubectl.args(command.split(' ')).arg("--wait=false").ok().await?;
        }
        wait_until_rolled_back(&bed).await?;
        assert_pods(&bed, "1.0.0", 2).await?;
        operator.stop().await
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_parallel_stateful_set_needs_no_deletion() -> Result<()> {
        let bed = Bed::new("parallel").await?;
        let set = db(&bed).spec("podManagementPolicy", json!("Parallel"));
        let operator = follow(&bed, &set, true).await?;
        bed.release(BROKEN).await?;
        wait_until_rolled_back(&bed).await?;
        assert_pods(&bed, "1.0.0", 2).await?;
        assert_eq!(events(&bed, "PodDeleted").await?, [""; 0]);
        operator.stop().await
    }

    /// Without `rollingUpdate`, the controller recreates low ordinals from the previous revision.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_rollback_replaces_pods_that_all_broke_after_the_bake() -> Result<()> {
        let bed = Bed::new("all-broken").await?;
        let set = db(&bed).spec("updateStrategy", json!({ "type": "RollingUpdate" }));
        let operator = follow(&bed, &set, true).await?;
        bed.release("v1.1.0").await?;
        bed.wait_for_healthy(DB, "v1.1.0").await?;
        let unready = json!({ "status": { "conditions": [
            { "type": "Ready", "status": "False", "reason": "ContainersNotReady" },
        ] } });
        for pod in ["pod/db-0", "pod/db-1"] {
            kubectl(&bed, &["patch", pod, "--subresource=status", "-p", &unready.to_string()])
                .await?;
        }
        ask_for(&bed, rollback("back", ""), |spec| spec.to_release_ref.target = DB.to_owned())
            .await?;
        ended(&bed, "back", "DeploymentSucceeded").await?;
        assert_pods(&bed, "1.0.0", 2).await?;
        wait_for_event(&bed, "PodDeleted", &["db-0"]).await?;
        operator.stop().await
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_fix_replaces_the_pod_of_a_failed_release_that_stayed() -> Result<()> {
        let bed = Bed::new("fix").await?;
        let operator =
            follow(&bed, &db(&bed).annotation("belay.dev/on-failure", "stop"), true).await?;
        bed.release(BROKEN).await?;
        stalled(&bed, DB, "Broken").await?;
        bed.release("v1.2.1").await?;
        bed.wait_for_healthy(DB, "v1.2.1").await?;
        assert_pods(&bed, "1.2.1", 2).await?;
        operator.stop().await
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_scale_out_and_min_ready_seconds_give_no_early_verdict() -> Result<()> {
        let bed = Bed::new("scale-out").await?;
        let operator = follow(&bed, &db(&bed).spec("minReadySeconds", json!(3)), true).await?;
        bed.release("v1.1.0").await?;
        wait_for_release(&bed, DB, "v1.1.0", ("Healthy", "Unknown", "Rolling")).await?;
        kubectl(&bed, &["scale", "sts/db", "--replicas=3"]).await?;
        bed.wait_for_healthy(DB, "v1.1.0").await?;
        assert_pods(&bed, "1.1.0", 3).await?;
        operator.stop().await
    }

    #[rstest]
    #[case(json!({ "type": "OnDelete" }), "type is OnDelete")]
    #[case(json!({ "rollingUpdate": { "partition": 1 } }), "partition is 1")]
    #[tokio::test(flavor = "multi_thread")]
    async fn an_unsupported_strategy_moves_nothing_until_it_is_changed(
        #[case] strategy: Value,
        #[case] words: &str,
    ) -> Result<()> {
        let bed = Bed::new("strategy").await?;
        let operator = follow(&bed, &db(&bed), true).await?;
        let set = async |strategy: Value| {
            let patch =
                json!([{ "op": "replace", "path": "/spec/updateStrategy", "value": strategy }]);
            kubectl(&bed, &["patch", "sts/db", "--type=json", "-p", &patch.to_string()]).await
        };
        set(strategy).await?;
        ensure!(stalled(&bed, DB, "UnsupportedStrategy").await?.contains(words));
        bed.release("v1.1.0").await?;
        gated(&bed, DB, "v1.1.0", belay_api::target::Gate::InFlight).await?;
        assert_eq!(image(&bed, "sts/db").await?, bed.image("1.0.0"));
        set(json!({})).await?;
        bed.wait_for_healthy(DB, "v1.1.0").await?;
        operator.stop().await
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_kind_that_is_no_longer_followed_loses_its_target_and_stays() -> Result<()> {
        let bed = Bed::new("dropped").await?;
        follow(&bed, &db(&bed), false).await?.stop().await?;
        bed.create(&bed.workload("db", "1.0.0"), "helm").await?;
        bed.release("v1.1.0").await?;
        let operator = bed.operator()?;
        bed.wait_for_healthy("db", "v1.1.0").await?;
        bed.wait("the ReleaseTarget to go", async || {
            ensure!(bed.targets().get_opt(DB).await?.is_none());
            Ok(())
        })
        .await?;
        assert_eq!(image(&bed, "sts/db").await?, bed.image("1.0.0"));
        operator.stop().await
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_cron_job_moves_only_in_a_group_and_its_job_is_left_alone() -> Result<()> {
        let bed = Bed::new("cron").await?;
        let grouped = |workload: Workload| workload.annotation("belay.dev/group", "shop");
        let cron = |name| {
            let job = Workload::job(name).image(APP, &bed.image("1.0.0"));
            job.scheduled().annotation("belay.dev/repo", REPO)
        };
        create(&bed, &grouped(cron("report"))).await?;
        create(&bed, &cron("alone")).await?;
        kubectl(&bed, &["create", "job", "earlier", "--from=cronjob/report"]).await?;
        let operator = follow(&bed, &grouped(db(&bed)), false).await?;
        bed.wait_for_healthy("cronjob.report", "v1.0.0").await?;
        ensure!(stalled(&bed, "cronjob.alone", "InvalidConfig").await?.contains("belay.dev/group"));
        bed.release("v1.1.0").await?;
        bed.wait_for_healthy("cronjob.report", "v1.1.0").await?;
        for (workload, tag) in
            [("cj/report", "1.1.0"), ("cj/alone", "1.0.0"), ("job/earlier", "1.0.0")]
        {
            assert_eq!(image(&bed, workload).await?, bed.image(tag), "{workload}");
        }
        assert_eq!(events(&bed, "UnexpectedOwnership").await?, [""; 0]);
        operator.stop().await
    }
}
