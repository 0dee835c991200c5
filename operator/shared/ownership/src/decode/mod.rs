//! Decodes `managedFields` entry by entry, with a limit on every size.
//!
//! One bad entry must not hide the owners in the others. So each entry ends up either as decoded or
//! as undecodable, and only a value that is not a list is an error.

mod entry;
mod seeds;

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use serde::{
    Deserializer,
    de::{IgnoredAny, SeqAccess, Visitor},
};
use serde_json::Value;

pub(crate) use self::entry::DecodedEntry;
use self::{entry::RawEntry, seeds::EntrySeed};
use crate::{MAX_ENTRIES, MAX_JSON_BYTES, Problem, ReadError, Undecodable};

/// The result of decoding. Each entry is either decoded or undecodable.
#[derive(Debug, Default)]
pub(crate) struct DecodedEntries {
    pub(crate) decoded: Vec<DecodedEntry>,
    pub(crate) undecodable: Vec<Undecodable>,
    /// The length of the list, including the entries beyond [`MAX_ENTRIES`].
    pub(crate) total: usize,
}

impl DecodedEntries {
    pub(crate) fn from_typed(typed: &[ManagedFieldsEntry]) -> Self {
        let mut entries = Self { total: typed.len(), ..Self::default() };
        for entry in typed.iter().take(MAX_ENTRIES) {
            entries.add(seeds::read_typed(entry));
        }

        entries.report_ignored();
        entries
    }

    pub(crate) fn from_value(value: &Value) -> Result<Self, ReadError> {
        Self::from_deserializer(value).map_err(to_read_error)
    }

    pub(crate) fn from_json(json: &[u8]) -> Result<Self, ReadError> {
        if json.len() > MAX_JSON_BYTES {
            return Err(ReadError::TooLarge { bytes: json.len(), limit: MAX_JSON_BYTES });
        }

        let mut deserializer = serde_json::Deserializer::from_slice(json);
        let entries = Self::from_deserializer(&mut deserializer).map_err(to_read_error)?;
        deserializer.end().map_err(ReadError::Json)?;
        Ok(entries)
    }

    pub(crate) fn from_deserializer<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Self, D::Error> {
        let mut entries = Self::default();
        deserializer.deserialize_any(ListVisitor { entries: &mut entries })?;

        entries.report_ignored();
        Ok(entries)
    }

    fn add(&mut self, raw: RawEntry) {
        match raw.validate() {
            Ok(entry) => self.decoded.push(entry),
            Err(undecodable) => self.undecodable.push(undecodable),
        }
    }

    fn report_ignored(&mut self) {
        if self.total > MAX_ENTRIES {
            let ignored = self.total - MAX_ENTRIES;
            let problem = Problem::TooManyEntries { ignored };
            self.undecodable.push(Undecodable::without_manager(problem));
        }
    }
}

fn to_read_error(error: serde_json::Error) -> ReadError {
    // The visitors accept any value inside the list, so only the outermost type can be wrong.
    if error.is_data() { ReadError::NotAList } else { ReadError::Json(error) }
}

/// Reads the list of entries. Null counts as an empty list.
struct ListVisitor<'a> {
    entries: &'a mut DecodedEntries,
}

impl<'de> Visitor<'de> for ListVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of managedFields entries")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while self.entries.total < MAX_ENTRIES {
            let Some(entry) = list.next_element_seed(EntrySeed)? else { return Ok(()) };
            self.entries.total += 1;
            self.entries.add(entry);
        }

        // Entries beyond the limit are only counted.
        while list.next_element::<IgnoredAny>()?.is_some() {
            self.entries.total += 1;
        }
        Ok(())
    }
}
