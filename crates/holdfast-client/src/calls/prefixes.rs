//! The prefixes of the lock names that the cluster owns.

use holdfast_api::{ClusterPrefixes, SetPrefixesRequest};
use reqwest::Method;

use crate::client::Client;
use crate::http::request::Request;
use crate::model::error::CallError;
use crate::model::response::Answer;

impl Client {
    /// Reads which names the cluster owns. The response lists the foreign locks in use that start with `within`.
    pub async fn prefixes(&self, within: &str) -> Result<Answer<ClusterPrefixes>, CallError> {
        self.call(Request::get("/v1/prefixes").query("prefix", Some(within))).await
    }

    /// Replaces the prefixes. It needs the `admin` permission.
    pub async fn set_prefixes(
        &self,
        change: &SetPrefixesRequest,
    ) -> Result<Answer<ClusterPrefixes>, CallError> {
        self.call(Request::new(Method::PUT, "/v1/prefixes", change)).await
    }
}
