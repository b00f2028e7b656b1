//! Generic `GET` requests, for query parameters that the typed methods do not support.

use serde::de::DeserializeOwned;

use crate::client::Client;
use crate::http::request::Request;
use crate::model::error::CallError;
use crate::model::options::Consistency;
use crate::model::response::Answer;

impl Client {
    /// Sends a `GET` to any route of the HTTP API, with the usual retries. Parameters without a value are left out.
    pub async fn read<T: DeserializeOwned>(
        &self,
        path: &'static str,
        query: &[(&str, Option<String>)],
        consistency: Consistency,
    ) -> Result<Answer<T>, CallError> {
        let request =
            query.iter().fold(Request::get(path), |request, (key, value)| request.query(key, value.as_ref()));
        self.slow_call(request.consistency(consistency)).await
    }
}
