//! An issuer of identity tokens on loopback, with OpenID Connect Discovery.

use std::sync::{Arc, Mutex};

use serde_json::json;
use test_issuer::{SigningKey, key_set, tokens_line};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

pub(crate) struct Issuer {
    pub(crate) url: String,
    key: SigningKey,
    /// `None` while the issuer is unavailable.
    published: Arc<Mutex<Option<String>>>,
    server: JoinHandle<()>,
}

impl Issuer {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (url, key) = (format!("http://{}", listener.local_addr().unwrap()), SigningKey::new("first"));
        let published = Arc::new(Mutex::new(Some(key_set(&[&key]))));
        Self { server: tokio::spawn(serve(listener, url.clone(), published.clone())), url, key, published }
    }

    pub(crate) fn token(&self, subject: &str, valid_s: i64) -> String {
        self.key.token(&self.url, subject, valid_s)
    }

    pub(crate) fn key(&self) -> &SigningKey {
        &self.key
    }

    /// A section for the tokens of the subjects that match `name:*`.
    pub(crate) fn section(&self, name: &str, permissions: &str) -> String {
        format!("[{name}]\n{}{permissions}\n", tokens_line(&self.url, &format!("{name}:*")))
    }

    /// Signs with a new key from now on, and publishes only that one.
    pub(crate) fn replace_key(&mut self, id: &str) {
        self.key = SigningKey::new(id);
        *self.published.lock().unwrap() = Some(key_set(&[&self.key]));
    }

    pub(crate) fn go_away(&self) {
        *self.published.lock().unwrap() = None;
    }
}

impl Drop for Issuer {
    fn drop(&mut self) {
        self.server.abort();
    }
}

async fn serve(listener: TcpListener, url: String, published: Arc<Mutex<Option<String>>>) {
    loop {
        let mut stream = BufReader::new(listener.accept().await.unwrap().0);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await.is_ok_and(|len| len > 0) {}
        let keys = published.lock().unwrap().clone();
        let (status, body) = match keys {
            None => (503, String::new()),
            Some(keys) if head.starts_with("GET /keys ") => (200, keys),
            Some(_) => (200, json!({"issuer": url, "jwks_uri": format!("{url}/keys")}).to_string()),
        };
        let response = format!(
            "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        let _ = stream.write_all(response.as_bytes()).await; // The node may have been killed.
    }
}
