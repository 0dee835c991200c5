//! The operator against the real API server and its controllers, a scripted GitHub and a registry.

mod admission;
mod automation;
mod backup;
mod clocks;
mod columns;
mod containers;
mod debug;
mod drivers;
mod failing;
mod fixed_tag;
mod github;
mod group;
mod hold;
mod images;
mod instances;
mod kinds;
mod lifetime;
mod limitations;
mod migrations;
mod needs_argo;
mod notifications;
mod outages;
mod ownership;
mod persons;
mod pipelines;
mod policies;
mod quiet;
mod rollback;
mod rollback_course;
mod rolls;
mod selection;
mod silence;
mod tags;
mod verdict;
mod warmup;

use belay_suite::{operator::support, scripted_registry};
