//! Parses a record's manifests once, however many workloads ask about them.

use std::{ops::Deref, sync::OnceLock};

use belay_render_rules::history::History;
use serde_json::Value;

use super::{
    Record,
    chart::{history_of, readable_objects},
};

/// A record, and those of its manifests that somebody has needed.
#[derive(Debug)]
pub struct ParsedRecord {
    record: Record,
    history: OnceLock<History>,
    objects: OnceLock<Vec<Value>>,
    upgrade_hooks: OnceLock<Vec<Value>>,
}

impl ParsedRecord {
    /// The revision in the form that the post-renderer's rules take.
    pub fn history(&self) -> &History {
        self.history.get_or_init(|| history_of(&self.record))
    }

    /// The hooks, and then the objects of the manifest.
    pub(super) fn all_objects(&self) -> &[Value] {
        self.objects.get_or_init(|| parse(self.record.hooks.iter().chain([&self.record.manifest])))
    }

    pub(super) fn upgrade_hook_objects(&self) -> &[Value] {
        self.upgrade_hooks.get_or_init(|| parse(&self.record.upgrade_hooks))
    }
}

impl From<Record> for ParsedRecord {
    fn from(record: Record) -> Self {
        Self {
            record,
            history: OnceLock::new(),
            objects: OnceLock::new(),
            upgrade_hooks: OnceLock::new(),
        }
    }
}

impl Deref for ParsedRecord {
    type Target = Record;

    fn deref(&self) -> &Record {
        &self.record
    }
}

fn parse<'m>(manifests: impl IntoIterator<Item = &'m String>) -> Vec<Value> {
    manifests.into_iter().flat_map(|manifest| readable_objects(manifest)).collect()
}
