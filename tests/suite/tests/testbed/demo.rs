//! The demo on a machine that can install no servers.

use std::process::Command;

use anyhow::{Result, ensure};
use belay_suite::programs::beside_test;

#[test]
fn the_demo_without_tools_plays_on_files_and_says_what_to_install() -> Result<()> {
    let cache = tempfile::tempdir()?;
    let output =
        Command::new(beside_test("demo")?).env_clear().env("BELAY_CACHE", cache.path()).output()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(output.status.success(), "{text}");
    ensure!(text.contains("✔ the image is the live one") && text.contains("install Go"), "{text}");
    Ok(())
}
