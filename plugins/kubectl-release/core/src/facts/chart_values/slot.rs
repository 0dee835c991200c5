//! The place of an image's version in the values, and how the chart wants it written there.
//!
//! For `acme/web:v1.2.0-alpine`, one chart takes the whole reference, another the tag, and a third
//! only `1.2.0`, because its template adds the rest.

use belay_engine::image::{ImageRef, Repository, has_digest, without_digest};
use belay_ownership::Element;
use serde_json::Value;

use super::key::Key;

/// The healthy version of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HealthyVersion {
    pub image: ImageRef,
    /// Whether the tag, such as `main`, stays the same from one version to the next.
    pub is_mutable_tag: bool,
}

/// A key that takes an image's version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Slot {
    pub key: Key,
    /// The key that names the image's repository, if one does.
    pub repository: Option<Key>,
    pub form: ValueForm,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ValueForm {
    /// `ghcr.io/acme/web:1.2.0`
    Reference,
    /// `1.2.0`
    Tag { affixes: Affixes, digest: DigestLocation },
    /// The chart takes nothing but a digest.
    Digest(DigestKey),
}

/// Where a chart that takes a tag can take a digest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DigestLocation {
    Key(DigestKey),
    /// `1.2.0@sha256:…`
    AfterTag,
    /// The tag may also go into a label, where a digest is invalid.
    Nowhere,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DigestKey {
    pub key: Key,
    /// Whether the value goes without `sha256:`.
    pub is_bare: bool,
}

/// What a template puts around a value to make the tag, such as `v` or `-alpine`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Affixes {
    prefix: String,
    suffix: String,
}

/// A value that a key must have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    pub key: Key,
    pub value: String,
}

/// Where the version of an image comes from. If images share a key, the first role decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The target's own pods show whether a version is healthy.
    WithPods,
    /// The target is a CronJob, or is scaled to zero.
    WithoutPods,
    /// The image is that of a hook, Job or CronJob, to which each upgrade copies the target's.
    Copy,
}

/// A value that a target needs.
#[derive(Debug)]
pub struct WantedValue {
    pub setting: Setting,
    pub target: String,
    pub role: Role,
    /// Whether the chart already renders the version from the value that the release has.
    pub is_rendered: bool,
}

/// Why no value makes the chart render an image.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SlotError {
    #[error("{0} names another repository")]
    Repository(Key),
    #[error("the chart makes the tag from {key} as {}VALUE{}", affixes.prefix, affixes.suffix)]
    Affixes { key: Key, affixes: Affixes },
    #[error("{0} takes a tag, and the image has none")]
    NoTag(Key),
    #[error("{0} takes a digest, and the image has none")]
    NoDigest(Key),
}

impl Affixes {
    pub fn from_prefix(prefix: &str) -> Self {
        Self { prefix: prefix.to_owned(), suffix: String::new() }
    }

    /// Returns what `tag` has around `value`, or `None` if it was not made from `value`.
    pub fn between(value: &str, tag: &str) -> Option<Self> {
        let (prefix, suffix) = tag.split_once(value)?;
        // A value can occur in a tag by coincidence, as `1.2` does in `11.2.0`. So only the affixes
        // that charts commonly add count.
        let is_usual = matches!(prefix, "" | "v") && (suffix.is_empty() || suffix.starts_with('-'));
        if value.is_empty() || !is_usual {
            return None;
        }
        Some(Self { prefix: prefix.to_owned(), suffix: suffix.to_owned() })
    }

    fn strip<'t>(&self, tag: &'t str) -> Option<&'t str> {
        tag.strip_prefix(&self.prefix)?.strip_suffix(&self.suffix)
    }
}

impl Slot {
    /// The values with which the chart renders `version`. `in_files` are the values in the user's
    /// files, and `recorded` those of the release.
    pub fn settings(
        &self,
        version: &HealthyVersion,
        in_files: &Value,
        recorded: &Value,
    ) -> Result<Vec<Setting>, SlotError> {
        let image = &version.image;
        let takes_digest = self.takes_digest(version, in_files, recorded);
        let digest = if takes_digest { image.digest() } else { None };
        let repository = self.repository_in(image.repository(), in_files, recorded)?;

        match &self.form {
            ValueForm::Reference => {
                let tag = image.tag().map(|tag| format!(":{tag}")).unwrap_or_default();
                Ok(vec![self.setting(format!("{repository}{tag}{}", digest_suffix(digest)))])
            }
            ValueForm::Digest(key) if digest.is_some() => Ok(vec![key.setting(digest)]),
            ValueForm::Digest(_) => Err(SlotError::NoDigest(self.key.clone())),
            ValueForm::Tag { affixes, digest: location } => {
                self.tag_settings(image.tag(), digest, affixes, location)
            }
        }
    }

    fn tag_settings(
        &self,
        tag: Option<&str>,
        digest: Option<&str>,
        affixes: &Affixes,
        location: &DigestLocation,
    ) -> Result<Vec<Setting>, SlotError> {
        let Some(tag) = tag else {
            return match location {
                DigestLocation::Key(key) => Ok(vec![key.setting(digest)]),
                _ => Err(SlotError::NoTag(self.key.clone())),
            };
        };
        let Some(value) = affixes.strip(tag) else {
            return Err(SlotError::Affixes { key: self.key.clone(), affixes: affixes.clone() });
        };

        Ok(match location {
            // Without a digest this empties the key, because an old digest would win over the new
            // tag.
            DigestLocation::Key(key) => vec![self.setting(value.to_owned()), key.setting(digest)],
            _ => vec![self.setting(format!("{value}{}", digest_suffix(digest)))],
        })
    }

    fn setting(&self, value: String) -> Setting {
        Setting { key: self.key.clone(), value }
    }

    /// Whether the image's digest is written. A version gets one only if the values have one, since
    /// a digest would win over the next tag that a person sets. A mutable tag such as `main` says
    /// nothing without its digest, so it gets one wherever the chart has a safe place for it.
    pub fn takes_digest(
        &self,
        version: &HealthyVersion,
        in_files: &Value,
        recorded: &Value,
    ) -> bool {
        let text = |key: &Key| {
            key.text_in(if key.value_in(in_files).is_some() { in_files } else { recorded })
        };
        let is_needed = version.is_mutable_tag || version.image.tag().is_none();
        let has_one = has_digest(&text(&self.key));

        match &self.form {
            ValueForm::Digest(_) => true,
            ValueForm::Tag { digest: DigestLocation::Key(digest), .. } => {
                is_needed || !text(&digest.key).is_empty()
            }
            ValueForm::Tag { affixes, .. } if !affixes.suffix.is_empty() => false,
            ValueForm::Tag { digest: DigestLocation::Nowhere, .. } => has_one,
            ValueForm::Tag { .. } | ValueForm::Reference => is_needed || has_one,
        }
    }

    /// The repository as the values spell it. A file that has moved on to another repository must
    /// not get this one's tag.
    fn repository_in(
        &self,
        running: &Repository,
        in_files: &Value,
        recorded: &Value,
    ) -> Result<String, SlotError> {
        let Some(key) = &self.repository else { return Ok(running.spelled().to_owned()) };
        let mut text = key.text_in(in_files);
        if text.is_empty() {
            text = key.text_in(recorded);
        }

        if !names_repository(&text, running) {
            return Err(SlotError::Repository(key.clone()));
        }
        Ok(without_version(&text).to_owned())
    }
}

impl Setting {
    /// Returns it as the argument of Helm's `--set-string`.
    pub fn for_helm(&self) -> String {
        let mut key = String::new();
        for element in self.key.path().elements() {
            match element {
                Element::Field(name) if key.is_empty() => key = escape_for_helm(name, ".[="),
                Element::Field(name) => key = format!("{key}.{}", escape_for_helm(name, ".[=")),
                Element::Index(index) => key = format!("{key}[{index}]"),
                Element::Key(_) | Element::Value(_) => {}
            }
        }
        format!("{key}={}", escape_for_helm(&self.value, "{"))
    }
}

/// Puts a backslash before commas, backslashes and the `special` characters.
fn escape_for_helm(text: &str, special: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if matches!(character, ',' | '\\') || special.contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

impl DigestKey {
    fn setting(&self, digest: Option<&str>) -> Setting {
        let digest = digest.unwrap_or_default();
        let value = if self.is_bare { digest.trim_start_matches("sha256:") } else { digest };
        Setting { key: self.key.clone(), value: value.to_owned() }
    }
}

/// Returns `@sha256:…`, or nothing if there is no digest.
fn digest_suffix(digest: Option<&str>) -> String {
    digest.map(|digest| format!("@{digest}")).unwrap_or_default()
}

/// Whether a value names the repository or its end. The registry often has a key of its own.
pub(super) fn names_repository(value: &str, repository: &Repository) -> bool {
    // A value can itself be a template, such as `{{ .Values.registry }}/web`.
    let literal = without_version(value).rsplit("}}").next().unwrap_or_default();
    let literal = literal.trim_start_matches('/');
    repository.spelled().ends_with(&format!("/{literal}"))
        || literal.parse().is_ok_and(|named| repository.is_mirror_ignoring_prefix(&named))
}

fn without_version(reference: &str) -> &str {
    let name = without_digest(reference);
    match name.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => repository,
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_spelled_as_helm_reads_it() {
        let key = Key::from_names(["apps"]).item(1).child("a.b,c").child("tag");
        let setting = Setting { key, value: "1.4.0@sha256:4f".to_owned() };
        assert_eq!(setting.for_helm(), r"apps[1].a\.b\,c.tag=1.4.0@sha256:4f");
    }
}
