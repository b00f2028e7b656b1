//! One connection to the upstream.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use holdfast_redis::{Protocol, Reply, ReplyError, ReplyParser};
use holdfast_replica::network::LookupError;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// How long one of the node's own commands may take.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);
/// Twice the largest key that the cluster can store.
const OWN_REPLY_BYTES_MAX: usize = 32 << 20;
const READ_BYTES: usize = 4 << 10;

/// A command's name and arguments.
pub(crate) type Command = Vec<Bytes>;

pub(crate) fn command(words: &[&str]) -> Command {
    words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

/// Why the upstream cannot be used. The messages never contain secrets.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Fault {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Lookup(#[from] LookupError),
    #[error("it has closed the connection")]
    Closed,
    #[error("it did not respond in time")]
    Timeout,
    #[error(
        "it rejects new connections because it has reached its maxclients. Raise the limit, or close connections there"
    )]
    Full,
    #[error(transparent)]
    Reply(#[from] ReplyError),
    #[error("it rejected {command}: {line}")]
    Refused { command: String, line: String },
    #[error("{0}")]
    Unusable(String),
}

impl Fault {
    /// Whether the server accepted the connection and closed it immediately, as Redis does at its client
    /// limit.
    pub(crate) fn is_turned_away(&self) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionReset};
        matches!(self, Self::Full | Self::Closed)
            || matches!(self, Self::Io(error) if matches!(error.kind(), BrokenPipe | ConnectionReset))
    }
}

/// Which server a link leads to.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) id: String,
    pub(crate) version: String,
}

pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + Sync> Stream for S {}

/// A connection to the upstream. Drop it after any fault other than `Refused`.
pub(crate) struct Link {
    stream: Box<dyn Stream>,
    input: BytesMut,
    parser: ReplyParser,
    pub(crate) identity: Identity,
    pub(crate) protocol: Protocol,
    pub(crate) db: u32,
    /// The pushes that have come before the replies to [`Link::call`].
    pub(crate) pushes: Vec<Reply>,
}

impl Link {
    pub(super) fn new(stream: Box<dyn Stream>, protocol: Protocol) -> Self {
        Self {
            stream,
            input: BytesMut::new(),
            parser: ReplyParser::default(),
            identity: Identity::default(),
            protocol,
            db: 0,
            pushes: Vec::new(),
        }
    }

    /// Runs one of the node's own commands.
    pub(crate) async fn call(&mut self, command: Command) -> Result<Reply, Fault> {
        let name = String::from_utf8_lossy(&command[0]).into_owned();
        let exchange = async {
            self.send(vec![command]).await?;
            loop {
                match self.receive(OWN_REPLY_BYTES_MAX).await? {
                    push @ Reply::Push(_) => self.pushes.push(push),
                    Reply::Error(error) if error.line.starts_with(b"ERR max number of clients") => {
                        return Err(Fault::Full);
                    }
                    Reply::Error(error) => {
                        return Err(Fault::Refused {
                            command: name,
                            line: String::from_utf8_lossy(&error.line).into(),
                        });
                    }
                    reply => return Ok(reply),
                }
            }
        };
        timeout(TIMEOUT, exchange).await.unwrap_or(Err(Fault::Timeout))
    }

    /// Like [`Self::call`], for a command that a managed Redis may refuse.
    pub(crate) async fn try_call(&mut self, command: Command) -> Result<Option<Reply>, Fault> {
        match self.call(command).await {
            Err(Fault::Refused { .. }) => Ok(None),
            result => result.map(Some),
        }
    }

    pub(crate) async fn select(&mut self, db: u32) -> Result<(), Fault> {
        if self.db != db {
            self.call(command(&["SELECT", &db.to_string()])).await?;
            self.db = db;
        }
        Ok(())
    }

    pub(crate) async fn send(&mut self, commands: Vec<Command>) -> Result<(), Fault> {
        let mut bytes = Vec::new();
        for command in commands {
            Reply::Array(command.into_iter().map(Reply::Bulk).collect()).encode(Protocol::Resp2, &mut bytes);
        }
        self.stream.write_all(&bytes).await?;
        Ok(self.stream.flush().await?)
    }

    /// Reads the next reply or push. Cancel-safe. After a `TooLarge` error, call again with a higher limit to resume.
    pub(crate) async fn receive(&mut self, size_max: usize) -> Result<Reply, Fault> {
        loop {
            if let Some(reply) = self.parser.parse(&mut self.input, size_max)? {
                if self.input.is_empty() {
                    self.input = BytesMut::new(); // An idle link keeps no large buffer.
                }
                return Ok(reply);
            }
            self.input.reserve(READ_BYTES);
            match self.stream.read_buf(&mut self.input).await {
                Ok(0) => return Err(Fault::Closed),
                Ok(_) => {}
                // Redis may close a TLS connection without sending `close_notify`.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Err(Fault::Closed),
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Whether an idle link is still open. Redis closes idle connections after its `timeout`.
    pub(crate) fn is_open(&mut self) -> bool {
        self.receive(0).now_or_never().is_none()
    }

    /// Cancels a blocked command by closing the link. Returns the reply if the upstream had already sent one.
    pub(crate) async fn withdraw(mut self, size_max: usize) -> Result<Option<Reply>, Fault> {
        let last_reply = async {
            self.stream.shutdown().await?;
            self.receive(size_max).await
        };
        match timeout(TIMEOUT, last_reply).await.unwrap_or(Err(Fault::Timeout)) {
            Err(Fault::Closed) => Ok(None),
            result => result.map(Some),
        }
    }
}
