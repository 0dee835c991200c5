//! Migrations with the real Job controller. The scripted kubelet ends a migration's pod at once,
//! and fails it if one of its images has a bad fate.

use anyhow::{Result, ensure};
use belay_api::target::Gate;
use belay_suite::operator::{Bed, Running};
use belay_testkit::objects::Workload;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use kube::{
    Api, ResourceExt as _,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::json;

use crate::support::{gated, roll, wired};

/// Applies the CronJob `migrate`, whose second container has the image `tool`.
async fn template(bed: &Bed, tool: &str, change: impl FnOnce(Workload) -> Workload) -> Result<()> {
    let job = Workload::job("migrate").image("app", &bed.image("1.0.0")).image("tool", tool);
    let job = change(job.spec("ttlSecondsAfterFinished", json!(0)));
    let cron_job = json!({
        "apiVersion": "batch/v1", "kind": "CronJob", "metadata": { "name": "migrate" },
        "spec": { "suspend": true, "schedule": "@yearly", "jobTemplate": { "spec": job.json()["spec"] } },
    });
    let api: Api<CronJob> = Api::namespaced(bed.client.clone(), &bed.namespace);
    api.patch("migrate", &PatchParams::apply("helm").force(), &Patch::Apply(cron_job)).await?;
    Ok(())
}

async fn following(bed: &Bed) -> Result<Running> {
    let operator = bed.following(wired(|settings| settings.migrations = true)).await?;
    bed.annotate("web", "before", json!("migrate")).await?;
    Ok(operator)
}

fn job_api(bed: &Bed) -> Api<Job> {
    Api::namespaced(bed.client.clone(), &bed.namespace)
}

async fn jobs(bed: &Bed) -> Result<Vec<Job>> {
    let mut jobs = job_api(bed).list(&ListParams::default()).await?.items;
    jobs.sort_by_key(Job::name_any);
    Ok(jobs)
}

#[tokio::test]
async fn a_failed_migration_blocks_the_release_until_it_is_allowed() -> Result<()> {
    let bed = Bed::new("migrate").await?;
    template(&bed, "tool:crash-loop", |job| job).await?;
    let operator = following(&bed).await?;
    bed.release("v1.1.0").await?;
    bed.wait("the block to name the Job and its error", || async {
        let message =
            gated(&bed, "web", "v1.1.0", Gate::Blocked).await?.message.unwrap_or_default();
        ensure!(
            message.contains("Job web-migrate-") && message.contains("exit code 1"),
            "{message}"
        );
        Ok(())
    })
    .await?;
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));

    template(&bed, "tool:1", |job| job).await?;
    bed.annotate("web", "allow", json!("v1.1.0")).await?;
    let release = bed.wait_for_healthy("web", "v1.1.0").await?;
    let [_, second] = &jobs(&bed).await?[..] else { anyhow::bail!("not two Jobs") };
    let pod = serde_json::to_value(second)?["spec"]["template"]["spec"].take();
    let images = [0, 1].map(|index| pod["containers"][index]["image"].clone());
    assert_eq!(images, [json!(bed.image("1.1.0")), json!("tool:1")]);
    assert_eq!(Some(&second.owner_references()[0].uid), release.metadata.uid.as_ref());
    operator.stop().await
}

mod exhaustive {
    use belay_api::conditions::find;
    use belay_testkit::webhook::Webhook;
    use kube::api::DeleteParams;
    use kubectl_release::Exit;

    use super::*;
    use crate::{
        admission::Policy,
        pipelines::run_plugin,
        support::{kubectl, wait_for_target},
    };

    async fn stalled(bed: &Bed, reason: &str, words: &str) -> Result<()> {
        wait_for_target(bed, "web", &format!("{reason}: {words}"), |status| {
            let stalled = find(&status.conditions, "Stalled")?;
            (stalled.reason == reason && stalled.message.contains(words)).then_some(())
        })
        .await
    }

    /// The tenant can edit the Deployment, but no CronJob.
    #[tokio::test]
    async fn a_tenant_can_neither_start_an_unrelated_cron_job_nor_change_its_image() -> Result<()> {
        let bed = Bed::new("tenant").await?;
        let operator = following(&bed).await?;
        bed.release("v1.1.0").await?;
        stalled(&bed, "MigrationCannotStart", "does not exist").await?;
        let create =
            ["create", "cronjob", "backup", "--image=admin/backup:1", "--schedule=@yearly"];
        kubectl(&bed, &create).await?;
        bed.annotate("web", "before", json!("backup")).await?;
        stalled(&bed, "MigrationCannotStart", "is not suspended").await?;
        kubectl(&bed, &["patch", "cronjob/backup", r#"--patch={"spec":{"suspend":true}}"#]).await?;
        stalled(&bed, "MigrationCannotStart", "no container").await?;
        bed.annotate("web", "before", json!("kube-system/backup")).await?;
        stalled(&bed, "InvalidConfig", "same namespace").await?;
        assert_eq!(jobs(&bed).await?, []);
        assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
        operator.stop().await
    }

    #[tokio::test]
    async fn a_job_that_a_quota_refuses_never_ends_or_is_deleted_moves_nothing() -> Result<()> {
        let bed = Bed::new("endless").await?;
        template(&bed, "tool:1", |job| job.pod_annotation("testbed/start", "1h")).await?;
        kubectl(&bed, &["create", "quota", "none", "--hard=count/jobs.batch=0"]).await?;
        let operator = following(&bed).await?;
        bed.release("v1.1.0").await?;
        stalled(&bed, "MigrationCannotStart", "quota").await?;
        bed.annotate("web", "deadline", json!("2s")).await?;
        kubectl(&bed, &["delete", "quota", "none"]).await?;
        stalled(&bed, "MigrationOverdue", "is running").await?;
        drop(operator);
        let name = jobs(&bed).await?[0].name_any();
        job_api(&bed).delete(&name, &DeleteParams::background()).await?;
        let operator = Running::start(&bed, wired(|settings| settings.migrations = true))?;
        gated(&bed, "web", "v1.1.0", Gate::Blocked).await?;
        assert_eq!(jobs(&bed).await?, []);
        assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
        operator.stop().await
    }

    async fn migrating(bed: &Bed, target: &str, words: &str) -> Result<()> {
        wait_for_target(bed, target, words, |status| {
            let progress = find(&status.conditions, "Progressing")?;
            (progress.reason == "Migrating" && progress.message.contains(words)).then_some(())
        })
        .await
    }

    /// `web` and `api`, which sorts first and so runs the migration. `manager` creates `web`.
    async fn group(bed: &Bed, manager: &str) -> Result<Running> {
        bed.release("v1.0.0").await?;
        for (name, manager) in [("api", "helm"), ("web", manager)] {
            let member = bed.workload(name, "1.0.0").annotation("belay.dev/group", "pay");
            bed.create(&member.annotation("belay.dev/before", "migrate"), manager).await?;
        }
        let operator = Running::start(bed, wired(|settings| settings.migrations = true))?;
        for name in ["api", "web"] {
            bed.wait_for_healthy(name, "v1.0.0").await?;
        }
        Ok(operator)
    }

    async fn api_waits_for(bed: &Bed, words: &str) -> Result<()> {
        wait_for_target(bed, "api", words, |status| {
            status.candidates.first()?.message.as_ref()?.contains(words).then_some(())
        })
        .await?;
        ensure!(jobs(bed).await?.is_empty() && bed.live("api").await? == bed.image("1.0.0"));
        Ok(())
    }

    #[tokio::test]
    async fn nothing_begins_until_the_owner_and_the_verifier_accept_every_member() -> Result<()> {
        let bed = Bed::new("ask-first").await?;
        template(&bed, "tool:1", |job| job).await?;
        let operator = group(&bed, "kubectl-create").await?;
        let rule = "object.metadata.name != 'web' || \
                    !object.spec.template.spec.containers[0].image.endsWith(':1.1.0')";
        let spec = json!({ "validations": [{ "expression": rule, "message": "it is unsigned" }] });
        let policy = Policy::create(&bed, spec, &bed.image("1.1.0")).await?;
        bed.release("v1.1.0").await?;
        api_waits_for(&bed, "kubectl-create owns the image").await?;
        bed.annotate("web", "adopt", json!(format!("kubectl-create={}", bed.image("1.0.0"))))
            .await?;
        api_waits_for(&bed, "it is unsigned").await?;

        // Like Kyverno, this records its verdict on the workload.
        let _verifier = Webhook::start(bed.world.cluster, &bed.namespace, |object| {
            let image = object["spec"]["template"]["spec"]["containers"][0]["image"].clone();
            let mut annotations = object["metadata"]["annotations"].clone();
            annotations["kyverno.io/verify-images"] = image;
            json!([{ "op": "add", "path": "/metadata/annotations", "value": annotations }])
        })
        .await?;
        policy.remove().await?;
        // A new generation ends the wait for the next attempt.
        bed.annotate("web", "deadline", json!("11m")).await?;
        for name in ["api", "web"] {
            bed.wait_for_healthy(name, "v1.1.0").await?;
        }
        assert_eq!(jobs(&bed).await?.len(), 1);
        operator.stop().await
    }

    #[rstest::rstest]
    #[case::quota("create quota budget --hard=requests.cpu=8", "must specify requests.cpu")]
    #[case::pod_security(
        "label namespace NS pod-security.kubernetes.io/enforce=restricted",
        "violates PodSecurity"
    )]
    #[tokio::test]
    async fn every_member_says_why_the_job_has_no_pod(
        #[case] command: &str,
        #[case] words: &str,
    ) -> Result<()> {
        let bed = Bed::new("no-pod").await?;
        template(&bed, "tool:1", |job| job).await?;
        let operator = group(&bed, "helm").await?;
        kubectl(&bed, &command.replace("NS", &bed.namespace).split(' ').collect::<Vec<_>>())
            .await?;
        bed.wait("the namespace to refuse pods", || async {
            let probe =
                kubectl(&bed, &["run", "probe", "--image=tool:1", "--dry-run=server"]).await;
            ensure!(probe.is_err_and(|error| format!("{error:#}").contains(words)), "not yet");
            Ok(())
        })
        .await?;
        bed.release("v1.1.0").await?;
        stalled(&bed, "MigrationCannotStart", words).await?;
        operator.stop().await
    }

    /// The migration has an image of its own, which CI signs last. The commands name `web`, which
    /// learns of the refusal from `api`.
    #[tokio::test]
    async fn both_waits_outlast_a_policy_that_refuses_only_the_job() -> Result<()> {
        let bed = Bed::new("unsigned-job").await?;
        template(&bed, "tool:1", |job| job).await?;
        let operator = group(&bed, "helm").await?;
        let rule = "object.spec.template.spec.containers.all(c, c.image != 'tool:1')";
        let spec = json!({ "validations": [{ "expression": rule, "message": "it is unsigned" }] });
        let policy = Policy::for_jobs(&bed, spec, "tool:1").await?;
        bed.release("v1.1.0").await?;
        stalled(&bed, "MigrationCannotStart", "it is unsigned").await?;

        let status = "status web --until ready --for v1.1.0 --timeout";
        let deploy = "deploy web v1.1.0 --yes --wait";
        for words in [format!("{status} 1s"), format!("{deploy}=5s")] {
            let (exit, shown) = run_plugin(&bed, &words).await;
            ensure!(exit == Exit::Bad && shown.contains("keeps trying"), "{exit:?}\n{shown}");
        }

        policy.remove().await?;
        let status = format!("{status} 5m");
        let ended = tokio::join!(run_plugin(&bed, &status), run_plugin(&bed, deploy));
        for (exit, shown) in [ended.0, ended.1] {
            ensure!(exit == Exit::Done, "{exit:?}\n{shown}");
        }
        assert_eq!(jobs(&bed).await?.len(), 1);
        operator.stop().await
    }

    #[tokio::test]
    async fn the_next_migration_starts_once_the_pod_of_a_deleted_job_is_gone() -> Result<()> {
        let bed = Bed::new("overlap").await?;
        let slow = |job: Workload| {
            job.pod_annotation("testbed/start", "1h").pod_annotation("testbed/stop", "1h")
        };
        template(&bed, "tool:1", slow).await?;
        let operator = following(&bed).await?;
        bed.release("v1.1.0").await?;
        migrating(&bed, "web", "is running").await?;
        template(&bed, "tool:1", |job| job).await?;
        bed.release("v1.2.0").await?;
        let name = jobs(&bed).await?[0].name_any();
        job_api(&bed).delete(&name, &DeleteParams::orphan()).await?;
        migrating(&bed, "web", "a pod of an earlier migration").await?;
        assert_eq!(jobs(&bed).await?, []);
        let own = format!("job-name={name}");
        kubectl(&bed, &["delete", "pod", "-l", &own, "--force", "--grace-period=0"]).await?;
        bed.wait_for_healthy("web", "v1.2.0").await?;
        operator.stop().await
    }

    #[tokio::test]
    async fn belay_leaves_the_start_to_kueue() -> Result<()> {
        let bed = Bed::new("kueue").await?;
        template(&bed, "tool:1", |job| job).await?;
        let label = r#"--patch={"spec":{"jobTemplate":{"metadata":{"labels":{"kueue.x-k8s.io/queue-name":"batch"}}}}}"#;
        kubectl(&bed, &["patch", "cronjob/migrate", label]).await?;
        let operator = following(&bed).await?;
        bed.release("v1.1.0").await?;
        migrating(&bed, "web", "Kueue admits it to the queue batch").await?;
        let [job] = &jobs(&bed).await?[..] else { anyhow::bail!("not one Job") };
        assert_eq!(job.metadata.generation, Some(1));
        kubectl(&bed, &["patch", "job", &job.name_any(), r#"--patch={"spec":{"suspend":false}}"#])
            .await?;
        bed.wait_for_healthy("web", "v1.1.0").await?;
        operator.stop().await
    }

    #[tokio::test]
    async fn a_job_goes_with_its_release() -> Result<()> {
        let bed = Bed::new("old-jobs").await?;
        let limit = ["annotate", "namespace", &bed.namespace, "belay.dev/release-limit=2"];
        kubectl(&bed, &limit).await?;
        template(&bed, "tool:1", |job| job).await?;
        let operator = following(&bed).await?;
        roll(&bed, "v1.1.0").await?;
        let first = jobs(&bed).await?[0].name_any();
        roll(&bed, "v1.2.0").await?;
        roll(&bed, "v1.3.0").await?;
        bed.wait("the first Job to be deleted", || async {
            ensure!(job_api(&bed).get_opt(&first).await?.is_none(), "it exists");
            Ok(())
        })
        .await?;
        operator.stop().await
    }
}
