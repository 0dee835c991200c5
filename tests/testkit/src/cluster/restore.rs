//! Backs up etcd and restores it, while the clients of the API server run on.

use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};

use super::{Cluster, control_plane};
use crate::{TestbedError, tool::Tool};

/// The key that is written to raise etcd's revision, in base64. Kubernetes does not read it.
const FILLER_KEY: &str = "ZmlsbGVy";

/// A copy of etcd's data.
#[derive(Debug)]
pub struct Backup(PathBuf);

/// What a restore does with etcd's revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Revision {
    /// It is raised and compacted as Kubernetes advises, so that every watch gets 410.
    Raised,
    /// It goes back to the backup's, so that a watch waits in silence for one that lies ahead.
    OfBackup,
}

impl Cluster {
    /// Copies etcd's data. Use this only on a control plane that no other test shares.
    pub async fn back_up(&self) -> Result<Backup, TestbedError> {
        let copy = self.run.folder().join("etcd-backup");

        // A stopped process cannot write, so the copy is what a crash would have left.
        self.signal_etcd("-STOP").await?;
        let copied = copy_folder(&self.etcd_folder(), &copy);
        self.signal_etcd("-CONT").await?;

        copied.map_err(TestbedError::file("copy etcd's data to", &copy))?;
        Ok(Backup(copy))
    }

    /// Stops the control plane, restores a backup, and starts it again.
    pub async fn restore(&self, backup: Backup, revision: Revision) -> Result<(), TestbedError> {
        let ([etcd, apiserver, others @ ..], Some(url)) =
            (self.processes.as_slice(), &self.etcd_url)
        else {
            let source = "another process has started this control plane".into();
            return Err(TestbedError::Etcd { call: "restore", source });
        };

        for process in others.iter().chain([apiserver]) {
            process.kill();
        }
        let last_revision = raise_revision(url).await?;
        etcd.kill();

        let data = self.etcd_folder();
        fs::remove_dir_all(&data).map_err(TestbedError::file("remove", &data))?;
        fs::rename(&backup.0, &data).map_err(TestbedError::file("move", &backup.0))?;

        self.run.spawn_again(etcd)?;
        control_plane::wait_for_etcd(etcd, url).await?;
        if revision == Revision::Raised {
            while raise_revision(url).await? <= last_revision {}
            call_etcd(url, "compaction", &json!({ "revision": last_revision })).await?;
        }

        self.run.spawn_again(apiserver)?;
        control_plane::wait_for_apiserver(apiserver, &self.admin()?).await?;
        others.iter().try_for_each(|process| self.run.spawn_again(process))
    }

    fn etcd_folder(&self) -> PathBuf {
        self.run.folder().join("etcd")
    }

    async fn signal_etcd(&self, signal: &str) -> Result<(), TestbedError> {
        let etcd = self.processes.iter().filter(|process| process.name() == "etcd");
        let kill = Tool::new(Command::new("sh")).args(["-c", "kill \"$@\"", "kill", signal]);
        kill.args(etcd.map(|process| process.id().to_string())).ok().await.map(drop)
    }
}

/// Raises etcd's revision by one, and returns it.
async fn raise_revision(url: &str) -> Result<u64, TestbedError> {
    let answer = call_etcd(url, "put", &json!({ "key": FILLER_KEY })).await?;
    let revision = answer["header"]["revision"].as_str().and_then(|text| text.parse().ok());
    revision.ok_or_else(|| TestbedError::Etcd {
        call: "put",
        source: format!("no revision in {answer}").into(),
    })
}

async fn call_etcd(url: &str, call: &'static str, body: &Value) -> Result<Value, TestbedError> {
    let send = async {
        let request = reqwest::Client::new().post(format!("{url}/v3/kv/{call}"));
        request.json(body).send().await?.error_for_status()?.json().await
    };
    send.await.map_err(|error| TestbedError::Etcd { call, source: error.into() })
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let copy = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_folder(&entry.path(), &copy)?;
        } else {
            fs::copy(entry.path(), copy)?;
        }
    }
    Ok(())
}
