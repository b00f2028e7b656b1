//! Callers, rights, quotas and audit, on real nodes.

mod audit;
mod commands;
mod owners;
mod quotas;
mod revocation;
mod rights;
mod routes;
pub(crate) mod secured;
pub(crate) mod tokens;
