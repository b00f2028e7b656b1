//! The lock commands on one Redis server.

use std::time::Duration;

use holdfast_bench::TargetError;
use redis::aio::MultiplexedConnection;
use redis::io::tcp::TcpSettings;
use redis::{AsyncConnectionConfig, Client, IntoConnectionInfo, RedisError, Script};

/// A sync can exceed the library's default of 500 ms.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

const EXTEND: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('pexpire', KEYS[1], ARGV[2]) else return 0 end";
const REMOVE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";

/// A command on a lock. The value identifies the holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// Takes the lock if it is free.
    SetIfAbsent,
    /// Resets the TTL if the value matches.
    Extend,
    /// Deletes the lock if the value matches.
    Remove,
    /// Checks that the value matches.
    IsHeld,
}

/// One connection to one server.
#[derive(Clone, Debug)]
pub(super) struct Master {
    connection: MultiplexedConnection,
    extend: Script,
    remove: Script,
}

impl Master {
    pub(super) async fn connect(url: &str) -> Result<Self, TargetError> {
        let unreachable =
            |error: RedisError| TargetError::Unreachable { address: url.into(), why: error.to_string() };
        let info = url.into_connection_info().map_err(unreachable)?;
        let info = info.set_tcp_settings(TcpSettings::default().set_nodelay(true));
        let client = Client::open(info).map_err(unreachable)?;
        let config = AsyncConnectionConfig::new().set_response_timeout(Some(RESPONSE_TIMEOUT));
        let connection =
            client.get_multiplexed_async_connection_with_config(&config).await.map_err(unreachable)?;
        Ok(Self { connection, extend: Script::new(EXTEND), remove: Script::new(REMOVE) })
    }

    /// Returns whether the command's condition held.
    pub(super) async fn send(
        &mut self,
        request: Request,
        name: &str,
        value: &str,
        ttl: Duration,
    ) -> Result<bool, TargetError> {
        let connection = &mut self.connection;
        let answer = match request {
            Request::SetIfAbsent => {
                let mut command = redis::cmd("SET");
                command.arg(name).arg(value).arg("NX").arg("PX").arg(millis(ttl));
                command.query_async::<Option<String>>(connection).await.map(|answer| answer.is_some())
            }
            Request::Extend => {
                self.extend.key(name).arg(value).arg(millis(ttl)).invoke_async(connection).await
            }
            Request::Remove => self.remove.key(name).arg(value).invoke_async(connection).await,
            Request::IsHeld => {
                let found = redis::cmd("GET").arg(name).query_async::<Option<String>>(connection).await;
                found.map(|found| found.as_deref() == Some(value))
            }
        };
        answer.map_err(failed)
    }
}

/// A random value that identifies one holder.
pub(super) fn value() -> String {
    let mut random = [0; 16];
    getrandom::fill(&mut random).expect("the system gives random numbers");
    format!("{:032x}", u128::from_ne_bytes(random))
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

fn failed(error: RedisError) -> TargetError {
    if error.is_io_error() || error.is_timeout() {
        TargetError::Broken(error.to_string())
    } else {
        TargetError::Refused(error.to_string())
    }
}
