//! The chart together with KEDA's CRDs.

mod admission;
mod uninstall;
