//! Reads the images of the cluster, and asks their registries about them.

pub(crate) mod images;
pub(crate) mod operator_access;
pub(crate) mod registries;
