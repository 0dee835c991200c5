//! The real Distribution registry, with its notifications and its cleanup. It comes from Debian.

use std::{
    fs,
    net::SocketAddrV4,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use belay_components::Cache;
use serde_json::json;

use super::Registry;
use crate::{debian, process::Run, tool::Tool};

/// The program. A run starts at most one server of it.
#[derive(Debug)]
pub struct Distribution(PathBuf);

fn config(run: &Run) -> PathBuf {
    run.folder().join("distribution.json")
}

impl Distribution {
    pub async fn unpack(cache: &Cache) -> Result<Self> {
        let folder = debian::unpacked(cache, "distribution", &["docker-registry"]).await?;
        Ok(Self(folder.join("usr/bin/docker-registry")))
    }

    /// Serves on `address`, and sends its default notifications, which include pulls, to `webhook`.
    pub async fn start(&self, run: &Run, address: SocketAddrV4, webhook: &str) -> Result<Registry> {
        let endpoint = json!({ "name": "belay", "url": webhook, "timeout": "5s", "backoff": "1s" });
        let settings = json!({
            "version": 0.1,
            "storage": { "filesystem": { "rootdirectory": run.folder().join("distribution") } },
            "http": { "addr": address },
            "notifications": { "endpoints": [endpoint] },
        });
        fs::write(config(run), settings.to_string())?;
        let command = self.command("serve", &config(run));
        Ok(Registry::serve(command, address.to_string(), run).await?)
    }

    /// Deletes every manifest without a tag. Version 2.8 also deletes those that a tagged index
    /// names.
    pub async fn delete_untagged(&self, run: &Run) -> Result<()> {
        let command = self.command("garbage-collect", &config(run));
        Tool::new(command).arg("--delete-untagged").ok().await?;
        Ok(())
    }

    fn command(&self, verb: &str, config: &Path) -> Command {
        let mut command = Command::new(&self.0);
        command.arg(verb).arg(config);
        command
    }
}
