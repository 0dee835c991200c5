//! Downloads one conda package, checks its SHA-256, and unpacks it.
//!
//! It neither solves nor installs dependencies, so it suits only programs that have none.

use std::{
    env,
    fs::File,
    io::{self, BufReader, Seek as _},
    path::Path,
    process::ExitCode,
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};
use indicatif::{ProgressBar, ProgressStyle};
use rattler_conda_types::{Channel, ChannelConfig, package::CondaArchiveType};
use rattler_digest::{HashingWriter, Sha256};
use rattler_package_streaming::read::{extract_conda_via_streaming, extract_tar_bz2};
use reqwest::{Url, blocking::Client};

/// How long the server may be silent. This does not limit a slow download.
const SILENCE: Duration = Duration::from_mins(1);

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<()> {
    let arguments: Vec<_> = env::args().skip(1).collect();
    let [channel, package, sha256, folder] = arguments.as_slice() else {
        bail!("usage: belay-fetch CHANNEL PLATFORM/FILE SHA256 FOLDER");
    };
    let folder = Path::new(folder);
    let format = CondaArchiveType::try_from(package)
        .with_context(|| format!("{package} ends neither in .conda nor in .tar.bz2"))?;
    let config = ChannelConfig::default_with_root_dir(env::current_dir()?);
    let channel = Channel::from_str(channel, &config)
        .with_context(|| format!("could not find the channel {channel}"))?;
    let url = channel.base_url.url().join(package)?;

    let archive =
        download(&url, sha256, folder).with_context(|| format!("could not download {url}"))?;
    let archive = BufReader::new(archive);
    let unpacked = match format {
        CondaArchiveType::Conda => extract_conda_via_streaming(archive, folder),
        CondaArchiveType::TarBz2 => extract_tar_bz2(archive, folder),
    };
    unpacked.with_context(|| format!("could not unpack {package} in {}", folder.display()))?;
    Ok(())
}

/// Downloads the package and checks its digest. The returned file has no name, so it is not left
/// behind even if this process is killed.
fn download(url: &Url, sha256: &str, folder: &Path) -> Result<File> {
    let file = tempfile::tempfile_in(folder)
        .with_context(|| format!("create a file in {}", folder.display()))?;
    let client = Client::builder().user_agent(env!("CARGO_PKG_NAME")).timeout(SILENCE).build()?;
    let response = client.get(url.clone()).send().map_err(reqwest::Error::without_url)?;
    ensure!(response.status().is_success(), "the server answered {}", response.status());

    let progress = response.content_length().map_or_else(ProgressBar::no_length, ProgressBar::new);
    progress.set_style(ProgressStyle::with_template("  {bar:40} {bytes} of {total_bytes}, {eta}")?);
    let mut writer = HashingWriter::<_, Sha256>::new(file);
    io::copy(&mut progress.wrap_read(response), &mut writer)
        .with_context(|| format!("it stopped after {} bytes", progress.position()))?;

    let (mut file, found) = writer.finalize();
    let found = hex::encode(found);
    ensure!(found == sha256, "its SHA-256 is {found}, but {sha256} is pinned");
    file.rewind()?;
    Ok(file)
}
