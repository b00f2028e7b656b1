//! Migration from Redis. Every request needs the `admin` permission.

use std::time::Duration;

use holdfast_api::{HandBackRequest, RedisStatus, RedisSwitched, TakeOverRequest};
use reqwest::Method;

use crate::client::Client;
use crate::http::request::Request;
use crate::http::retry::RetryPolicy;
use crate::model::error::CallError;
use crate::model::response::Answer;

/// This timeout is long because a take-over or hand-back may scan the whole old Redis.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(1_800);

impl Client {
    /// Returns the migration state and any problems that block a take-over.
    pub async fn redis_status(&self) -> Result<Answer<RedisStatus>, CallError> {
        self.call(Request::get("/v1/redis/status")).await
    }

    /// Moves keys from the old Redis to the cluster. It tries for 30 minutes; [`Client::redis_status`] shows its progress.
    pub async fn take_over_redis(
        &self,
        request: &TakeOverRequest,
    ) -> Result<Answer<RedisSwitched>, CallError> {
        self.switch_redis(Request::post("/v1/redis/take-over", request)).await
    }

    /// Rolls back [`Client::take_over_redis`]: writes the cluster's changes to the old Redis and resumes forwarding.
    pub async fn hand_back_redis(
        &self,
        request: &HandBackRequest,
    ) -> Result<Answer<RedisSwitched>, CallError> {
        self.switch_redis(Request::post("/v1/redis/hand-back", request)).await
    }

    /// Clears the record of keys and commands that were forwarded to the old Redis.
    pub async fn forget_redis_traffic(&self) -> Result<Answer<RedisStatus>, CallError> {
        self.call(Request { method: Method::DELETE, is_read: false, ..Request::get("/v1/redis/traffic") })
            .await
    }

    async fn switch_redis(&self, request: Request) -> Result<Answer<RedisSwitched>, CallError> {
        let until = RetryPolicy::until(self.now().after(SWITCH_TIMEOUT));
        self.call_with(
            request,
            RetryPolicy { first_timeout: SWITCH_TIMEOUT, timeout_max: SWITCH_TIMEOUT, ..until },
        )
        .await
    }
}
