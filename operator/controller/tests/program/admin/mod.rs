//! The two HTTP servers, over real connections.

mod bounds;
mod pages;
mod support;
mod webhook;
