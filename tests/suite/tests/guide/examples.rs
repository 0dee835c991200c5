//! The API server accepts the examples without a warning.

use std::fs;

use anyhow::{Result, ensure};
use belay_components::Binary;
use belay_testkit::Cluster;

use super::session::top;

#[tokio::test]
async fn every_example_can_be_applied() -> Result<()> {
    let cluster = Cluster::shared().await?;
    let mut names = Vec::new();
    let entries = fs::read_dir(top("docs/examples"))?.collect::<Result<Vec<_>, _>>()?;
    for path in entries.iter().map(fs::DirEntry::path).filter(|path| path.is_file()) {
        let namespace = cluster.namespace("example").await?;
        let tool = cluster.tool(Binary::Kubectl)?.args([
            "apply",
            "-n",
            &namespace,
            "--warnings-as-errors",
        ]);
        let tool = tool.args(["--validate=strict", "--dry-run=server", "-f"]).arg(&path);
        let applied = tool.ok().await?;
        ensure!(applied.contains("deployment.apps/web created"), "{applied}");
        names.extend(path.file_name().map(|name| name.to_string_lossy().into_owned()));
    }
    names.sort();
    assert_eq!(names, ["deployment.yaml", "private-registry.yaml"]);
    Ok(())
}
