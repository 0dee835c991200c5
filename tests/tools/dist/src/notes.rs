//! The notes of a release. The documents in the repository know neither its address nor its
//! checksums, so the commands that install it are written here.

use std::fmt::Write as _;

use anyhow::Result;
use reqwest::Url;

use super::{Destination, Files, Platform, TAG, TOOLS, VERSION, sha256};

/// The file that the release workflow gives to GitHub.
pub(super) const FILE: &str = "notes.md";

/// The notes for the `files` of the project at `url`, whose charts are pushed to `destination`.
pub(super) fn write(files: &Files, url: &str, destination: &Destination) -> Result<String> {
    let pages = format!("{url}/blob/{TAG}");
    let downloads = format!("{url}/releases/download/{TAG}");
    let charts = format!("oci://{}", destination.folder());
    let plain_http = if destination.plain_http { " --plain-http" } else { "" };
    let repository = Url::parse(url)?.path().trim_matches('/').to_owned();

    let mut tools = String::new();
    let mut sums = String::new();
    for platform in Platform::ALL {
        let archives = TOOLS.map(|name| platform.archive(name));
        if platform.os == "windows" || !archives.iter().all(|name| files.contains_key(name)) {
            continue;
        }

        tools.push_str(&install_tools(platform, &downloads));
        for (name, bytes) in files.iter().filter(|(name, _)| archives.contains(name)) {
            writeln!(sums, "      {}  {name}", sha256(bytes))?;
        }
    }

    Ok(format!(
        r#"[The changelog]({pages}/CHANGELOG.md) says what is new, and what an earlier installation needs.

## Install the tools

You need kubectl, and Helm 3 or 4. Run the commands for your machine in an empty folder, and keep `~/.local/bin` on your `PATH`. On another platform, [build the tools]({pages}/docs/build.md).
{tools}
## Install the operator

**If you upgrade Belay and have set values, add `-f belay.yaml`.**

```sh
CHART={charts}/belay:{VERSION}
helm upgrade --install belay "$CHART" -n belay-system --create-namespace --wait{plain_http}
```

With a Helm older than 3.17, use `CHART={downloads}/belay-{VERSION}.tgz` instead.

Next, follow [the tutorial]({pages}/docs/guide/tutorial.md).

## In GitHub Actions

[This step]({pages}/plugins/actions/README.md) gives a job the same tools:

```yaml
- uses: {repository}/plugins/actions/setup@{TAG}
  with:
    sha256sums: |
{sums}```

## The library chart

Only a chart that [cannot use the post-renderer]({pages}/charts/belay-image/README.md) needs this in its `Chart.yaml`:

```yaml
dependencies:
- name: belay-image
  version: {VERSION}
  repository: {charts}
```
"#
    ))
}

/// The section for one platform. Its commands are chained, because a terminal would otherwise go on
/// after a wrong checksum.
fn install_tools(platform: Platform, downloads: &str) -> String {
    let [belay, plugin] = TOOLS.map(|name| platform.archive(name));
    let is_mac = platform.os == "darwin";
    let system = if is_mac { "macOS" } else { "Linux" };
    let sha256sum = if is_mac { "shasum -a 256" } else { "sha256sum" };
    let arch = platform.arch;

    format!(
        r#"
### {system} on {arch}

```sh
curl --fail --fail-early --location --remote-name-all \
  {downloads}/{belay} \
  {downloads}/{plugin} \
  {downloads}/SHA256SUMS &&
{sha256sum} --check --ignore-missing SHA256SUMS &&
mkdir -p ~/.local/bin &&
tar -xzf {belay} -C ~/.local/bin belay &&
tar -xzf {plugin} -C ~/.local/bin kubectl-release &&
export PATH="$HOME/.local/bin:$PATH" &&
belay install-plugin
```
"#
    )
}
