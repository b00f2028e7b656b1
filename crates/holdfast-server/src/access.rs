//! The access control of a node: the current rules, rate limits and the audit log. `http::authorize` applies them to
//! requests.

mod audit;
mod audit_events;
mod audit_output;
mod control;

pub(crate) use self::audit::{AuditLog, Priority};
pub(crate) use self::control::{AccessControl, Revision};
