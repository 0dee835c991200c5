//! Finds the workspace's programs. Cargo tells a test only about those of its own package.

use std::{env, path::PathBuf};

use anyhow::{Context as _, Result};

/// The path of a program that `cargo xtask` built, beside the running executable or one folder
/// above it.
pub fn beside_test(name: &str) -> Result<PathBuf> {
    let this = env::current_exe().context("find this test")?;
    let file = format!("{name}{}", env::consts::EXE_SUFFIX);
    let beside = this.ancestors().skip(1).take(2).map(|folder| folder.join(&file));
    let mut existing = beside.filter(|program| program.is_file());
    existing.next().with_context(|| {
        let hint = "`cargo xtask test` and `cargo xtask demo` build it";
        format!("there is no {name} beside {}: {hint}", this.display())
    })
}
