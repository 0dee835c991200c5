//! Reads the logins that `docker login` has stored, in its file or with a credential helper.

use std::{collections::BTreeMap, io::ErrorKind, path::PathBuf, process::Stdio, time::Duration};

use belay_connect::{
    Environment,
    file::{self, FileError},
    find_by_pathext, read_environment,
    redact::one_line,
};
use belay_registry::{Image, Keyring, PullCredential, PullSecret, REFRESH_TOKEN_USER};
use serde::Deserialize;
use tokio::{io::AsyncWriteExt as _, process::Command};

/// Takes the place of a Secret's name.
pub(super) const SOURCE: &str = "Docker's configuration";
/// The name under which Docker stores the login for Docker Hub.
const DOCKER_HUB: &str = "https://index.docker.io/v1/";
/// A helper may wait for a person to unlock a keychain.
const HELPER_TIMEOUT: Duration = Duration::from_secs(30);

/// It has no `Debug`, because it holds tokens.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct DockerConfig {
    creds_store: Option<String>,
    cred_helpers: BTreeMap<String, String>,
    auths: BTreeMap<String, Auth>,
    #[serde(skip)]
    keyring: Keyring,
    #[serde(skip)]
    environment: Environment,
}

#[derive(Deserialize)]
struct Auth {
    identitytoken: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HelperAnswer {
    username: String,
    secret: String,
}

/// No message quotes the file or a helper's standard output, because either may hold a password.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum DockerError {
    #[error("read Docker's configuration {}: {why}", path.display())]
    File { path: PathBuf, why: String },
    #[error("run {program}: {why}")]
    Helper { program: String, why: String },
}

impl DockerConfig {
    /// Reads `config.json`. Without that file, there are no logins.
    pub(crate) fn read(environment: &Environment) -> Result<Self, DockerError> {
        let folder =
            |name| environment.get(name).filter(|text| !text.is_empty()).map(PathBuf::from);
        let home = folder("HOME").or_else(|| folder("USERPROFILE"));
        let folder = folder("DOCKER_CONFIG").or(home.map(|home| home.join(".docker")));
        let Some(path) = folder.map(|folder| folder.join("config.json")) else {
            return Ok(Self::default());
        };

        let failure = |why: String| DockerError::File { path: path.clone(), why };
        let bytes = match file::read(&path) {
            Ok(bytes) => bytes,
            Err(FileError::Io(error)) if error.kind() == ErrorKind::NotFound => {
                return Ok(Self::default());
            }
            Err(error) => return Err(failure(error.to_string())),
        };
        let text = file::decode_text(&bytes).map_err(|error| failure(error.to_string()))?;
        let text = text.trim_end();
        if text.is_empty() {
            return Ok(Self::default());
        }

        let config: Self = serde_json::from_str(text)
            .map_err(|error| failure(format!("unexpected JSON in line {}", error.line())))?;
        let logins =
            PullSecret::parse(SOURCE, text).map_err(|error| failure(error.problem.to_string()))?;
        Ok(Self { keyring: Keyring::new([logins]), environment: environment.clone(), ..config })
    }

    /// The credentials that the file itself has for an image.
    pub(super) fn stored(&self, image: &Image) -> Vec<PullCredential> {
        match self.auths.get(image.registry()).and_then(|auth| auth.identitytoken.as_deref()) {
            Some(token) if !token.is_empty() => {
                vec![PullCredential::new(SOURCE, REFRESH_TOKEN_USER, token)]
            }
            _ => self.keyring.lookup(image),
        }
    }

    /// Asks the credential helper that is responsible for a registry, if there is one.
    pub(super) async fn ask_helper(
        &self,
        registry: &str,
    ) -> Result<Option<PullCredential>, DockerError> {
        let server = if registry == "docker.io" { DOCKER_HUB } else { registry };
        let own = self.cred_helpers.get(server).or(self.cred_helpers.get(registry));
        let Some(helper) = own.or(self.creds_store.as_ref()).filter(|name| !name.is_empty()) else {
            return Ok(None);
        };

        let program = format!("docker-credential-{helper}");
        let failure = |why: String| DockerError::Helper { program: program.clone(), why };
        let output = tokio::time::timeout(HELPER_TIMEOUT, self.run(&program, server))
            .await
            .map_err(|_| failure(format!("no answer within {}s", HELPER_TIMEOUT.as_secs())))?
            .map_err(|error| failure(describe_start_failure(&error)))?;
        if !output.status.success() {
            // All helpers use these words if they have no login for a registry.
            let has_none =
                String::from_utf8_lossy(&output.stdout).contains("credentials not found");
            return if has_none { Ok(None) } else { Err(failure(describe_exit(&output))) };
        }

        let HelperAnswer { username, secret } = serde_json::from_slice(&output.stdout)
            .map_err(|_| failure("its answer is not a credential".to_owned()))?;
        if secret.is_empty() {
            return Ok(None);
        }
        let username = if username == "<token>" { REFRESH_TOKEN_USER } else { &username };
        Ok(Some(PullCredential::new(SOURCE, username, secret)))
    }

    async fn run(&self, program: &str, server: &str) -> std::io::Result<std::process::Output> {
        let path = if cfg!(windows) { find_by_pathext(program, &read_environment()) } else { None };
        let mut child = Command::new(path.unwrap_or_else(|| program.into()))
            .arg("get")
            .envs(&self.environment)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            // A helper may answer without reading, and its exit status tells more than this error.
            stdin.write_all(server.as_bytes()).await.ok();
        }
        child.wait_with_output().await
    }
}

fn describe_start_failure(error: &std::io::Error) -> String {
    if error.kind() != ErrorKind::NotFound {
        return error.to_string();
    }
    format!("it is not in PATH; install it, or remove it from {SOURCE}")
}

fn describe_exit(output: &std::process::Output) -> String {
    let complaint = one_line(String::from_utf8_lossy(&output.stderr).trim());
    if complaint.is_empty() {
        format!("{}; `docker pull` shows what it needs", output.status)
    } else {
        format!("{}: {complaint}", output.status)
    }
}
