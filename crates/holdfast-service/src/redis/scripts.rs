//! The texts of scripts: loading, caching and sharing them.

pub(super) mod cache;
mod commands;
mod spring;
