//! The operator, the plugin and `belay` agree on which of two tags is the later one.

use std::{fs, path::PathBuf};

use anyhow::{Context as _, Result};
use belay_suite::{
    guide::{bed::Bed, shown::mask},
    helms::Major,
};
use rstest::rstest;

use crate::stories::read;

/// Plays a story of the folder `order`, after setting these variables of its shell.
async fn play(name: &str, story: &str, variables: &str, major: Major) -> Result<PathBuf> {
    let bed = Bed::installed().await?;
    let story = read(&["order/start", &format!("order/{story}")])?;
    let text = format!("```console\n$ : && {variables} true\n```\n\n{story}");
    let played = bed.play_with(name, &text, major, "").await;
    played.with_context(|| format!("the story {name}\n{}", bed.trouble()))
}

#[rstest]
#[case::pipeline("pipeline", "pipeline", Major::Four)]
#[case::reinstall("reinstall", "reinstall", Major::Four)]
#[case::exhaustive_reinstall_with_helm_3("reinstall-3", "reinstall", Major::Three)]
#[case::rebuilt("rebuilt", "rebuilt", Major::Four)]
#[tokio::test]
async fn the_right_version_runs_after_a_choice(
    #[case] name: &str,
    #[case] story: &str,
    #[case] major: Major,
) -> Result<()> {
    play(name, story, "", major).await.map(drop)
}

/// Each row has a release, a tag that a person chooses, and the next release. In the last two rows,
/// the record of the choice becomes the one that an earlier Belay wrote.
///
/// `INSTA_UPDATE=always` records what `deploy`, `status` and `why` print.
#[rstest]
#[case::ticket("ticket", "1.4.2 517-repair-checkout 1.4.3", "")]
#[case::longer("longer", "1.4 1.4.3 1.4.4", "")]
#[case::exhaustive_hotfix("hotfix", "1.4.2 1.4.2-fix-login 1.4.3", "")]
#[case::exhaustive_date("date", "1.4.2 2026-12-25 1.4.3", "")]
#[case::exhaustive_commit("commit", "1.4.2 4f1c9a2 1.4.3", "")]
#[case::exhaustive_preview("preview", "1.4.2 1.5.0-pr12 1.5.0", "")]
#[case::exhaustive_prerelease("prerelease", "1.4.2 1.5.0-rc.1 1.5.0", "")]
#[case::exhaustive_two_numbers("two", "1.9 fix-login 1.10", "")]
#[case::exhaustive_four_numbers("four", "1.4.2 1.4.2.1 1.4.3", "")]
#[case::exhaustive_build("build", "1.6.0-r4 fix-login 1.6.0-r5", "")]
#[case::exhaustive_variant("variant", "1.4.2-alpine 1.4.2-hotfix 1.4.3-alpine", "")]
#[case::exhaustive_of_0_4(
    "cut",
    "1.4 1.4.3 1.4.4",
    r#""countsAs":{"imageTag":"1.4"},"blocksUpTo":"1.4","release":"Existed""#
)]
#[case::exhaustive_of_0_3(
    "miscounted",
    "1.4.2 517-repair-checkout 1.4.3",
    r#""countsAs":{"imageTag":"517.0.0"},"blocksUpTo":"1.4.2""#
)]
#[tokio::test]
async fn all_three_programs_put_a_chosen_tag_between_two_releases(
    #[case] form: &str,
    #[case] tags: &str,
    #[case] record: &str,
) -> Result<()> {
    let name = format!("form-{form}");
    let variables = format!("read -r first chosen next <<< '{tags}' && record='{record}' &&");
    let work = play(&name, "pairs", &variables, Major::Four).await?;

    let printed = fs::read_to_string(work.join("printed"))?.replace(&format!("-{name}"), "");
    let lines: Vec<_> = printed.lines().map(without_chance).collect();
    insta::assert_snapshot!(form, lines.join("\n"));
    Ok(())
}

/// Masks what differs between runs. That shifts columns, so each gap between them gets two spaces.
fn without_chance(line: &str) -> String {
    // A rollout that took less than a second has no such cell.
    let cells = line.split("  ").filter(|cell| !cell.is_empty() && !cell.contains("took "));
    let cells = cells.map(|cell| cell.split_whitespace().map(mask).collect::<Vec<_>>().join(" "));
    let indent = if line.starts_with(' ') { "  " } else { "" };
    format!("{indent}{}", cells.collect::<Vec<_>>().join("  "))
}
