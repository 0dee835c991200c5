//! The containers of a pod template.

use std::{fmt, str::FromStr};

use belay_api::limits;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::text::is_dns_label;

const INIT_PREFIX: &str = "init:";
/// An error quotes this much of an invalid name, which is more than any valid one has.
const MAX_QUOTED_LENGTH: usize = 70;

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

/// Text that is not a valid [`ContainerName`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a valid container name")]
pub struct InvalidContainerName {
    text: String,
}

impl ContainerName {
    /// The field of the pod spec that lists this container.
    pub fn list_field(&self) -> &'static str {
        if self.is_init { "initContainers" } else { "containers" }
    }
}

impl FromStr for ContainerName {
    type Err = InvalidContainerName;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_init = text.starts_with(INIT_PREFIX);
        let name = text.strip_prefix(INIT_PREFIX).unwrap_or(text);
        if !is_dns_label(name) {
            return Err(InvalidContainerName { text: limits::clip(text, MAX_QUOTED_LENGTH) });
        }

        Ok(Self { is_init, name: name.to_owned() })
    }
}

impl fmt::Display for ContainerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = if self.is_init { INIT_PREFIX } else { "" };
        write!(f, "{prefix}{}", self.name)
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
