//! Repository-wide checks of crate dependencies, documentation and test conventions.
#![allow(clippy::unwrap_used, reason = "a test may")]

mod alerts;
mod api_types;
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
mod shipped;
mod stages;
mod tests_behave;
mod tour;
mod versions;
mod workflow;
