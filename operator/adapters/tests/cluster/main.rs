//! Tests the operator's reads and writes against a real API server: each step of a plan and its
//! failures, the pod watch with the real Deployment controller, Leases, and RBAC.

mod admission;
mod apply;
mod bed;
mod lease;
mod needs_keda;
mod pods;
mod reads;
mod records;
mod target;
