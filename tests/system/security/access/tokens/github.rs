//! The manual's recipe for GitHub Actions, with a mock of GitHub's token endpoint.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use holdfast_tests::{PATIENCE, eventually, holdfast};
use serde_json::json;
use tempfile::TempDir;
use test_support::require_program;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::issuer::Issuer;
use crate::security::access::secured::Secured;

const LOCK: &str = "shop%2Fdeploy";

fn step_script() -> &'static str {
    let page = include_str!("../../../../../docs/operate/identities.md");
    page.split_once("- run: |").unwrap().1.split_once("```").unwrap().0
}

#[tokio::test]
async fn the_token_file_keeps_its_token_during_a_fetch_and_after_a_failed_one() {
    let Some(_) = require_program("jq") else { return };
    let recipe = step_script().split_once("while sleep").unwrap().0;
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

#[tokio::test]
async fn a_cancelled_step_leaves_the_queue_or_stops_its_deploy() {
    let Some(_) = require_program("jq") else { return };
    let issuer = Issuer::start().await;
    let secured = Secured::with_text(&issuer.section("deploy", "hold = ['shop/deploy']")).await;
    let mut running = Step::start(&secured, &issuer).await;
    let deploy = eventually(PATIENCE, "the deploy runs", async || running.deploy_pid()).await;
    let mut waiting = Step::start(&secured, &issuer).await;
    secured.queue_becomes(LOCK, 1).await;

    waiting.cancel().await;
    secured.queue_becomes(LOCK, 0).await;

    running.serve_token(&issuer.token("deploy:refreshed", 3_600)).await;
    running.cancel().await;
    assert!(!fs::exists(format!("/proc/{deploy}")).unwrap());
    secured.olga.acquire(LOCK).await.ok();
    assert_eq!(waiting.deploy_pid(), None);
}

/// The whole step. Its refresh loop and its deploy end when the directory is removed.
struct Step {
    shell: Child,
    directory: TempDir,
    token_endpoint: TcpListener,
}

impl Step {
    async fn start(secured: &Secured, issuer: &Issuer) -> Self {
        let directory = TempDir::new().unwrap();
        let path = |name| directory.path().join(name);
        fs::write(path("step"), step_script()).unwrap();
        fs::write(path("deploy"), "#!/bin/sh\necho $$ >pid; while [ -e step ]; do sleep 0.05; done").unwrap();
        fs::set_permissions(path("deploy"), PermissionsExt::from_mode(0o755)).unwrap();
        let token_endpoint = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let programs =
            format!("{}:{}", holdfast().parent().unwrap().display(), std::env::var("PATH").unwrap());
        // A test that was started in the background would pass on an ignored SIGINT.
        let shell = Command::new("env")
            .args(["--default-signal=INT", "bash", "-e", "step"])
            .current_dir(directory.path())
            .env_clear()
            .env("PATH", programs)
            .env("BASH_FUNC_sleep%%", "() { command sleep 0.1; [ -e step ]; }")
            .env("RUNNER_TEMP", directory.path())
            .env(
                "ACTIONS_ID_TOKEN_REQUEST_URL",
                format!("http://{}/?v=2", token_endpoint.local_addr().unwrap()),
            )
            .env("HOLDFAST_ENDPOINTS", &secured.olga.url)
            .env("HOLDFAST_CERTS", secured.certs("ca"))
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let step = Self { shell, directory, token_endpoint };
        step.serve_token(&issuer.token("deploy:main", 3_600)).await;
        step
    }

    /// Responds to the step's requests until it has stored this token.
    async fn serve_token(&self, token: &str) {
        let response = format!("HTTP/1.0 200 OK\r\n\r\n{}", json!({"value": token}));
        eventually(PATIENCE, "the step stores the token", async || {
            let (stream, _) = timeout(PATIENCE, self.token_endpoint.accept()).await.unwrap().unwrap();
            let mut lines = BufReader::new(stream).lines();
            while lines.next_line().await.ok()?.is_some_and(|line| !line.is_empty()) {}
            lines.get_mut().write_all(response.as_bytes()).await.ok()?;
            (self.read("holdfast-token")?.trim() == token).then_some(())
        })
        .await;
    }

    fn deploy_pid(&self) -> Option<u32> {
        self.read("pid")?.trim().parse().ok()
    }

    fn read(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.directory.path().join(name)).ok()
    }

    /// Like the runner, signals only the process that it has started.
    async fn cancel(&mut self) {
        let kill = format!("kill -INT {}", self.shell.id().unwrap());
        assert!(Command::new("sh").args(["-c", &kill]).status().await.unwrap().success());
        let status = timeout(PATIENCE, self.shell.wait()).await.expect("SIGINT ends the step");
        assert!(!status.unwrap().success());
    }
}
