//! A pseudo-terminal, for programs that behave differently when run interactively.

use std::{fs::File, os::fd::OwnedFd, path::PathBuf, process::Stdio};

use anyhow::{Context as _, Result};
use rustix::{
    pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt},
    termios::{Winsize, tcsetwinsize},
};

/// Both ends of a pseudo-terminal.
#[derive(Debug)]
pub struct Pair {
    /// The user's end: reading returns the program's output, and writing types input.
    pub person: File,
    program: PathBuf,
}

impl Pair {
    pub fn open(rows: u16, columns: u16) -> Result<Self> {
        let person = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY)?;
        grantpt(&person)?;
        unlockpt(&person)?;
        let size = Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
        tcsetwinsize(&person, size)?;
        let path = ptsname(&person, Vec::new())?;
        let program = path.to_str().context("a terminal's name")?.into();
        Ok(Self { person: person.into(), program })
    }

    /// The program's end, for one of its standard streams.
    pub fn stream(&self) -> Result<Stdio> {
        let file = File::options().read(true).write(true).open(&self.program)?;
        Ok(OwnedFd::from(file).into())
    }
}
