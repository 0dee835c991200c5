//! Runs exec credential plugins.
//!
//! kube can do that too, but it runs a plugin once for a token and again for a certificate, so the
//! user logs in twice. Its errors also quote the plugin's output, which may be secret.

use std::{
    env, io,
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
    sync::Arc,
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use http::{HeaderValue, Request, header::AUTHORIZATION};
use jiff::Timestamp;
use kube::{
    client::Body,
    config::{AuthInfo, ExecConfig, ExecInteractiveMode},
};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tower::BoxError;

use crate::{Environment, nonempty, read_environment, redact::one_line, variable};

/// A credential plugin and its latest credential.
#[derive(Clone)]
pub(crate) struct CredentialPlugin {
    exec: Arc<ExecConfig>,
    credential: Arc<Mutex<Credential>>,
}

/// The `status` of an ExecCredential.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Credential {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<Timestamp>,
}

impl Credential {
    /// Only a token is renewed. A certificate goes into the client's configuration once, so running
    /// the plugin again could not replace it.
    fn has_expired_token(&self) -> bool {
        self.token.is_some()
            && self.expiration_timestamp.is_some_and(|expiry| expiry <= Timestamp::now())
    }
}

/// Why a plugin gave no credential. A variant may quote the plugin's standard error, but not its
/// output or arguments, which may be secret.
#[derive(Debug, thiserror::Error)]
enum PluginError {
    #[error("the credential plugin has no command")]
    NoCommand,
    #[error("the credential plugin cannot be started: {0}")]
    Start(io::Error),
    #[error("the credential plugin failed ({status}): {stderr}")]
    Failed { status: ExitStatus, stderr: String },
    #[error("the credential plugin printed no ExecCredential with a status")]
    NoCredential,
    #[error("the credential plugin printed a token that no header can hold")]
    InvalidToken,
}

impl CredentialPlugin {
    /// Runs the plugin, and stores its client certificate in `login` if it returns one.
    pub(crate) fn start(exec: ExecConfig, login: &mut AuthInfo) -> Result<Self, BoxError> {
        let credential = run(&exec)?;
        if let Some(certificate) = &credential.client_certificate_data
            && let Some(key) = &credential.client_key_data
            && !key.is_empty()
        {
            login.client_certificate_data = Some(BASE64_STANDARD.encode(certificate));
            login.client_key_data = Some(BASE64_STANDARD.encode(key).into());
        }

        Ok(Self { exec: Arc::new(exec), credential: Arc::new(Mutex::new(credential)) })
    }

    /// Adds the token to a request. Runs the plugin again only if the token has expired.
    pub(crate) async fn authorize(
        self,
        mut request: Request<Body>,
    ) -> Result<Request<Body>, BoxError> {
        let mut credential = self.credential.lock().await;
        if credential.has_expired_token() {
            *credential = tokio::task::spawn_blocking(move || run(&self.exec)).await??;
        }

        if let Some(token) = nonempty(credential.token.as_ref()) {
            let mut value = HeaderValue::try_from(format!("Bearer {token}"))
                .map_err(|_| PluginError::InvalidToken)?;
            value.set_sensitive(true);
            request.headers_mut().insert(AUTHORIZATION, value);
        }
        Ok(request)
    }
}

fn run(exec: &ExecConfig) -> Result<Credential, PluginError> {
    let output = build_command(exec)?.output().map_err(PluginError::Start)?;
    if !output.status.success() {
        let stderr = one_line(String::from_utf8_lossy(&output.stderr).trim());
        return Err(PluginError::Failed { status: output.status, stderr });
    }

    // Like kube, this accepts YAML as well as JSON. The parser's error is dropped, because it could
    // quote the credential.
    let printed: Value = serde_saphyr::from_slice(&output.stdout).unwrap_or_default();
    match Credential::deserialize(&printed["status"]) {
        Ok(credential) if credential.token.is_some() || credential.client_key_data.is_some() => {
            Ok(credential)
        }
        _ => Err(PluginError::NoCredential),
    }
}

fn build_command(exec: &ExecConfig) -> Result<Command, PluginError> {
    let program = exec.command.as_ref().ok_or(PluginError::NoCommand)?;
    let path = if cfg!(windows) { find_by_pathext(program, &read_environment()) } else { None };
    let mut command = Command::new(path.unwrap_or_else(|| program.into()));
    command.args(exec.args.iter().flatten());

    let interactive = exec.interactive_mode != Some(ExecInteractiveMode::Never);
    let spec = json!({ "interactive": interactive, "cluster": exec.cluster });
    let info = json!({ "apiVersion": exec.api_version, "kind": "ExecCredential", "spec": spec });
    command.env("KUBERNETES_EXEC_INFO", info.to_string());
    for setting in exec.env.iter().flatten() {
        if let (Some(name), Some(value)) = (setting.get("name"), setting.get("value")) {
            command.env(name, value);
        }
    }

    if interactive {
        command.stdin(Stdio::inherit()).stderr(Stdio::inherit());
    }
    Ok(command)
}

/// Finds a program as Go does on Windows. Rust only tries `.exe`, and would miss `aws.cmd`.
fn find_by_pathext(program: &str, environment: &Environment) -> Option<PathBuf> {
    let mut names = Vec::new();
    if Path::new(program).extension().is_some() {
        names.push(program.to_owned());
    }
    let extensions = variable(environment, "PATHEXT").unwrap_or(".com;.exe;.bat;.cmd");
    for extension in extensions.split(';').filter(|extension| !extension.is_empty()) {
        names.push(format!("{program}{}", extension.to_ascii_lowercase()));
    }

    let has_folder = program.contains(['/', '\\', ':']);
    let folders: Vec<_> = if has_folder {
        vec![PathBuf::new()]
    } else {
        // Go refuses a program that `PATH` finds relative to the working directory.
        env::split_paths(environment.get("PATH")?).filter(|folder| folder.is_absolute()).collect()
    };

    folders
        .iter()
        .flat_map(|folder| names.iter().map(|name| folder.join(name)))
        .find(|file| file.is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[rstest::rstest]
    #[case("aws", "", Some("a/aws.cmd"))]
    #[case("aws", ".EXE", Some("b/aws.exe"))]
    #[case("aws.exe", ".CMD", Some("b/aws.exe"))]
    #[case("TOP/b/aws", "", Some("b/aws.exe"))]
    #[case("az", "", None)]
    fn on_windows_a_plugin_may_have_any_ending_of_pathext(
        #[case] program: &str,
        #[case] pathext: &str,
        #[case] expected: Option<&str>,
    ) {
        let top = tempfile::tempdir().unwrap();
        let top = top.path();
        for (folder, file) in [("a", "aws"), ("a", "aws.cmd"), ("b", "aws.exe")] {
            std::fs::create_dir_all(top.join(folder)).unwrap();
            std::fs::write(top.join(folder).join(file), "").unwrap();
        }
        let path = env::join_paths([top.join("a"), top.join("b")]).unwrap().into_string().unwrap();
        let environment = [("PATH".into(), path), ("PATHEXT".into(), pathext.into())].into();

        let file = find_by_pathext(&program.replace("TOP", top.to_str().unwrap()), &environment);
        assert_eq!(file, expected.map(|file| top.join(file)));
    }

    #[rstest::rstest]
    #[case::token(json!({ "token": "t", "expirationTimestamp": "2999-01-01T00:00:00Z" }), 1)]
    #[case::expired(json!({ "token": "t", "expirationTimestamp": "2001-01-01T00:00:00Z" }), 2)]
    #[case::certificate(json!({ "clientCertificateData": "c", "clientKeyData": "k" }), 1)]
    #[tokio::test]
    async fn plugin_runs_again_only_after_its_token_expires(
        #[case] status: Value,
        #[case] runs: usize,
    ) {
        let log = tempfile::NamedTempFile::new().unwrap();
        let args = json!([
            "-c",
            r#"echo >>"$0"; echo "$1""#,
            log.path(),
            json!({ "status": status }).to_string()
        ]);
        let mut login =
            AuthInfo::deserialize(json!({ "exec": { "command": "sh", "args": args } })).unwrap();

        let plugin = crate::credentials::prepare(&mut login).unwrap().unwrap();
        let request = plugin.authorize(Request::new(Body::empty())).await.unwrap();

        let has_token = status["token"].is_string();
        let header = request.headers().get(AUTHORIZATION);
        assert_eq!(header.is_some_and(|value| value == "Bearer t"), has_token);
        assert_eq!(login.client_key_data.is_none(), has_token);
        assert!(login.exec.is_none());
        assert_eq!(std::fs::read(&log).unwrap().len(), runs);
    }
}
