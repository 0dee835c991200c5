//! Shows each main feature working on one control plane, with the chart installed and the real
//! programs.
//!
//! The scenarios are pages of the guide: what is outdated (`outdated`), updates from tags, a
//! mutable tag and GitHub (`follow`), upgrades by Helm 3 and Helm 4 (`helm`), rollbacks
//! (`incident`), a promotion and an approval (`staging`), and a group with a migration
//! (`applications`).

use anyhow::Result;
use belay_suite::guide::{SMOKE, bed::Bed};
use belay_testkit::Cluster;
use rstest::rstest;
use tokio::sync::OnceCell;

/// `applications` sets these too. With them in place, its upgrade restarts no operator under other
/// pages.
const VALUES: [&str; 1] = ["migrations.enabled=true"];

static BED: OnceCell<Bed> = OnceCell::const_new();

#[rstest]
#[tokio::test]
async fn a_page_of_the_guide_does_what_it_shows(
    #[values("applications", "follow", "helm", "incident", "outdated", "staging")] page: &str,
) -> Result<()> {
    assert!(SMOKE.contains(&page));
    let install = async || Bed::installed_in(Cluster::shared().await?, &VALUES).await;
    BED.get_or_try_init(install).await?.play(page).await
}
