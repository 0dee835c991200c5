//! Makes the packages. Run by `cargo xtask dist`, which builds the programs and explains the
//! options.

use std::{
    io::{self, Write as _},
    path::PathBuf,
    process::ExitCode,
};

use anyhow::{Context as _, Result, ensure};
use belay_dist::{Destination, Packages, Programs};
use clap::Parser;
use reqwest::Url;

/// Makes the packages; see `cargo xtask dist --help`.
#[derive(Debug, Parser)]
struct Arguments {
    #[arg(long)]
    programs: PathBuf,
    #[arg(long)]
    out: PathBuf,
    #[arg(long)]
    install: Option<PathBuf>,
    #[arg(long)]
    without_operator: bool,
    #[arg(long)]
    url: Option<Url>,
    #[arg(long)]
    push: Option<String>,
    #[arg(long)]
    plain_http: bool,
    #[arg(long, requires_all = ["url", "push"])]
    for_release: bool,
    #[arg(long)]
    smoke_test: bool,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run(Arguments::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(arguments: Arguments) -> Result<()> {
    let Arguments {
        programs,
        out,
        install,
        without_operator,
        url,
        push,
        plain_http,
        for_release,
        smoke_test,
    } = arguments;
    let programs = Programs { folder: programs, has_operator: !without_operator };

    if let Some(url) = &url {
        ensure!(
            matches!(url.scheme(), "http" | "https") && !url.authority().contains('@'),
            "--url is published in the packages: give a web address without credentials"
        );
    }
    let url = url.as_ref().map(|url| url.as_str().trim_end_matches('/').trim_end_matches(".git"));

    let destination =
        push.map(|repository| Destination::new(&repository, plain_http)).transpose()?;
    let repository = destination.as_ref().map(Destination::repository);

    let mut packages = Packages::pack(&programs, &out, url, repository.as_deref())?;
    if for_release && let (Some(url), Some(destination)) = (url, &destination) {
        destination.check_room_for_charts()?;
        packages.add_notes(url, destination)?;
    }
    if smoke_test {
        packages.smoke_test()?;
    }

    // The image is pushed first, so that no chart names a missing image.
    if let Some(destination) = destination {
        let image = packages.image.as_ref().context("there is no image to push: build on Linux")?;
        writeln!(io::stdout(), "pushed {}", destination.push(image).await?)?;
        if for_release {
            for chart in packages.push_charts(&destination).await? {
                writeln!(io::stdout(), "pushed {chart}")?;
            }
        }
    }
    for path in packages.write(&out)? {
        writeln!(io::stdout(), "wrote {}", path.display())?;
    }

    if let Some(image) = &packages.image {
        let platforms =
            image.platforms.iter().map(|platform| format!("{}/{}", platform.os, platform.arch));
        let platforms = platforms.collect::<Vec<_>>().join(" and ");
        writeln!(io::stdout(), "the operator's image runs on {platforms} nodes")?;
    }

    if let Some(folder) = install {
        let note = belay_dist::install(&programs, &folder)?;
        writeln!(io::stdout(), "installed the programs in {}", folder.display())?;
        write!(io::stderr(), "{}", note.unwrap_or_default())?;
    }
    Ok(())
}
