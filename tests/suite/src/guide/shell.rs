//! One bash that takes a command at a time, so that variables and functions last for a whole page.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context as _, Result, bail};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines},
    process::{Child, ChildStdin, ChildStdout, Command},
};

/// Fails a command that hangs.
const DEADLINE: Duration = Duration::from_mins(6);

pub(super) struct Shell {
    input: ChildStdin,
    exit_codes: Lines<BufReader<ChildStdout>>,
    folder: PathBuf,
    commands: usize,
    _bash: Child,
}

pub(super) struct Printed {
    pub(super) code: String,
    pub(super) output: String,
}

impl Shell {
    /// `folder` gets each command and its output.
    pub(super) async fn start(bash: &mut Command, folder: &Path) -> Result<Self> {
        bash.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut bash = bash.spawn().context("start bash")?;
        let mut shell = Self {
            input: bash.stdin.take().context("bash has no input")?,
            exit_codes: BufReader::new(bash.stdout.take().context("bash has no output")?).lines(),
            folder: folder.to_owned(),
            commands: 0,
            _bash: bash,
        };

        // A page's alias applies to all later commands, as in an interactive shell.
        shell.run("shopt -s expand_aliases").await?;
        Ok(shell)
    }

    pub(super) async fn run(&mut self, command: &str) -> Result<Printed> {
        // Each command has its own files, because it can leave a job running in the background.
        self.commands += 1;
        let script = self.folder.join(format!("{}.sh", self.commands));
        let log = script.with_extension("out");
        fs::write(&script, format!("{command}\n")).context("write the command")?;

        let line =
            format!(". '{}' >'{}' 2>&1 </dev/null; echo $?\n", script.display(), log.display());
        self.input.write_all(line.as_bytes()).await.context("send the command to bash")?;
        let code = tokio::time::timeout(DEADLINE, self.exit_codes.next_line()).await;

        let output = fs::read(&log).context("read the command's output")?;
        let output = String::from_utf8_lossy(&output).into_owned();
        let Ok(code) = code else {
            bail!("after {DEADLINE:?}, `{command}` still ran, and had printed:\n{output}");
        };
        let code = code?.with_context(|| format!("`{command}` ended the shell:\n{output}"))?;
        Ok(Printed { code, output })
    }
}
