//! A minimal in-memory object store with GET and conditional PUT over HTTP.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex};

use sha2::{Digest, Sha256};

type Objects = HashMap<String, Vec<u8>>;

/// A store that serves until the process ends.
pub(crate) struct ObjectStore {
    address: String,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    s3_permissions: Option<S3Permissions>,
    objects: Mutex<Objects>,
    /// The channels on which the next PUT signals its arrival and waits to continue.
    gate: Mutex<Option<(Sender<()>, Receiver<()>)>>,
}

/// The caller's permissions when the store emulates S3. They never include `s3:ListBucket`.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum S3Permissions {
    GetAndPut,
    PutOnly,
}

/// Blocks one PUT until dropped.
pub(crate) struct Gate {
    arrived: Receiver<()>,
    _held: Sender<()>,
}

impl Gate {
    pub(crate) fn wait_for_the_put(&self) {
        self.arrived.recv().unwrap();
    }
}

struct Request {
    method: String,
    path: String,
    headers: HashMap<String, String>,
    body: Vec<u8>,
}

impl ObjectStore {
    pub(crate) fn start() -> Self {
        Self::with(Shared::default())
    }

    pub(crate) fn like_s3(permissions: S3Permissions) -> Self {
        Self::with(Shared { s3_permissions: Some(permissions), ..Shared::default() })
    }

    fn with(shared: Shared) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let shared = Arc::new(shared);
        let store = Self { address, shared: Arc::clone(&shared) };
        std::thread::spawn(move || {
            for connection in listener.incoming() {
                let shared = Arc::clone(&shared);
                std::thread::spawn(move || serve(&connection.unwrap(), &shared));
            }
        });
        store
    }

    pub(crate) fn url(&self, name: &str) -> String {
        format!("http://{}/{name}", self.address)
    }

    pub(crate) fn put(&self, name: &str, body: &str) {
        self.shared.objects.lock().unwrap().insert(format!("/{name}"), body.into());
    }

    pub(crate) fn get(&self, name: &str) -> Option<String> {
        let objects = self.shared.objects.lock().unwrap();
        objects.get(&format!("/{name}")).map(|body| String::from_utf8(body.clone()).unwrap())
    }

    /// Pauses the next PUT before its precondition is checked.
    pub(crate) fn hold_the_next_put(&self) -> Gate {
        let (arrives, arrived) = mpsc::channel();
        let (_held, goes_on) = mpsc::channel();
        *self.shared.gate.lock().unwrap() = Some((arrives, goes_on));
        Gate { arrived, _held }
    }
}

fn serve(mut connection: &TcpStream, shared: &Shared) {
    let request = read(connection);
    let gate = (request.method == "PUT").then(|| shared.gate.lock().unwrap().take()).flatten();
    if let Some((arrives, goes_on)) = gate {
        arrives.send(()).unwrap();
        let _ = goes_on.recv(); // Comes back with an error once the gate is dropped.
    }
    let (status, body) = match shared.s3_permissions {
        Some(_) if !has_signed_hash(&request) => (400, Vec::new()),
        Some(S3Permissions::PutOnly) if request.method == "GET" => (403, Vec::new()),
        permissions => match respond(&request, &mut shared.objects.lock().unwrap()) {
            (404, _) if permissions.is_some() => (403, Vec::new()),
            response => response,
        },
    };
    let (etag, length) = (etag(&body), body.len());
    let head = format!(
        "HTTP/1.1 {status} -\r\nETag: {etag}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
    );
    connection.write_all(&[head.as_bytes(), &body].concat()).unwrap();
}

fn respond(request: &Request, objects: &mut Objects) -> (u16, Vec<u8>) {
    let found = objects.get(&request.path);
    match request.method.as_str() {
        "GET" => found.map_or((404, Vec::new()), |body| (200, body.clone())),
        "PUT" if may_overwrite(request, found) => {
            objects.insert(request.path.clone(), request.body.clone());
            (200, Vec::new())
        }
        "PUT" => (412, Vec::new()),
        _ => (405, Vec::new()),
    }
}

fn has_signed_hash(Request { headers, body, .. }: &Request) -> bool {
    let hash: String = Sha256::digest(body).iter().map(|byte| format!("{byte:02x}")).collect();
    headers.get("x-amz-content-sha256") == Some(&hash)
        && headers.get("authorization").is_some_and(|signature| signature.contains("x-amz-content-sha256"))
}

fn may_overwrite(Request { headers, .. }: &Request, found: Option<&Vec<u8>>) -> bool {
    let is_as_read = |expected: &String| found.is_some_and(|body| etag(body) == *expected);
    headers.get("if-match").is_none_or(is_as_read)
        && (!headers.contains_key("if-none-match") || found.is_none())
}

/// The tag depends only on the content, as in many real stores.
fn etag(body: &[u8]) -> String {
    let mut hasher = DefaultHasher::new();
    body.hash(&mut hasher);
    format!("\"{:016x}\"", hasher.finish())
}

fn read(connection: &TcpStream) -> Request {
    let mut reader = BufReader::new(connection);
    let mut line = || {
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        line.trim_end().to_owned()
    };
    let first = line();
    let mut words = first.split(' ').map(str::to_owned);
    let (method, path) = (words.next().unwrap(), words.next().unwrap());
    let headers: HashMap<_, _> = std::iter::from_fn(|| {
        let line = line();
        line.split_once(": ").map(|(name, value)| (name.to_lowercase(), value.to_owned()))
    })
    .collect();
    let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
    reader.read_exact(&mut body).unwrap();
    Request { method, path, headers, body }
}
