//! The lock commands on one Redis server, over a connection that is as lean as the one for HTTP: no task, channel or timer.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use holdfast_bench::TargetError;
use holdfast_redis::{REPLY_BYTES_MAX, Reply, ReplyParser};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const READ_BYTES: usize = 1_024;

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
#[derive(Debug)]
pub(super) struct Master {
    stream: TcpStream,
    outgoing: Vec<u8>,
    incoming: BytesMut,
    parser: ReplyParser,
    /// The number of unread replies. A cancelled call can leave some behind.
    unread: usize,
    /// The hashes of the scripts.
    extend: String,
    remove: String,
}

impl Master {
    pub(super) async fn connect(url: &str) -> Result<Self, TargetError> {
        let unreachable =
            |error: std::io::Error| TargetError::Unreachable { address: url.into(), why: error.to_string() };
        let address = url.trim_start_matches("redis://").trim_end_matches('/');
        let stream = TcpStream::connect(address).await.map_err(unreachable)?;
        stream.set_nodelay(true).map_err(unreachable)?;
        let mut master = Self {
            stream,
            outgoing: Vec::new(),
            incoming: BytesMut::new(),
            parser: ReplyParser::default(),
            unread: 0,
            extend: String::new(),
            remove: String::new(),
        };
        master.extend = master.load(EXTEND).await?;
        master.remove = master.load(REMOVE).await?;
        Ok(master)
    }

    /// Returns whether the command's condition held.
    pub(super) async fn send(
        &mut self,
        request: Request,
        name: &str,
        value: &str,
        ttl: Duration,
    ) -> Result<bool, TargetError> {
        self.send_pipeline(request, &[name], value, ttl).await
    }

    /// Sends the command for all names in one write. Returns whether all conditions held.
    pub(super) async fn send_pipeline(
        &mut self,
        request: Request,
        names: &[impl AsRef<str>],
        value: &str,
        ttl: Duration,
    ) -> Result<bool, TargetError> {
        while self.unread > 0 {
            self.reply().await?;
        }
        let mut digits = itoa::Buffer::new();
        let ttl_ms = digits.format(ttl.as_millis());
        for name in names {
            let name = name.as_ref();
            let parts: &[&str] = match request {
                Request::SetIfAbsent => &["SET", name, value, "NX", "PX", ttl_ms],
                Request::Extend => &["EVALSHA", &self.extend, "1", name, value, ttl_ms],
                Request::Remove => &["EVALSHA", &self.remove, "1", name, value],
                Request::IsHeld => &["GET", name],
            };
            encode(parts, &mut self.outgoing);
        }
        self.flush(names.len()).await?;
        let mut have_all_held = true;
        while self.unread > 0 {
            have_all_held &= succeeded(request, &self.reply().await?, value);
        }
        Ok(have_all_held)
    }

    async fn load(&mut self, script: &str) -> Result<String, TargetError> {
        encode(&["SCRIPT", "LOAD", script], &mut self.outgoing);
        self.flush(1).await?;
        let reply = self.reply().await?;
        Ok(String::from_utf8_lossy(reply.as_bytes().ok_or_else(|| broken("the script got no hash"))?).into())
    }

    async fn flush(&mut self, commands: usize) -> Result<(), TargetError> {
        self.unread += commands;
        let written = self.stream.write_all(&self.outgoing).await;
        self.outgoing.clear();
        written.map_err(broken)
    }

    async fn reply(&mut self) -> Result<Reply, TargetError> {
        loop {
            if let Some(reply) = self.parser.parse(&mut self.incoming, REPLY_BYTES_MAX).map_err(broken)? {
                self.unread -= 1;
                return match reply {
                    Reply::Error(error) => {
                        Err(TargetError::Refused(String::from_utf8_lossy(&error.line).into()))
                    }
                    reply => Ok(reply),
                };
            }
            self.incoming.reserve(READ_BYTES);
            if self.stream.read_buf(&mut self.incoming).await.map_err(broken)? == 0 {
                return Err(broken("the server closed the connection"));
            }
        }
    }
}

fn encode(parts: &[&str], out: &mut Vec<u8>) {
    let mut digits = itoa::Buffer::new();
    for piece in ["*", digits.format(parts.len()), "\r\n"] {
        out.extend_from_slice(piece.as_bytes());
    }
    for part in parts {
        for piece in ["$", digits.format(part.len()), "\r\n", part, "\r\n"] {
            out.extend_from_slice(piece.as_bytes());
        }
    }
}

fn succeeded(request: Request, reply: &Reply, value: &str) -> bool {
    match request {
        Request::SetIfAbsent => *reply == Reply::OK,
        Request::Extend | Request::Remove => *reply == Reply::Integer(1),
        Request::IsHeld => reply.as_bytes().is_some_and(|found| found == value),
    }
}

/// Returns a unique value that identifies a holder. Like the HTTP tokens, it comes from a counter.
pub(super) fn value() -> String {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    format!("{:032x}", COUNT.fetch_add(1, Ordering::Relaxed))
}

fn broken(why: impl ToString) -> TargetError {
    TargetError::Broken(why.to_string())
}
