//! Finds the key from which a chart took the version of a container's image.
//!
//! Helm records the values and the manifest, but not which value went where. The rule is: the key
//! is the one that holds the tag which the chart rendered, or else the empty tag beside the image's
//! repository. Keys beside another repository, of another subchart, or that the template plainly
//! does not read are left out. Whatever remains in doubt is returned as such.
//!
//! The search returns each key as a *slot*, which also says in what form the key takes a version.
//! *Affixes* are what a template puts around the value to make the tag, such as `v` or `-alpine`.

use std::collections::BTreeSet;

use belay_engine::image::{ImageRef, Repository, has_digest, without_digest};

use super::{
    chart::{Chart, ChartContainer},
    key::Key,
    slot::{Affixes, DigestKey, DigestLocation, Slot, ValueForm, names_repository},
    templates::ImageLines,
};

/// How the names of keys for a digest end, such as `digest` or `imageSha`.
const DIGEST_NAMES: [&str; 3] = ["digest", "sha256", "sha"];

/// The keys that may have set an image.
#[derive(Debug, Clone)]
pub struct Candidates {
    pub slots: Vec<Slot>,
    pub certainty: Certainty,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Certainty {
    /// The template is known to read all of these keys, and one of them set the image.
    ReadByTemplate,
    /// The values show that one of these keys set the image.
    ShownByValues,
    /// These keys only look as if they could have set the image.
    Guessed,
}

/// Whose image a key belongs to, according to the repository in it or beside it.
#[derive(Debug, Clone, PartialEq, Eq)]
enum KeyOwner {
    /// The image that is searched for. Holds the key that names its repository.
    This(Key),
    /// An image of another repository.
    Another,
    /// No repository is named.
    Unnamed,
}

/// The search for the key of one container.
pub struct Search<'a> {
    chart: &'a Chart,
    container: &'a ChartContainer,
    repository: &'a Repository,
    lines: ImageLines<'a>,
    /// The keys that the container's template reads for images, if that is plain to see.
    template_keys: Option<BTreeSet<Key>>,
}

impl<'a> Search<'a> {
    pub fn new(
        chart: &'a Chart,
        container: &'a ChartContainer,
        repository: &'a Repository,
    ) -> Self {
        // Helm does not store a subchart's templates, so the empty path is used, which finds none.
        let template = if container.is_in_subchart() { "" } else { &container.template };
        let lines = chart.templates.image_lines(template);
        Self { chart, container, repository, template_keys: lines.keys(), lines }
    }

    /// Finds the keys that may have set the image. `subcharts` are the keys of all subcharts of the
    /// release.
    pub fn find_candidates(&self, subcharts: &BTreeSet<Key>) -> Candidates {
        let near = self.possible_keys(self.readable_leaves(), subcharts);
        let readable: Vec<_> = near.iter().filter(|key| self.may_be_read(key)).collect();
        let is_template_clear = self.template_keys.is_some();

        let with_version: Vec<_> =
            readable.iter().copied().filter(|key| self.holds_version(key)).collect();
        let (empty_with_repository, other_empty): (Vec<_>, Vec<_>) = readable
            .into_iter()
            .filter(|key| self.is_empty_tag(key))
            .partition(|key| self.has_same_repository(key));

        // A key that holds the rendered tag but is not beside the repository may do so by
        // coincidence.
        if !is_template_clear && with_version.iter().any(|key| !self.has_same_repository(key)) {
            // It is trusted only if it has no rival. An empty tag beside the repository is not a
            // rival of a global key, because an empty tag commonly falls back to the global one.
            let is_alone = with_version.len() == 1
                && (empty_with_repository.is_empty() || with_version[0].is_global());
            // If the rendered image is unknown, every key with a value is in `with_version`, so
            // being there proves nothing.
            if is_alone && self.container.rendered.is_some() {
                return self.accept(&with_version);
            }
            return self.guess(&[with_version, empty_with_repository].concat());
        }

        if !with_version.is_empty() {
            return self.accept(&with_version);
        }
        if !empty_with_repository.is_empty() {
            return self.accept(&empty_with_repository);
        }
        // An empty tag with no repository beside it is accepted only on three signs together: the
        // template reads it, it is the only one, and the image shows its default.
        if is_template_clear && other_empty.len() == 1 && self.shows_app_version() {
            return self.accept(&other_empty);
        }

        let possible =
            self.possible_keys(self.container.subchart.leaves(&self.chart.values), subcharts);
        let with_repository = possible.iter().filter(|key| self.has_same_repository(key));
        self.guess(&with_repository.chain(other_empty).collect::<Vec<_>>())
    }

    /// Returns the slot of a key. If its affixes cannot be told, it is assumed to have none.
    pub fn slot_with_assumed_affixes(&self, key: &Key) -> Slot {
        self.slot(key, self.affixes(key).unwrap_or_default())
    }

    /// Returns these keys as the candidates. They are only a guess if the affixes of one of them
    /// cannot be told.
    fn accept(&self, keys: &[&Key]) -> Candidates {
        let mut slots = Vec::new();
        for key in keys {
            let Some(affixes) = self.affixes(key) else { return self.guess(keys) };
            slots.push(self.slot(key, affixes));
        }

        let certainty = match self.template_keys {
            Some(_) => Certainty::ReadByTemplate,
            None => Certainty::ShownByValues,
        };
        Candidates { slots, certainty }
    }

    fn guess(&self, keys: &[&Key]) -> Candidates {
        let slots = keys.iter().map(|key| self.slot_with_assumed_affixes(key)).collect();
        Candidates { slots, certainty: Certainty::Guessed }
    }

    /// The values that the template may read. Listing all of them for each of many workloads would
    /// take a time that grows with the square.
    fn readable_leaves(&self) -> Vec<Key> {
        let values = &self.chart.values;
        let Some(template_keys) = &self.template_keys else {
            return self.container.subchart.leaves(values);
        };
        template_keys.iter().chain(&self.chart.lists).flat_map(|key| key.leaves(values)).collect()
    }

    /// Those of the `leaves` that the container's chart sees, and that may set a version. Charts
    /// often leave an optional tag out of their values, so a tag that only a template names counts
    /// too.
    fn possible_keys(&self, leaves: Vec<Key>, subcharts: &BTreeSet<Key>) -> BTreeSet<Key> {
        let values = &self.chart.values;
        let subchart = &self.container.subchart;
        let mut keys = BTreeSet::from_iter(leaves);

        keys.retain(|key| {
            // Helm copies the global values into each subchart, and the original wins.
            let is_copy = key.as_global().is_some_and(|global| global.value_in(values).is_some());
            // The values of any other subchart are out of reach, unless it contains this one.
            let mut parents = (0..=key.path().elements().len()).map(|count| key.truncated(count));
            let is_foreign =
                parents.any(|parent| subcharts.contains(&parent) && !subchart.is_within(&parent));
            !is_copy && !is_foreign
        });
        keys.extend(Key::from_names(["global"]).leaves(values));

        let repositories = keys.iter().filter(|key| key.name() == "repository");
        let beside: Vec<_> = repositories.map(|key| key.parent().child("tag")).collect();
        keys.extend(beside);
        keys.extend(self.template_keys.iter().flatten().cloned());
        keys.retain(|key| self.may_be_version(key));
        keys
    }

    /// Whether the key's name and its neighbours allow that it sets this image's version.
    fn may_be_version(&self, key: &Key) -> bool {
        let is_named_by_template =
            self.template_keys.as_ref().is_some_and(|keys| keys.contains(key));
        let name = key.name().to_lowercase();
        if self.image_reference(key).is_some() {
            let is_image = name.contains("image") || is_image_block(&key.parent());
            return self.has_same_repository(key) && (is_image || is_named_by_template);
        }

        match self.owner(key) {
            KeyOwner::Another => false,
            // If there is a key for the tag, the digest is written as a part of that key's slot.
            KeyOwner::This(_) if is_digest(key) => self.sibling(key, "tag").is_none(),
            KeyOwner::This(_) => name.ends_with("tag") || name.ends_with("version"),
            KeyOwner::Unnamed => {
                name.ends_with("tag") || (name.ends_with("version") && is_named_by_template)
            }
        }
    }

    /// Whether the template may read the key. A key in a list always counts, because a template can
    /// print a whole list of containers without an `image:` line of its own.
    fn may_be_read(&self, key: &Key) -> bool {
        let Some(template_keys) = &self.template_keys else { return true };
        key.enclosing_list().is_some() || template_keys.iter().any(|parent| key.is_within(parent))
    }

    /// Whether the key holds the tag or the digest that the chart rendered. If the record does not
    /// show what was rendered, any value counts.
    fn holds_version(&self, key: &Key) -> bool {
        let text = self.text(key);
        let Some(rendered) = &self.container.rendered else { return !text.is_empty() };
        if let Some(reference) = self.image_reference(key) {
            return reference.tag() == rendered.tag() && reference.digest() == rendered.digest();
        }

        if key.value_in(&self.chart.values).is_none() {
            return false;
        }

        let digest_key = if is_digest(key) { Some(key.clone()) } else { self.digest_key(key) };
        let digest = digest_key.map(|key| self.text(&key)).unwrap_or_default();
        let is_rendered = rendered.digest().is_some_and(|full| full.ends_with(&digest));
        (is_rendered && !digest.is_empty()) || self.shown_affixes(key).is_some()
    }

    /// Whether the chart knows the key, but has no value for it, so that a default applies.
    fn is_empty_tag(&self, key: &Key) -> bool {
        let is_declared = key.value_in(&self.chart.values).is_some()
            || (!self.container.is_in_subchart() && self.chart.templates.mentions(key));
        is_declared && !is_digest(key) && self.text(key).is_empty()
    }

    /// Whether the rendered tag contains the chart's `appVersion`, the default of an empty tag.
    fn shows_app_version(&self) -> bool {
        match (self.rendered_tag(), self.app_version()) {
            (Some(tag), Some(app_version)) => tag.contains(app_version),
            _ => false,
        }
    }

    /// What the template puts around the value. It is `None` if that cannot be told.
    fn affixes(&self, key: &Key) -> Option<Affixes> {
        let text = self.text(key);
        if self.image_reference(key).is_some() || is_digest(key) {
            return Some(Affixes::default());
        }
        if let Some(affixes) = self.shown_affixes(key) {
            return Some(affixes);
        }

        let tag = self.rendered_tag().unwrap_or_default();
        let app_version = self.app_version().unwrap_or_default();
        if let Some(affixes) = self.lines.affixes(key, tag, app_version) {
            return Some(affixes);
        }

        // Nothing was added to a tag that is a bare number, or is the `appVersion` itself.
        let is_bare = !tag.starts_with('v') && !tag.contains('-');
        let is_app_version = text.is_empty() && tag == app_version;
        if is_bare || is_app_version { Some(Affixes::default()) } else { None }
    }

    /// The affixes, if the key holds the tag that the chart rendered.
    fn shown_affixes(&self, key: &Key) -> Option<Affixes> {
        let text = self.text(key);
        Affixes::between(without_digest(&text), self.rendered_tag()?)
    }

    fn slot(&self, key: &Key, affixes: Affixes) -> Slot {
        let text = self.text(key);
        let is_empty_image = text.is_empty() && key.name().to_lowercase().ends_with("image");
        let form = if self.image_reference(key).is_some() || is_empty_image {
            ValueForm::Reference
        } else if is_digest(key) {
            ValueForm::Digest(self.digest_form(key.clone()))
        } else {
            ValueForm::Tag { affixes, digest: self.digest_location(key) }
        };

        let repository = match self.owner(key) {
            KeyOwner::This(repository) => Some(repository),
            KeyOwner::Another | KeyOwner::Unnamed => None,
        };
        Slot { key: key.clone(), repository, form }
    }

    /// Finds where a digest can go, if the key `tag` takes the tag.
    fn digest_location(&self, tag: &Key) -> DigestLocation {
        if has_digest(&self.text(tag)) {
            return DigestLocation::AfterTag;
        }
        if let Some(key) = self.digest_key(tag) {
            return DigestLocation::Key(self.digest_form(key));
        }

        let KeyOwner::This(repository) = self.owner(tag) else { return DigestLocation::Nowhere };
        // A digest after the tag would break a label or another image that uses the same value. The
        // templates can rule that out, but Helm stores only those of the main chart.
        let is_safe = !self.container.is_in_subchart()
            && self.chart.templates.mentions(tag)
            && self.chart.templates.uses_only_with(tag, &repository);
        if is_safe { DigestLocation::AfterTag } else { DigestLocation::Nowhere }
    }

    /// Finds the key for a digest that goes with the key `tag`.
    fn digest_key(&self, tag: &Key) -> Option<Key> {
        if let Some(in_values) = DIGEST_NAMES.iter().find_map(|name| self.sibling(tag, name)) {
            return Some(in_values);
        }
        self.template_keys
            .iter()
            .flatten()
            .find(|key| is_digest(key) && key.parent() == tag.parent() && stem(key) == stem(tag))
            .cloned()
    }

    /// Works out whether a key takes its digest with or without `sha256:`. Its present value shows
    /// that best, then the templates, and last its name: a `digest` usually has it, a `sha` not.
    fn digest_form(&self, key: Key) -> DigestKey {
        let text = self.text(&key);
        let is_bare = if !text.is_empty() {
            !text.contains(':')
        } else if self.chart.templates.mentions(&key) {
            self.chart.templates.adds_algorithm(&key)
        } else {
            !key.name().to_lowercase().ends_with("digest")
        };
        DigestKey { key, is_bare }
    }

    fn owner(&self, key: &Key) -> KeyOwner {
        let repository_keys = self.repository_keys(key);
        let matching = repository_keys
            .iter()
            .find(|candidate| names_repository(&self.text(candidate), self.repository));

        match matching {
            Some(repository_key) => KeyOwner::This(repository_key.clone()),
            None if repository_keys.is_empty() => KeyOwner::Unnamed,
            None => KeyOwner::Another,
        }
    }

    /// Returns the keys that may name the repository for `key`. If `key` holds a whole reference,
    /// that is `key` itself.
    fn repository_keys(&self, key: &Key) -> Vec<Key> {
        if self.image_reference(key).is_some() {
            return vec![key.clone()];
        }

        // The empty ending finds `image` beside `imageTag`.
        let endings = ["repository", "repo", "image", "name", ""];
        let mut siblings: Vec<_> =
            endings.iter().filter_map(|ending| self.sibling(key, ending)).collect();

        // A plain `name` is more often that of the component.
        let is_image = is_image_block(&key.parent());
        siblings.retain(|sibling| {
            sibling.name() != "name" || is_image || self.text(sibling).contains('/')
        });
        siblings.retain(|sibling| !self.text(sibling).is_empty());
        siblings
    }

    /// Whether the repository in the key, or beside it, is that of the container.
    pub fn has_same_repository(&self, key: &Key) -> bool {
        matches!(self.owner(key), KeyOwner::This(_))
    }

    /// The key beside `key` that has its stem and this ending, as `imageDigest` beside `imageTag`.
    fn sibling(&self, key: &Key, ending: &str) -> Option<Key> {
        let parent = key.parent();
        let wanted = stem(key) + ending;
        let mut names = parent.value_in(&self.chart.values)?.as_object()?.keys();
        names.find(|name| normalize(name) == wanted).map(|name| parent.child(name))
    }

    /// The value, if it is a whole reference with a tag or a digest.
    fn image_reference(&self, key: &Key) -> Option<ImageRef> {
        let name = normalize(key.name());
        if is_digest(key) || name.ends_with("tag") {
            return None;
        }

        // A value can itself be a template, such as `{{ .Values.registry }}/web:1.0.0`.
        let text = self.text(key);
        let literal = text.rsplit("}}").next()?.trim_start_matches('/');
        let image: ImageRef = literal.parse().ok()?;
        if image.tag().is_some() || image.digest().is_some() { Some(image) } else { None }
    }

    fn text(&self, key: &Key) -> String {
        key.text_in(&self.chart.values)
    }

    fn rendered_tag(&self) -> Option<&str> {
        self.container.rendered.as_ref()?.tag()
    }

    fn app_version(&self) -> Option<&str> {
        if self.container.is_in_subchart() {
            return self.container.version_label.as_deref();
        }
        let version = &self.chart.app_version;
        if version.is_empty() { None } else { Some(version) }
    }
}

/// A name without case and separators, so that `image_tag` equals `imageTag`.
fn normalize(name: &str) -> String {
    name.to_lowercase().replace(['_', '-'], "")
}

/// What a name has before its ending, such as `image` for `imageTag`.
fn stem(key: &Key) -> String {
    let name = normalize(key.name());
    let mut endings = ["tag", "version"].iter().chain(&DIGEST_NAMES);
    endings.find_map(|ending| name.strip_suffix(ending)).unwrap_or(&name).to_owned()
}

pub fn is_digest(key: &Key) -> bool {
    let name = normalize(key.name());
    DIGEST_NAMES.iter().any(|ending| name.ends_with(ending))
}

/// Whether the key is a mapping about an image, such as `image` or `sidecarImage`, by its name.
fn is_image_block(key: &Key) -> bool {
    normalize(key.name()).contains("image")
}
