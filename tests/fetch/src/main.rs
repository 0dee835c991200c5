//! Downloads one conda package, checks its SHA-256, and unpacks it.
//!
//! It neither solves nor installs dependencies, so it suits only programs that have none.

use std::{
    env,
    fs::File,
    io::{BufReader, Seek as _, Write as _},
    path::Path,
    process::ExitCode,
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};
use bzip2::bufread::BzDecoder;
use data_encoding::HEXLOWER;
use rattler_conda_types::{Channel, ChannelConfig, package::CondaArchiveType};
use reqwest::{Client, Url};
use ruzstd::decoding::StreamingDecoder;
use sha2::{Digest as _, Sha256};
use zip::ZipArchive;

/// How long the server may be silent. This does not limit a slow download.
const SILENCE: Duration = Duration::from_mins(1);

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run().await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run() -> Result<()> {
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

    let archive = download(&url, sha256, folder)
        .await
        .with_context(|| format!("could not download {url}"))?;
    unpack(BufReader::new(archive), format, folder)
        .with_context(|| format!("could not unpack {package} in {}", folder.display()))
}

/// Downloads the package and checks its digest. The returned file has no name, so it is not left
/// behind even if this process is killed.
async fn download(url: &Url, sha256: &str, folder: &Path) -> Result<File> {
    let mut file = tempfile::tempfile_in(folder)
        .with_context(|| format!("create a file in {}", folder.display()))?;
    let client =
        Client::builder().user_agent(env!("CARGO_PKG_NAME")).read_timeout(SILENCE).build()?;
    let mut response = client.get(url.clone()).send().await.map_err(reqwest::Error::without_url)?;
    ensure!(response.status().is_success(), "the server answered {}", response.status());

    let mut digest = Sha256::new();
    let mut size = 0;
    while let Some(chunk) =
        response.chunk().await.with_context(|| format!("it stopped after {size} bytes"))?
    {
        file.write_all(&chunk).with_context(|| format!("write a file in {}", folder.display()))?;
        digest.update(&chunk);
        size += chunk.len();
    }

    let found = HEXLOWER.encode(&digest.finalize());
    ensure!(found == sha256, "its SHA-256 is {found}, but {sha256} is pinned");
    file.rewind()?;
    Ok(file)
}

/// rattler's own crate for this brings a network stack, which takes a minute to compile.
fn unpack(archive: BufReader<File>, format: CondaArchiveType, folder: &Path) -> Result<()> {
    match format {
        CondaArchiveType::TarBz2 => tar::Archive::new(BzDecoder::new(archive)).unpack(folder)?,
        CondaArchiveType::Conda => {
            let mut zip = ZipArchive::new(archive)?;
            for index in 0..zip.len() {
                let part = zip.by_index(index)?;
                // The other parts only describe the package.
                if part.name_raw().starts_with(b"pkg-") {
                    tar::Archive::new(StreamingDecoder::new(part)?).unpack(folder)?;
                }
            }
        }
    }
    Ok(())
}
