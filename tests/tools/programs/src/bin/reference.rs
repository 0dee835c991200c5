//! Prints the generated reference as one JSON object of file names and texts.

use std::io::{self, Write as _};

use anyhow::Result;
use belay_tools::reference;

fn main() -> Result<()> {
    let files = serde_json::to_string_pretty(&reference::files()?)?;
    Ok(writeln!(io::stdout(), "{files}")?)
}
