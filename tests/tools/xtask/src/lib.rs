//! The static checks of `cargo xtask`.
//!
//! They are in a library so that they can be tested as pure functions.

pub mod checks;
