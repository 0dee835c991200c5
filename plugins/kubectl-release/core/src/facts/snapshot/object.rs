//! Keeps an object both as this version's type and as JSON.
//!
//! A newer operator may write fields that the plugin does not know. They must still appear in
//! JSON and YAML output.

use kube::api::DynamicObject;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Fact;
use crate::{
    error::Error,
    print::object::{without_failure_log, without_managed_fields},
};

/// An object in both typed and raw form.
#[derive(Debug, Clone, PartialEq)]
pub struct Object<T> {
    pub value: T,
    /// The object as JSON, with the fields that only another version knows, but without
    /// `managedFields` and the lines of a log.
    pub raw: Value,
}

impl<T: DeserializeOwned> Object<T> {
    /// Deserializes an object into this version's type, and keeps the raw form too.
    pub fn parse(object: DynamicObject) -> Result<Self, Error> {
        let raw = serde_json::to_value(object)
            .map_err(|error| Error::other(format!("read the object: {error}")))?;
        let value = deserialize_object(&raw)?;
        Ok(Self { value, raw: without_failure_log(without_managed_fields(raw)) })
    }
}

impl<T> Fact<Vec<Object<T>>> {
    /// Iterates over the objects, or over none if they are unknown.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.value().into_iter().flatten().map(|object| &object.value)
    }
}

/// Deserializes an object into this version's type.
pub fn deserialize_object<T: DeserializeOwned>(raw: &Value) -> Result<T, Error> {
    T::deserialize(raw).map_err(|error| Error::other(format!("read the object: {error}")))
}
