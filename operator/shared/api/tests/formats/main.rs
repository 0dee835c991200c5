//! Tests how objects and values are written as JSON.

mod objects;
