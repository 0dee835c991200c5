//! Runs exec credential plugins.
//!
//! kube can do that too, but it runs a plugin once for a token and again for a certificate, so the
//! user logs in twice. Its errors also quote the plugin's output, which may be secret.

use std::{
    env, io,
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use http::HeaderValue;
use jiff::Timestamp;
use kube::config::{AuthInfo, ExecConfig, ExecInteractiveMode};
use serde::Deserialize;
use serde_json::{Value, json};
use tower::BoxError;

use crate::{Environment, nonempty, read_environment, redact::one_line, variable};

/// What is known about the credential that a plugin has given.
#[derive(Clone, Copy)]
pub(crate) struct PluginLogin {
    pub(crate) expiry: Option<Timestamp>,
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

/// Why a plugin gave no credential. A variant may quote the plugin's standard error, but not its
/// output or arguments, which may be secret.
#[derive(Debug, thiserror::Error)]
enum PluginError {
    #[error("the credential plugin has no command")]
    NoCommand,
    #[error("the credential plugin {program} is not installed; {hint}")]
    Missing { program: String, hint: String },
    #[error("the credential plugin {program} cannot be started: {cause}")]
    Start { program: String, cause: io::Error },
    #[error("the credential plugin failed ({status}): {stderr}")]
    Failed { status: ExitStatus, stderr: String },
    #[error("the credential plugin printed no ExecCredential with a status")]
    NoCredential,
    #[error("the credential plugin printed a token that no header can hold")]
    InvalidToken,
}

/// Runs the plugin, and stores its token or its client certificate in `login`.
pub(crate) fn log_in(exec: &ExecConfig, login: &mut AuthInfo) -> Result<PluginLogin, BoxError> {
    let credential = run(exec)?;
    if let Some(certificate) = &credential.client_certificate_data
        && let Some(key) = &credential.client_key_data
        && !key.is_empty()
    {
        login.client_certificate_data = Some(BASE64_STANDARD.encode(certificate));
        login.client_key_data = Some(BASE64_STANDARD.encode(key).into());
    }

    if let Some(token) = nonempty(credential.token.as_ref()) {
        // kube would panic on such a token.
        HeaderValue::from_str(token).map_err(|_| PluginError::InvalidToken)?;
        login.token = Some(token.to_owned().into());
    }
    Ok(PluginLogin { expiry: credential.expiration_timestamp })
}

fn run(exec: &ExecConfig) -> Result<Credential, PluginError> {
    let output = build_command(exec)?.output().map_err(|cause| start_error(exec, cause))?;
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

fn start_error(exec: &ExecConfig, cause: io::Error) -> PluginError {
    let program = one_line(exec.command.as_deref().unwrap_or_default());
    if cause.kind() != io::ErrorKind::NotFound {
        return PluginError::Start { program, cause };
    }

    let hint = nonempty(exec.install_hint.as_ref()).unwrap_or("install it, or add it to PATH");
    PluginError::Missing { program, hint: one_line(hint.trim()) }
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
pub fn find_by_pathext(program: &str, environment: &Environment) -> Option<PathBuf> {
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
    #[case(Value::Null, "install it, or add it to PATH")]
    #[case(json!("Run:\ncloud install login\n"), "Run: cloud install login")]
    fn a_missing_plugin_is_named_with_its_hint(#[case] hint: Value, #[case] expected: &str) {
        let exec = json!({ "command": "no-such-login", "installHint": hint });
        let error = run(&ExecConfig::deserialize(exec).unwrap()).err().unwrap();

        let expected = format!("the credential plugin no-such-login is not installed; {expected}");
        assert_eq!(error.to_string(), expected);
    }

    #[rstest::rstest]
    #[case::token(json!({ "token": "t", "expirationTimestamp": "2999-01-01T00:00:00Z" }))]
    #[case::certificate(json!({ "clientCertificateData": "c", "clientKeyData": "k" }))]
    fn a_plugin_gives_a_token_or_a_certificate(#[case] status: Value) {
        let exec = json!({ "command": "echo", "args": [json!({ "status": status }).to_string()] });
        let mut login = AuthInfo::deserialize(json!({ "exec": exec })).unwrap();

        let given = crate::credentials::prepare(&mut login).unwrap().unwrap();

        let has_token = status["token"].is_string();
        assert_eq!(login.token.is_some(), has_token);
        assert_eq!(login.client_key_data.is_none(), has_token);
        assert_eq!(json!(given.expiry), status["expirationTimestamp"]);
        assert!(login.exec.is_none());
    }
}
