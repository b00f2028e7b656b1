//! `holdfast lock`: the messages of normal outcomes, and exit statuses that differ from the command's.

use std::time::Duration;

use serde_json::json;

use crate::fake::{Fake, Reply, agree, grant, problem};
use crate::processes::{Notes, agreeing, holdfast, lock, run, stderr};

/// A fake server whose lock is always held by another client.
async fn held() -> Fake {
    let holder = json!({"owner": "ci-7", "fence": 12, "expires_in_ms": 50_000});
    Fake::start(move |seen| match (seen.action.as_str(), seen.wait_ms()) {
        ("acquire" | "campaign", 0) => {
            Reply::Body(409, json!({"code": "held", "detail": "Held.", "holder": holder}).to_string())
        }
        ("acquire" | "campaign", wait_ms) => {
            let told = json!({"code": "wait_timeout", "detail": "Over.", "holder": holder});
            Reply::Body(409, told.to_string()).later(Duration::from_millis(wait_ms))
        }
        ("db", _) => {
            let holder = json!({
                "owner": "ci-7", "fence": 12, "ttl_ms": 60_000, "expires_in_ms": 50_000, "held_ms": 10_000, "metadata": {},
            });
            let lock = json!({
                "name": "db", "state": "held", "holders": [holder], "queue": [], "queue_length": 0, "seq": 4,
            });
            Reply::Body(200, lock.to_string())
        }
        _ => agree(seen, 60_000),
    })
    .await
}

#[tokio::test]
async fn a_wait_names_the_holder_at_its_start_and_at_its_timeout() {
    let fake = held().await;
    let output = run(lock(&fake, &["--wait", "1500ms"], "echo ran")).await;
    assert_eq!(output.status.code(), Some(75));
    let told = stderr(&output);
    let lines: Vec<_> = told.lines().collect();
    assert_eq!(lines[0], r#"holdfast: waiting for "db", held by "ci-7" (fence 12)"#);
    assert!(lines[1].contains(r#""db" is held by "ci-7" (fence 12)"#), "{told}");
    assert_eq!(lines.len(), 2, "{told}");
    let mut acquire = holdfast(&fake.url());
    acquire.args(["acquire", "db", "--wait", "100ms"]);
    let output = run(acquire).await;
    assert_eq!(output.status.code(), Some(75));
    assert!(stderr(&output).contains(r#"held by "ci-7" (fence 12)"#), "{}", stderr(&output));
}

#[tokio::test]
async fn a_wait_behind_a_plain_redis_key_names_it() {
    let blocked = json!({"name": "db", "state": "free", "holders": [], "queue": [], "queue_length": 1, "seq": 4,
        "plain_key": {"expires_in_ms": null}});
    let fake = Fake::start(move |seen| match seen.action.as_str() {
        "acquire" => problem(409, "wait_timeout").later(Duration::from_millis(seen.wait_ms())),
        "db" => Reply::Body(200, blocked.to_string()),
        _ => agree(seen, 60_000),
    })
    .await;
    let told = stderr(&run(lock(&fake, &["--wait", "1500ms"], "true")).await);
    assert!(told.starts_with(r#"holdfast: waiting for "db", held by "a Redis key""#), "{told}");
}

#[tokio::test]
async fn a_short_wait_prints_nothing() {
    let fake = Fake::start(|seen| match seen.action.as_str() {
        "acquire" => grant(seen, 7).later(Duration::from_millis(50)),
        _ => agree(seen, 60_000),
    })
    .await;
    let output = run(lock(&fake, &[], "true")).await;
    assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(0), ""));
}

#[tokio::test]
async fn quiet_hides_the_busy_message_but_not_the_commands_stderr() {
    let fake = held().await;
    for (options, status) in [
        (&["--quiet", "--no-wait"][..], 75),
        (&["--quiet", "--wait", "1s"], 75),
        (&["--quiet", "--no-wait", "--busy-exit", "0"], 0),
        (&["--quiet", "--wait", "100ms", "--busy-exit", "9"], 9),
    ] {
        let output = run(lock(&fake, options, "echo ran")).await;
        assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(status), ""), "{options:?}");
        assert!(output.stdout.is_empty());
    }
    let fake = agreeing(60_000).await;
    let output = run(lock(&fake, &["--quiet", "--busy-exit", "0"], "echo wrong >&2; exit 75")).await;
    assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(75), "wrong\n"));
    let gone = Fake::start(|_| problem(503, "no_leader")).await;
    let output =
        run(lock(&gone, &["--quiet", "--busy-exit", "0", "--no-wait", "--timeout", "100ms"], "true")).await;
    assert!(
        output.status.code() == Some(69) && !output.stderr.is_empty(),
        "a cluster that is away is a fault"
    );
}

#[tokio::test]
async fn elect_supports_quiet_and_busy_exit() {
    let fake = held().await;
    let mut command = holdfast(&fake.url());
    command.args(["elect", "db", "--no-wait", "--quiet", "--busy-exit", "3", "--", "true"]);
    let output = run(command).await;
    assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(3), ""));
}

#[tokio::test]
async fn a_conflict_or_unknown_refusal_gives_78_and_the_command_is_not_run() {
    let notes = Notes::new();
    for code in ["limit_conflict", "token_conflict", "upgrade_pending", "of_the_future"] {
        let fake = Fake::start(move |_| problem(409, code)).await;
        let output = run(lock(&fake, &[], &notes.script("touch @ran"))).await;
        assert_eq!(output.status.code(), Some(78), "{code}");
        assert!(stderr(&output).contains(code), "{}", stderr(&output));
    }
    assert!(notes.read("ran").is_none());
}

#[tokio::test]
async fn any_limit_acquires_permits_under_the_current_limit() {
    let in_force = |seen: &crate::fake::Seen| match (seen.action.as_str(), seen.body["limit"].as_u64()) {
        ("acquire", Some(8)) => grant(seen, 7),
        ("acquire", _) => {
            Reply::Body(409, json!({"code": "limit_conflict", "detail": "Another.", "limit": 8}).to_string())
        }
        _ => agree(seen, 60_000),
    };
    let fake = Fake::start(in_force).await;
    let output = run(lock(&fake, &["--limit", "5", "--permits", "2"], "true")).await;
    assert_eq!(output.status.code(), Some(78));
    assert!(stderr(&output).contains("--any-limit"), "{}", stderr(&output));
    let output = run(lock(&fake, &[], "true")).await;
    assert!(stderr(&output).contains("--limit 8"), "{}", stderr(&output));
    for command in ["lock", "acquire"] {
        let mut asking = holdfast(&fake.url());
        asking.args([command, "db", "--limit", "5", "--permits", "2", "--any-limit"]);
        if command == "lock" {
            asking.args(["--", "true"]);
        }
        let output = run(asking).await;
        assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
        let granted = fake.seen("acquire").last().unwrap().body.clone();
        assert_eq!((&granted["limit"], &granted["permits"]), (&json!(8), &json!(2)));
    }
    let output = run(lock(&fake, &["--limit", "9", "--permits", "9", "--any-limit"], "true")).await;
    assert_eq!(output.status.code(), Some(78), "there are fewer permits than that");
}

#[tokio::test]
async fn a_wait_that_an_operator_ends_does_not_refer_to_the_history_of_holds() {
    let fake = Fake::start(|_| problem(409, "lease_forced")).await;
    let output = run(lock(&fake, &[], "echo ran")).await;
    assert_eq!(output.status.code(), Some(75));
    assert_eq!(
        stderr(&output),
        "holdfast: \"db\": an operator revoked the attempt. The command was not run\n"
    );
}
