//! The harness misses no output line, and reports a wait that cannot succeed.

use std::process::Command;

use demo_harness::{DemoError, Harness, TIMEOUT};

fn sh(script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", script]);
    command
}

#[tokio::test]
async fn output_lines_are_found_by_worker_in_any_order() -> Result<(), DemoError> {
    let mut harness = Harness::open()?;
    let one = harness.start("one", sh("echo holds fence 7; echo done"))?;
    let two = harness.start("two", sh("echo done; echo holds fence 8"))?;
    harness.line(&one, "done").await?;
    harness.line(&two, "holds").await?;
    assert_eq!(harness.line(&one, "holds").await?.number("fence")?, 7);
    assert!(harness.first_of(&[&two], "holds").await?.is_by(&two));
    assert!(harness.line(&one, "holds").await?.number("number").is_err());
    Ok(())
}

#[tokio::test]
async fn a_worker_that_ends_without_its_line_is_not_waited_for() -> Result<(), DemoError> {
    let mut harness = Harness::open()?;
    let mut worker = harness.start("worker", sh("echo something else; echo no >&2; exit 3"))?;
    let missed = harness.line(&worker, "holds").await;
    assert!(matches!(missed, Err(DemoError::MissingLine { .. })), "{missed:?}");
    assert_eq!(harness.end(&mut worker).await?.code(), Some(3));
    let output: Vec<&str> = harness.output().map(|output| output.text.as_str()).collect();
    assert!(output.contains(&"something else") && output.contains(&"no"), "{output:?}");
    Ok(())
}

#[tokio::test]
async fn sigstop_is_detected_and_sigcont_resumes() -> Result<(), DemoError> {
    let mut harness = Harness::open()?;
    let mut worker = harness.start("worker", sh("kill -STOP $$; echo back"))?;
    worker.stopped(TIMEOUT).await?;
    worker.resume()?;
    harness.line(&worker, "back").await?;
    assert!(harness.end(&mut worker).await?.success());
    Ok(())
}

#[tokio::test]
async fn a_missing_executable_is_reported_by_name() {
    let mut harness = Harness::open().expect("a temporary folder");
    let missing = harness.start("worker", Command::new("no-such-program")).expect_err("there is none");
    assert!(missing.to_string().contains("no-such-program"), "{missing}");
}
