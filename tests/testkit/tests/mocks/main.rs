//! Tests of the mocks that need no control plane.

mod fault;
mod github;
