//! A team that follows the README gets no warning from `status` or `doctor`.

use anyhow::{Result, ensure};
use belay_suite::{
    helms::{self, Major},
    operator::{Bed, support::REPO},
};
use kubectl_release::Exit;
use rstest::rstest;
use serde_json::{Value, json};

use crate::{run::Cli, shown::has};

/// The checks of the operator's Deployment. This operator runs in the test's process.
const SKIP: &str = "--skip=RL003,RL004,RL006";

#[rstest]
#[case::four(4)]
#[case::exhaustive_twenty(20)]
#[tokio::test(flavor = "multi_thread")]
async fn releases_from_helm_create_give_no_warning(#[case] count: usize) -> Result<()> {
    let bed = Bed::new("quiet").await?;
    let folder = tempfile::tempdir()?;
    let helm = async |major, words: &str| {
        let tool = helms::helm(bed.world.cluster, major, folder.path()).await?;
        let tool = tool.current_dir(folder.path()).args(words.split(' '));
        anyhow::Ok(tool.args(["-n", &bed.namespace]).ok().await?)
    };
    let plugin = |words: &[&str]| Cli::new(bed.world.cluster, &bed.namespace, words).run();

    let image = bed.image("1.0.0");
    let values = json!({
        "image": { "repository": image.trim_end_matches(":1.0.0"), "tag": "1.0.0" },
        "podAnnotations": { "belay.dev/repo": REPO, "belay.dev/range": "^1", "belay.dev/bake": "1s" },
    });
    std::fs::write(folder.path().join("values.json"), values.to_string())?;
    helm(Major::Four, "create web").await?;
    bed.release("v1.0.0").await?;

    let names: Vec<_> = (0..count).map(|number| format!("web{number}")).collect();
    let releases = || names.iter().zip([Major::Three, Major::Four].into_iter().cycle());
    let flags = "./web -f values.json --post-renderer belay";
    for (name, major) in releases() {
        helm(major, &format!("install {name} {flags}")).await?;
    }
    let operator = bed.operator()?;
    for tag in ["v1.0.0", "v1.1.0"] {
        for name in &names {
            bed.wait_for_healthy(name, tag).await?;
        }
        if tag == "v1.0.0" {
            bed.release("v1.1.0").await?;
        }
    }
    // One release of each Helm has had an upgrade since the update, and the others have not.
    for (name, major) in releases().take(2) {
        helm(major, &format!("upgrade {name} {flags}")).await?;
    }
    for name in &names {
        bed.wait_for_condition(name, "Ready", "Ready").await?;
    }

    for name in names.iter().take(4) {
        let status = plugin(&["status", name]).await.ok()?;
        ensure!(!status.contains('⚠') && !status.contains("Fix:"), "{status}");
    }
    let text = plugin(&["doctor", SKIP]).await.ok()?;
    has(&text, &["0 errors, 0 warnings.", &format!("RL115 {count} targets"), "/web3"])?;
    ensure!(text.matches("RL115").count() == 1 && text.lines().count() < 14, "{text}");

    let report = plugin(&["doctor", "-o", "json"]).await.json()?;
    let is_label = |finding: &&Value| finding["id"] == "RL115" && finding["note"] == true;
    let findings = report.as_array().into_iter().flatten();
    ensure!(findings.filter(is_label).count() == count, "{report:#}");

    let skipped = plugin(&["doctor", "web0", SKIP, "--skip", "rl115"]).await.ok()?;
    ensure!(!skipped.contains("RL115") && skipped.contains("RL110"), "{skipped}");
    ensure!(plugin(&["doctor", "--skip", "RL999"]).await.exit == Exit::Usage);
    operator.stop().await
}
