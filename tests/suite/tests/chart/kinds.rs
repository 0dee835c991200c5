//! StatefulSets and CronJobs: the permissions, the admission policies and the guard.

use anyhow::{Result, ensure};
use belay_components::Binary;
use belay_suite::{guard::MESSAGE, operator::Bed};
use belay_testkit::{objects::Workload, operator::chart};
use rstest::rstest;
use serde_json::{Value, json};

use crate::bed::{self, OPERATOR, RELEASE, arguments, refusal, render};

#[rstest]
#[case(json!({ "kinds": ["DaemonSet"] }), "kinds")]
#[case(json!({ "kinds": [] }), "kinds")]
#[case(
    json!({ "kinds": ["Deployment"], "statefulSets": { "deleteStuckPods": true } }),
    "needs StatefulSet in kinds"
)]
#[case(
    json!({
        "kinds": ["StatefulSet"], "statefulSets": { "deleteStuckPods": true },
        "admissionPolicy": { "install": false },
    }),
    "needs the admission policy"
)]
#[tokio::test]
async fn unsafe_values_are_refused(#[case] values: Value, #[case] words: &str) -> Result<()> {
    let said = refusal(Binary::Helm3, &values).await?;
    ensure!(said.contains(words), "{said}");
    Ok(())
}

#[rstest]
#[case::default(json!({}), Some("--kinds=Deployment,StatefulSet,CronJob"))]
#[case::listed(json!({ "kinds": ["Deployment"] }), None)]
#[case::no_policies(json!({ "admissionPolicy": { "install": false } }), None)]
#[case::listed_without_policies(
    json!({ "kinds": ["CronJob"], "admissionPolicy": { "install": false } }),
    Some("--kinds=CronJob")
)]
#[tokio::test]
async fn all_kinds_are_the_default_only_with_the_admission_policies(
    #[case] values: Value,
    #[case] expected: Option<&str>,
) -> Result<()> {
    let options = arguments(&render(Binary::Helm3, &values).await?)?;
    let kinds = options.iter().find(|option| option.starts_with("--kinds"));
    assert_eq!(kinds.map(String::as_str), expected);
    Ok(())
}

#[tokio::test]
async fn the_operator_changes_only_images_and_deletes_only_stuck_pods() -> Result<()> {
    let cluster = bed::cluster().await?;
    let bed = Bed::new("kinds").await?;
    let values = json!({
        "scope": "namespace", "crds": { "install": false }, "helmGuard": "deny",
        "statefulSets": { "deleteStuckPods": true }, "admissionPolicy": { "install": true },
    });
    let options = arguments(&render(Binary::Helm3, &values).await?)?.join(" ");
    ensure!(options.contains("--kinds=Deployment,StatefulSet,CronJob --delete-stuck-pods"));
    let install = cluster.tool(Binary::Helm4)?.args(["install", RELEASE]).arg(chart());
    install.args(["-n", &bed.namespace, "--values", "-"]).input(values.to_string()).ok().await?;

    let kubectl = |words: &str| {
        let tool = cluster.tool(Binary::Kubectl)?.args(["-n", &bed.namespace]);
        anyhow::Ok(tool.args(words.split(' ')))
    };
    let followed = |workload: Workload| {
        workload.annotation("belay.dev/repo", "acme/db").annotation("belay.dev/release", "r")
    };
    let set = |name, tag| Workload::stateful_set(name).image("app", &format!("db:{tag}"));
    let cron = |name| followed(Workload::job(name).image("app", "db:1").scheduled());
    for workload in [
        followed(set("broken", "1_crash-loop")),
        followed(set("healthy", "1")),
        cron("report").annotation("belay.dev/group", "shop"),
        cron("alone"),
    ] {
        kubectl("create -f -")?.input(workload.json().to_string()).ok().await?;
    }
    kubectl("run loose --image=db:1_crash-loop")?.ok().await?;

    let operator = format!("--as=system:serviceaccount:{}:{OPERATOR}", bed.namespace);
    let operator = format!("{operator} --dry-run=server");
    let helm = "--field-manager=helm";
    // The writer, the write, and words of the denial. Denials come first, because they wait for
    // the policies.
    for (who, words, refusal) in [
        (&*operator, "delete pod healthy-0", Some("no pod that is Ready")),
        (&operator, "delete pod loose", Some("only pods of StatefulSets")),
        (&operator, r#"patch sts/healthy -p {"spec":{"replicas":2}}"#, Some("denied request")),
        (&operator, r#"patch cj/report -p {"spec":{"suspend":true}}"#, Some("the job template")),
        (
            &operator,
            r#"patch cj/report -p {"spec":{"jobTemplate":{"spec":{"parallelism":9}}}}"#,
            Some("denied request"),
        ),
        (&operator, "set env cj/report A=b", Some("denied request")),
        (&operator, "delete sts/healthy", Some("forbidden")),
        (&operator, "delete pod broken-0", None),
        (&operator, "set image sts/healthy app=db:2", None),
        (&operator, "set image cj/report app=db:2", None),
        ("--dry-run=server", "delete pod healthy-0 loose", None),
        (helm, "set image sts/healthy app=db:0", Some(MESSAGE)),
        (helm, "set image cj/report app=db:0", Some(MESSAGE)),
        (helm, "set image cj/alone app=db:0", None),
    ] {
        bed.wait(words, async || {
            let done = kubectl(&format!("{words} {who}"))?.run().await?;
            let as_expected =
                refusal.map_or(done.status.success(), |words| done.stderr.contains(words));
            ensure!(as_expected, "{done:?}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}
