//! The packages of a release. They are put together in memory, and written once nothing else can
//! fail.

pub mod archive;
pub mod chart;
mod image;
mod install;
pub mod krew;
mod licences;
mod notes;
mod platform;
mod push;
mod smoke;

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result};
use belay_post_renderer::install_plugin;
use data_encoding::HEXLOWER;
use flate2::Compression;
use sha2::{Digest as _, Sha256};

use self::{archive::Archive, licences::Licences};
pub use self::{image::Image, install::install, platform::Platform, push::Destination};

/// The version of every package, and the tag of the image.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The git tag of that version.
pub const TAG: &str = concat!("v", env!("CARGO_PKG_VERSION"));

/// The chart's default image, unless `--push` names another. No registry serves it.
pub const LOCAL_REPOSITORY: &str = "localhost/belay-operator";

/// The command-line tools.
const TOOLS: [&str; 2] = ["belay", "kubectl-release"];

/// The programs that get an archive. The operator's archive is the layer of its image.
const PROGRAMS: [&str; 3] = ["belay", "kubectl-release", image::PROGRAM];

/// Contents by relative path.
type Files = BTreeMap<String, Vec<u8>>;

/// The built programs of this platform.
#[derive(Debug)]
pub struct Programs {
    pub folder: PathBuf,
    /// Whether the operator is one of them. The folder may have one from an older build.
    pub has_operator: bool,
}

/// Everything that is released.
#[derive(Debug)]
pub struct Packages {
    files: Files,
    /// `None` without an operator for Linux.
    pub image: Option<Image>,
}

impl Packages {
    /// Packs the `programs` of this platform, and takes in the archives of `other_platforms` from
    /// that folder. `url` is the project's address and `repository` the image's, where they are
    /// known.
    pub fn pack(
        programs: &Programs,
        other_platforms: &Path,
        url: Option<&str>,
        repository: Option<&str>,
    ) -> Result<Self> {
        let here = Platform::here()?;
        let mut files = archives(here, programs, url)?;
        for other in Platform::ALL.into_iter().filter(|platform| *platform != here) {
            let names = PROGRAMS.map(|name| other.archive(name));
            for name in names.into_iter().chain([other.helm_plugin()]) {
                let file = other_platforms.join(&name);
                if file.try_exists().with_context(|| format!("look for {}", file.display()))? {
                    files.insert(name, read(&file)?);
                }
            }
        }

        let image = Image::of(&files, url)?;
        let operator_chart = chart::pack("belay", url, image.as_ref(), repository)?;
        files.insert(chart::file_name("belay"), operator_chart);
        let image_chart = chart::pack("belay-image", url, None, None)?;
        files.insert(chart::file_name("belay-image"), image_chart);

        if let Some(image) = &image {
            let archive = image.archive(repository.unwrap_or(LOCAL_REPOSITORY), here)?;
            files.insert(format!("{}-{TAG}-image.tar", image::PROGRAM), archive);
        }

        let manifest = krew::manifest(url, |name| Some(sha256(files.get(name)?)))?;
        files.insert(krew::MANIFEST.to_owned(), manifest.into());

        let mut sums = String::new();
        for (name, bytes) in &files {
            writeln!(sums, "{}  {name}", sha256(bytes))?;
        }
        files.insert("SHA256SUMS".to_owned(), sums.into());
        Ok(Self { files, image })
    }

    /// Uploads both charts beside the image, and returns their names with the digests.
    pub async fn push_charts(&self, destination: &Destination) -> Result<Vec<String>> {
        let mut pushed = Vec::new();
        for name in chart::NAMES {
            let file = chart::file_name(name);
            let packed = self.files.get(&file).with_context(|| format!("{file} is missing"))?;
            pushed.push(destination.push_chart(name, packed).await?);
        }
        Ok(pushed)
    }

    /// Adds the notes for a release of the project at `url`. They have no line in `SHA256SUMS`,
    /// because nobody downloads them.
    pub fn add_notes(&mut self, url: &str, destination: &Destination) -> Result<()> {
        let text = notes::write(&self.files, url, destination)?;
        self.files.insert(notes::FILE.to_owned(), text.into());
        Ok(())
    }

    /// Writes them into a folder, and returns their paths.
    pub fn write(&self, out: &Path) -> Result<Vec<PathBuf>> {
        write(out, &self.files)?;
        let mut paths: Vec<_> = self.files.keys().map(|name| out.join(name)).collect();
        if let Some(image) = &self.image {
            let folder = out.join("image");
            write(&folder, &image.layout())?;
            paths.push(folder);
        }
        Ok(paths)
    }
}

/// The archives that hold a program.
fn archives(platform: Platform, programs: &Programs, url: Option<&str>) -> Result<Files> {
    let licences = Licences::find()?;
    let packer = ProgramPacker { platform, programs: &programs.folder, licences: &licences };

    let mut archives = Vec::new();
    for name in TOOLS {
        archives.push((platform.archive(name), packer.archive(name, "", "")?));
    }

    let mut plugin = packer.archive("belay", "belay/", "belay/")?;
    let source = url.map(|url| format!("sourceURL: {url}\n")).unwrap_or_default();
    plugin.file("belay/plugin.yaml", install_plugin::manifest() + &source);
    archives.push((platform.helm_plugin(), plugin));

    if programs.has_operator {
        let mut layer =
            packer.archive(image::PROGRAM, "usr/local/bin/", "usr/share/doc/belay-operator/")?;
        image::add_system_files(&mut layer);
        layer
            .file("usr/share/doc/ca-certificates/LICENSE", licences.text_for("webpki_root_certs")?);
        archives.push((platform.archive(image::PROGRAM), layer));
    }

    archives
        .into_iter()
        .map(|(name, archive)| Ok((name, archive.pack(Compression::default())?)))
        .collect()
}

/// Puts the programs of one platform into archives.
struct ProgramPacker<'a> {
    platform: Platform,
    /// The folder of the built programs.
    programs: &'a Path,
    licences: &'a Licences,
}

impl ProgramPacker<'_> {
    /// Starts an archive with a program and its licences. Each folder is empty or ends in a slash.
    fn archive(&self, name: &str, program_folder: &str, licence_folder: &str) -> Result<Archive> {
        let file = self.platform.program(name);
        let mut archive = Archive::default();
        archive.program(format!("{program_folder}{file}"), read(&self.programs.join(&file))?);
        archive.file(format!("{licence_folder}LICENSE"), read(&root().join("LICENSE"))?);
        archive
            .file(format!("{licence_folder}THIRD-PARTY-LICENSES"), self.licences.text_for(name)?);
        Ok(archive)
    }
}

/// The SHA-256 digest in lower-case hex.
pub fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(&Sha256::digest(bytes))
}

/// The top of the work tree.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

fn read(file: &Path) -> Result<Vec<u8>> {
    fs::read(file).with_context(|| format!("read {}", file.display()))
}

fn read_text(file: &Path) -> Result<String> {
    Ok(String::from_utf8(read(file)?)?)
}

/// All files below a folder.
fn files_below(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| format!("list {}", folder.display()))? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(files_below(&path)?);
        } else if path.is_file() {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

fn write(folder: &Path, files: &Files) -> Result<()> {
    for (name, bytes) in files {
        let file = folder.join(name);
        fs::create_dir_all(file.parent().unwrap_or(folder))
            .and_then(|()| fs::write(&file, bytes))
            .with_context(|| format!("write {}", file.display()))?;
    }
    Ok(())
}
