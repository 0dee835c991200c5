//! `kubectl release dashboard` on the real control plane, with the real operator.

mod needs_browser;
mod requests;
mod served;
