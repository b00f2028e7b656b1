//! The Rust client for Holdfast, a distributed lock service. It runs on Tokio.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use holdfast_client::Client;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let client = Client::from_env()?;
//!     let lock = client.lock("reports/nightly").wait(Duration::from_secs(60));
//!     lock.run(|hold| write_report(hold.fence())).await??;
//!     Ok(())
//! }
//!
//! async fn write_report(fence: u64) -> std::io::Result<()> {
//!     println!("writing the report with fencing token {fence}");
//!     Ok(())
//! }
//! ```
//!
//! [`LockRequest::run`] renews the lease while the job runs, cancels the job if the lock is lost, and releases the lock when
//! the job ends. A job that blocks its thread can stop the renewals, even on a multi-threaded runtime. Run blocking work in
//! [`tokio::task::spawn_blocking`], and move a [`Guard`] into the closure.
//!
//! This crate enables the `aws-lc-rs` feature of rustls. If another dependency enables `ring`, as kube-rs does, call
//! `rustls::crypto::aws_lc_rs::default_provider().install_default()` at the start of `main`. Otherwise rustls panics when that
//! dependency sets up TLS.
//!
//! | To | Use |
//! | --- | --- |
//! | run a job under a lock | [`Client::lock`], then [`LockRequest::run`] |
//! | stop that job and release its lock at shutdown | [`LockRequest::run_until`] |
//! | hold a lock that renews itself and reports its loss | [`LockRequest::acquire`], which returns a [`Guard`] |
//! | hold many locks with one renewal | [`Client::session`] |
//! | elect a leader | [`Client::election`] |
//! | follow events without gaps | [`Client::watch`] |
//! | make single calls of the HTTP API | [`Client::acquire`], [`Client::renew`], [`Client::get`] and so on |
//! | connect with TLS or an API key | [`Credentials`] |
//!
//! A client stays with an endpoint until it fails, then retries at the next one with the same token. It counts a lease
//! from the moment the request was *sent*, on a clock that runs while the machine is suspended: see [`safety_margin`].

// The layers, from the top: guards, calls, environment, client, http, model, time. Each imports only those below it.
mod calls;
mod client;
mod environment;
mod guards;
mod http;
mod model;
mod time;

pub use calls::cluster::BackupStream;
pub use calls::events::{Watch, WatchItem};
pub use client::{Client, ClientBuilder};
pub use environment::FromEnvError;
pub use guards::election::{Election, OBSERVE_EVERY, Observer};
pub use guards::error::{AcquireError, HandOverError, LossReason, ReleaseError, RunError};
pub use guards::guard::Guard;
pub use guards::leadership::Leadership;
pub use guards::lease::LeaseState;
pub use guards::request::{LockRequest, WaitNotice};
pub use guards::scoped::Hold;
pub use guards::session::{Session, SessionRequest};
pub use holdfast_api as api;
pub use holdfast_tls::Certificates;
pub use http::credentials::{ApiKey, Credentials, CredentialsError};
pub use http::endpoint::{EndpointError, redact_endpoint};
pub use model::error::{AlreadyDone, CallError, Refusal, Unanswered};
pub use model::options::{
    Acquire, Consistency, HoldOptions, Page, Search, SessionPage, SessionRef, Share, Wait, fresh_token,
};
pub use model::outer_holds::{HOLDS_VARIABLE, holds_text};
pub use model::response::Answer;
pub use time::clock::{Clock, Moment};
pub use time::margin::safety_margin;
pub use time::schedule::{schedule_period, schedule_tolerance};
