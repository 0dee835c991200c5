//! The chart's optional objects: monitoring, alerts, a dashboard and a NetworkPolicy.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use belay_api::target::StalledReason;
use belay_components::Binary;
use belay_operator::metrics::ALL;
use rstest::rstest;
use serde_json::{Value, json};

use crate::bed::{deployment, of_kind, render};

async fn everything() -> Result<Vec<Value>> {
    let yes = json!({ "install": true });
    let values = json!({
        "serviceMonitor": { "install": true, "labels": { "release": "prometheus" } },
        "prometheusRule": yes, "dashboard": yes,
        "networkPolicy": { "install": true, "egressPorts": [443, 5000] },
    });
    render(Binary::Helm4, &values).await
}

fn object_of_kind<'o>(objects: &'o [Value], kind: &'o str) -> Result<&'o Value> {
    of_kind(objects, kind).next().with_context(|| format!("no {kind}"))
}

/// The metric names in an expression, without Prometheus's histogram suffixes.
fn metrics(expression: &str) -> BTreeSet<&str> {
    expression
        .split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'))
        .filter(|word| word.starts_with("belay_"))
        .map(|word| word.trim_end_matches("_bucket"))
        .collect()
}

/// Checks that the metrics exist and that the first event is not missed: a labelled series starts
/// at 1, which `increase` and `rate` do not see.
fn ensure_sound(expression: &str) -> Result<()> {
    let used = metrics(expression);
    ensure!(!used.is_empty(), "{expression} asks for no metric");
    for name in used {
        let known = ALL.iter().find(|known| known.name == name);
        let known = known.with_context(|| format!("{expression}: there is no {name}"))?;
        let grows = ["increase", "rate"].map(|function| format!("{function}({name}"));
        let grows = grows.iter().any(|call| expression.contains(call));
        let begins = expression.contains(&format!("{name} unless {name} offset "));
        ensure!(!grows || begins || known.labels.is_empty(), "{expression} misses the first");
    }
    Ok(())
}

#[tokio::test]
async fn alerts_ask_for_metrics_that_there_are() -> Result<()> {
    let objects = everything().await?;
    let rules = &object_of_kind(&objects, "PrometheusRule")?["spec"]["groups"][0]["rules"];
    for rule in rules.as_array().context("no rules")? {
        let used = metrics(rule["expr"].as_str().context("no expression")?);
        let exists = |name: &&str| ALL.iter().any(|known| known.name == *name);
        ensure!(!used.is_empty() && used.iter().all(exists), "{rule}");
    }
    Ok(())
}

/// An alert on an event would resolve while the target is still stuck.
#[tokio::test]
async fn the_alert_for_a_stalled_target_lasts_until_it_moves() -> Result<()> {
    let rules = object_of_kind(&everything().await?, "PrometheusRule")?.to_string();
    for reason in [StalledReason::TugOfWar, StalledReason::BreakerOpen] {
        let asked = format!(r#"(belay_target_info{{stalled=\"{reason}\"}})"#);
        ensure!(rules.contains(&asked), "{asked} is not in {rules}");
    }
    Ok(())
}

#[rstest]
#[case("60s", 1860)]
#[case("1h30m", 7200)]
#[case("24h", 88_200)]
#[tokio::test]
async fn the_alerts_allow_for_a_long_poll_interval(
    #[case] interval: &str,
    #[case] seconds: u32,
) -> Result<()> {
    let values = json!({ "pollInterval": interval, "prometheusRule": { "install": true } });
    let objects = render(Binary::Helm4, &values).await?;
    let rules = object_of_kind(&objects, "PrometheusRule")?.to_string();
    ensure!(rules.contains(&format!(" > time() - {seconds}\"")), "{rules}");
    Ok(())
}

#[tokio::test]
async fn the_dashboard_asks_for_metrics_that_there_are() -> Result<()> {
    let objects = everything().await?;
    let text = object_of_kind(&objects, "ConfigMap")?["data"]["belay.json"]
        .as_str()
        .context("no dashboard")?;
    let dashboard: Value = serde_json::from_str(text)?;
    let panels = dashboard["panels"].as_array().context("no panels")?;
    ensure!(panels.len() > 10, "{} panels", panels.len());
    let mut titles = BTreeSet::new();
    for panel in panels {
        ensure!(titles.insert(panel["title"].as_str()), "two panels {}", panel["title"]);
        for target in panel["targets"].as_array().context("a panel without a question")? {
            ensure_sound(target["expr"].as_str().context("no expression")?)?;
        }
    }
    Ok(())
}

/// Whether the object's selector matches these labels.
fn selects(object: &Value, labels: &Value) -> Result<bool> {
    let wanted = labels.as_object().context("no labels")?;
    Ok(wanted.iter().all(|(key, value)| object.get(key) == Some(value)))
}

#[tokio::test]
async fn prometheus_finds_the_operator_by_its_service() -> Result<()> {
    let objects = everything().await?;
    let monitor = object_of_kind(&objects, "ServiceMonitor")?;
    let service = object_of_kind(&objects, "Service")?;
    let labels = &service["metadata"]["labels"];
    ensure!(selects(labels, &monitor["spec"]["selector"]["matchLabels"])?, "{monitor}");
    let template = &deployment(&objects)?["spec"]["template"];
    ensure!(selects(&template["metadata"]["labels"], &service["spec"]["selector"])?, "{service}");
    let port = &service["spec"]["ports"][0];
    let endpoint = &monitor["spec"]["endpoints"][0];
    ensure!(endpoint["port"] == port["name"], "{monitor}");
    // Some metrics carry a workload's namespace as a label.
    ensure!(endpoint["honorLabels"] == true, "{monitor}");
    let container = &template["spec"]["containers"][0];
    ensure!(container["ports"][0]["name"] == port["targetPort"], "{service}");
    ensure!(monitor["metadata"]["labels"]["release"] == "prometheus", "{monitor}");
    Ok(())
}

#[tokio::test]
async fn the_network_policy_leaves_the_named_ports_and_names() -> Result<()> {
    let objects = everything().await?;
    let policy = &object_of_kind(&objects, "NetworkPolicy")?["spec"];
    let ports = |rules: &Value| -> Vec<String> {
        let rules = rules.as_array().into_iter().flatten();
        let ports = rules.flat_map(|rule| rule["ports"].as_array().into_iter().flatten());
        let texts = ports.map(|port| format!("{}/{}", port["port"], port["protocol"]));
        texts.map(|text| text.replace('"', "")).collect()
    };
    assert_eq!(ports(&policy["ingress"]), ["health/TCP"]);
    assert_eq!(
        ports(&policy["egress"]),
        ["443/TCP", "5000/TCP", "53/UDP", "53/TCP", "5353/UDP", "5353/TCP"]
    );
    assert_eq!(policy["policyTypes"], json!(["Ingress", "Egress"]));
    // The uninstall hook calls the API server too.
    for kind in ["Deployment", "Job"] {
        let labels = &object_of_kind(&objects, kind)?["spec"]["template"]["metadata"]["labels"];
        ensure!(selects(labels, &policy["podSelector"]["matchLabels"])?, "{kind}");
    }
    Ok(())
}

#[tokio::test]
async fn no_optional_object_is_rendered_by_default() -> Result<()> {
    let objects = render(Binary::Helm4, &json!({})).await?;
    let kinds = ["ServiceMonitor", "PrometheusRule", "ConfigMap", "NetworkPolicy", "Service"];
    for kind in kinds {
        ensure!(of_kind(&objects, kind).next().is_none(), "{kind}");
    }
    Ok(())
}
