//! Repository-wide checks of crate dependencies, documentation and test conventions.
#![allow(clippy::unwrap_used, reason = "a test may")]

mod alerts;
mod codes;
mod dependencies;
mod docker_context;
mod features;
mod files;
mod guarantees;
mod imports;
mod layers;
mod links;
mod phrases;
mod registries;
mod release;
mod shipped;
mod sleeps_and_ports;
mod stages;
mod tour;
mod versions;
mod workflow;
