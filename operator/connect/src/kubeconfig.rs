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
    nonempty,
};

/// Loads the file that `flag` names, or else merges the files in `KUBECONFIG`, or else loads the
/// one in the home folder. The first file to set a value wins. If there is no file, the result is
/// empty.
///
/// # Errors
///
/// Fails if a file is malformed, or if the one that `flag` names is missing.
pub fn load(flag: Option<&Path>, environment: &Environment) -> Result<Kubeconfig, ConfigError> {
    let flag = flag.filter(|path| !path.as_os_str().is_empty());
    let paths = match (flag, nonempty(environment.get("KUBECONFIG"))) {
        (Some(path), _) => vec![path.to_owned()],
        (None, Some(list)) => env::split_paths(list).collect(),
        (None, None) => vec![in_home(environment, cfg!(windows))],
    };
    let mut paths =
        paths.into_iter().filter(|path| flag.is_some() || !matches!(path.try_exists(), Ok(false)));
    paths.try_fold(Kubeconfig::default(), |merged, path| {
        merge(merged, &path).map_err(|why| ConfigError::Kubeconfig(path, why))
    })
}

/// Finds `.kube/config` in the home folder. On Windows, client-go tries three home folders in turn.
fn in_home(environment: &Environment, is_windows: bool) -> PathBuf {
    let variable = |name: &str| nonempty(environment.get(name)).map(str::to_owned);
    let mut homes = vec![variable("HOME")];
    if is_windows {
        let drive = variable("HOMEDRIVE").zip(variable("HOMEPATH"));
        homes.extend([drive.map(|(drive, path)| drive + &path), variable("USERPROFILE")]);
    }
    let config = |home: &str| Path::new(home).join(".kube").join("config");
    let files: Vec<_> = homes.iter().flatten().map(|home| config(home)).collect();
    // Without a home folder, client-go looks in the working directory, not in the user database.
    files.iter().find(|file| file.exists()).or(files.first()).cloned().unwrap_or_else(|| config(""))
}

/// Avoids kube's parser, which rejects duplicate keys and contexts without a cluster. client-go
/// accepts both.
fn merge(merged: Kubeconfig, path: &Path) -> Result<Kubeconfig, String> {
    let bytes = file::read(path).map_err(|error| error.to_string())?;
    let documents = match file::objects(&bytes) {
        Err(FileError::Empty) => return Ok(merged),
        read => read.map_err(|error| error.to_string())?,
    };
    // client-go reads only the first document.
    let Some(mut document) = documents.into_iter().next() else { return Ok(merged) };
    normalize(&mut document, path.parent().unwrap_or(path));
    let mut next: Kubeconfig =
        serde_json::from_value(document).map_err(|_| describe_type_error(&bytes))?;
    next.current_context.take_if(|name| name.is_empty());
    merged.merge(next).map_err(|error| error_chain(&error))
}

/// Drops empty strings, gives each context a cluster name, and resolves paths against the file's
/// folder.
fn normalize(document: &mut Value, folder: &Path) {
    for kind in ["cluster", "user", "context"] {
        let entries = document
            .get_mut(format!("{kind}s"))
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten();
        for entry in entries.filter_map(|named| named.get_mut(kind)) {
            if let Some(fields) = entry.as_object_mut() {
                fields.retain(|_, value| value != "");
                if kind == "context" {
                    fields.entry("cluster").or_insert_with(|| "".into());
                }
            }
            for field in [
                "/certificate-authority",
                "/client-certificate",
                "/client-key",
                "/tokenFile",
                "/exec/command",
            ] {
                if let Some(Value::String(path)) = entry.pointer_mut(field)
                    && (field != "/exec/command" || path.contains(MAIN_SEPARATOR))
                {
                    *path = folder.join(&*path).to_string_lossy().into_owned();
                }
            }
        }
    }
}

/// Says where a value has the wrong type. The parser's own message would quote the value, which may
/// be secret.
fn describe_type_error(bytes: &[u8]) -> String {
    if let Err(KubeconfigError::Parse(error)) =
        Kubeconfig::from_yaml(&String::from_utf8_lossy(bytes))
        && let Some(at) = error.location()
    {
        return format!("it is wrong at line {}, column {}", at.line(), at.column());
    }
    "a value has the wrong type; `kubectl config view` says which".to_owned()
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
    fn the_home_is_the_one_that_client_go_takes(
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
        assert_eq!(in_home(&environment, is_windows), Path::new(&expected));
    }
}
