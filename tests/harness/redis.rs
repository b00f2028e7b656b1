//! A raw Redis protocol connection, without retries.

use std::fmt;
use std::net::SocketAddr;

use test_support::PATIENCE;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// One connection.
pub struct RedisConnection(BufReader<Box<dyn Stream>>);

/// A reply. It compares equal to its text form: `OK`, `7`, `nil`, `-ERR why`, `[a, b]`, `{name, value}` or `>[push]`.
#[derive(Clone, PartialEq)]
pub enum RedisReply {
    /// A status, a string or a number.
    Text(String),
    /// An error's line.
    Error(String),
    /// Any kind of null.
    Nil,
    /// An array, a set, a map or a push, by its marker.
    Parts(char, Vec<RedisReply>),
    /// The server has closed the connection.
    Closed,
}

/// A reply with its exact type: its marker, and its text or its elements.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Frame {
    /// Invalid UTF-8 is escaped. Every kind of null has the marker `_`.
    Text(char, String),
    /// An array, a set, a map or a push.
    Nested(char, Vec<Frame>),
}

impl From<Frame> for RedisReply {
    fn from(frame: Frame) -> Self {
        match frame {
            Frame::Text('-', line) => Self::Error(line),
            Frame::Text('_', _) => Self::Nil,
            Frame::Text(_, text) => Self::Text(text),
            Frame::Nested(marker, parts) => Self::Parts(marker, parts.into_iter().map(Self::from).collect()),
        }
    }
}

impl RedisConnection {
    /// Connects.
    ///
    /// # Panics
    /// If nobody listens.
    pub async fn open(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).await.expect("the port is open");
        stream.set_nodelay(true).expect("it is a TCP socket");
        Self::over(stream)
    }

    /// Wraps an already open stream, such as a TLS stream.
    pub fn over(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Self {
        Self(BufReader::new(Box::new(stream)))
    }

    /// Runs a command with space-separated arguments.
    pub async fn ask(&mut self, command: &str) -> RedisReply {
        self.send(&[command]).await;
        self.reply().await
    }

    /// Runs a command whose arguments may contain arbitrary bytes.
    pub async fn call(&mut self, parts: &[impl AsRef<[u8]>]) -> RedisReply {
        self.write(&encode(parts)).await;
        self.reply().await
    }

    /// Sends commands with one write, and reads their replies.
    pub async fn pipeline(&mut self, commands: &[impl AsRef<str>]) -> RedisReply {
        self.send(commands).await;
        let mut replies = Vec::new();
        for _ in commands {
            replies.push(self.reply().await);
        }
        RedisReply::Parts('*', replies)
    }

    /// Sends commands with one write, and reads nothing.
    pub async fn send(&mut self, commands: &[impl AsRef<str>]) {
        let encoded =
            commands.iter().flat_map(|command| encode(&command.as_ref().split(' ').collect::<Vec<_>>()));
        self.write(&encoded.collect::<Vec<_>>()).await;
    }

    /// Sends any bytes. If the server has closed the connection, the next reply shows it.
    pub async fn write(&mut self, bytes: &[u8]) {
        let _ = self.0.write_all(bytes).await;
        let _ = self.0.flush().await;
    }

    /// Closes the sending side, as `nc` does.
    pub async fn close_output(&mut self) {
        let _ = self.0.shutdown().await;
    }

    /// Sends commands, given as argument lists, in one write without reading the replies.
    pub async fn send_parts(&mut self, commands: &[Vec<String>]) {
        self.write(&commands.iter().flat_map(|parts| encode(parts)).collect::<Vec<_>>()).await;
    }

    /// Reads the next reply.
    pub async fn reply(&mut self) -> RedisReply {
        self.frame().await.map_or(RedisReply::Closed, RedisReply::from)
    }

    /// Reads the next reply with its exact type. None if the connection is closed.
    ///
    /// # Panics
    /// If none comes within [`PATIENCE`], or it is malformed.
    pub async fn frame(&mut self) -> Option<Frame> {
        tokio::time::timeout(PATIENCE, self.read()).await.expect("a reply comes")
    }

    async fn read(&mut self) -> Option<Frame> {
        let mut line = Vec::new();
        self.0.read_until(b'\n', &mut line).await.ok()?;
        let (marker, text) = line.strip_suffix(b"\r\n")?.split_first()?;
        let marker = char::from(*marker);
        let text = text_of(text);
        Some(match (marker, text.parse::<usize>()) {
            ('+' | '-' | ':' | ',' | '_' | '#' | '(', _) => Frame::Text(marker, text),
            ('$' | '*', Err(_)) => Frame::Text('_', format!("{marker}{text}")),
            ('$' | '=', Ok(len)) => {
                let mut bytes = vec![0; len + 2];
                self.0.read_exact(&mut bytes).await.ok()?;
                Frame::Text(marker, text_of(&bytes[..len]))
            }
            ('*' | '~' | '>' | '%', Ok(len)) => {
                let mut parts = Vec::new();
                for _ in 0..if marker == '%' { 2 * len } else { len } {
                    parts.push(Box::pin(self.read()).await?);
                }
                Frame::Nested(marker, parts)
            }
            _ => panic!("no reply begins with {marker}{text}"),
        })
    }
}

fn text_of(bytes: &[u8]) -> String {
    str::from_utf8(bytes).map_or_else(|_| bytes.escape_ascii().to_string(), str::to_owned)
}

fn encode(parts: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", parts.len()).into_bytes();
    for part in parts.iter().map(AsRef::as_ref) {
        bytes.extend([format!("${}\r\n", part.len()).as_bytes(), part, b"\r\n"].concat());
    }
    bytes
}

impl RedisReply {
    /// Parses the reply as an integer.
    ///
    /// # Panics
    /// If the reply is not a number.
    #[track_caller]
    pub fn number(&self) -> i64 {
        self.to_string().parse().unwrap_or_else(|_| panic!("expected a number: {self}"))
    }

    /// The parts of an array or a map.
    ///
    /// # Panics
    /// If it is neither.
    #[track_caller]
    pub fn parts(&self) -> &[Self] {
        let Self::Parts(_, parts) = self else { panic!("expected an array: {self}") };
        parts
    }

    /// Asserts that the reply's text form contains `words`.
    #[track_caller]
    pub fn has(&self, words: &str) {
        assert!(self.to_string().contains(words), "expected {words:?} in {self}");
    }
}

impl fmt::Display for RedisReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Error(line) => write!(f, "-{line}"),
            Self::Nil => f.write_str("nil"),
            Self::Closed => f.write_str("(closed)"),
            Self::Parts(marker, parts) => {
                let parts = parts.iter().map(Self::to_string).collect::<Vec<_>>().join(", ");
                match marker {
                    '%' => write!(f, "{{{parts}}}"),
                    '>' => write!(f, ">[{parts}]"),
                    _ => write!(f, "[{parts}]"),
                }
            }
        }
    }
}

impl fmt::Debug for RedisReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.to_string())
    }
}

impl PartialEq<&str> for RedisReply {
    fn eq(&self, text: &&str) -> bool {
        let own = self.to_string();
        own == *text
    }
}
