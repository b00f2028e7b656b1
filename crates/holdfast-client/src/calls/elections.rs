//! Requests for elections. An election is the lock of the same name.

use holdfast_api::{
    Election, HandOverRequest, HandedOver, Leadership, ProclaimRequest, Released, ResignRequest, Token,
};
use serde_json::Value;

use crate::client::Client;
use crate::http::request::{Request, election_path, lock_name};
use crate::http::retry::RetryPolicy;
use crate::model::error::CallError;
use crate::model::options::Consistency;
use crate::model::response::Answer;

impl Client {
    /// Reads an election. A name that was never used has no leader.
    pub async fn get_election(
        &self,
        name: &str,
        consistency: Consistency,
    ) -> Result<Answer<Election>, CallError> {
        self.get_election_with(name, consistency, self.policy()).await
    }

    pub(crate) async fn get_election_with(
        &self,
        name: &str,
        consistency: Consistency,
        policy: RetryPolicy,
    ) -> Result<Answer<Election>, CallError> {
        self.call_with(Request::get(election_path(&lock_name(name)?, "")).consistency(consistency), policy)
            .await
    }

    /// Changes the leader's value without renewing its lease. It fails like [`Client::renew`].
    pub async fn proclaim(
        &self,
        name: &str,
        token: &Token,
        value: &Value,
    ) -> Result<Answer<Leadership>, CallError> {
        let body = ProclaimRequest { token: token.expose().into(), value: value.clone() };
        self.call(Request::post(election_path(&lock_name(name)?, "/proclaim"), &body)).await
    }

    /// Ends this token's leadership or campaign. It fails like [`Client::release`].
    pub async fn resign(&self, name: &str, token: &Token) -> Result<Answer<Released>, CallError> {
        let body = ResignRequest { token: token.expose().into() };
        self.call(Request::post(election_path(&lock_name(name)?, "/resign"), &body)).await
    }

    /// Passes leadership to the first candidate of the owner `to`, atomically. After `no_such_candidate` this token
    /// still leads.
    pub async fn hand_over(
        &self,
        name: &str,
        token: &Token,
        to: &str,
    ) -> Result<Answer<HandedOver>, CallError> {
        self.hand_over_with(name, token, to, self.policy()).await
    }

    pub(crate) async fn hand_over_with(
        &self,
        name: &str,
        token: &Token,
        to: &str,
        policy: RetryPolicy,
    ) -> Result<Answer<HandedOver>, CallError> {
        let body = HandOverRequest { token: token.expose().into(), to: to.into() };
        self.call_with(Request::post(election_path(&lock_name(name)?, "/hand-over"), &body), policy).await
    }
}
