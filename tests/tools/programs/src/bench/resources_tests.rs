//! The chart's default resources must cover the goals of the benchmarks with 1,000 targets.

use super::run::FIGURES;
use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

#[test]
fn the_default_resources_cover_the_goals() -> Result<()> {
    let figure = |name: &str| {
        let figure = FIGURES.iter().find(|figure| figure.name == name);
        figure.map(|figure| figure.at_most).with_context(|| format!("no figure {name}"))
    };
    let mebibytes = |text: &Value| -> Result<f64> {
        let text = text.as_str().and_then(|text| text.strip_suffix("Mi"));
        Ok(text.context("not in Mi")?.parse()?)
    };
    let values: Value =
        serde_yaml::from_str(include_str!("../../../../../charts/belay/values.yaml"))?;
    let resources = &values["resources"];
    ensure!(mebibytes(&resources["requests"]["memory"])? >= figure("operator/rest-memory")?);
    // The kernel kills a container that reaches its limit.
    let limit = mebibytes(&resources["limits"]["memory"])?;
    ensure!(limit >= 1.5 * figure("operator/adoption-memory")?, "{limit}");
    let rest = figure("operator/rest-cpu")? / 100.0;
    assert_eq!(resources["requests"]["cpu"], format!("{}m", rest * 1000.0));
    Ok(())
}
