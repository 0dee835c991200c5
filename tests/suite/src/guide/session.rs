//! The shell that runs a page: one for all of its commands, with the programs that it names on
//! PATH.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use belay_testkit::{
    tool::QUICK_START,
    wait::{self, Attempts},
};
use serde_json::Value;
use tokio::process::Command;

use super::{
    page::{Page, Step},
    repeat::may_repeat,
    shell::{Printed, Shell},
    shown,
};

/// Where and with what the commands of a page run.
#[derive(Debug)]
pub struct Session {
    /// The session's own folder, for the home, the programs and the output.
    pub folder: PathBuf,
    pub work: PathBuf,
    /// Programs, by the names that the page gives them.
    pub programs: Vec<(&'static str, PathBuf)>,
    pub variables: Vec<(&'static str, String)>,
    /// The cluster that the commands speak to.
    pub kubeconfig: PathBuf,
}

impl Session {
    /// Runs the steps in order. Stops at the first command that fails or succeeds contrary to the
    /// page.
    pub async fn run(&self, page: &Page) -> Result<()> {
        ensure!(!page.steps.is_empty(), "the page has no commands");
        let mut shell = self.start_shell().await?;

        let mut wrong = Vec::new();
        for step in &page.steps {
            let (line, command, shown) = match step {
                Step::Command { line, command, shown } => (*line, command, shown),
                Step::File { name, text } => {
                    self.write_file(&mut shell, name, text).await?;
                    continue;
                }
                Step::Addition { name, text } => {
                    self.add_to_file(name, text)?;
                    continue;
                }
            };

            // Once the page has failed, waiting would only delay the report.
            let waits = wrong.is_empty() && may_repeat(command, shown);
            let mut attempts = Attempts::within(if waits { wait::SOON } else { Duration::ZERO });
            let (code, checked) = loop {
                let printed = shell.run(command).await;
                let Printed { code, output } = printed.with_context(|| format!("line {line}"))?;
                let checked = shown::check(line, command, shown, &code, &output);
                if checked.is_ok() || !attempts.another().await {
                    println!("$ {command}\n{output}");
                    break (code, checked);
                }
            };

            wrong.extend(checked.err().map(|error| error.to_string()));
            if (code != "0") != shown::fails(shown) {
                break;
            }
        }

        ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
        Ok(())
    }

    /// The shell copies the file, because the page may have changed its directory.
    async fn write_file(&self, shell: &mut Shell, name: &str, text: &str) -> Result<()> {
        let file = self.folder.join("file");
        fs::write(&file, text).context("write a file of the page")?;

        let copied = shell.run(&format!("cp '{}' '{name}'", file.display())).await?;
        ensure!(copied.code == "0", "write {name}: {}", copied.output);
        Ok(())
    }

    fn add_to_file(&self, name: &str, text: &str) -> Result<()> {
        let file = self.work.join(name);
        let present = if file.exists() {
            fs::read_to_string(&file).with_context(|| format!("read {name}"))?
        } else {
            "{}".to_owned()
        };

        let mut values = serde_yaml::from_str(&present)?;
        merge(&mut values, serde_yaml::from_str(text)?);
        fs::write(file, serde_yaml::to_string(&values)?).with_context(|| format!("write {name}"))
    }

    async fn start_shell(&self) -> Result<Shell> {
        let home = self.folder.join("home");
        let bin = self.folder.join("bin");
        fs::create_dir_all(&home)?;
        fs::create_dir_all(&bin)?;
        for (name, program) in &self.programs {
            std::os::unix::fs::symlink(program, bin.join(name))
                .with_context(|| format!("link {}", program.display()))?;
        }
        // The session gets a copy, because `kubectl config` writes to it.
        let kubeconfig = home.join("kubeconfig");
        fs::copy(&self.kubeconfig, &kubeconfig).context("copy the kubeconfig")?;

        let mut bash = Command::new("bash");
        bash.current_dir(&self.work)
            .env_clear()
            .env("HOME", &home)
            .env("PATH", format!("{}:/usr/bin:/bin", bin.display()))
            .env("KUBECONFIG", &kubeconfig)
            .envs(QUICK_START)
            // The test runner sets this for the programs that inherit its environment.
            .env("GOMAXPROCS", "1")
            .envs(self.variables.iter().map(|(name, value)| (name, value)));
        Shell::start(&mut bash, &self.folder).await
    }
}

/// Adds values as a careful reader does: a list or a map keeps the entries that it has.
fn merge(present: &mut Value, added: Value) {
    match (present, added) {
        (Value::Object(present), Value::Object(added)) => {
            for (key, value) in added {
                merge(present.entry(key).or_insert(Value::Null), value);
            }
        }
        (Value::Array(present), Value::Array(mut added)) => {
            added.retain(|item| !present.contains(item));
            present.extend(added);
        }
        (present, added) => *present = added,
    }
}

/// A file of this repository.
pub fn top(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}
