//! Searches, counts and rankings over all locks.

use holdfast_api::{LockList, NodeList, Overview, OwnerHolds};

use crate::client::Client;
use crate::http::request::Request;
use crate::model::error::CallError;
use crate::model::options::{Consistency, Page, Search};
use crate::model::response::Answer;

impl Client {
    /// Like [`Client::list`], but returns only the locks that match `search`. The node scans all locks.
    pub async fn search(
        &self,
        page: &Page,
        search: &Search,
        consistency: Consistency,
    ) -> Result<Answer<LockList>, CallError> {
        self.slow_call(select("/v1/locks", page, search).consistency(consistency)).await
    }

    /// Counts and ranks all locks that match and that the caller may read. `order` takes the same values as in `GET /v1/overview`.
    pub async fn overview(
        &self,
        page: &Page,
        search: &Search,
        order: &str,
        consistency: Consistency,
    ) -> Result<Answer<Overview>, CallError> {
        let request = select("/v1/overview", page, search).query("order", Some(order));
        self.slow_call(request.consistency(consistency)).await
    }

    /// Lists the first holds and waits of an owner, and counts them all. `HOST` also matches `HOST:PID`.
    pub async fn holds_of(&self, owner: &str, prefix: Option<&str>) -> Result<Answer<OwnerHolds>, CallError> {
        self.slow_call(Request::get("/v1/holds").query("owner", Some(owner)).query("prefix", prefix)).await
    }

    /// Reads what each member reports about its disk, certificates and backups, and its warnings.
    pub async fn nodes(&self) -> Result<Answer<NodeList>, CallError> {
        self.call(Request::get("/v1/cluster/nodes")).await
    }
}

fn select(path: &str, page: &Page, search: &Search) -> Request {
    Request::get(path)
        .query("prefix", page.prefix.as_ref())
        .query("after", page.after.as_ref())
        .query("limit", page.limit)
        .query("search", search.text.as_ref())
        .query("owner", search.owner.as_ref())
        .query("waiting", search.has_waiters.then_some(true))
}
