//! Authentication and authorization: the access policy, API keys and identity tokens. The crate reads no
//! clock and does no IO.
//!
//! [`parse()`] turns an access policy into a [`Policy`]. [`Rules`] combine the policy with a node's default
//! permissions. They resolve the [`Credentials`] of a request to a [`Principal`], which is then checked
//! against each [`RequiredPermission`] of the request.

mod bucket;
mod credentials;
mod diff;
#[cfg(test)]
mod fuzz;
mod issuer_key;
mod jwk;
mod key;
mod parse;
mod pattern;
mod policy;
mod rules;
mod token;
mod token_rule;

pub use bucket::TokenBucket;
pub use credentials::{Certificate, Credentials, Role};
pub use diff::{Change, diff, diff_defaults};
pub use issuer_key::{IssuerKey, KeySetError};
pub use key::{ApiKey, KeyHash, basic_password, bearer_secret};
pub use parse::{TEXT_LEN_MAX, TextError, parse};
pub use pattern::Pattern;
pub use policy::{ANYBODY, Permission, Policy, Quotas, Section, check_caller_name};
pub use rules::{Baseline, Basis, Decision, Principal, RequiredPermission, Rules};
pub use token::{IdentityToken, TOKEN_LEN_MAX, TokenFlaw};
