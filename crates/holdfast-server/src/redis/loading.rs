//! Serves the Redis and Sentinel ports while the node is still opening its data directory.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use holdfast_redis::{ErrorKind, Parser, Reply};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::listener::{ClientStream, Connection, Ended, Protocol};

const DETAIL: &str = "This node is still opening its data directory. Nothing was changed. Try another node.";
const READ_BYTES: usize = 16 << 10;
/// How long to keep discarding a rejected client's input before closing the socket.
const LINGER: Duration = Duration::from_millis(100);

/// Answers the first commands with `LOADING`, and closes the connection, so that the client tries another node.
pub(crate) struct Loading;

impl Protocol for Loading {
    async fn serve<S: ClientStream>(
        &self,
        stream: S,
        _: &Arc<Connection>,
        _: &mut watch::Receiver<bool>,
    ) -> Ended {
        let _ = refuse(stream).await; // The client may have gone.
        Ended::Closed
    }
}

async fn refuse(mut stream: impl ClientStream) -> io::Result<()> {
    let mut parser = Parser::default();
    let mut input = BytesMut::with_capacity(READ_BYTES);
    let mut output = Vec::new();
    while output.is_empty() && stream.read_buf(&mut input).await? > 0 {
        while let Some(command) = parser.parse(&mut input).transpose() {
            Reply::failure(ErrorKind::Loading, DETAIL).encode(Default::default(), &mut output);
            if command.is_err() {
                break;
            }
        }
    }
    stream.write_all(&output).await?;
    stream.shutdown().await?;
    // Closing a socket with unread data resets it, and the client would lose the replies.
    timeout(LINGER, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await??;
    Ok(())
}
