//! `kubectl release` on the real control plane: its output for real objects, its exit codes, and
//! its behaviour without permissions or a reachable server.

mod access;
mod advice;
mod applications;
mod approve;
mod chart_tag;
mod completion;
mod crowded;
mod doctor;
mod exits;
mod flags;
mod forecast;
mod formats;
mod habits;
mod helms;
mod history;
mod hold;
mod json_keys;
mod kinds;
mod leave;
mod list;
mod liveness;
mod mockups;
mod needs_krew;
mod outdated;
mod owners;
mod plans;
mod present;
mod proxies;
mod quiet;
mod rollback;
mod run;
mod scene;
mod settings;
mod shown;
mod state;
mod status;
mod tasks;
mod terminal;
mod values;
mod why;

use belay_suite::scripted_registry;
