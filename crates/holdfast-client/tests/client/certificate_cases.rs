//! Runs the cases of `clients/conformance/certificates`.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde::Deserialize;

#[derive(Debug, Deserialize)]
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) certs: PathBuf,
    pub(crate) endpoint: String,
    refusal: Option<String>,
}

/// `list` lists the locks, or returns the client's message.
pub(crate) async fn check_all(list: impl AsyncFn(&Case) -> Result<(), String>) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../clients/conformance/certificates/serve.py");
    let mut server = Command::new(script);
    server.env("PYTHONDONTWRITEBYTECODE", "1").stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut server = server.spawn().unwrap();
    let line = BufReader::new(server.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let (cases, mut failures) = (serde_json::from_str::<Vec<Case>>(&line).unwrap(), Vec::new());
    for case in &cases {
        match (list(case).await, &case.refusal) {
            (Ok(()), None) => {}
            (Err(message), Some(pattern)) if is_match(pattern, &message) => {}
            (result, _) => failures.push(format!("{case:?}: {result:?}")),
        }
    }
    assert!(server.wait().unwrap().success());
    assert!(!cases.is_empty() && failures.is_empty(), "{failures:#?}");
}

fn is_match(pattern: &str, text: &str) -> bool {
    let mut shell = Command::new("sh");
    shell
        .args(["-c", r#"printf '%s\n' "$2" | grep -Eiq -- "$1""#, "sh", pattern, text])
        .status()
        .unwrap()
        .success()
}
