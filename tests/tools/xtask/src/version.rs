//! Writes Belay's version into the actions for GitHub, and into the example jobs.

use std::{fs, path::Path};

use anyhow::{Context as _, Result};

use crate::generate::Mode;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The folders whose files name the version.
const FOLDERS: [&str; 3] = ["plugins/actions", "plugins/actions/setup", "docs/examples/ci"];

/// In those files, the rest of the line after one of these is the version.
const MARKERS: [&str; 4] = ["default: v", "/setup@v", "/deploy@v", "BELAY_VERSION: "];

/// Returns the files that name another version, and corrects them if `mode` allows it.
pub(crate) fn update(root: &Path, mode: Mode) -> Result<Vec<String>> {
    let mut stale = Vec::new();
    for folder in FOLDERS {
        for entry in fs::read_dir(root.join(folder)).with_context(|| format!("list {folder}"))? {
            let path = entry?.path();
            if path.is_dir() {
                continue;
            }

            let name = path.strip_prefix(root)?.display().to_string();
            let text = fs::read_to_string(&path).with_context(|| format!("read {name}"))?;
            let wanted = with_version(&text);
            if wanted == text {
                continue;
            }

            if mode == Mode::Write {
                fs::write(&path, wanted).with_context(|| format!("write {name}"))?;
                println!("wrote {name}");
            }
            stale.push(name);
        }
    }
    Ok(stale)
}

fn with_version(text: &str) -> String {
    let mut wanted = String::new();
    for line in text.lines() {
        let start = MARKERS.iter().find_map(|marker| Some(line.find(marker)? + marker.len()));
        match start {
            Some(start) => wanted.extend([&line[..start], VERSION]),
            None => wanted.push_str(line),
        }
        wanted.push('\n');
    }
    wanted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_belays_own_version_changes() {
        let text = |version: &str| {
            format!(
                "    default: v{version}\n    default: none\n- uses: actions/checkout@v5\n\
                 - uses: OWNER/belay/plugins/actions/setup@v{version}\n"
            )
        };
        assert_eq!(with_version(&text("0.1.0")), text(VERSION));
    }
}
