//! Who may do what: the access policy, API keys and decisions. The crate reads no clock and does no IO.
//!
//! [`parse()`] turns an access policy into a [`Policy`]. [`Rules`] combine the policy with what a node allows without one.
//! They turn the [`Credentials`] of a request into a [`Principal`], which decides each [`Need`].

mod bucket;
mod credentials;
mod diff;
#[cfg(test)]
mod fuzz;
mod key;
mod parse;
mod pattern;
mod policy;
mod rules;

pub use bucket::TokenBucket;
pub use credentials::{Certificate, Credentials, Role};
pub use diff::{Change, diff};
pub use key::{ApiKey, KeyHash, Schemes, is_foreign_password};
pub use parse::{TEXT_LEN_MAX, TextError, check_caller_name, parse};
pub use pattern::Pattern;
pub use policy::{ANYBODY, Policy, Quotas, Right, Section};
pub use rules::{Baseline, Basis, Decision, Need, Principal, Rules};
