//! The reads that only `values` makes.

pub(crate) mod installation;
