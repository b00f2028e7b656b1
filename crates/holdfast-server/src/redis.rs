//! Connection handling for the Redis port and the Sentinel port.
//!
//! `wire` buffers a connection's input and output, `resp_connection` parses commands and sends the replies in order, and
//! `dispatch` decides how each command runs. Commands that only affect the connection, such as `HELLO` and `CLIENT`,
//! are handled here. Keys, scripts and channels are handled by [`RedisService`].

mod client_command;
mod clients;
mod dispatch;
mod handshake;
mod info;
mod info_statistics;
mod large_scripts;
mod multi;
mod port;
mod resp_connection;
mod sentinel;
mod stackexchange;
mod state;
mod subscribe;
mod wire;

use std::sync::Arc;

#[cfg(doc)]
use holdfast_service::redis::RedisService;
use tokio::sync::watch;

pub(crate) use self::port::{RELEASE_TIMEOUT, RedisPort};
use self::resp_connection::RespConnection;
use self::state::ConnectionState;
use crate::listener::{ClientStream, Connection, Ended, Protocol};

impl Protocol for RedisPort {
    async fn serve<S: ClientStream>(
        &self,
        stream: S,
        connection: &Arc<Connection>,
        stop: &mut watch::Receiver<bool>,
    ) -> Ended {
        let listed = self.clients.list(connection.client_address());
        let _open = self.redis.metrics().connected();
        let state = ConnectionState::new(self, connection, &listed);
        // Some clients connect at application startup and send nothing until they need a lock.
        connection.may_idle.set(self.redis.is_known(&state.caller));
        let resp_connection = RespConnection::new(state, stream);
        tokio::select! {
            biased;
            ended = resp_connection.run(stop) => ended,
            () = listed.killed() => Ended::Closed,
        }
    }
}
