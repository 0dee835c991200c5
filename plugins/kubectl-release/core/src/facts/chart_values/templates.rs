//! Reads in a chart's templates which values make up an image.
//!
//! Values alone cannot tell two keys with the same image apart, nor show whether a template puts a
//! `v` before an empty tag. This module does not run templates. It recognises the plain ways to
//! write an image, and answers "unknown" for all others.

use std::collections::{BTreeMap, BTreeSet};

use super::{key::Key, slot::Affixes};

/// How a template reads the `appVersion` of `Chart.yaml`.
const APP_VERSION: &str = ".Chart.AppVersion";

#[derive(Debug, Clone, Default)]
pub struct Templates {
    /// The texts of the templates, by their paths in the chart.
    files: BTreeMap<String, String>,
    /// The texts of `define`, by name.
    definitions: BTreeMap<String, String>,
    /// The keys that any template names.
    named_keys: BTreeSet<Key>,
    /// The last names of the words that occur outside the lines of images, such as `tag`.
    names_outside_images: BTreeSet<String>,
    /// The `image:` lines that read each key.
    image_lines_by_key: BTreeMap<Key, BTreeSet<String>>,
}

/// The `image:` lines of a template, and the lines of the named templates that those call.
#[derive(Debug, Default)]
pub struct ImageLines<'t> {
    lines: Vec<&'t str>,
    /// Whether a part of an image comes from a text that is not among the lines.
    is_partial: bool,
}

/// The code between `{{` and `}}`, with the text before it on its line.
struct TemplateAction<'t> {
    before: &'t str,
    code: &'t str,
}

impl Templates {
    pub fn new(mut files: BTreeMap<String, String>) -> Self {
        // Helm only prints the notes, so a value that they read goes into no object.
        files.remove("templates/NOTES.txt");

        let mut definitions = BTreeMap::new();
        // A named template starts with `{{ define "name" }}`. Its `end` is hard to find without a
        // parser, so its text is taken to last until the next `define` or the end of the file.
        for definition in files.values().flat_map(|text| text.split("define \"").skip(1)) {
            if let Some((name, rest)) = definition.split_once('"')
                && let Some((_, body)) = rest.split_once("}}")
            {
                definitions.insert(name.to_owned(), body.to_owned());
            }
        }

        let mut templates = Self { files, definitions, ..Self::default() };
        templates.build_indexes();
        templates
    }

    /// A chart may have hundreds of workloads, and the search for each key must not read them all.
    fn build_indexes(&mut self) {
        let in_images: BTreeSet<_> =
            self.files.keys().flat_map(|path| self.image_lines(path).lines).collect();
        let outside = self.lines().filter(|line| !in_images.contains(line)).flat_map(words);
        let names = outside.filter_map(|word| Some(word.rsplit_once('.')?.1.to_owned()));
        self.names_outside_images = names.collect();

        self.named_keys = self.lines().flat_map(words).filter_map(key_of).collect();

        let lines = self.files.values().flat_map(|text| text.lines());
        for line in lines.filter(|line| line.contains("image:")) {
            for key in actions(line).flat_map(|action| words(action.code)).filter_map(key_of) {
                self.image_lines_by_key.entry(key).or_default().insert(line.to_owned());
            }
        }
    }

    fn lines(&self) -> impl Iterator<Item = &str> {
        self.files.values().flat_map(|text| text.lines())
    }

    /// Whether any template names the key, or a key below it.
    pub fn mentions(&self, key: &Key) -> bool {
        // The keys below a key follow it directly in their order.
        self.named_keys.range(key..).next().is_some_and(|named| named.is_within(key))
    }

    /// The text of the template at `path`.
    pub fn text(&self, path: &str) -> Option<&str> {
        self.files.get(path).map(String::as_str)
    }

    /// The keys from which the template at `path` takes pod annotations. `None` stands for a key
    /// that it reads through a variable or a dot.
    pub fn pod_annotations_keys(&self, path: &str) -> BTreeSet<Option<Key>> {
        let lines = self.text(path).unwrap_or_default().lines().collect();
        let lines = self.with_called_templates(lines).lines;
        let named = lines.into_iter().flat_map(actions).flat_map(|action| words(action.code));
        named.filter(|word| word.ends_with(".podAnnotations")).map(key_of).collect()
    }

    /// Whether a template writes `sha256:` itself, directly before this value.
    pub fn adds_algorithm(&self, key: &Key) -> bool {
        self.lines()
            .flat_map(actions)
            .any(|action| action.before.ends_with("sha256:") && action.reads(key))
    }

    /// Whether one action reads both keys, as when one is the default for the other.
    pub fn reads_together(&self, key: &Key, other: &Key) -> bool {
        self.lines().flat_map(actions).any(|action| action.reads(key) && action.reads(other))
    }

    /// Whether a tag goes only into images of this repository. A digest after it would break a
    /// label, or the image of another repository.
    pub fn uses_only_with(&self, tag: &Key, repository: &Key) -> bool {
        let mut images = self.image_lines_by_key.get(tag).into_iter().flatten();
        !self.names_outside_images.contains(tag.name())
            && images.all(|line| line_reads(line, repository))
    }

    /// Returns the lines that make up the images of the template at `path`.
    pub fn image_lines(&self, path: &str) -> ImageLines<'_> {
        let file = self.files.get(path).map_or("", String::as_str);
        let mut lines = self.with_called_templates(file.lines().collect()).lines;
        lines.retain(|line| line.contains("image:") && !line.trim_start().starts_with('#'));

        // After one of these characters, the YAML value continues on the next line.
        let continues = lines.iter().any(|line| line.trim_end().ends_with([':', '>', '|', '-']));
        let is_partial = lines.is_empty() || continues;
        let all = self.with_called_templates(lines);
        ImageLines { is_partial: is_partial || all.is_partial, ..all }
    }

    /// Adds the lines of every named template that these lines call, directly or not.
    fn with_called_templates<'t>(&'t self, mut lines: Vec<&'t str>) -> ImageLines<'t> {
        let mut seen = BTreeSet::new();
        let mut is_partial = false;
        // The list grows while it is read, so that the added lines are searched for calls too.
        let mut next = 0;
        while let Some(&line) = lines.get(next) {
            next += 1;
            for name in called_templates(line).filter(|&name| seen.insert(name)) {
                match self.definitions.get(name) {
                    Some(text) => lines.extend(text.lines()),
                    None => is_partial = true,
                }
            }
        }
        ImageLines { lines, is_partial }
    }
}

impl ImageLines<'_> {
    /// The values that the lines read. It is `None` if they may read others too, as through a
    /// variable, `with` or `range`.
    pub fn keys(&self) -> Option<BTreeSet<Key>> {
        let mut image_lines = self.lines.iter().filter(|line| line.contains("image:"));
        if self.is_partial || image_lines.any(|line| has_unclosed_action(line)) {
            return None;
        }

        let mut keys = BTreeSet::new();
        for action in self.lines.iter().flat_map(|line| actions(line)) {
            // In `include "name" .`, the dot reads no value by itself.
            let passes_context = called_templates(action.code).next().is_some();
            for word in words(action.code).filter(|word| word.starts_with(['.', '$'])) {
                let is_context = passes_context && matches!(word, "." | "$");
                if let Some(key) = key_of(word) {
                    keys.insert(key);
                } else if !is_context && !word.contains(".Chart.") {
                    // Any other reference than one to the chart's metadata may lead to a value.
                    return None;
                }
            }
        }
        Some(keys)
    }

    /// What the template would put around a tag in `key`, which was empty when it rendered `tag`.
    pub fn affixes(&self, key: &Key, tag: &str, app_version: &str) -> Option<Affixes> {
        let actions = self.lines.iter().flat_map(|line| actions(line));
        actions
            .filter(|action| action.reads(key))
            .find_map(|action| action.affixes(tag, app_version))
    }
}

impl TemplateAction<'_> {
    fn reads(&self, key: &Key) -> bool {
        words(self.code).filter_map(key_of).any(|named| named == *key)
    }

    /// What this action puts around a tag that is set. `tag` is what it rendered from an empty one.
    fn affixes(&self, tag: &str, app_version: &str) -> Option<Affixes> {
        // If the `appVersion` stood in for the empty tag, the result shows what is put around it.
        let uses_printf = self.code.contains("print");
        if !uses_printf
            && self.code.contains(APP_VERSION)
            && let Some(affixes) = Affixes::between(app_version, tag)
        {
            return Some(affixes);
        }

        // `default (printf "v%s" .Chart.AppVersion)` adds nothing to a tag that is set.
        let formats_default = self.code.contains(&format!("\" {APP_VERSION}"));
        let format = self.code.split_once("%s\"").map(|(start, _)| start);
        // A format with a colon, such as `"%s:%s"`, makes the whole image whatever the default is.
        let formats_image = format.is_some_and(|start| start.contains(':'));
        let before_tag =
            if uses_printf && (formats_image || !formats_default) { format? } else { self.before };

        // The prefix is what stands between the colon after the repository and the tag.
        match before_tag.rsplit_once(':')?.1 {
            prefix @ ("" | "v") => Some(Affixes::from_prefix(prefix)),
            _ => None,
        }
    }
}

fn line_reads(line: &str, key: &Key) -> bool {
    actions(line).any(|action| action.reads(key))
}

fn has_unclosed_action(line: &str) -> bool {
    line.matches("{{").count() > line.matches("}}").count()
}

/// Returns the actions of a line, without comments.
fn actions(line: &str) -> impl Iterator<Item = TemplateAction<'_>> {
    let parts = line.split("}}").filter_map(|part| part.split_once("{{"));
    let actions = parts.map(|(before, code)| TemplateAction { before, code });
    actions.filter(|action| !action.code.trim_start_matches(['-', ' ']).starts_with("/*"))
}

fn words(code: &str) -> impl Iterator<Item = &str> {
    code.split(|letter: char| !letter.is_alphanumeric() && !"_.$".contains(letter))
}

/// The key in a word such as `$.Values.image.tag`.
fn key_of(word: &str) -> Option<Key> {
    Some(Key::from_names(word.split_once(".Values.")?.1.split('.')))
}

/// The names of the templates that a text calls.
fn called_templates(text: &str) -> impl Iterator<Item = &str> {
    let calls = ["include \"", "template \""].into_iter().flat_map(|call| text.split(call).skip(1));
    calls.filter_map(|rest| Some(rest.split_once('"')?.0))
}
