//! The place of an image's version in the values, and how the chart wants it written there.
//!
//! For `acme/web:v1.2.0-alpine`, one chart takes the whole reference, another the tag, and a third
//! only `1.2.0`, because its template adds the rest.

use belay_engine::image::{ImageRef, Repository};
use serde_json::Value;

use super::{healthy::HealthyVersion, key::Key};

/// A key that takes an image's version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Slot {
    pub key: Key,
    /// The key that names the image's repository, if one does.
    pub repository: Option<Key>,
    pub form: ValueForm,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ValueForm {
    /// `ghcr.io/acme/web:1.2.0`
    Reference,
    /// `1.2.0`
    Tag { affixes: Affixes, digest: DigestLocation },
    /// The chart takes nothing but a digest.
    Digest(DigestKey),
}

/// Where a chart that takes a tag can take a digest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum DigestLocation {
    Key(DigestKey),
    /// `1.2.0@sha256:…`
    AfterTag,
    /// The tag may also go into a label, where a digest is invalid.
    Nowhere,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DigestKey {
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

/// A value that a target needs.
#[derive(Debug)]
pub(super) struct WantedValue {
    pub setting: Setting,
    pub target: String,
    /// Whether the chart already renders the version from the value that the release has.
    pub is_rendered: bool,
}

/// Why no value makes the chart render an image.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum SlotError {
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
    pub(super) fn settings(
        &self,
        version: &HealthyVersion,
        in_files: &Value,
        recorded: &Value,
    ) -> Result<Vec<Setting>, SlotError> {
        let image = &version.image;
        let repository = self.repository_in(image.repository(), in_files, recorded)?;

        match &self.form {
            ValueForm::Reference => {
                let tag = image.tag().map(|tag| format!(":{tag}")).unwrap_or_default();
                Ok(vec![self.setting(format!("{repository}{tag}{}", digest_suffix(image)))])
            }
            ValueForm::Digest(digest) if image.digest().is_some() => {
                Ok(vec![digest.setting(image)])
            }
            ValueForm::Digest(_) => Err(SlotError::NoDigest(self.key.clone())),
            ValueForm::Tag { affixes, digest } => self.tag_settings(version, affixes, digest),
        }
    }

    fn tag_settings(
        &self,
        version: &HealthyVersion,
        affixes: &Affixes,
        digest: &DigestLocation,
    ) -> Result<Vec<Setting>, SlotError> {
        let image = &version.image;
        let Some(tag) = image.tag() else {
            return match digest {
                DigestLocation::Key(digest) => Ok(vec![digest.setting(image)]),
                _ => Err(SlotError::NoTag(self.key.clone())),
            };
        };
        let Some(value) = affixes.strip(tag) else {
            return Err(SlotError::Affixes { key: self.key.clone(), affixes: affixes.clone() });
        };

        Ok(match digest {
            // Without a digest in the image this empties the key, because an old digest would win
            // over the new tag.
            DigestLocation::Key(digest) => {
                vec![self.setting(value.to_owned()), digest.setting(image)]
            }
            _ if self.drops_digest(version) => vec![self.setting(value.to_owned())],
            _ => vec![self.setting(format!("{value}{}", digest_suffix(image)))],
        })
    }

    fn setting(&self, value: String) -> Setting {
        Setting { key: self.key.clone(), value }
    }

    /// Whether the image has a digest that is not written. A fixed tag such as `main` says nothing
    /// without its digest, so it gets one unless the template appends a suffix to the value.
    pub(super) fn drops_digest(&self, version: &HealthyVersion) -> bool {
        let ValueForm::Tag { affixes, digest } = &self.form else { return false };
        let has_no_place = match digest {
            DigestLocation::Key(_) => false,
            DigestLocation::AfterTag => !affixes.suffix.is_empty(),
            DigestLocation::Nowhere => !affixes.suffix.is_empty() || !version.is_fixed_tag,
        };
        has_no_place && version.image.digest().is_some()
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

impl DigestKey {
    fn setting(&self, image: &ImageRef) -> Setting {
        let digest = image.digest().unwrap_or_default();
        let value = if self.is_bare { digest.trim_start_matches("sha256:") } else { digest };
        Setting { key: self.key.clone(), value: value.to_owned() }
    }
}

/// Returns `@sha256:…`, or nothing if the image has no digest.
fn digest_suffix(image: &ImageRef) -> String {
    image.digest().map(|digest| format!("@{digest}")).unwrap_or_default()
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
    let name = reference.split('@').next().unwrap_or_default();
    match name.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => repository,
        _ => name,
    }
}
