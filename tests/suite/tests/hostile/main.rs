//! The operator under hostile input: annotations, responses of GitHub and registries, and forged
//! objects. It rejects and reports each, and neighbouring targets keep working.

mod forge;
mod messages;
mod neighbours;
mod objects;
mod panics;
mod registry;
mod servers;
mod sets;
mod targets;
mod workloads;
