//! Flags for the output format and style.

use std::str::FromStr;

use clap::Args;

use crate::print::style::ColorChoice;

/// The value of `-o`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Format {
    /// The human-readable output, with more columns.
    Wide,
    Json,
    Yaml,
    /// `kind.group/name`.
    Name,
    /// A JSONPath template, as in kubectl.
    JsonPath(String),
    /// kubectl's `custom-columns`: `HEADER:PATH`, separated by commas.
    Columns {
        columns: String,
        has_headers: bool,
    },
}

/// Why a value of `-o` is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidFormat {
    #[error("it needs columns: custom-columns=NAME:.metadata.name")]
    MissingColumns,
    #[error("it needs a template: jsonpath='{{.status.active}}'")]
    MissingTemplate,
    #[error("expected one of json, yaml, name, wide, jsonpath=TEMPLATE, custom-columns=SPEC")]
    Unknown,
}

impl FromStr for Format {
    type Err = InvalidFormat;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, argument) = match text.split_once('=') {
            Some((name, argument)) => (name, Some(argument)),
            None => (text, None),
        };

        match (name, argument) {
            ("wide", None) => Ok(Self::Wide),
            ("json", None) => Ok(Self::Json),
            ("yaml", None) => Ok(Self::Yaml),
            ("name", None) => Ok(Self::Name),
            ("jsonpath", Some(template)) if !template.is_empty() => {
                Ok(Self::JsonPath(template.to_owned()))
            }
            ("custom-columns", Some(columns))
                if columns.split(',').all(|column| column.contains(':')) =>
            {
                Ok(Self::Columns { columns: columns.to_owned(), has_headers: true })
            }
            ("custom-columns", _) => Err(InvalidFormat::MissingColumns),
            ("jsonpath", _) => Err(InvalidFormat::MissingTemplate),
            _ => Err(InvalidFormat::Unknown),
        }
    }
}

#[derive(Debug, Clone, Default, Args)]
pub struct OutputArgs {
    /// Format: json, yaml, name, wide, jsonpath=TEMPLATE or custom-columns=SPEC
    #[arg(short, long, value_name = "FORMAT")]
    pub output: Option<Format>,
}

impl OutputArgs {
    pub fn is_wide(&self) -> bool {
        self.output == Some(Format::Wide)
    }

    /// Applies a verb's `--no-headers` to custom columns.
    pub fn omit_headers(&mut self) {
        if let Some(Format::Columns { has_headers, .. }) = &mut self.output {
            *has_headers = false;
        }
    }

    /// Returns the requested format, if it is machine-readable.
    pub fn machine_format(&self) -> Option<&Format> {
        if self.is_wide() { None } else { self.output.as_ref() }
    }
}

#[derive(Debug, Clone, Args)]
pub struct StyleArgs {
    /// When to use colour
    #[arg(
        long,
        global = true,
        value_enum,
        default_value_t,
        value_name = "WHEN",
        help_heading = "Global"
    )]
    pub color: ColorChoice,
    /// The same as --color=never
    #[arg(long, global = true, hide = true)]
    pub no_color: bool,
    /// Print only ASCII; the default if the locale is not UTF-8
    #[arg(long, global = true, help_heading = "Global")]
    pub ascii: bool,
    /// Show timestamps instead of ages
    #[arg(long, global = true, help_heading = "Global")]
    pub absolute_time: bool,
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("json", Format::Json)]
    #[case("wide", Format::Wide)]
    #[case("jsonpath={.a}", Format::JsonPath("{.a}".to_owned()))]
    #[case("jsonpath={.a=1}", Format::JsonPath("{.a=1}".to_owned()))]
    fn kubectl_formats_are_parsed(#[case] text: &str, #[case] expected: Format) {
        assert_eq!(text.parse(), Ok(expected));
    }

    #[rstest]
    fn unknown_or_incomplete_formats_are_refused(
        #[values("", "xml", "jsonpath", "jsonpath=", "json=x", "custom-columns=A")] text: &str,
    ) {
        text.parse::<Format>().unwrap_err();
    }
}
