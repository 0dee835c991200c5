//! The picture on the page about rollbacks shows what `kubectl release status` prints today.

use std::{env, fs};

use anyhow::{Context as _, Result};
use belay_suite::helms::{Major, suite};

use super::{bed::Bed, shown};

#[tokio::test]
async fn the_recorded_status_is_that_of_a_real_rollback() -> Result<()> {
    let scene = fs::read_to_string(suite("recordings/status.md"))?;
    let work = Bed::installed().await?.play_with("picture", &scene, Major::Four, "").await?;
    let printed = fs::read_to_string(work.join("status.ansi"))?;
    // The bed's namespace is longer than `shop`; keep the next column in its place.
    let printed = printed.replace("shop-picture/web", "shop/web        ").replace("-picture", "");
    let file = suite("recordings/status.ansi");
    if env::var_os("BELAY_RECORD").is_some() {
        fs::write(&file, &printed)?;
    }
    let recorded: Vec<_> = fs::read_to_string(file)?.lines().map(separate_styles).collect();
    shown::check(1, "kubectl release status web", &recorded, "0", &separate_styles(&printed))
        .context("the picture is out of date: see tests/suite/recordings/status.md")
}

/// Makes each escape code a word, so that the ages next to it are recognised.
fn separate_styles(text: &str) -> String {
    let mut spans = text.split('\x1b');
    let first = spans.next().unwrap_or_default().to_owned();
    spans.fold(first, |all, span| all + " " + &span.replacen('m', "] ", 1))
}
