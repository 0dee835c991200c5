//! A values file: its text, and the values that Helm reads from it.

use belay_connect::file::{self, FileError};
use belay_editor::values::{SetError, set};
use belay_plugin_core::facts::chart_values::{Key, Setting};
use serde_json::{Value, json};

#[derive(Debug, Clone)]
pub(crate) struct ValuesFile {
    /// The file's name, as the user gave it.
    pub name: String,
    /// The decoded text, without a byte order mark.
    pub text: String,
    pub values: Value,
}

/// Why a file cannot be read or edited. No variant quotes the file, which may hold secrets.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ValuesError {
    #[error(transparent)]
    Unreadable(#[from] FileError),
    #[error("it has several YAML documents, of which Helm 3 reads only the first")]
    SeveralDocuments,
    #[error("it is not a mapping of keys to values")]
    NotAMapping,
    #[error("it is a Kubernetes object, and not a file of Helm values")]
    KubernetesObject,
    #[error("SOPS has encrypted it, and an edit would break its checksum")]
    Encrypted,
    #[error(transparent)]
    Edit(#[from] SetError),
}

impl ValuesFile {
    pub(crate) fn parse(name: &str, bytes: &[u8]) -> Result<Self, ValuesError> {
        let text = file::decode_text(bytes)?.into_owned();
        Ok(Self { name: name.to_owned(), values: parse_values(&text)?, text })
    }

    /// Whether Helm would take the key from this file. It takes a list from one file as a whole.
    pub(crate) fn sets(&self, key: &Key) -> bool {
        key.enclosing_list().as_ref().unwrap_or(key).value_in(&self.values).is_some()
    }

    /// Edits the text and parses it again. Returns all keys whose values have changed, which are
    /// several if an anchor ties them together.
    pub(crate) fn set(&mut self, setting: &Setting) -> Result<Vec<Key>, ValuesError> {
        let text = set(&self.text, setting.key.path(), &setting.value)?;
        let edited = parse_values(&text).map_err(|_| SetError::Invalid)?;

        let root = Key::default();
        let mut changed = root.leaves(&edited);
        // An old key counts only if it is gone. If an empty parent has become a mapping, the new
        // keys below it are the change.
        let old_keys = root.leaves(&self.values).into_iter();
        changed.extend(old_keys.filter(|key| key.value_in(&edited).is_none()));
        changed.retain(|key| key.value_in(&self.values) != key.value_in(&edited));

        self.text = text;
        self.values = edited;
        Ok(changed)
    }
}

fn parse_values(text: &str) -> Result<Value, ValuesError> {
    let mut documents = file::parse_documents(text)?;
    documents.retain(|document| !document.is_null());
    if documents.len() > 1 {
        return Err(ValuesError::SeveralDocuments);
    }

    let values = documents.pop().unwrap_or_else(|| json!({}));
    if !values.is_object() {
        return Err(ValuesError::NotAMapping);
    }
    if ["apiVersion", "kind", "metadata"].iter().all(|key| values.get(key).is_some()) {
        return Err(ValuesError::KubernetesObject);
    }
    if values["sops"].get("mac").is_some() {
        return Err(ValuesError::Encrypted);
    }
    Ok(values)
}
