//! `kubectl release` on the real control plane: its output for real objects, its exit codes, and
//! its behaviour without permissions or a reachable server.

mod access;
mod advice;
mod applications;
mod approve;
mod completion;
mod doctor;
mod exits;
mod flags;
mod forecast;
mod formats;
mod habits;
mod helms;
mod history;
mod hold;
mod kinds;
mod krew;
mod leave;
mod list;
mod liveness;
mod mockups;
mod owners;
mod present;
mod proxies;
mod rollback;
mod run;
mod scene;
#[expect(dead_code, reason = "the operator's tests use the rest")]
#[path = "../operator/scripted_registry.rs"]
mod scripted_registry;
mod shown;
mod status;
mod tasks;
mod terminal;
mod why;
