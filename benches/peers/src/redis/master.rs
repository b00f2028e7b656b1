//! The lock commands on one Redis server.

use std::time::Duration;

use holdfast_bench::TargetError;
use redis::aio::MultiplexedConnection;
use redis::io::tcp::TcpSettings;
use redis::{AsyncConnectionConfig, Client, Cmd, IntoConnectionInfo, RedisError, Value};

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
    /// The hashes of the scripts.
    extend: String,
    remove: String,
}

impl Master {
    pub(super) async fn connect(url: &str) -> Result<Self, TargetError> {
        let unreachable =
            |error: RedisError| TargetError::Unreachable { address: url.into(), why: error.to_string() };
        let info = url.into_connection_info().map_err(unreachable)?;
        let info = info.set_tcp_settings(TcpSettings::default().set_nodelay(true));
        let client = Client::open(info).map_err(unreachable)?;
        let config = AsyncConnectionConfig::new().set_response_timeout(Some(RESPONSE_TIMEOUT));
        let mut connection =
            client.get_multiplexed_async_connection_with_config(&config).await.map_err(unreachable)?;
        let mut load = redis::pipe();
        load.cmd("SCRIPT").arg(&["LOAD", EXTEND]).cmd("SCRIPT").arg(&["LOAD", REMOVE]);
        let (extend, remove) = load.query_async(&mut connection).await.map_err(failed)?;
        Ok(Self { connection, extend, remove })
    }

    /// Returns whether the command's condition held.
    pub(super) async fn send(
        &mut self,
        request: Request,
        name: &str,
        value: &str,
        ttl: Duration,
    ) -> Result<bool, TargetError> {
        let answer = self.command(request, name, value, ttl).query_async(&mut self.connection).await;
        Ok(succeeded(request, &answer.map_err(failed)?, value))
    }

    /// Sends the command for all names in one write. Returns whether all conditions held.
    pub(super) async fn send_pipeline(
        &mut self,
        request: Request,
        names: &[String],
        value: &str,
        ttl: Duration,
    ) -> Result<bool, TargetError> {
        let mut pipeline = redis::pipe();
        for name in names {
            pipeline.add_command(self.command(request, name, value, ttl));
        }
        let answers: Vec<Value> = pipeline.query_async(&mut self.connection).await.map_err(failed)?;
        Ok(answers.iter().all(|answer| succeeded(request, answer, value)))
    }

    fn command(&self, request: Request, name: &str, value: &str, ttl: Duration) -> Cmd {
        let mut command = Cmd::new();
        match request {
            Request::SetIfAbsent => command.arg(&["SET", name, value, "NX", "PX"]).arg(millis(ttl)),
            Request::Extend => command.arg(&["EVALSHA", &self.extend, "1", name, value]).arg(millis(ttl)),
            Request::Remove => command.arg(&["EVALSHA", &self.remove, "1", name, value]),
            Request::IsHeld => command.arg(&["GET", name]),
        };
        command
    }
}

fn succeeded(request: Request, answer: &Value, value: &str) -> bool {
    match request {
        Request::SetIfAbsent => *answer == Value::Okay,
        Request::Extend | Request::Remove => *answer == Value::Int(1),
        Request::IsHeld => matches!(answer, Value::BulkString(found) if found == value.as_bytes()),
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
