//! The post-renderer under the real Helm 3 and Helm 4, against the real API server.

mod agreement;
mod alerts;
mod charts;
mod dialect;
mod differential;
mod errors;
mod fake_server;
mod fields;
mod guide;
mod helm_flags;
mod hostile;
mod hostile_input;
mod incidents;
mod lifetime;
mod live_file;
mod matrix;
mod place;
mod plugin;
mod refusals;
mod release;
mod runs;
mod schema;
mod scripts;
mod stories;
mod story;
mod waits;
