//! The file format of recordings: one line of JSON for the head, and one for each event or action.

use std::{fs, io::Write as _, path::Path, path::PathBuf};

use anyhow::{Context as _, Result, ensure};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The limit on the total size of all recordings, because people read them too.
pub const MAX_BYTES: u64 = 1_000_000;

const EXTENSION: &str = "jsonl";

/// The events of one scenario, ordered by resourceVersion.
#[derive(Debug, Clone, PartialEq)]
pub struct Recording {
    pub head: Head,
    pub moments: Vec<Moment>,
}

/// The first line of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The name of the scenario and of the file.
    pub scenario: String,
    /// A description for readers.
    pub about: String,
    /// The Kubernetes version of the recorded controllers.
    pub kubernetes: String,
}

/// One event or action.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Moment {
    /// When it was seen; all times of a recording are shifted by the same number of seconds.
    pub at: Timestamp,
    #[serde(flatten)]
    pub what: What,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum What {
    /// An image was written to the pod template. Its rollout follows.
    Applied(Applied),
    /// A description of any other action.
    Did(String),
    /// An event of the Deployment.
    Deployment(Change),
    /// An event of one of its ReplicaSets.
    ReplicaSet(Change),
    /// An event of one of its pods.
    Pod(Change),
}

/// The write of an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// The field manager.
    pub by: String,
    pub image: String,
    /// The generation that the write produced.
    pub generation: i64,
    /// The API server's time of the write, in whole seconds.
    pub time: Timestamp,
}

/// A watch event, with only the sections that changed since the object's previous event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Change {
    pub name: String,
    /// Its resourceVersion, counted from the recording's first.
    pub version: u64,
    /// Whether this event deleted the object.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gone: bool,
    /// The relevant parts of `metadata`, `spec` and `status`, if they changed.
    #[serde(flatten)]
    pub sections: Map<String, Value>,
}

/// The folder of the committed recordings.
pub fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("recordings/rollouts")
}

impl Recording {
    pub fn file(folder: &Path, scenario: &str) -> PathBuf {
        folder.join(format!("{scenario}.{EXTENSION}"))
    }

    /// The scenarios recorded in a folder, sorted by name.
    pub fn scenarios(folder: &Path) -> Result<Vec<String>> {
        let entries = fs::read_dir(folder)
            .with_context(|| format!("read the recordings in {}", folder.display()))?;
        let mut names = Vec::new();
        for entry in entries {
            let path = entry.context("read the recordings' folder")?.path();
            if path.extension().is_some_and(|extension| extension == EXTENSION) {
                names.extend(path.file_stem().map(|stem| stem.to_string_lossy().into_owned()));
            }
        }
        names.sort();
        Ok(names)
    }

    pub fn read(folder: &Path, scenario: &str) -> Result<Self> {
        let path = Self::file(folder, scenario);
        let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
        Self::parse(&text).with_context(|| format!("read {}", path.display()))
    }

    pub fn parse(text: &str) -> Result<Self> {
        let mut lines = text.lines().enumerate();
        let (_, head) = lines.next().context("the file is empty")?;
        let head = serde_json::from_str(head).context("line 1 is no head of a recording")?;
        let moments = lines
            .map(|(number, line)| {
                serde_json::from_str(line)
                    .with_context(|| format!("line {} is no moment", number + 1))
            })
            .collect::<Result<_>>()?;
        Ok(Self { head, moments })
    }

    pub fn print(&self) -> Result<String> {
        let mut text = serde_json::to_string(&self.head)?;
        text.push('\n');
        for moment in &self.moments {
            text.push_str(&serde_json::to_string(moment)?);
            text.push('\n');
        }
        Ok(text)
    }

    pub fn write(&self, folder: &Path) -> Result<()> {
        let path = Self::file(folder, &self.head.scenario);
        let text = self.print()?;
        ensure!(Self::parse(&text)? == *self, "{} would not be read as it was", path.display());

        fs::create_dir_all(folder)
            .with_context(|| format!("make the folder {}", folder.display()))?;
        let mut file =
            fs::File::create(&path).with_context(|| format!("write {}", path.display()))?;
        file.write_all(text.as_bytes()).with_context(|| format!("write {}", path.display()))
    }
}
