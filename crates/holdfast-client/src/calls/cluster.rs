//! The state of the cluster, its members, and backups.

use std::time::Duration;

use bytes::Bytes;
use holdfast_api::{
    Cluster, JoinRequest, Joined, MemberRemoved, RemoveMemberRequest, TransferRequest, Transferred,
};
use reqwest::{Method, Response};

use crate::client::Client;
use crate::http::request::Request;
use crate::http::retry::RetryPolicy;
use crate::http::transport::next_chunk;
use crate::model::error::CallError;
use crate::model::response::Answer;

/// A node uses the same timeout for a client that stops reading a backup.
const BACKUP_READ_TIMEOUT: Duration = Duration::from_secs(30);

impl Client {
    /// Reads the state of the cluster, as the answering node sees it.
    pub async fn cluster(&self) -> Result<Answer<Cluster>, CallError> {
        self.call(Request::get("/v1/cluster")).await
    }

    /// Adds a node as a learner, as `holdfast serve --join` does. `unsafe` is final; retry after `change_in_progress`.
    pub async fn join_cluster(&self, request: &JoinRequest) -> Result<Answer<Joined>, CallError> {
        self.call(Request::post("/v1/cluster/members", request)).await
    }

    /// Removes a member, running or not. `unsafe` means that the remaining reachable nodes would not form a quorum.
    pub async fn remove_member(&self, id: u64) -> Result<Answer<MemberRemoved>, CallError> {
        self.call(removal(id, &RemoveMemberRequest { force: false })).await
    }

    /// Removes a member even if the cluster loses its quorum until others return. The last voter is never removed.
    pub async fn force_remove_member(&self, id: u64) -> Result<Answer<MemberRemoved>, CallError> {
        self.call(removal(id, &RemoveMemberRequest { force: true })).await
    }

    /// Transfers leadership to `to`, or to an automatically chosen node, and returns once the new leader is ready. Fails
    /// with `unsafe` if no reachable node can take over. The request is not retried if its outcome is unknown.
    pub async fn transfer(&self, to: Option<u64>) -> Result<Answer<Transferred>, CallError> {
        // A TLS connection to a frozen node must time out first, which shows that the request was never sent.
        let timeout = RetryPolicy::TIMEOUT_MAX + RetryPolicy::FIRST_TIMEOUT;
        let once = RetryPolicy {
            first_timeout: timeout,
            timeout_max: timeout,
            is_idempotent: false,
            ..self.policy()
        };
        self.call_with(Request::post("/v1/cluster/transfer", &TransferRequest { to }), once).await
    }

    /// Starts a backup. It contains every write that was acknowledged before this call.
    pub async fn backup(&self) -> Result<BackupStream, CallError> {
        Ok(BackupStream(self.open_stream(&Request::get("/v1/cluster/backup"), self.policy()).await?.1))
    }
}

fn removal(id: u64, body: &RemoveMemberRequest) -> Request {
    Request::new(Method::DELETE, format!("/v1/cluster/members/{id}"), body)
}

/// The bytes of a backup, as they arrive.
#[derive(Debug)]
pub struct BackupStream(Response);

impl BackupStream {
    /// The next chunk, or `None` if the stream has ended or failed. The backup's trailer shows whether it is complete.
    pub async fn chunk(&mut self) -> Option<Bytes> {
        next_chunk(&mut self.0, BACKUP_READ_TIMEOUT).await
    }
}
