//! Flags shared by all verbs that write.

use belay_api::limits;
use clap::{Args, ValueEnum};

use super::output::OutputArgs;

/// The value of `--dry-run`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum DryRun {
    /// Not a dry run
    #[default]
    None,
    /// Print the plan without sending the change
    Client,
    /// Also validate the change on the API server
    Server,
}

#[derive(Debug, Clone, Args)]
pub struct ChangeArgs {
    /// Show what would happen, but change nothing
    #[arg(
        long,
        value_enum,
        num_args = 0..=1,
        require_equals = true,
        default_value_t,
        default_missing_value = "client",
        value_name = "WHERE"
    )]
    pub dry_run: DryRun,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// The value of an option of the form `KEY=VALUE`.
#[derive(Debug, Clone)]
pub struct KeyValue {
    pub key: String,
    pub value: String,
}

#[derive(Debug, thiserror::Error)]
#[error("expected KEY=VALUE, neither of them empty")]
pub(crate) struct InvalidPair;

pub(crate) fn parse_pair(text: &str) -> Result<KeyValue, InvalidPair> {
    let (key, value) = text.split_once('=').ok_or(InvalidPair)?;
    if key.is_empty() || value.is_empty() {
        return Err(InvalidPair);
    }
    Ok(KeyValue { key: key.to_owned(), value: value.to_owned() })
}

#[derive(Debug, thiserror::Error)]
#[error("--reason must have 1 to {} characters", limits::ROLLBACK_REASON)]
pub(crate) struct InvalidReason;

/// Parses the value of `--reason`.
pub(crate) fn parse_reason(text: &str) -> Result<String, InvalidReason> {
    let text = text.trim();
    if text.is_empty() || text.chars().count() > limits::ROLLBACK_REASON {
        return Err(InvalidReason);
    }
    Ok(text.to_owned())
}
