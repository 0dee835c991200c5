//! What users install: the packages of `cargo xtask dist`, and the programs from a git URL.
#![cfg(target_os = "linux")]

mod container;
mod git;
mod home;
mod image;
mod install;
mod names;
mod packed;
mod push;
mod release;
