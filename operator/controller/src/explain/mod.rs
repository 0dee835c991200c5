//! `explain`: runs the release selection once, without a cluster.
//!
//! It parses the annotations, reads the source and selects a version with the same code as the
//! operator. It checks no image, and knows of no blocks.

mod fake_workload;
mod print;
mod read;
mod selection;

use anyhow::{Context as _, Result, bail};
use belay_adapters::forge::PollResult;
use belay_clock::Clock;
use belay_engine::{annotations::ParsedAnnotations, selection::SourceQuery};

pub use self::print::Explanation;
use self::selection::select_version;
use crate::cli;

/// Reads the repository and runs the selection.
pub(crate) async fn explain(arguments: &cli::Explain, clock: Clock) -> Result<Explanation> {
    let settings = fake_workload::settings();
    let workload = fake_workload::build_workload(arguments, &settings);
    let target_settings = match workload.parse_annotations(&settings) {
        ParsedAnnotations::Followed { settings, .. } => *settings,
        ParsedAnnotations::Problems(problems) => {
            bail!(
                "read the annotations: {}",
                fake_workload::describe_problems(&problems, &settings)
            )
        }
        ParsedAnnotations::NotFollowed => bail!("read the annotations: the repository is missing"),
    };

    // Without a cluster there are no Releases, and GitHub's latest release is not known at first.
    let query_with =
        |latest| SourceQuery::for_workload(&workload, [], &settings, |_| latest, clock.now());
    let query = query_with(None).context("read the annotations: they name no repository")?;
    let (repository, versions) = match query {
        SourceQuery::Releases(first) => {
            let query_after = |polled: &PollResult| query_with(polled.latest_version());
            read::releases(arguments, first, query_after, clock.clone()).await?
        }
        SourceQuery::Tags(query) => read::tags(arguments, query, clock.clone()).await?,
    };

    let running = arguments.running.as_deref();
    let selected = select_version(&target_settings, versions, running, clock.now());
    Ok(Explanation::new(repository, &target_settings, running, selected))
}
