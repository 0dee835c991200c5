//! Finds, reads and merges kubeconfig files.

use std::{
    env,
    path::{MAIN_SEPARATOR, Path, PathBuf},
};

use kube::config::{Kubeconfig, KubeconfigError};
use serde_json::Value;

use crate::{
    ConfigError, Environment, error_chain,
    file::{self, FileError},
    variable,
};

/// The fields of a cluster or user that hold a path, as JSON pointers.
const PATH_FIELDS: [&str; 4] =
    ["/certificate-authority", "/client-certificate", "/client-key", "/tokenFile"];

/// Why one kubeconfig cannot be used. No variant quotes a value, which may be secret.
#[derive(Debug, thiserror::Error)]
enum LoadError {
    #[error(transparent)]
    File(FileError),
    #[error("it is wrong at line {line}, column {column}")]
    WrongTypeAt { line: u64, column: u64 },
    #[error("a value has the wrong type; `kubectl config view` says which")]
    WrongType,
    #[error("{}", error_chain(.0))]
    Merge(Box<KubeconfigError>),
}

/// Loads the file that `flag` names, or else merges the files in `KUBECONFIG`, or else loads the
/// one in the home folder. The first file to set a value wins. If there is no file, the result is
/// empty.
///
/// # Errors
///
/// Fails if a file is malformed, or if the one that `flag` names is missing.
pub fn load(flag: Option<&Path>, environment: &Environment) -> Result<Kubeconfig, ConfigError> {
    let flag = flag.filter(|path| !path.as_os_str().is_empty());
    let paths = match (flag, variable(environment, "KUBECONFIG")) {
        (Some(path), _) => vec![path.to_owned()],
        (None, Some(list)) => env::split_paths(list).collect(),
        (None, None) => vec![default_path(environment, cfg!(windows))],
    };
    let may_be_missing = flag.is_none();

    let mut merged = Kubeconfig::default();
    for path in paths {
        if may_be_missing && matches!(path.try_exists(), Ok(false)) {
            continue;
        }
        merged = merge(merged, &path)
            .map_err(|error| ConfigError::Kubeconfig { path, reason: error.to_string() })?;
    }
    Ok(merged)
}

/// Finds `.kube/config` in the home folder. On Windows, client-go tries three home folders in turn.
fn default_path(environment: &Environment, is_windows: bool) -> PathBuf {
    let mut files = Vec::new();
    files.extend(variable(environment, "HOME").map(config_in));
    if is_windows {
        if let Some(drive) = variable(environment, "HOMEDRIVE")
            && let Some(path) = variable(environment, "HOMEPATH")
        {
            files.push(config_in(&format!("{drive}{path}")));
        }
        files.extend(variable(environment, "USERPROFILE").map(config_in));
    }

    match files.iter().find(|file| file.exists()).or(files.first()) {
        Some(file) => file.clone(),
        // Without a home folder, client-go looks in the working directory. It does not ask the
        // user database.
        None => config_in(""),
    }
}

fn config_in(home: &str) -> PathBuf {
    Path::new(home).join(".kube").join("config")
}

/// Merges the file at `path` into `merged`.
///
/// This avoids kube's parser, which rejects duplicate keys and contexts without a cluster.
/// client-go accepts both.
fn merge(merged: Kubeconfig, path: &Path) -> Result<Kubeconfig, LoadError> {
    let bytes = file::read(path).map_err(LoadError::File)?;
    let documents = match file::parse_objects(&bytes) {
        Ok(documents) => documents,
        Err(FileError::Empty) => return Ok(merged),
        Err(error) => return Err(LoadError::File(error)),
    };
    // client-go reads only the first document.
    let Some(mut document) = documents.into_iter().next() else { return Ok(merged) };

    normalize(&mut document, path.parent().unwrap_or(path));
    let mut next: Kubeconfig =
        serde_json::from_value(document).map_err(|_| locate_type_error(&bytes))?;
    // An empty name means that this file sets none, so a later file's must still count.
    next.current_context.take_if(|name| name.is_empty());

    merged.merge(next).map_err(|error| LoadError::Merge(Box::new(error)))
}

/// Prepares a kubeconfig for kube. It drops empty strings, which client-go treats as unset, and
/// gives each context a cluster, which kube requires. It also resolves paths against the file's
/// folder.
fn normalize(document: &mut Value, folder: &Path) {
    // Each list has entries such as `clusters: [{name: prod, cluster: {…}}]`.
    for kind in ["cluster", "user", "context"] {
        let Some(Value::Array(list)) = document.get_mut(format!("{kind}s")) else { continue };

        for entry in list.iter_mut().filter_map(|named| named.get_mut(kind)) {
            if let Some(fields) = entry.as_object_mut() {
                fields.retain(|_, value| value != "");
                if kind == "context" {
                    fields.entry("cluster").or_insert_with(|| "".into());
                }
            }
            resolve_paths(entry, folder);
        }
    }
}

fn resolve_paths(entry: &mut Value, folder: &Path) {
    for field in PATH_FIELDS {
        if let Some(Value::String(path)) = entry.pointer_mut(field) {
            resolve_path(path, folder);
        }
    }

    // A command without a folder is looked up in `PATH` instead.
    if let Some(Value::String(command)) = entry.pointer_mut("/exec/command")
        && command.contains(MAIN_SEPARATOR)
    {
        resolve_path(command, folder);
    }
}

fn resolve_path(path: &mut String, folder: &Path) {
    *path = folder.join(&*path).to_string_lossy().into_owned();
}

/// Finds out where a value has the wrong type. The parser's own message would quote the value,
/// which may be secret.
fn locate_type_error(bytes: &[u8]) -> LoadError {
    if let Err(KubeconfigError::Parse(error)) =
        Kubeconfig::from_yaml(&String::from_utf8_lossy(bytes))
        && let Some(location) = error.location()
    {
        return LoadError::WrongTypeAt { line: location.line(), column: location.column() };
    }
    LoadError::WrongType
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[rstest::rstest]
    #[case(true, &["home", "drive", "profile"], "home")]
    #[case(true, &["drive", "profile"], "drive")]
    #[case(true, &["profile"], "profile")]
    #[case(false, &["drive", "profile"], "home")]
    fn default_path_is_in_the_home_that_client_go_prefers(
        #[case] is_windows: bool,
        #[case] with_file: &[&str],
        #[case] expected: &str,
    ) {
        let top = tempfile::tempdir().unwrap();
        for home in with_file {
            fs::create_dir_all(top.path().join(home).join(".kube")).unwrap();
            fs::write(top.path().join(home).join(".kube/config"), "").unwrap();
        }

        let top = top.path().display();
        let variables = [
            ("HOME", format!("{top}/home")),
            ("HOMEDRIVE", top.to_string()),
            ("HOMEPATH", "/drive".to_owned()),
            ("USERPROFILE", format!("{top}/profile")),
        ];
        let environment = variables.map(|(name, value)| (name.to_owned(), value)).into();

        let expected = format!("{top}/{expected}/.kube/config");
        assert_eq!(default_path(&environment, is_windows), Path::new(&expected));
    }
}
