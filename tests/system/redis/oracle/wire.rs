//! A Redis server of the test's own, and a connection that keeps the exact type of each reply.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;
use test_support::{PATIENCE, eventually, require};

const PROGRAM: &str = "/opt/holdfast-redis/bin/redis-server";
const SOCKET: &str = "redis.sock";

pub(super) struct RedisServer {
    process: Child,
    folder: TempDir,
}

impl RedisServer {
    pub(super) async fn start() -> Option<Self> {
        require(Path::new(PROGRAM).exists(), PROGRAM).then_some(())?;
        let folder = TempDir::new().unwrap();
        let mut command = Command::new(PROGRAM);
        command.args(["--port", "0", "--save", "", "--unixsocket", SOCKET]).current_dir(&folder);
        let server = Self { process: command.stdout(Stdio::null()).spawn().unwrap(), folder };
        let socket = server.folder.path().join(SOCKET);
        eventually(PATIENCE, "Redis listens", async || UnixStream::connect(&socket).ok()).await;
        Some(server)
    }

    pub(super) fn connect(&self) -> Connection {
        let stream = UnixStream::connect(self.folder.path().join(SOCKET)).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        Connection::new(stream.try_clone().unwrap(), stream)
    }
}

impl Drop for RedisServer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A reply: its marker, and its text or its elements.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Frame {
    Text(char, String),
    Nested(char, Vec<Frame>),
}

pub(super) struct Connection {
    reader: BufReader<Box<dyn Read + Send>>,
    writer: Box<dyn Write + Send>,
}

impl Connection {
    fn new(reader: impl Read + Send + 'static, writer: impl Write + Send + 'static) -> Self {
        Self { reader: BufReader::new(Box::new(reader)), writer: Box::new(writer) }
    }

    pub(super) fn over_tcp(stream: TcpStream) -> Self {
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        Self::new(stream.try_clone().unwrap(), stream)
    }

    /// Sends the commands in one write, and returns their replies.
    pub(super) fn pipeline(&mut self, commands: &[Vec<String>]) -> Vec<Frame> {
        self.send(commands);
        commands.iter().map(|_| self.read()).collect()
    }

    pub(super) fn send(&mut self, commands: &[Vec<String>]) {
        let mut request = String::new();
        for parts in commands {
            request += &format!("*{}\r\n", parts.len());
            request.extend(parts.iter().map(|part| format!("${}\r\n{part}\r\n", part.len())));
        }
        self.writer.write_all(request.as_bytes()).unwrap();
    }

    pub(super) fn read(&mut self) -> Frame {
        let mut line = String::new();
        self.reader.read_line(&mut line).unwrap();
        let line = line.strip_suffix("\r\n").expect("the connection stays open");
        let (marker, text) = (char::from(line.as_bytes()[0]), &line[1..]);
        match (marker, text.parse::<usize>()) {
            ('$' | '=', Ok(len)) => {
                let mut bytes = vec![0; len + 2];
                self.reader.read_exact(&mut bytes).unwrap();
                Frame::Text(marker, bytes[..len].escape_ascii().to_string())
            }
            ('*' | '~' | '>', Ok(len)) => Frame::Nested(marker, (0..len).map(|_| self.read()).collect()),
            ('%', Ok(len)) => Frame::Nested(marker, (0..2 * len).map(|_| self.read()).collect()),
            // A null of RESP2 differs from the text "-1".
            ('$' | '*', Err(_)) => Frame::Text('_', line.to_owned()),
            _ => Frame::Text(marker, text.to_owned()),
        }
    }
}
