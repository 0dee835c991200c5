//! The operator's KEDA pauses, with the real KEDA, the real HPA controller, and a metric that the
//! test sets.

mod access;
mod down;
mod failing;
mod foreign;
mod loan;
mod modes;
mod objects;
mod old_server;
mod roll;
mod scene;
mod sweep;
