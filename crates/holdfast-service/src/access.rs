//! The state of access control: the current rules, the keys of issuers, rate limits and the audit log. `checks` applies it to requests.

mod audit;
mod audit_events;
mod audit_output;
mod control;
mod issuer;

pub(crate) use self::audit::Priority;
pub use self::audit::{AuditConfig, AuditLevel, AuditLog};
pub(crate) use self::control::{AccessControl, Revision};
pub use self::issuer::KeySource;
pub(crate) use self::issuer::{Issuer, NoSigner, TrustedKey};
