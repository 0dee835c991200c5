//! Finds the key from which a chart took the version of a container's image.
//!
//! Helm records the values and the manifest, but not which value went where. The rule is: the key
//! is the one that holds the tag which the chart rendered, or else the empty tag beside the image's
//! repository. Keys beside another repository, of another subchart, or that the template plainly
//! does not read are left out. Whatever remains in doubt is returned as such.

use std::collections::BTreeSet;

use belay_engine::image::{ImageRef, Repository};

use super::{
    chart::{Chart, ChartContainer},
    key::Key,
    slot::{Affixes, DigestKey, DigestPlace, Form, Slot, names_repository},
    templates::ImageLines,
};

const DIGEST_NAMES: [&str; 3] = ["digest", "sha256", "sha"];

/// The keys that may have set an image.
#[derive(Debug, Clone)]
pub(super) struct Candidates {
    pub slots: Vec<Slot>,
    pub certainty: Certainty,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Certainty {
    /// The template is known to read all of these keys, and one of them set the image.
    Read,
    /// The values show that one of these keys set the image.
    Found,
    /// These keys only look as if they could have set the image.
    Guessed,
}

/// Whose image a key belongs to, according to the repository in it or beside it.
#[derive(Debug, Clone, PartialEq, Eq)]
enum KeyOwner {
    /// The key that names the repository.
    This(Key),
    Another,
    Unnamed,
}

pub(super) struct Search<'a> {
    chart: &'a Chart,
    container: &'a ChartContainer,
    repository: &'a Repository,
    lines: ImageLines<'a>,
    /// The keys that the container's template reads for images, if that is plain to see.
    read: Option<BTreeSet<Key>>,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        chart: &'a Chart,
        container: &'a ChartContainer,
        repository: &'a Repository,
    ) -> Self {
        let template = if container.is_in_subchart() { "" } else { &container.template };
        let lines = chart.templates.image_lines(template);
        Self { chart, container, repository, read: lines.keys(), lines }
    }

    /// `subcharts` are the keys of all subcharts of the release.
    pub(super) fn candidates(&self, subcharts: &BTreeSet<Key>) -> Candidates {
        let mut possible = self.keys_in_reach(subcharts);
        possible.retain(|key| self.may_be_version(key));
        let read: Vec<_> = possible.iter().filter(|key| self.may_be_read(key)).collect();

        let holding: Vec<_> = read.iter().copied().filter(|key| self.holds_version(key)).collect();
        let empty: Vec<_> = read.iter().copied().filter(|key| self.is_empty_tag(key)).collect();
        let (own_empty, other_empty): (Vec<_>, Vec<_>) =
            empty.into_iter().partition(|key| self.is_own(key));

        // A key that holds the rendered tag but is not beside the repository may do so by
        // coincidence.
        let has_doubtful = self.read.is_none() && holding.iter().any(|key| !self.is_own(key));
        if has_doubtful {
            let is_alone = holding.len() == 1 && (own_empty.is_empty() || holding[0].is_global());
            let is_sure = is_alone && self.container.rendered.is_some();
            return if is_sure {
                self.found(&holding)
            } else {
                self.guessed(&[holding, own_empty].concat())
            };
        }
        if !holding.is_empty() {
            return self.found(&holding);
        }
        if !own_empty.is_empty() {
            return self.found(&own_empty);
        }
        if self.read.is_some() && other_empty.len() == 1 && self.shows_app_version() {
            return self.found(&other_empty);
        }

        let own = possible.iter().filter(|key| self.is_own(key));
        self.guessed(&own.chain(other_empty).collect::<Vec<_>>())
    }

    /// The slot of a key that the user has named.
    pub(super) fn named(&self, key: &Key) -> Slot {
        self.slot(key, self.affixes(key).unwrap_or_default())
    }

    fn found(&self, keys: &[&Key]) -> Candidates {
        let slots = keys.iter().map(|key| Some(self.slot(key, self.affixes(key)?)));
        let certainty = if self.read.is_some() { Certainty::Read } else { Certainty::Found };
        match slots.collect() {
            Some(slots) => Candidates { slots, certainty },
            None => self.guessed(keys),
        }
    }

    fn guessed(&self, keys: &[&Key]) -> Candidates {
        let slots = keys.iter().map(|key| self.named(key)).collect();
        Candidates { slots, certainty: Certainty::Guessed }
    }

    /// The keys that the container's chart sees. Charts often leave an optional tag out of their
    /// values, so a tag that only a template names counts too.
    fn keys_in_reach(&self, subcharts: &BTreeSet<Key>) -> BTreeSet<Key> {
        let values = &self.chart.values;
        let own_chart = &self.container.subchart;
        let mut keys = BTreeSet::from_iter(own_chart.leaves(values));

        keys.retain(|key| {
            // Helm copies the global values into each subchart, and the original wins.
            let is_copy = key.as_global().is_some_and(|global| global.value_in(values).is_some());
            let mut others = subcharts.iter().filter(|other| !own_chart.is_within(other));
            !is_copy && !others.any(|other| key.is_within(other))
        });
        keys.extend(Key::of(["global"]).leaves(values));

        let repositories = keys.iter().filter(|key| key.name() == "repository");
        let beside: Vec<_> = repositories.map(|key| key.parent().child("tag")).collect();
        keys.extend(beside);
        keys.extend(self.read.iter().flatten().cloned());
        keys
    }

    fn may_be_version(&self, key: &Key) -> bool {
        let is_named_by_template = self.read.as_ref().is_some_and(|read| read.contains(key));
        let name = key.name().to_lowercase();
        if self.reference(key).is_some() {
            let is_image = name.contains("image") || is_image_block(&key.parent());
            return self.is_own(key) && (is_image || is_named_by_template);
        }

        match self.owner(key) {
            KeyOwner::Another => false,
            KeyOwner::This(_) if is_digest(key) => self.sibling(key, "tag").is_none(),
            KeyOwner::This(_) => name.ends_with("tag") || name.ends_with("version"),
            KeyOwner::Unnamed => {
                name.ends_with("tag") || (name.ends_with("version") && is_named_by_template)
            }
        }
    }

    /// A template can print a whole list of containers without an `image:` line of its own.
    fn may_be_read(&self, key: &Key) -> bool {
        let Some(read) = &self.read else { return true };
        key.list().is_some() || read.iter().any(|read| key.is_within(read))
    }

    fn holds_version(&self, key: &Key) -> bool {
        let text = self.text(key);
        let Some(rendered) = &self.container.rendered else { return !text.is_empty() };
        if let Some(reference) = self.reference(key) {
            return reference.tag() == rendered.tag() && reference.digest() == rendered.digest();
        }

        if key.value_in(&self.chart.values).is_none() {
            return false;
        }
        let digest_key = if is_digest(key) { Some(key.clone()) } else { self.digest_key(key) };
        let digest = digest_key.map(|key| self.text(&key)).unwrap_or_default();
        let has_digest = rendered.digest().is_some_and(|own| own.ends_with(&digest));
        (has_digest && !digest.is_empty()) || self.shown_affixes(key).is_some()
    }

    fn is_empty_tag(&self, key: &Key) -> bool {
        let is_declared = key.value_in(&self.chart.values).is_some()
            || (!self.container.is_in_subchart() && self.chart.templates.mention(key));
        is_declared && !is_digest(key) && self.text(key).is_empty()
    }

    fn shows_app_version(&self) -> bool {
        self.rendered_tag().zip(self.app_version()).is_some_and(|(tag, app)| tag.contains(app))
    }

    /// What the template puts around the value. It is `None` if that cannot be told.
    fn affixes(&self, key: &Key) -> Option<Affixes> {
        let text = self.text(key);
        if self.reference(key).is_some() || is_digest(key) {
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
        (is_bare || (text.is_empty() && tag == app_version)).then(Affixes::default)
    }

    /// The affixes, if the key holds the tag that the chart rendered.
    fn shown_affixes(&self, key: &Key) -> Option<Affixes> {
        Affixes::between(self.text(key).split('@').next()?, self.rendered_tag()?)
    }

    fn slot(&self, key: &Key, affixes: Affixes) -> Slot {
        let text = self.text(key);
        let is_empty_image = text.is_empty() && key.name().to_lowercase().ends_with("image");
        let form = if self.reference(key).is_some() || is_empty_image {
            Form::Reference
        } else if is_digest(key) {
            Form::Digest(self.digest_form(key.clone()))
        } else {
            Form::Tag { affixes, digest: self.digest_place(key) }
        };

        let repository = match self.owner(key) {
            KeyOwner::This(repository) => Some(repository),
            KeyOwner::Another | KeyOwner::Unnamed => None,
        };
        Slot { key: key.clone(), repository, form }
    }

    fn digest_place(&self, tag: &Key) -> DigestPlace {
        if self.text(tag).contains('@') {
            return DigestPlace::AfterTag;
        }
        if let Some(key) = self.digest_key(tag) {
            return DigestPlace::Key(self.digest_form(key));
        }

        let KeyOwner::This(repository) = self.owner(tag) else { return DigestPlace::Nowhere };
        let is_safe = !self.container.is_in_subchart()
            && self.chart.templates.mention(tag)
            && self.chart.templates.use_only_with(tag, &repository);
        if is_safe { DigestPlace::AfterTag } else { DigestPlace::Nowhere }
    }

    fn digest_key(&self, tag: &Key) -> Option<Key> {
        let in_values = DIGEST_NAMES.iter().find_map(|name| self.sibling(tag, name));
        in_values.or_else(|| {
            let mut read = self.read.iter().flatten();
            read.find(|key| {
                is_digest(key) && key.parent() == tag.parent() && stem(key) == stem(tag)
            })
            .cloned()
        })
    }

    fn digest_form(&self, key: Key) -> DigestKey {
        let text = self.text(&key);
        let is_bare = if !text.is_empty() {
            !text.contains(':')
        } else if self.chart.templates.mention(&key) {
            self.chart.templates.add_algorithm(&key)
        } else {
            !key.name().to_lowercase().ends_with("digest")
        };
        DigestKey { key, is_bare }
    }

    fn owner(&self, key: &Key) -> KeyOwner {
        let mut names = Vec::new();
        if self.reference(key).is_some() {
            names.push(key.clone());
        } else {
            let endings = ["repository", "repo", "image", "name", ""];
            names.extend(endings.iter().filter_map(|ending| self.sibling(key, ending)));
            // A plain `name` is more often that of the component.
            let is_image = is_image_block(&key.parent());
            names.retain(|name| name.name() != "name" || is_image || self.text(name).contains('/'));
            names.retain(|name| !self.text(name).is_empty());
        }

        match names.iter().find(|name| names_repository(&self.text(name), self.repository)) {
            Some(name) => KeyOwner::This(name.clone()),
            None if names.is_empty() => KeyOwner::Unnamed,
            None => KeyOwner::Another,
        }
    }

    /// Whether the repository in the key, or beside it, is that of the container.
    pub(super) fn is_own(&self, key: &Key) -> bool {
        matches!(self.owner(key), KeyOwner::This(_))
    }

    /// The key beside `key` that has its stem and this ending, as `imageDigest` beside `imageTag`.
    fn sibling(&self, key: &Key, ending: &str) -> Option<Key> {
        let parent = key.parent();
        let wanted = stem(key) + ending;
        let mut names = parent.value_in(&self.chart.values)?.as_object()?.keys();
        names.find(|name| simple(name) == wanted).map(|name| parent.child(name))
    }

    /// The value, if it is a whole reference with a tag or a digest.
    fn reference(&self, key: &Key) -> Option<ImageRef> {
        let name = simple(key.name());
        if is_digest(key) || name.ends_with("tag") {
            return None;
        }
        let text = self.text(key);
        let literal = text.rsplit("}}").next()?.trim_start_matches('/');
        let image: ImageRef = literal.parse().ok()?;
        (image.tag().is_some() || image.digest().is_some()).then_some(image)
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
        Some(self.chart.app_version.as_str()).filter(|version| !version.is_empty())
    }
}

/// A name without case and separators, so that `image_tag` equals `imageTag`.
fn simple(name: &str) -> String {
    name.to_lowercase().replace(['_', '-'], "")
}

/// What a name has before its ending, such as `image` for `imageTag`.
fn stem(key: &Key) -> String {
    let name = simple(key.name());
    let mut endings = ["tag", "version"].iter().chain(&DIGEST_NAMES);
    endings.find_map(|ending| name.strip_suffix(ending)).unwrap_or(&name).to_owned()
}

fn is_digest(key: &Key) -> bool {
    let name = simple(key.name());
    DIGEST_NAMES.iter().any(|ending| name.ends_with(ending))
}

fn is_image_block(key: &Key) -> bool {
    simple(key.name()).contains("image")
}
