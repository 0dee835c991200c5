//! A stand-in for `gh`, and for the workflow that pushes a release's image.
//!
//! A page's `gh` forwards its arguments to this server, which publishes on the mock GitHub and
//! pushes to the registry: `gh release create v1.1.0 --repo acme/web`, `gh repo create acme/web
//! --private`. `gh workflow run build --repo acme/web --ref COMMIT` pushes a new image as `latest`,
//! or as the tag of `--field tag=TAG`, and prints its digest. `gh release edit` sets a release's
//! flags. `gh release view` prints the tag of the latest release, or whether a given one is a
//! draft.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::{Ipv4Addr, TcpListener, TcpStream},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    sync::Arc,
};

use anyhow::{Context as _, Result, bail};
use belay_testkit::{
    github::{GitHub, MakeLatest, NewRelease, ReleaseEdit, Rights},
    registry::Registry,
};
use serde_json::Value;
use tokio::runtime::Runtime;

#[derive(Debug)]
pub(super) struct Desk {
    pub(super) github: GitHub,
    pub(super) registry: Registry,
    /// It may write, because only such a token sees drafts.
    token: String,
}

impl Desk {
    pub(super) fn new(github: GitHub, registry: Registry) -> Result<Self> {
        let none: [&str; 0] = [];
        let token = github.create_token("gh", &Rights::write(none).everywhere())?;
        Ok(Self { github, registry, token })
    }

    /// Serves for as long as the test process lives; returns the port.
    pub(super) fn open(self: &Arc<Self>) -> Result<u16> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("open the desk")?;
        let port = listener.local_addr()?.port();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let desk = Arc::clone(self);
        std::thread::Builder::new().name("desk".to_owned()).spawn(move || {
            for stream in listener.incoming().flatten() {
                // A client that disconnects gets no answer.
                let _ = desk.serve(stream, &runtime);
            }
        })?;
        Ok(port)
    }

    fn serve(&self, mut stream: TcpStream, runtime: &Runtime) -> Result<()> {
        let mut line = String::new();
        BufReader::new(stream.try_clone()?).read_line(&mut line)?;
        let words: Vec<&str> = line.split_whitespace().collect();
        let answer = match runtime.block_on(self.run_gh(&words)) {
            Ok(output) => format!("0\n{output}\n"),
            Err(error) => format!("1\nerror: {error:#}\n"),
        };
        stream.write_all(answer.as_bytes())?;
        Ok(())
    }

    async fn run_gh(&self, words: &[&str]) -> Result<String> {
        let option = |name: &str| {
            let mut rest = words.iter().skip_while(|word| **word != name);
            rest.nth(1).copied()
        };
        let flag = |name: &str| {
            words.iter().find_map(|word| match word.strip_prefix(name)? {
                "" => Some(true),
                "=false" => Some(false),
                _ => None,
            })
        };
        match words {
            ["release", "create", tag, ..] => {
                let repo = option("--repo").context("it has no --repo")?;
                let release = NewRelease {
                    prerelease: words.contains(&"--prerelease"),
                    draft: words.contains(&"--draft"),
                    ..NewRelease::new(*tag)
                };
                self.publish(repo, release).await?;
                Ok(format!("https://github.com/{repo}/releases/tag/{tag}"))
            }
            ["release", "edit", tag, ..] => {
                let repo = option("--repo").context("it has no --repo")?;
                let edit = ReleaseEdit {
                    draft: flag("--draft"),
                    prerelease: flag("--prerelease"),
                    make_latest: words.contains(&"--latest").then_some(MakeLatest::True),
                    ..ReleaseEdit::default()
                };
                self.github.edit(repo, tag, edit)?;
                Ok(format!("https://github.com/{repo}/releases/tag/{tag}"))
            }
            ["release", "view", "--repo", repo] => {
                let latest = self.read(repo, "releases/latest").await?;
                Ok(latest["tag_name"].as_str().context("a release without a tag")?.to_owned())
            }
            ["release", "view", tag, "--repo", repo, "--json", "isDraft", "--jq", ".isDraft"] => {
                // Like gh, this finds drafts too.
                let releases = self.read(repo, "releases").await?;
                let mut releases = releases.as_array().into_iter().flatten();
                let release = releases.find(|release| release["tag_name"] == *tag);
                Ok(release.context("release not found")?["draft"].to_string())
            }
            ["workflow", "run", "build", ..] => {
                let repo = option("--repo").context("it has no --repo")?;
                let commit = option("--ref").context("it has no --ref")?;
                let tag = option("--field").and_then(|field| field.strip_prefix("tag="));
                Ok(self.registry.push_version(repo, tag.unwrap_or("latest"), commit).await?)
            }
            ["repo", "create", repo, "--private", ..] => {
                self.github.create_private_repository(repo)?;
                Ok(format!("https://github.com/{repo}"))
            }
            ["repo", "create", repo, "--public", ..] => {
                self.github.create_repository(repo)?;
                Ok(format!("https://github.com/{repo}"))
            }
            _ => bail!("this gh cannot {}", words.join(" ")),
        }
    }

    /// Asks GitHub's API for a path below the repository.
    async fn read(&self, repo: &str, path: &str) -> Result<Value> {
        let url = format!("{}/repos/{repo}/{path}", self.github.base_url());
        let request = reqwest::Client::new().get(url).header("user-agent", "gh");
        Ok(request.bearer_auth(&self.token).send().await?.error_for_status()?.json().await?)
    }

    /// Pushes the image of a release, then publishes it.
    pub(super) async fn publish(&self, repo: &str, release: NewRelease) -> Result<()> {
        let tag = release.tag.trim_start_matches('v').replace('+', "_");
        self.registry.push(repo, &tag).await?;
        self.github.publish(repo, release)?;
        Ok(())
    }
}

/// Writes the program `gh`.
pub(super) fn write_gh(file: &Path, port: u16) -> Result<()> {
    let script = format!(
        "#!/usr/bin/env bash\nexec 3<>/dev/tcp/127.0.0.1/{port} || exit 1\necho \"$*\" >&3\n\
         read -r status <&3\ncat <&3\nexit \"$status\"\n"
    );
    fs::write(file, script).context("write gh")?;
    fs::set_permissions(file, fs::Permissions::from_mode(0o755)).context("make gh a program")
}
