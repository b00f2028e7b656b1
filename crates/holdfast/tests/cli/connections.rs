//! The forms of an endpoint, and the messages for connections that fail.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::fake::{Fake, Pki, Reply};
use crate::processes::{agreeing, holdfast, run, stderr};

async fn status_and_message(endpoints: &str, line: &str) -> (i32, String) {
    let mut command = holdfast(endpoints);
    command.args(line.split(' ')).env("HOLDFAST_TIMEOUT", "1s");
    let output = run(command).await;
    (output.status.code().unwrap(), stderr(&output))
}

/// Sends `reply` on each connection and closes it, until the test ends.
async fn raw_server(reply: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            // The client may have given up already.
            let _ = stream.read(&mut [0; 4096]).await;
            let _ = stream.write_all(reply.as_bytes()).await;
        }
    });
    address
}

#[tokio::test]
async fn endpoints_need_no_scheme_and_may_be_separated_by_spaces() {
    let fake = agreeing(60_000).await;
    let mut command = holdfast(&format!("{0} {0},", fake.url().replace("http://", "")));
    command.args(["lock", "db", "--", "true"]);
    let output = run(command).await;
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
async fn a_wrong_port_is_explained_and_lock_says_that_the_command_was_not_run() {
    for (reply, hint) in [
        ("", "peer port"),
        ("-ERR unknown command\r\n", "Redis"),
        ("HTTP/1.1 502 Bad Gateway\r\nconnection: close\r\n\r\n", "status 502"),
        ("HTTP/1.1 301 Moved\r\nconnection: close\r\n\r\n", "redirect"),
    ] {
        let (status, message) = status_and_message(&raw_server(reply).await, "lock db -- true").await;
        assert!(status == 69 && message.contains(hint), "{message}");
        assert!(
            message.contains("The command was not run") && !message.contains("may have been"),
            "{message}"
        );
    }
}

#[tokio::test]
async fn a_full_disk_is_not_blamed_on_the_endpoints() {
    let body = r#"{"code":"no_space","detail":"This cluster is low on disk space. Nothing was changed."}"#;
    let fake = Fake::start(move |_| Reply::Body(503, body.into())).await;
    for line in ["acquire db", "lock db -- true", "cluster remove 2"] {
        let (status, message) = status_and_message(&fake.url(), line).await;
        let is_explained = message.contains("holdfast: this cluster is low on disk space (no_space). ");
        assert!(status == 69 && is_explained, "{message}");
        assert!(!message.contains("--endpoints") && !message.contains("recover"), "{message}");
    }
}

#[tokio::test]
async fn a_closed_connection_leaves_a_write_in_doubt_and_is_not_blamed_on_the_quorum() {
    let address = raw_server("").await;
    for (line, is_write) in [("acquire db", true), ("cluster remove 2", true), ("top --once", false)] {
        let (status, message) = status_and_message(&address, line).await;
        assert!(status == 69 && message.contains("peer port") && !message.contains("recover"), "{message}");
        assert_eq!(message.contains("may have been"), is_write, "{message}");
    }
}

#[tokio::test]
async fn forgotten_certificates_are_not_reported_as_a_ca_mismatch() {
    let (cluster, system) = (Pki::new(), Pki::new());
    let fake = Fake::start_tls(&cluster, |_| Reply::Hang).await;
    let mut command = holdfast(&fake.url());
    command.arg("list").env("SSL_CERT_FILE", system.client_directory().join("ca.crt"));
    let output = run(command).await;
    let message = stderr(&output);
    assert_eq!(output.status.code(), Some(77), "{message}");
    assert!(message.contains("HOLDFAST_CERTS") && !message.contains("same CA"), "{message}");
}

#[tokio::test]
async fn an_unknown_path_is_blamed_on_the_endpoint_and_not_on_the_locks_name() {
    let body = r#"{"code":"not_found","detail":"There is nothing at this path. Encode a slash as %2F."}"#;
    let fake = Fake::start(move |_| Reply::Body(404, body.into())).await;
    let mut command = holdfast(&fake.url());
    command.args(["get", "db"]);
    let output = run(command).await;
    let message = stderr(&output);
    assert_eq!(output.status.code(), Some(1), "{message}");
    assert!(message.contains("health port") && !message.contains("%2F"), "{message}");
}
