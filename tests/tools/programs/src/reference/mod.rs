//! Writes the pages about the programs that `cargo xtask generate` puts into `docs/reference`.

mod command_line;
mod exits;
mod metrics;
mod picture;
mod plugin;
mod rbac;

use std::{collections::BTreeMap, fmt::Write as _};

use anyhow::Result;
use belay_post_renderer::report::Report;
use clap::{Arg, CommandFactory as _};

use self::command_line::{Detail, Row, about, heading, row, rows_with_pointer, table};

/// Returns the text of each file by its name.
pub fn files() -> Result<BTreeMap<&'static str, String>> {
    Ok(BTreeMap::from([
        ("belay.md", post_renderer()?),
        ("belay-operator.md", operator()?),
        ("belay-report.schema.json", schema()?),
        ("doctor-checks.md", plugin::checks()?),
        ("exit-codes.md", exits::page()?),
        ("kubectl-release.md", plugin::page()?),
        ("metrics.md", metrics::page()?),
        ("rbac.md", rbac::page()?),
        ("status.svg", picture::rollback()?),
    ]))
}

/// The JSON Schema of `--report json`.
fn schema() -> Result<String> {
    let schema = schemars::schema_for!(Report);
    Ok(serde_json::to_string_pretty(&schema)? + "\n")
}

/// The command line of `belay`.
fn post_renderer() -> Result<String> {
    let mut command = belay_post_renderer::program::cli::Cli::command();
    command.build();
    let mut page = heading(1, command.get_name());
    writeln!(page, "```text\n{}\n```\n", command.render_usage())?;
    page.push_str(&about(&command));
    if let Some(writes) = command.get_after_long_help() {
        writeln!(page, "{writes}\n")?;
    }
    writeln!(
        page,
        "An option overrides its variable. See also [the guide](../guide/helm.md), \
         [`belay install-plugin`](../guide/helm.md#set-up), and [the \
         schema](belay-report.schema.json) of `--report json`.\n"
    )?;
    let visible = command.get_arguments().filter(|argument| !argument.is_hide_set());
    let rows: Vec<_> = visible.map(|argument| row(argument, Detail::All)).collect();
    page.push_str(&table(&rows));
    Ok(page)
}

/// The command line of `belay-operator`.
fn operator() -> Result<String> {
    let mut command = belay_operator::cli::Cli::command();
    command.build();
    let mut page = heading(1, command.get_name());
    writeln!(
        page,
        "The chart sets these options from its values. An option overrides its variable, and an \
         empty variable counts as unset. `belay-operator COMMAND --help` says more about each \
         option, such as what applies without it and whether you can repeat it. See also \
         [the exit codes](exit-codes.md) and [the metrics](metrics.md).\n"
    )?;
    let mut rows_of_run: Vec<Row> = Vec::new();
    for command in command.get_subcommands() {
        if command.is_hide_set() || command.get_name() == "help" {
            continue;
        }
        let name = format!("belay-operator {}", command.get_name());
        page.push_str(&heading(2, &name));
        page.push_str(&about(command));
        let (annotations, options): (Vec<_>, Vec<_>) = command
            .get_arguments()
            .partition(|argument| argument.get_help_heading() == Some("Annotations"));
        let rows = rows_with_pointer(
            options,
            Detail::Sentence,
            |argument: &Arg| rows_of_run.contains(&row(argument, Detail::Sentence)),
            "As for `run`, with the same variables and defaults",
        );
        page.push_str(&table(&rows));
        if command.get_name() == "run" {
            rows_of_run = rows;
        }
        if !annotations.is_empty() {
            writeln!(
                page,
                "\n`--help` lists the [annotations](annotations.md) that you can give. \
                 `--prereleases` alone stands for `prereleases: \"true\"`."
            )?;
        }
        page.push('\n');
    }
    Ok(page.trim_end().to_owned() + "\n")
}

#[cfg(test)]
mod released_names;
#[cfg(test)]
mod tests;
