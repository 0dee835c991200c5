//! The options of `belay-operator explain`.

use std::path::PathBuf;

use belay_adapters::registry::AllowedHost;
use belay_engine::{annotations::Source, image::is_tag};
use clap::{Args, ValueEnum};

use super::{AnnotationFlags, GithubArguments, InvalidValue};

#[derive(Debug, Args)]
pub struct Explain {
    /// The GitHub repository, or oci://HOST/PATH[:TAG] for an image repository, as in the
    /// annotation repo
    #[arg(value_name = "OWNER/NAME", value_parser = parse_repository)]
    pub repository: Source,

    /// The tag of the running image. Without this option, every version counts as newer
    #[arg(long, value_name = "TAG", value_parser = parse_tag)]
    pub running: Option<String>,

    /// The output format
    #[arg(short, long, value_enum, default_value_t = Output::Table)]
    pub output: Output,

    #[command(flatten)]
    pub github: GithubArguments,

    /// A dockerconfigjson file with credentials for the registry
    #[arg(long, value_name = "FILE", env = "BELAY_REGISTRY_CREDENTIALS_FILE")]
    pub registry_credentials_file: Option<PathBuf>,

    /// CA certificates (PEM) to trust for registries. Belay also trusts the system's
    #[arg(long, value_name = "FILE", env = "BELAY_REGISTRY_CA_FILE")]
    pub registry_ca_file: Option<PathBuf>,

    /// Allow the registry's token server to have a private address. The prefix http:// allows plain
    /// HTTP, also for the registry itself. You can repeat this option
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', env = "BELAY_ALLOW_HOST")]
    pub allow_host: Vec<AllowedHost>,

    #[command(flatten)]
    pub annotations: AnnotationFlags,
}

/// The value of `--output`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// A table.
    Table,
    /// One JSON object.
    Json,
}

fn parse_repository(text: &str) -> Result<Source, InvalidValue> {
    text.parse().map_err(|_| InvalidValue::new("expected OWNER/NAME, or oci://HOST/PATH[:TAG]"))
}

fn parse_tag(text: &str) -> Result<String, InvalidValue> {
    if is_tag(text) {
        return Ok(text.to_owned());
    }
    let rule = "expected the tag of an image: at most 128 letters, digits, '_', '.' and '-'";
    Err(InvalidValue::new(rule))
}
