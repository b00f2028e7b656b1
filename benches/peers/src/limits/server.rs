//! Two servers that speak enough of Holdfast's API for its load generator, and do nothing else of what Holdfast does.
//!
//! `echo` answers at once. `one-node` is a lock service of one process without expiry: each request is a record that is
//! synced before the answer, many together, and a busy lock has a queue. Where it has a follower process, that one syncs
//! them too.

use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::fs::File;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use super::follower::{self, Follower};
use super::log::Log;

/// More than the loads of a default round write.
const PREALLOCATED_BYTES: u64 = 128 << 20;

/// These answers have the length of Holdfast's.
const GRANT: &str = r#"{"name":"bench.00000000.0.0","owner":"bench-0","token":"00000000000000000000000000000000","fence":1,"ttl_ms":120000,"expires_in_ms":120000,"metadata":{}}"#;
const RELEASED: &str = r#"{"name":"bench.00000000.0.0","fence":1,"released":true}"#;

/// The options of the limits' servers.
#[derive(Debug, clap::Args)]
pub(crate) struct ServerArgs {
    /// Where to listen
    #[arg(long)]
    listen: SocketAddr,
    /// The log, which must not be there yet; `echo` has none
    #[arg(long)]
    file: Option<PathBuf>,
    /// Where the follower process of `one-node` listens, if it has one
    #[arg(long)]
    follower: Option<SocketAddr>,
}

/// Serves until the process is stopped.
pub(crate) async fn echo(args: ServerArgs) -> std::io::Result<()> {
    serve(args.listen, None).await
}

/// Serves until the process is stopped.
pub(crate) async fn one_node(args: ServerArgs) -> std::io::Result<()> {
    let file = create(&args)?;
    let follower = match args.follower {
        Some(address) => {
            preallocate(&file)?;
            Some(Follower::connect(address).await?)
        }
        None => None,
    };
    serve(args.listen, Some(Arc::new(Node { log: Log::of(file), follower, locks: Mutex::default() }))).await
}

/// Runs the follower of `two-nodes`.
pub(crate) fn follower(args: &ServerArgs) -> std::io::Result<()> {
    let file = create(args)?;
    preallocate(&file)?;
    follower::persist(args.listen, file)
}

fn create(args: &ServerArgs) -> std::io::Result<File> {
    let path = args.file.as_ref().ok_or_else(|| std::io::Error::other("this server needs --file"))?;
    File::create_new(path)
}

/// Writes zeros ahead, as Holdfast does, so that a sync changes no metadata. The other limits append.
fn preallocate(file: &File) -> std::io::Result<()> {
    let zeros = [0; 16 << 10];
    (0..PREALLOCATED_BYTES).step_by(zeros.len()).try_for_each(|at| file.write_all_at(&zeros, at))?;
    file.sync_data()
}

async fn serve(listen: SocketAddr, node: Option<Arc<Node>>) -> std::io::Result<()> {
    let listener = TcpListener::bind(listen).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let node = node.clone();
        let service = service_fn(move |request| answer(request, node.clone()));
        // It ends with its connection, and all end with the process.
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

async fn answer(
    request: Request<Incoming>,
    node: Option<Arc<Node>>,
) -> Result<Response<Full<Bytes>>, hyper::Error> {
    let (head, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    let path = head.uri.path();
    let (lock, call) = path.rsplit_once('/').unwrap_or((path, ""));
    if let Some(node) = node
        && head.method == Method::POST
    {
        node.persist([path.as_bytes(), &body].concat()).await;
        match call {
            "acquire" => node.wait_for_lock(lock).await,
            "release" => node.grant_next(lock),
            _ => {}
        }
    }
    let text = if call == "release" { RELEASED } else { GRANT };
    let mut answer = Response::new(Full::new(Bytes::from_static(text.as_bytes())));
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(answer)
}

/// The state of `one-node`.
#[derive(Debug)]
struct Node {
    log: Log,
    follower: Option<Follower>,
    /// Who waits for each lock that is held.
    locks: Mutex<HashMap<String, VecDeque<oneshot::Sender<Infallible>>>>,
}

impl Node {
    /// Returns once the record is on every disk.
    async fn persist(&self, record: Vec<u8>) {
        match &self.follower {
            Some(follower) => {
                tokio::join!(follower.append(record.clone()), self.log.append(record));
            }
            None => self.log.append(record).await,
        }
    }

    /// Returns when the lock is the caller's.
    async fn wait_for_lock(&self, lock: &str) {
        let turn = {
            let mut locks = self.locks.lock().expect("nothing panics while it holds this");
            let Some(queue) = locks.get_mut(lock) else {
                locks.insert(lock.to_owned(), VecDeque::new());
                return;
            };
            let (waiter, turn) = oneshot::channel();
            queue.push_back(waiter);
            turn
        };
        // The previous holder signals by dropping the sender.
        let _ = turn.await;
    }

    fn grant_next(&self, lock: &str) {
        let mut locks = self.locks.lock().expect("nothing panics while it holds this");
        let next = locks.get_mut(lock).and_then(VecDeque::pop_front);
        if next.is_none() {
            locks.remove(lock);
        }
    }
}
