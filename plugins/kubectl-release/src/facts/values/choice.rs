//! Settles which keys belong to each container, from the candidates and from `--key`.

use std::{collections::BTreeSet, str::FromStr};

use belay_api::shell::quote;

use super::{
    chart::subcharts,
    installation::{Image, Installation},
    key::{InvalidKey, Key},
    search::{Candidates, Certainty, Search},
    slot::Slot,
};
use crate::Error;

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

/// The option that names a key for a target, ready to be pasted.
pub(super) fn option(target: &str, key: &Key) -> String {
    format!("--key {}", quote(&format!("{target}={key}")))
}

/// A container with its keys.
pub(super) struct Choice<'a> {
    pub image: &'a Image,
    pub slots: Vec<Slot>,
    pub is_sure: bool,
}

/// A container with the keys that the search has found for it.
struct Searched<'a> {
    image: &'a Image,
    search: Search<'a>,
    candidates: Candidates,
}

/// Chooses for each container of the release.
///
/// # Errors
/// It is unclear which target a named key is meant for.
pub(super) fn choose<'a>(
    installation: &'a Installation,
    named: &[NamedKey],
) -> Result<Vec<Choice<'a>>, Error> {
    let subcharts = subcharts(installation.images.iter().map(|image| &image.container));
    let mut all = Vec::new();
    for image in &installation.images {
        let Some(repository) = image.repository() else { continue };
        let search = Search::new(&installation.chart, &image.container, repository);
        all.push(Searched { image, candidates: search.candidates(&subcharts), search });
    }

    let mut keys_of_targets = Vec::new();
    for named in named {
        keys_of_targets.extend(meant(named, &all)?.into_iter().map(|target| (target, &named.key)));
    }

    let choice = |searched: &Searched<'a>| {
        let Searched { image, search, candidates } = searched;
        let keys = keys_of_targets.iter().filter(|(target, _)| Some(*target) == image.target());
        let slots: Vec<_> = keys
            .filter(|(_, key)| !searched.leaves_to_a_neighbour(key, &all))
            .map(|(_, key)| search.named(key))
            .collect();
        if slots.is_empty() {
            Choice { image, slots: candidates.slots.clone(), is_sure: searched.is_sure(&all) }
        } else {
            Choice { image, slots, is_sure: true }
        }
    };
    Ok(all.iter().map(choice).collect())
}

/// The targets that a named key is for. Without a target, those are the ones that have it as a
/// candidate, or else the only one that it can be for.
fn meant<'a>(named: &NamedKey, all: &[Searched<'a>]) -> Result<BTreeSet<&'a str>, Error> {
    let targets = |wanted: &dyn Fn(&Searched<'a>) -> bool| -> BTreeSet<&'a str> {
        let chosen = all.iter().filter(|searched| wanted(searched));
        chosen.filter_map(|searched| searched.image.target()).collect()
    };
    let every = targets(&|_| true);
    let list = every.iter().copied().collect::<Vec<_>>().join(", ");

    if let Some(target) = &named.target {
        let target = every.get(target.as_str()).ok_or_else(|| {
            Error::usage(format!("--key names {target}, but the release's targets are {list}"))
        })?;
        return Ok([*target].into());
    }

    let with_candidate = targets(&|searched| searched.has(&named.key));
    if !with_candidate.is_empty() {
        return Ok(with_candidate);
    }
    let unsure = targets(&|searched| !searched.is_sure(all));
    [unsure, every].into_iter().find(|targets| targets.len() == 1).ok_or_else(|| {
        Error::usage(format!("--key {} could be meant for any of {list}", named.key))
            .hint(format!("name the target too: {}", option("TARGET", &named.key)))
    })
}

impl Searched<'_> {
    fn has(&self, key: &Key) -> bool {
        self.candidates.slots.iter().any(|slot| slot.key == *key)
    }

    /// Whether a named key belongs to another image of the same target. It then does not apply to
    /// this image.
    fn leaves_to_a_neighbour(&self, key: &Key, all: &[Self]) -> bool {
        let mut neighbours = all.iter().filter(|other| other.image.target() == self.image.target());
        !self.search.is_own(key) && neighbours.any(|other| other.search.is_own(key))
    }

    /// Whether the candidates can be written without asking the user. With several candidates, it
    /// does not matter which one is right, provided that all of them are in use and that all
    /// containers that may use them get the same version.
    fn is_sure(&self, all: &[Self]) -> bool {
        let Candidates { slots, certainty } = &self.candidates;
        if *certainty == Certainty::Guessed {
            return false;
        }
        if slots.len() == 1 {
            return true;
        }

        let users: Vec<_> =
            all.iter().filter(|other| slots.iter().any(|slot| other.has(&slot.key))).collect();
        let are_in_use = *certainty == Certainty::Read || users.len() >= slots.len();
        are_in_use && users.iter().all(|other| other.image.version() == self.image.version())
    }
}
