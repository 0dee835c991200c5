//! Runs `belay-operator explain` against the mock GitHub.

mod errors;
mod gates;
mod support;
mod tags;
