//! The static checks and the test count floor of `cargo xtask`.
//!
//! They are in a library so that they can be tested as pure functions.

pub mod checks;
pub mod floors;
