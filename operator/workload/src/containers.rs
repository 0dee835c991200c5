//! Which containers of a workload Belay follows.

use std::{fmt, str::FromStr};

use belay_api::limits;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

const INIT: &str = "init:";

/// A container of a pod template: `NAME`, or `init:NAME` for an init container.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContainerName {
    pub is_init: bool,
    pub name: String,
}

/// A container of the live pod template.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LiveContainer {
    pub name: ContainerName,
    pub image: String,
}

impl ContainerName {
    /// The field of the pod spec that lists this container.
    pub fn list(&self) -> &'static str {
        if self.is_init { "initContainers" } else { "containers" }
    }
}

impl FromStr for ContainerName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (is_init, name) = match text.strip_prefix(INIT) {
            Some(name) => (true, name),
            None => (false, text),
        };
        let is_label = !name.is_empty()
            && name.len() <= 63
            && name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
            && !name.starts_with('-')
            && !name.ends_with('-');
        if is_label {
            Ok(Self { is_init, name: name.to_owned() })
        } else {
            Err(format!("{:?} is not a valid container name", limits::clip(text, 70)))
        }
    }
}

impl fmt::Display for ContainerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let init = if self.is_init { INIT } else { "" };
        write!(f, "{init}{}", self.name)
    }
}

impl Serialize for ContainerName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ContainerName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

/// The containers that the annotation `container` lists, in its order. Without the annotation, the
/// workload must have exactly one container that is not an init container.
pub fn followed_containers(
    annotation: Option<&str>,
    live: &[LiveContainer],
) -> Result<Vec<ContainerName>, String> {
    let Some(annotation) = annotation else { return only(live) };
    let mut containers: Vec<ContainerName> = Vec::new();
    for name in names(annotation) {
        let name = name?;
        if containers.contains(&name) {
            return Err(format!("{name} is listed twice"));
        }
        if containers.len() == limits::CONTAINERS {
            return Err(format!("more than {} containers", limits::CONTAINERS));
        }
        if !live.iter().any(|one| one.name == name) {
            return Err(format!("there is no container {name}; it has {}", list(live)));
        }
        containers.push(name);
    }
    Ok(containers)
}

/// The post-renderer's cautious form of [`followed_containers`]. The two agree on every valid
/// annotation. If it is invalid or missing, the operator may have moved the image before, and keeping
/// an image does less harm than resetting it.
pub fn may_be_followed(annotation: Option<&str>, container: &ContainerName) -> bool {
    annotation.map_or(!container.is_init, |annotation| {
        names(annotation).any(|name| name.as_ref() == Ok(container))
    })
}

fn names(annotation: &str) -> impl Iterator<Item = Result<ContainerName, String>> {
    annotation.split(',').map(|name| name.trim().parse())
}

fn only(live: &[LiveContainer]) -> Result<Vec<ContainerName>, String> {
    let mut ordinary = live.iter().filter(|one| !one.name.is_init);
    match (ordinary.next(), ordinary.next()) {
        (Some(only), None) => Ok(vec![only.name.clone()]),
        (None, _) => Err("the workload has no containers".to_owned()),
        _ => Err(format!("it is needed, because there are several: {}", list(live))),
    }
}

fn list(live: &[LiveContainer]) -> String {
    let names: Vec<_> = live.iter().take(10).map(|one| one.name.to_string()).collect();
    limits::clip(&names.join(", "), 300)
}
