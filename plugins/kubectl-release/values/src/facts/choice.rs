//! Settles which keys belong to each container, from the candidates and from `--key`.
//!
//! The search may find several keys for one image, such as `web.image.tag` and `worker.image.tag`
//! if both hold the same tag. They are written only if it does not matter which one is right.
//! Otherwise the user must name the key.

use std::{
    collections::{BTreeMap, BTreeSet},
    str::FromStr,
};

use belay_api::shell::quote;
use belay_plugin_core::{
    Error,
    facts::chart_values::{
        Key,
        chart::subcharts,
        key::InvalidKey,
        search::{Candidates, Certainty, Search},
        slot::Slot,
    },
};

use super::installation::{ContainerImage, Installation};

/// The value of `--key`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedKey {
    target: Option<String>,
    key: Key,
}

impl FromStr for NamedKey {
    type Err = InvalidKey;

    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        Ok(match text.split_once('=') {
            Some((target, key)) => Self { target: Some(target.to_owned()), key: key.parse()? },
            None => Self { target: None, key: text.parse()? },
        })
    }
}

/// Returns the option `--key` for a target, ready to be pasted.
pub(super) fn key_option(target: &str, key: &Key) -> String {
    format!("--key {}", quote(&format!("{target}={key}")))
}

/// A container with its keys.
pub(super) struct ChosenKeys<'a> {
    pub image: &'a ContainerImage,
    /// The keys that take the image's version, each with the form in which it is written there.
    pub slots: Vec<Slot>,
    /// Whether the slots may be written without asking the user.
    pub is_sure: bool,
}

/// A container with the keys that the search has found for it.
struct SearchResult<'a> {
    image: &'a ContainerImage,
    search: Search<'a>,
    candidates: Candidates,
}

/// Chooses the keys for each container of the release.
///
/// # Errors
/// It is unclear which target a named key is meant for.
pub(super) fn choose<'a>(
    installation: &'a Installation,
    named_keys: &[NamedKey],
) -> Result<Vec<ChosenKeys<'a>>, Error> {
    let subcharts = subcharts(installation.images.iter().map(|image| &image.container));
    let mut results = Vec::new();
    for image in &installation.images {
        let Some(repository) = image.repository() else { continue };
        let search = Search::new(&installation.chart, &image.container, repository);
        results.push(SearchResult {
            image,
            candidates: search.find_candidates(&subcharts),
            search,
        });
    }

    let mut keys_by_target: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for named in named_keys {
        for target in intended_targets(named, &results)? {
            keys_by_target.entry(target).or_default().push(&named.key);
        }
    }

    let mut choices = Vec::new();
    for result in &results {
        let keys = result.image.target().and_then(|target| keys_by_target.get(target));
        choices.push(result.choose(keys.map_or(&[], Vec::as_slice), &results));
    }
    Ok(choices)
}

/// The targets that a named key is for. Without a target, those are the ones that have it as a
/// candidate, or else the only one that it can be for.
fn intended_targets<'a>(
    named: &NamedKey,
    results: &[SearchResult<'a>],
) -> Result<BTreeSet<&'a str>, Error> {
    let targets = targets_of(results.iter());
    let list = targets.iter().copied().collect::<Vec<_>>().join(", ");

    if let Some(target) = &named.target {
        let target = targets.get(target.as_str()).ok_or_else(|| {
            Error::usage(format!("--key names {target}, but the release's targets are {list}"))
        })?;
        return Ok([*target].into());
    }

    let with_candidate =
        targets_of(results.iter().filter(|result| result.has_candidate(&named.key)));
    if !with_candidate.is_empty() {
        return Ok(with_candidate);
    }

    // The search has not found this key. It can only be assigned if a single target still needs a
    // key, or if the release has a single target.
    let unsure = targets_of(results.iter().filter(|result| !result.is_sure(results)));
    if unsure.len() == 1 {
        return Ok(unsure);
    }
    if targets.len() == 1 {
        return Ok(targets);
    }

    let error = Error::usage(format!("--key {} could be meant for any of {list}", named.key));
    Err(error.with_hint(format!("name the target too: {}", key_option("TARGET", &named.key))))
}

fn targets_of<'r, 'a: 'r>(
    results: impl Iterator<Item = &'r SearchResult<'a>>,
) -> BTreeSet<&'a str> {
    results.filter_map(|result| result.image.target()).collect()
}

impl<'a> SearchResult<'a> {
    /// Prefers the keys that the user has named for the target to the candidates.
    fn choose(&self, named_keys: &[&Key], results: &[Self]) -> ChosenKeys<'a> {
        let image = self.image;
        let slots: Vec<_> = named_keys
            .iter()
            .filter(|key| !self.belongs_to_another_image(key, results))
            .map(|key| self.search.slot_with_assumed_affixes(key))
            .collect();

        if slots.is_empty() {
            ChosenKeys {
                image,
                slots: self.candidates.slots.clone(),
                is_sure: self.is_sure(results),
            }
        } else {
            ChosenKeys { image, slots, is_sure: true }
        }
    }

    fn has_candidate(&self, key: &Key) -> bool {
        self.candidates.slots.iter().any(|slot| slot.key == *key)
    }

    /// Whether a named key belongs to another image of the same target. It then does not apply to
    /// this image.
    fn belongs_to_another_image(&self, key: &Key, results: &[Self]) -> bool {
        let mut neighbours =
            results.iter().filter(|other| other.image.target() == self.image.target());
        !self.search.has_same_repository(key)
            && neighbours.any(|other| other.search.has_same_repository(key))
    }

    /// Whether the candidates can be written without asking the user. With several candidates, it
    /// does not matter which one is right, provided that all of them are in use and that all
    /// containers that may use them get the same version.
    fn is_sure(&self, results: &[Self]) -> bool {
        let Candidates { slots, certainty } = &self.candidates;
        if *certainty == Certainty::Guessed {
            return false;
        }
        if slots.len() == 1 {
            return true;
        }

        let sharing: Vec<_> = results
            .iter()
            .filter(|other| slots.iter().any(|slot| other.has_candidate(&slot.key)))
            .collect();
        // If there are fewer such containers than keys, some key is not used by any of them.
        let are_in_use = *certainty == Certainty::ReadByTemplate || sharing.len() >= slots.len();
        are_in_use && sharing.iter().all(|other| other.image.version() == self.image.version())
    }
}
