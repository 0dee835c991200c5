//! A chart with the files that `helm package` would pack, and with the publisher's addresses.

use std::{fmt::Write as _, path::Path};

use anyhow::{Result, bail, ensure};
use flate2::{Compression, read::GzDecoder};
use glob::Pattern;

use super::{
    Archive, Image, LOCAL_REPOSITORY, VERSION, files_below, image::Blob, read, read_text, root,
};

/// The operator's chart, and the library chart.
pub(super) const NAMES: [&str; 2] = ["belay", "belay-image"];

const CONFIG_MEDIA_TYPE: &str = "application/vnd.cncf.helm.config.v1+json";
const CONTENT_MEDIA_TYPE: &str = "application/vnd.cncf.helm.chart.content.v1.tar+gzip";

/// The file of a packed chart.
pub(super) fn file_name(name: &str) -> String {
    format!("{name}-{VERSION}.tgz")
}

/// The configuration and the layer that `helm push` would make of a packed chart.
pub(super) fn blobs(name: &str, packed: &[u8]) -> Result<[Blob; 2]> {
    let wanted = Path::new(name).join("Chart.yaml");
    for entry in tar::Archive::new(GzDecoder::new(packed)).entries()? {
        let entry = entry?;
        if entry.path()? == wanted {
            let metadata: serde_json::Value = serde_yaml::from_reader(entry)?;
            let config = Blob::new(CONFIG_MEDIA_TYPE, metadata.to_string());
            return Ok([config, Blob::new(CONTENT_MEDIA_TYPE, packed)]);
        }
    }
    bail!("the packed chart has no {}", wanted.display())
}

/// Packs `charts/NAME`. `image` is the operator that the chart installs, and `repository` is where
/// that image is pushed.
pub fn pack(
    name: &str,
    url: Option<&str>,
    image: Option<&Image>,
    repository: Option<&str>,
) -> Result<Vec<u8>> {
    let folder = root().join("charts").join(name);
    let templates = files_below(&folder.join("templates"))?;
    ensure!(!templates.is_empty(), "cannot pack charts/{name}: it has no templates");

    let ignore_file = folder.join(".helmignore");
    let ignored = if ignore_file.exists() { read_text(&ignore_file)? } else { String::new() };
    let ignored = ignored.lines().map(Pattern::new).collect::<Result<Vec<_>, _>>()?;

    let mut archive = Archive::default();
    let top = Path::new(name);
    for file in files_below(&folder)? {
        let path = file.strip_prefix(&folder)?;
        let is_ignored = path
            .iter()
            .any(|part| ignored.iter().any(|pattern| pattern.matches_path(part.as_ref())));
        if !is_ignored {
            archive.file(top.join(path), read(&file)?);
        }
    }
    archive.file(top.join("LICENSE"), read(&root().join("LICENSE"))?);

    let mut chart = read_text(&folder.join("Chart.yaml"))?;
    for line in chart.lines() {
        if let Some((key @ ("version" | "appVersion"), version)) = line.split_once(": ") {
            ensure!(version == VERSION, "set {key} in charts/{name}/Chart.yaml to {VERSION}");
        }
    }

    if let Some(url) = url {
        writeln!(chart, "home: {url}\nsources:\n  - {url}")?;
    }
    if let Some(image) = image {
        writeln!(chart, "annotations:\n  image-digest: {}", image.index.digest)?;
        if let [platform] = &image.platforms[..] {
            writeln!(chart, "  image-architecture: {}", platform.arch)?;
        }
        if let Some(repository) = repository {
            writeln!(chart, "  pushed-to: {repository}")?;
        }
    }
    archive.file(top.join("Chart.yaml"), chart);

    if let Some(repository) = repository {
        // The file is edited as text, because `helm show values` shows its comments.
        let values = read_text(&folder.join("values.yaml"))?;
        let default = format!("repository: {LOCAL_REPOSITORY}");
        ensure!(values.contains(&default), "charts/{name}/values.yaml lacks `{default}`");
        let values = values.replace(&default, &format!("repository: {repository}"));
        archive.file(top.join("values.yaml"), values);
    }

    archive.pack(Compression::default())
}
