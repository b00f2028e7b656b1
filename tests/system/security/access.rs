//! Authentication, permissions, quotas and auditing on real nodes.

mod audit;
mod commands;
mod owners;
mod permissions;
mod quotas;
mod revocation;
mod routes;
pub(crate) mod secured;
pub(crate) mod tokens;
