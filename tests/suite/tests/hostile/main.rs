//! The operator under hostile input: annotations, responses of GitHub and registries, and forged
//! objects. It rejects and reports each, and neighbouring targets keep working.

mod batch;
mod dice;
mod forge;
mod generator;
mod messages;
mod neighbours;
mod objects;
mod panics;
mod pods;
mod registry;
mod servers;
mod sets;
mod targets;
mod values;
mod workloads;
