//! The manifest by which krew installs `kubectl release`.

use std::fmt::Write as _;

use anyhow::{Context as _, Result, ensure};

use super::{TAG, read_text, root};

/// The manifest's file; krew wants it to be named after the plugin.
pub const MANIFEST: &str = "release.yaml";

/// The project's address in the template. Nobody can register it (RFC 2606).
const NO_URL: &str = "https://belay.invalid";

/// How each platform's entry in the template begins.
const PLATFORM: &str = "\n  - selector:";

/// The manifest for the project at `url`, filled in as krew-release-bot does.
/// `digest` is asked for each archive by its file name; platforms without one are left out.
///
/// # Errors
/// Fails on an unknown expression in the template, or if no platform has an archive.
pub fn manifest(url: Option<&str>, digest: impl Fn(&str) -> Option<String>) -> Result<String> {
    let file = root().join("plugins/krew").join(MANIFEST);
    let template = read_text(&file)?;
    let template = template.replace("{{ .TagName }}", TAG).replace(NO_URL, url.unwrap_or(NO_URL));

    let mut parts = template.trim_end().split(PLATFORM);
    let mut text = parts.next().unwrap_or_default().to_owned();
    let header_length = text.len();
    for part in parts {
        let (before, rest) =
            part.split_once("{{addURIAndSha \"").context("a platform has no archive")?;
        let (address, after) =
            rest.split_once("\" .TagName }}").context("an address has no end")?;
        let name = address.rsplit('/').next().unwrap_or_default();
        if let Some(digest) = digest(name) {
            // krew-release-bot indents the same way.
            write!(text, "{PLATFORM}{before}uri: {address}\n    sha256: {digest}{after}")?;
        }
    }

    ensure!(text.len() > header_length, "there is an archive for none of the platforms of {TAG}");
    ensure!(!text.contains("{{"), "{} has a template of another kind", file.display());
    Ok(text + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Platform;

    #[test]
    fn the_manifest_names_the_archives_that_are_there() {
        let url = "https://git.example/acme/belay";
        let all = manifest(Some(url), |_| Some("d".repeat(64))).unwrap();
        let archives = Platform::ALL.map(|platform| platform.archive("kubectl-release"));
        for archive in &archives {
            assert!(all.contains(&format!("{url}/releases/download/{TAG}/{archive}\n")), "{all}");
        }
        let single = manifest(None, |name| (name == archives[0]).then(|| "d".repeat(64))).unwrap();
        assert_eq!(single.matches("uri: ").count(), 1, "{single}");
        manifest(None, |_| None).unwrap_err();
    }
}
