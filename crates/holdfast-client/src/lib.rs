//! The client library of Holdfast.
//!
//! | to | use |
//! | --- | --- |
//! | hold a lock that renews itself and reports its loss | [`Client::lock`], which returns a [`Guard`] |
//! | hold many locks with one renewal | [`Client::session`] |
//! | elect a leader | [`Client::election`] |
//! | follow events without gaps | [`Client::watch`] |
//! | make single calls of the HTTP API | [`Client::acquire`], [`Client::renew`], [`Client::get`] and so on |
//! | connect with TLS or an API key | [`Credentials`] |
//!
//! A client stays with an endpoint until it fails, then retries at the next one with the same token. It counts a lease
//! from the moment the request was *sent*, on a clock that runs while the machine is suspended: see [`safety_margin`].

// The layers, from the top: guards, calls, client, http, model, time. Each imports only those below it.
mod calls;
mod client;
mod guards;
mod http;
mod model;
mod time;

pub use calls::cluster::BackupStream;
pub use calls::events::{Watch, WatchItem};
pub use calls::probe::{status_of, text_of};
pub use client::{Client, ClientBuilder};
pub use guards::election::{Election, OBSERVE_EVERY, Observer};
pub use guards::error::{AcquireError, HandOverError, LossReason, ReleaseError};
pub use guards::guard::Guard;
pub use guards::leadership::Leadership;
pub use guards::lease::LeaseState;
pub use guards::request::{LockRequest, WaitNotice};
pub use guards::session::{Session, SessionRequest};
pub use holdfast_api as api;
pub use holdfast_tls::Certificates;
pub use http::credentials::{ApiKey, Credentials, CredentialsError};
pub use http::endpoint::{EndpointError, redact_endpoint};
pub use model::answer::Answer;
pub use model::error::{AlreadyDone, CallError, Refusal, Unanswered};
pub use model::options::{
    Acquire, Consistency, HoldOptions, Page, Search, SessionPage, SessionRef, Share, Wait, fresh_token,
};
pub use model::outer_holds::{HOLDS_VARIABLE, holds_text};
pub use time::clock::{Clock, Moment};
pub use time::margin::safety_margin;
pub use time::schedule::{schedule_period, schedule_tolerance};

// The old names of enums are re-exports, because `use Standing::Held` does not compile with a type alias.
#[deprecated(note = "renamed to `LeaseState`")]
pub use LeaseState as Standing;
#[deprecated(note = "renamed to `WatchItem`")]
pub use WatchItem as Watched;

/// The old name of [`HoldOptions`].
#[deprecated(note = "renamed to `HoldOptions`")]
pub type Terms = HoldOptions;
