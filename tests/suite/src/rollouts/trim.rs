//! Turns watch events into a recording: only the fields that verdicts need, with constant names and
//! times.

use std::collections::{BTreeMap, HashMap};

use anyhow::{Context as _, Result};
use jiff::{SignedDuration, Timestamp, Unit};
use serde_json::{Map, Value};

use super::recording::{Applied, Change, Head, Moment, Recording, What};

/// The Unix time at which every recording begins.
pub const BEGINNING: i64 = 946_684_800;
/// The namespace's name in every recording.
const NAMESPACE: &str = "shop";

pub const HASH: &str = "pod-template-hash";

/// A watch event, or an action of the recorder.
#[derive(Debug, Clone)]
pub struct Seen {
    pub at: Timestamp,
    /// The resourceVersion that it produced, or else the last one seen before it.
    pub version: u64,
    pub what: Raw,
}

#[derive(Debug, Clone)]
pub enum Raw {
    /// An image was written.
    Applied(Applied),
    /// Any other action.
    Did(String),
    /// An event of an object.
    Object {
        kind: Kind,
        name: String,
        /// Whether this event deleted the object.
        gone: bool,
        object: Value,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    Deployment,
    ReplicaSet,
    Pod,
}

/// The fields to keep. For a list, it applies to every element.
enum Keep {
    All,
    Fields(&'static [(&'static str, Self)]),
}

const CONTAINERS: Keep = Keep::Fields(&[("name", Keep::All), ("image", Keep::All)]);
const PROBED: Keep =
    Keep::Fields(&[("name", Keep::All), ("image", Keep::All), ("livenessProbe", Keep::All)]);
const VOLUMES: Keep = Keep::Fields(&[("name", Keep::All), ("secret", Keep::All)]);
const TEMPLATE: Keep = Keep::Fields(&[
    ("metadata", Keep::Fields(&[("annotations", Keep::All)])),
    ("spec", Keep::Fields(&[("initContainers", CONTAINERS), ("containers", CONTAINERS)])),
]);
const HASH_LABEL: Keep = Keep::Fields(&[(HASH, Keep::All)]);
const CONDITIONS: Keep = Keep::Fields(&[
    ("type", Keep::All),
    ("status", Keep::All),
    ("reason", Keep::All),
    ("message", Keep::All),
    ("lastTransitionTime", Keep::All),
]);
const STATUSES: Keep = Keep::Fields(&[
    ("name", Keep::All),
    ("imageID", Keep::All),
    ("ready", Keep::All),
    ("restartCount", Keep::All),
    ("state", Keep::All),
    ("lastState", Keep::All),
]);
const DEPLOYMENT: Keep = Keep::Fields(&[
    (
        "metadata",
        Keep::Fields(&[
            ("generation", Keep::All),
            ("creationTimestamp", Keep::All),
            ("annotations", Keep::All),
        ]),
    ),
    (
        "spec",
        Keep::Fields(&[
            ("replicas", Keep::All),
            ("paused", Keep::All),
            ("minReadySeconds", Keep::All),
            ("progressDeadlineSeconds", Keep::All),
            ("strategy", Keep::All),
            ("template", TEMPLATE),
        ]),
    ),
    ("status", Keep::All),
]);
const REPLICA_SET: Keep = Keep::Fields(&[
    ("metadata", Keep::Fields(&[("labels", HASH_LABEL)])),
    ("spec", Keep::Fields(&[("replicas", Keep::All), ("template", TEMPLATE)])),
    ("status", Keep::All),
]);
const POD: Keep = Keep::Fields(&[
    (
        "metadata",
        Keep::Fields(&[
            ("labels", HASH_LABEL),
            ("creationTimestamp", Keep::All),
            ("deletionTimestamp", Keep::All),
        ]),
    ),
    (
        "spec",
        Keep::Fields(&[
            ("initContainers", CONTAINERS),
            ("containers", PROBED),
            ("volumes", VOLUMES),
        ]),
    ),
    (
        "status",
        Keep::Fields(&[
            ("phase", Keep::All),
            ("reason", Keep::All),
            ("message", Keep::All),
            ("startTime", Keep::All),
            ("conditions", CONDITIONS),
            ("initContainerStatuses", STATUSES),
            ("containerStatuses", STATUSES),
        ]),
    ),
]);

impl Kind {
    fn keep(self) -> &'static Keep {
        match self {
            Self::Deployment => &DEPLOYMENT,
            Self::ReplicaSet => &REPLICA_SET,
            Self::Pod => &POD,
        }
    }

    fn moment(self, change: Change) -> What {
        match self {
            Self::Deployment => What::Deployment(change),
            Self::ReplicaSet => What::ReplicaSet(change),
            Self::Pod => What::Pod(change),
        }
    }
}

impl Keep {
    /// The kept fields, without those that end up null or empty.
    fn of(&self, value: &Value) -> Option<Value> {
        let kept = match (self, value) {
            (_, Value::Null) => return None,
            (Self::All, value) => value.clone(),
            (Self::Fields(_), Value::Array(items)) => {
                Value::Array(items.iter().filter_map(|item| self.of(item)).collect())
            }
            (Self::Fields(fields), Value::Object(object)) => Value::Object(
                fields
                    .iter()
                    .filter_map(|(name, keep)| {
                        Some(((*name).to_owned(), keep.of(object.get(*name)?)?))
                    })
                    .collect(),
            ),
            (Self::Fields(_), _) => return None,
        };
        let is_empty = match &kept {
            Value::Array(items) => items.is_empty(),
            Value::Object(object) => object.is_empty(),
            _ => false,
        };
        (!is_empty).then_some(kept)
    }
}

/// Builds a recording from the events of a namespace. Fails if there was no Deployment.
pub fn trim(head: Head, namespace: &str, mut seen: Vec<Seen>) -> Result<Recording> {
    // Watches of different kinds deliver events a few milliseconds out of order, so sort by
    // version. An action goes before the event that it caused or, if it produced no version, after
    // the latest event.
    seen.sort_by_key(|event| {
        let rank = match event.what {
            Raw::Applied(_) => 0,
            Raw::Object { .. } => 1,
            Raw::Did(_) => 2,
        };
        (event.version, rank)
    });

    // No event may have a later time than one that follows it.
    let mut latest = Timestamp::MAX;
    for event in seen.iter_mut().rev() {
        latest = latest.min(event.at);
        event.at = latest;
    }

    let first = seen.first().context("nothing was seen")?.version;
    let constants = Constants::of(namespace, &seen)?;
    let mut last: HashMap<(Kind, String), Map<String, Value>> = HashMap::new();
    let mut moments = Vec::new();
    for event in seen {
        let what = match event.what {
            Raw::Applied(applied) => {
                What::Applied(Applied { time: constants.time(applied.time), ..applied })
            }
            Raw::Did(what) => What::Did(constants.text(&what)),
            Raw::Object { kind, name, gone, object } => {
                let mut kept = match kind.keep().of(&object) {
                    Some(Value::Object(kept)) => kept,
                    _ => Map::new(),
                };
                kept.values_mut().for_each(|value| constants.apply(value));
                let before = last.insert((kind, name.clone()), kept.clone()).unwrap_or_default();
                kept.retain(|section, value| before.get(section) != Some(value));
                let name = constants.text(&name);
                let version = event.version - first;
                kind.moment(Change { name, version, gone, sections: kept })
            }
        };
        let at = constants.time(event.at).round(Unit::Millisecond).context("round a time")?;
        moments.push(Moment { at, what });
    }
    Ok(Recording { head, moments })
}

/// Names and times that differ between runs, and their replacements.
struct Constants {
    shift: SignedDuration,
    words: Vec<(String, String)>,
}

impl Constants {
    fn of(namespace: &str, seen: &[Seen]) -> Result<Self> {
        let mut created = None;
        let mut sets: BTreeMap<String, (String, usize)> = BTreeMap::new();
        let mut pods = Vec::new();
        let mut owners = Vec::new();
        for event in seen {
            let Raw::Object { kind, name, object, .. } = &event.what else { continue };
            let hash = object["metadata"]["labels"][HASH].as_str().unwrap_or_default();
            match kind {
                Kind::Deployment if created.is_none() => {
                    created = object["metadata"]["creationTimestamp"]
                        .as_str()
                        .and_then(|text| text.parse::<Timestamp>().ok());
                }
                Kind::ReplicaSet if !sets.contains_key(hash) => {
                    let letter = letter(sets.len());
                    owners.push((name.clone(), name.replace(hash, &letter)));
                    owners.push((hash.to_owned(), letter.clone()));
                    sets.insert(hash.to_owned(), (letter, 0));
                }
                Kind::Pod if !pods.iter().any(|(known, _)| known == name) => {
                    if let Some((letter, count)) = sets.get_mut(hash) {
                        *count += 1;
                        pods.push((name.clone(), format!("web-{letter}-{count}")));
                    }
                }
                _ => {}
            }
        }

        let created = created.context("no Deployment was seen")?;
        let beginning = Timestamp::from_second(BEGINNING).context("the constant beginning")?;
        // Longer names first, because a pod's name starts with its ReplicaSet's.
        let mut words = pods;
        words.extend(owners);
        words.push((namespace.to_owned(), NAMESPACE.to_owned()));
        Ok(Self { shift: beginning.duration_since(created), words })
    }

    fn time(&self, time: Timestamp) -> Timestamp {
        time.saturating_add(self.shift).unwrap_or(Timestamp::MAX)
    }

    fn text(&self, text: &str) -> String {
        self.words.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to))
    }

    fn apply(&self, value: &mut Value) {
        match value {
            Value::String(text) => {
                *text = match text.parse::<Timestamp>() {
                    Ok(time) => self.time(time).to_string(),
                    Err(_) => self.text(text),
                };
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.apply(item)),
            Value::Object(object) => object.values_mut().for_each(|value| self.apply(value)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}

/// Names a ReplicaSet by its number: a, b, c and so on.
fn letter(number: usize) -> String {
    let offset = u8::try_from(number % 26).unwrap_or_default();
    char::from(b'a' + offset).to_string()
}
