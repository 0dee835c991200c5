//! The static checks of the page's script. Only they need Node.js; the build does not.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};

const INSTALL: &str = "npm ci --ignore-scripts --no-audit --no-fund --prefer-offline";
const LINT: &str = "npx --no -- biome lint --error-on-warnings live.js";
const CHECK_TYPES: &str = "npx --no -- tsc --noEmit --allowJs --checkJs --strict --target es2022 \
    --module es2022 --moduleDetection force --lib es2022,dom,dom.iterable live.js";

#[test]
fn the_script_passes_the_linter_and_the_type_checker() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let pins = belay_components::pins().join("script-checks");
    for file in ["package.json", "package-lock.json"] {
        fs::copy(pins.join(file), folder.path().join(file))?;
    }
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    fs::copy(
        top.join("plugins/kubectl-release/dashboard/assets/live.js"),
        folder.path().join("live.js"),
    )?;

    for line in [INSTALL, LINT, CHECK_TYPES] {
        let mut words = line.split_whitespace();
        let program = words.next().context("an empty command")?;
        let output = Command::new(program).args(words).current_dir(folder.path()).output();
        let output =
            output.with_context(|| format!("start {program}, which comes with Node.js"))?;

        let printed = [output.stdout, output.stderr].concat();
        ensure!(output.status.success(), "`{line}` failed:\n{}", String::from_utf8_lossy(&printed));
    }
    Ok(())
}
