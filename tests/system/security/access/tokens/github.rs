//! The manual's recipe for GitHub Actions, with a mock of GitHub's token endpoint.

use std::fs;

use holdfast_tests::PATIENCE;
use tempfile::TempDir;
use test_support::require_program;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::time::timeout;

#[tokio::test]
async fn the_token_file_keeps_its_token_during_a_fetch_and_after_a_failed_one() {
    let Some(_) = require_program("jq") else { return };
    let page = include_str!("../../../../../docs/operate/identities.md");
    let recipe = page.split_once("- run: |").unwrap().1.split_once("while sleep").unwrap().0;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let directory = TempDir::new().unwrap();
    let token = || fs::read_to_string(directory.path().join("holdfast-token")).unwrap_or_default();
    for (status, body, expected) in [
        (200, r#"{"value": "first"}"#, "first\n"),
        (403, "", "first\n"),
        (200, "{}", "first\n"),
        (200, "", "first\n"),
        (200, r#"{"value": "second"}"#, "second\n"),
    ] {
        let before = token();
        let mut step = Command::new("bash")
            .args(["-e", "-c", recipe])
            .env("RUNNER_TEMP", directory.path())
            .env("ACTIONS_ID_TOKEN_REQUEST_URL", format!("http://{}/?v=2", listener.local_addr().unwrap()))
            .env("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "test")
            .env("no_proxy", "*")
            .spawn()
            .unwrap();
        let (stream, _) = timeout(PATIENCE, listener.accept()).await.unwrap().unwrap();
        let mut lines = BufReader::new(stream).lines();
        while lines.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
        assert_eq!(token(), before);
        let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        lines.get_mut().write_all(response.as_bytes()).await.unwrap();
        assert_eq!(step.wait().await.unwrap().success(), before != expected);
        assert_eq!(token(), expected);
    }
}
