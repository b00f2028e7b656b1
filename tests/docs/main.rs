//! Runs the commands of the README and the examples exactly as written.
#![allow(clippy::unwrap_used, reason = "a test may")]

mod commands;
mod pages;
mod prefixes;
mod recipes;
mod rust_client;
mod terminal;
mod troubleshooting;

use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use holdfast_tests::holdfast;

/// The client port of the first node in the README.
const BASE_PORT: u16 = 7101;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

fn text(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
}

/// The README code block that contains the given string.
fn block(language: &str, containing: &str) -> String {
    block_of("README.md", language, containing)
}

fn block_of(path: &str, language: &str, containing: &str) -> String {
    let page = text(path);
    let start = format!("```{language}\n");
    let blocks = page.split(&start).skip(1);
    let mut blocks = blocks.filter_map(|rest| Some(rest.split_once("```")?.0.trim_end()));
    blocks.find(|block| block.contains(containing)).expect("the page has this block").to_owned()
}

/// A development cluster that ends with the test.
struct Dev {
    process: Child,
    /// `HOST:PORT` of each node.
    addresses: Vec<String>,
}

impl Dev {
    fn start() -> Self {
        let mut command = Command::new(holdfast());
        command.args(["dev", "--base-port", "0"]).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut process = command.spawn().unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines().map_while(Result::ok);
        let addresses =
            lines.take_while(|line| line != "ready").map(|url| url.replace("http://", "")).collect();
        let dev = Self { process, addresses };
        assert_eq!(dev.addresses.len(), 3, "holdfast dev has not started");
        dev
    }

    /// Runs lines of the README as a shell does, against this cluster.
    fn run(&self, lines: &str) -> Output {
        let lines = (BASE_PORT..).zip(&self.addresses).fold(lines.to_owned(), |lines, (port, address)| {
            lines.replace(&format!("localhost:{port}"), address)
        });
        terminal::shell(&lines)
            .env("HOLDFAST_ENDPOINTS", format!("http://{}", self.addresses[0]))
            .output()
            .unwrap()
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn stdout(output: &Output) -> String {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{}: {stderr}", output.status);
    String::from_utf8(output.stdout.clone()).unwrap()
}

#[test]
fn the_curl_calls_of_the_readme_print_what_it_shows() {
    let dev = Dev::start();
    let responses = stdout(&dev.run(&block("sh", "/acquire")));
    let responses: Vec<serde_json::Value> =
        responses.lines().map(|line| serde_json::from_str(line).expect("one answer a line")).collect();
    let [acquired, read, renewed, released] = responses.as_slice() else { panic!("{responses:?}") };
    let mut shown: serde_json::Value = serde_json::from_str(&block("json", "host-a-attempt-0001")).unwrap();
    shown["fence"] = acquired["fence"].clone(); // Each cluster has fences of its own.
    assert_eq!(*acquired, shown);
    assert_eq!(read["state"], "held");
    assert_eq!(renewed["fence"], acquired["fence"]);
    assert_eq!(released["released"], true);
    // A second acquire with the same token is rejected, as the README says.
    let again = stdout(&dev.run(&block("sh", "/acquire")));
    assert!(again.lines().next().unwrap().contains("lease_released"), "{again}");
}

#[test]
fn the_nightly_job_of_the_readme_runs_once() {
    let dev = Dev::start();
    let lines = block("sh", "holdfast lock");
    assert_eq!(stdout(&dev.run(&lines)), "sending invoices\n");
}

#[test]
fn the_page_of_the_http_api_is_current() {
    let (dev, page) = (Dev::start(), text("docs/reference/http-api.md"));
    let generator = root().join("scripts/lib/api_docs.py");
    let generate = format!("curl -sf localhost:{BASE_PORT}/openapi.json | python3 '{}'", generator.display());
    assert!(
        stdout(&dev.run(&generate)) == page,
        "docs/reference/http-api.md is outdated: run scripts/generate-docs"
    );
}

#[test]
fn the_readmes_scripts_exist_and_ci_runs_the_tests() {
    for script in ["scripts/demo", "scripts/test"] {
        assert_eq!(block("sh", script), script);
        let mode = std::fs::metadata(root().join(script)).unwrap().permissions().mode();
        assert_eq!(mode & 0o111, 0o111, "{script}");
    }
    let runs_the_tests = |line: &str| line.starts_with("timeout ") && line.ends_with(r#" scripts/test "$@""#);
    assert!(text(".ci/run").lines().any(runs_the_tests));
}

#[test]
fn the_github_workflow_requires_the_stages_that_need_docker() {
    assert!(text(".github/workflows/ci.yml").contains("scripts/test --require-docker "));
}
