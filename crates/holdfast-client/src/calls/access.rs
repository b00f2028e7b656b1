//! The access policy, and the permissions of this client.

use holdfast_api::{AccessApplied, AccessText, ApplyAccessRequest, WhoAmI};
use reqwest::Method;

use crate::client::Client;
use crate::http::request::Request;
use crate::model::error::CallError;
use crate::model::response::Answer;

impl Client {
    /// Returns this client's authenticated identity and its permissions.
    pub async fn whoami(&self) -> Result<Answer<WhoAmI>, CallError> {
        self.call(Request::get("/v1/whoami")).await
    }

    /// Reads the access policy and its revision. It needs the `admin` permission.
    pub async fn access_text(&self) -> Result<Answer<AccessText>, CallError> {
        self.call(Request::get("/v1/access")).await
    }

    /// Replaces the access policy. `revision_conflict` means that its revision is no longer `replaces`.
    pub async fn apply_access(&self, text: &str, replaces: u64) -> Result<Answer<AccessApplied>, CallError> {
        let body = ApplyAccessRequest { text: text.into(), replaces };
        self.call(Request::new(Method::PUT, "/v1/access", &body)).await
    }
}
