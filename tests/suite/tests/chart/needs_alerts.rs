//! The chart's alerts, as the real promtool and Prometheus evaluate them.

use std::{collections::BTreeSet, fs, process::Command};

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_suite::operator::Bed;
use belay_testkit::{
    Cluster, debian,
    operator::{HostedOperator, Installation, chart},
    process::free_port,
};
use serde_json::{Value, json};

use crate::{
    bed::{self, NAMESPACE, RELEASE, of_kind, parse},
    hosted::{Scope, values},
};

/// The rule file of an installation in this namespace.
async fn rules(cluster: &Cluster, namespace: &str) -> Result<Value> {
    let helm = cluster.tool(Binary::Helm4)?.args(["template", RELEASE]).arg(chart());
    let helm = helm.args(["--namespace", namespace, "--set", "prometheusRule.install=true"]);
    let objects = parse(&helm.ok().await?)?;
    Ok(of_kind(&objects, "PrometheusRule").next().context("no rules")?["spec"].clone())
}

async fn program(cluster: &Cluster, name: &str) -> Result<Command> {
    let cache = cluster.components().cache();
    let path = format!("usr/bin/{name}");
    let mut folder = debian::unpacked(cache, "prometheus", &["prometheus"]).await?;
    // From Debian 13 on, promtool has a package of its own.
    if !folder.join(&path).exists() {
        folder = debian::unpacked(cache, name, &[name]).await?;
    }
    Ok(Command::new(folder.join(path)))
}

const LEADER: &str = r#"belay_leader{namespace="belay-system"}"#;
const LEADS: (&str, &str) = (LEADER, "1x60");
const POLLS: (&str, &str) =
    (r#"belay_forge_polls_total{namespace="belay-system"}"#, "0+1x40 stale");
const SUCCESS: &str = r#"belay_forge_last_success_timestamp_seconds{namespace="belay-system"}"#;

/// A series of `shop/web`, as OpenShift stores it: `namespace` is the operator's.
macro_rules! of_web {
    ($name:literal, $labels:literal) => {
        concat!(
            $name,
            r#"{namespace="belay-system",workload_namespace="shop",target="web","#,
            $labels,
            "}"
        )
    };
}

const FAILED: &str = of_web!("belay_rollback_last_failure_timestamp_seconds", "");
const UNWRITTEN: &str = of_web!("belay_target_status_unwritten", "");
const BROKEN: &str = of_web!("belay_target_info", r#"stalled="Broken""#);
/// Stands in place of a namespace, and means that the alert names the target of these series.
const WEB: &str = "shop/web";

/// Series with one sample a minute, and the alerts that fire in minute 50, each with its namespace.
type Case = (&'static [(&'static str, &'static str)], &'static [(&'static str, &'static str)]);

const CASES: &[Case] = &[
    (&[LEADS, POLLS, (SUCCESS, "0+60x60")], &[]),
    (&[("belay_leader", "1x60")], &[]),
    (&[(LEADER, "1x46 stale")], &[]),
    (&[(LEADER, "1x40 stale"), POLLS, (SUCCESS, "0+60x40 stale")], &[("BelayNoLeader", NAMESPACE)]),
    (
        &[(LEADER, "0x60"), (r#"belay_leader{namespace="other"}"#, "1x60")],
        &[("BelayNoLeader", NAMESPACE)],
    ),
    (&[LEADS, POLLS, (SUCCESS, "0x60")], &[("BelayNoSuccessfulPoll", NAMESPACE)]),
    (&[LEADS, (BROKEN, "_x47 1x10")], &[]),
    (&[LEADS, (of_web!("belay_target_info", r#"gate="Approval""#), "1x60")], &[]),
    (
        &[
            LEADS,
            (BROKEN, "_x42 1x5 stale"),
            (of_web!("belay_target_info", r#"stalled="StuckPod""#), "_x48 1x10"),
        ],
        &[("BelayTargetStalled", WEB)],
    ),
    (&[LEADS, (FAILED, "_x49 2940x10")], &[("BelayRollbackFailed", WEB)]),
    (&[LEADS, (FAILED, "60x47 2880x10")], &[("BelayRollbackFailed", WEB)]),
    (&[LEADS, (UNWRITTEN, "_x47 1x10")], &[]),
    (&[LEADS, (UNWRITTEN, "_x42 1x10")], &[("BelayStatusUnwritten", WEB)]),
    // An old failure, and a Prometheus that has lost its data.
    (&[LEADS, (FAILED, "_x49 60x10")], &[]),
    (
        &[LEADS, (of_web!("belay_target_info", r#"stalled="RollbackFailed""#), "1x60")],
        &[("BelayRollbackFailed", WEB), ("BelayTargetStalled", WEB)],
    ),
    (
        &[LEADS, (of_web!("belay_target_info", r#"stalled="TugOfWar""#), "_x49 1x10")],
        &[("BelayTugOfWar", WEB)],
    ),
    (
        &[LEADS, (of_web!("belay_target_info", r#"stalled="BreakerOpen""#), "_x49 1x10")],
        &[("BelayBreakerOpen", WEB)],
    ),
    (
        &[LEADS, (of_web!("belay_target_info", r#"reverted="true""#), "1x60")],
        &[("BelayImageReverted", WEB)],
    ),
    (
        &[LEADS, (r#"belay_pauses_overdue{namespace="belay-system"}"#, "1x60")],
        &[("BelayStalePause", NAMESPACE)],
    ),
    (
        &[LEADS, ("belay_forge_budget_remaining", "9x60"), ("belay_forge_budget_limit", "100x60")],
        &[("BelayApiBudgetLow", "")],
    ),
];

fn filled(template: &str) -> String {
    let named = template.replace("{{ $labels.target }}", "web");
    named.replace("{{ $labels.workload_namespace }}", "shop")
}

#[tokio::test]
async fn each_rule_fires_for_its_own_trouble_and_no_other() -> Result<()> {
    let cluster = Cluster::shared().await?;
    let folder = tempfile::tempdir()?;
    let file = rules(cluster, NAMESPACE).await?;
    let rules = file["groups"][0]["rules"].as_array().context("no rules")?;
    let names: BTreeSet<_> = rules.iter().filter_map(|rule| rule["alert"].as_str()).collect();
    assert_eq!(names, CASES.iter().flat_map(|case| case.1).map(|alert| alert.0).collect());
    let test = |(series, firing): &Case| {
        let expected = |rule: &Value| {
            let own = firing.iter().filter(|(name, _)| rule["alert"] == *name);
            let alerts = own.map(|(_, namespace)| {
                let mut labels = rule["labels"].clone();
                if *namespace == WEB {
                    labels["namespace"] = json!(NAMESPACE);
                    labels["workload_namespace"] = json!("shop");
                    labels["target"] = json!("web");
                } else if !namespace.is_empty() {
                    labels["namespace"] = json!(namespace);
                }
                let text =
                    |key: &str| filled(rule["annotations"][key].as_str().unwrap_or_default());
                let annotations =
                    json!({ "summary": text("summary"), "description": text("description") });
                json!({ "exp_labels": labels, "exp_annotations": annotations })
            });
            json!({ "eval_time": "50m", "alertname": rule["alert"], "exp_alerts": alerts.collect::<Value>() })
        };
        let series =
            series.iter().map(|(name, values)| json!({ "series": name, "values": values }));
        json!({
            "interval": "1m",
            "input_series": series.collect::<Value>(),
            "alert_rule_test": rules.iter().map(expected).collect::<Value>(),
        })
    };
    let tests =
        json!({ "rule_files": ["rules.json"], "tests": CASES.iter().map(test).collect::<Value>() });
    fs::write(folder.path().join("rules.json"), file.to_string())?;
    fs::write(folder.path().join("tests.json"), tests.to_string())?;
    let mut promtool = program(cluster, "promtool").await?;
    let ran = promtool.current_dir(folder.path()).args(["test", "rules", "tests.json"]).output()?;
    ensure!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));

    let descriptions = rules.iter().filter_map(|rule| rule["annotations"]["description"].as_str());
    for command in descriptions
        .flat_map(|text| text.split('`'))
        .filter_map(|span| span.strip_prefix("kubectl release "))
    {
        let command = format!("release {}", filled(command));
        <kubectl_release::cli::Cli as clap::Parser>::try_parse_from(command.split(' '))?;
    }
    Ok(())
}

#[tokio::test]
async fn prometheus_notices_an_operator_that_has_stopped() -> Result<()> {
    let cluster = bed::cluster().await?;
    let bed = Bed::new("alert").await?;
    let folder = tempfile::tempdir()?;
    let installation = Installation::new(values(&bed, Scope::Namespace));
    let operator = HostedOperator::install(cluster, &bed.namespace, installation).await?;
    let mut file = rules(cluster, &bed.namespace).await?;
    for rule in file["groups"][0]["rules"].as_array_mut().context("no rules")? {
        rule["for"] = json!("1s");
    }
    let target = operator.ready_url()?.replace("http://", "").replace("/readyz", "");
    let config = json!({
        "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
        "rule_files": ["rules.json"],
        "scrape_configs": [{
            "job_name": "belay", "honor_labels": true,
            "static_configs": [{ "targets": [target], "labels": { "namespace": bed.namespace } }],
        }],
    });
    fs::write(folder.path().join("rules.json"), file.to_string())?;
    fs::write(folder.path().join("prometheus.yml"), config.to_string())?;
    let address = format!("127.0.0.1:{}", free_port()?);
    let mut command = program(cluster, "prometheus").await?;
    command
        .current_dir(folder.path())
        .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"])
        .arg(format!("--web.listen-address={address}"));
    let _prometheus = cluster.run().spawn("prometheus", command)?;
    let get = async |path: &str| {
        let text = reqwest::get(format!("http://{address}/api/v1/{path}")).await?.text().await?;
        anyhow::Ok(serde_json::from_str::<Value>(&text)?["data"].take())
    };
    bed.wait("a scrape, and no alert", || async {
        let leader = get("query?query=belay_leader").await?;
        let alerts = get("alerts").await?;
        ensure!(
            leader["result"][0]["value"][1] == "1" && alerts["alerts"] == json!([]),
            "{leader} {alerts}"
        );
        Ok(())
    })
    .await?;

    operator.stop().await?;
    let alerts = bed
        .wait("an alert", || async {
            let alerts = get("alerts").await?["alerts"].take();
            ensure!(alerts[0]["state"] == "firing", "{alerts}");
            Ok(alerts)
        })
        .await?;
    let labels =
        json!({ "alertname": "BelayNoLeader", "namespace": bed.namespace, "severity": "critical" });
    assert_eq!((&alerts[0]["labels"], alerts.get(1)), (&labels, None));
    let description = alerts[0]["annotations"]["description"].as_str().unwrap_or_default();
    let command = description.split('`').nth(1).context("no command")?;
    let shown = cluster.tool(Binary::Kubectl)?.args(command.split(' ').skip(1)).ok().await?;
    ensure!(shown.contains("deployment.apps/belay-operator"), "{shown}");
    Ok(())
}
