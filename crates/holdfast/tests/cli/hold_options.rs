//! Delay, minimum and maximum hold, and once per period on the command line.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::fake::{Fake, Reply, agree};
use crate::processes::{Notes, agreeing, holdfast, lock, run, stderr};

const TOKEN: &str = "0123456789abcdef";

async fn done_already() -> Fake {
    let problem = json!({
        "code": "already_done", "detail": "It was.", "owner": "host-2:17", "fence": 12, "next_in_ms": 3_297_000,
        "done_ms_ago": 303_000,
    });
    Fake::start(move |_| Reply::Body(409, problem.to_string())).await
}

#[tokio::test]
async fn once_reports_a_completed_run_and_does_not_repeat_it() {
    let told = "\"db\" was already completed by \"host-2:17\" (fence 12), 5m3s ago. The command was not run; the next run is due in 54m57s";
    for (flags, status) in [(&["--once", "1h"][..], 0), (&["--once", "1h", "--once-exit", "9"], 9)] {
        let (fake, notes) = (done_already().await, Notes::new());
        let output = run(lock(&fake, flags, &notes.script("touch @ran"))).await;
        assert_eq!(output.status.code(), Some(status));
        assert_eq!(stderr(&output), format!("holdfast: {told}\n"));
        assert!(output.stdout.is_empty() && notes.read("ran").is_none());
        assert_eq!(fake.seen("acquire")[0].body["once"], json!({"period_ms": 3_240_000}));
    }
    let fake = done_already().await;
    let mut acquire = holdfast(&fake.url());
    let output = run({
        acquire.args(["acquire", "db", "--once", "1h"]);
        acquire
    })
    .await;
    assert_eq!(output.status.code(), Some(75));
    let told =
        "\"db\" was already completed by \"host-2:17\" (fence 12), 5m3s ago; the next run is due in 54m57s";
    assert_eq!(stderr(&output), format!("holdfast: {told}\n"));
}

#[tokio::test]
async fn a_tolerant_once_counts_from_its_first_request_even_if_it_changes_its_limit() {
    let pause = Duration::from_millis(100);
    for (line, end) in [("lock", " -- true"), ("acquire", "")] {
        for strict in ["", " --strict"] {
            let fake = Fake::start(move |seen| match seen.body["limit"].as_u64() {
                Some(5) => {
                    Reply::Body(409, json!({"code": "limit_conflict", "limit": 8}).to_string()).later(pause)
                }
                _ => agree(seen, 30_000),
            })
            .await;
            let mut command = holdfast(&fake.url());
            command.args(format!("{line} db --once 1h --limit 5 --any-limit{strict}{end}").split(' '));
            assert!(run(command).await.status.success());
            let elapsed = fake.seen("acquire").last().unwrap().elapsed_ms.map(Duration::from_millis);
            assert_eq!(
                elapsed.map(|span| span >= pause),
                strict.is_empty().then_some(true),
                "{line}{strict}"
            );
        }
    }
}

#[tokio::test]
async fn once_without_a_wait_does_not_wait_for_a_crashed_holder() {
    let held = json!({"code": "held", "holder": {"owner": "host-2:17", "fence": 12, "expires_in_ms": 1}});
    for line in
        ["lock db --once 1h --no-wait -- true", "lock db --once 1h --wait 0s -- true", "acquire db --once 1h"]
    {
        let fake = Fake::replying([Reply::Body(409, held.to_string())]).await;
        let mut command = holdfast(&fake.url());
        command.args(line.split(' '));
        assert_eq!((run(command).await.status.code(), fake.seen("acquire").len()), (Some(75), 1), "{line}");
    }
}

#[tokio::test]
async fn quiet_hides_a_skip_unless_it_lasts_longer_than_the_interval() {
    let fake = done_already().await;
    for (interval, is_reported) in [("10m", true), ("59m", true), ("1h", false), ("24h", false)] {
        let output = run(lock(&fake, &["--once", interval, "--quiet"], "exit 1")).await;
        let message = stderr(&output);
        assert_eq!((output.status.code(), message.is_empty()), (Some(0), !is_reported), "{message}");
        assert_eq!(message.contains("holdfast clear-run \"db\" --reason TEXT"), is_reported, "{message}");
    }
}

#[tokio::test]
async fn a_standby_of_a_slow_run_hears_that_the_next_run_is_already_due() {
    let problem = json!({
        "code": "already_done", "detail": "It was.", "owner": "host-2:17", "fence": 12, "next_in_ms": 0,
        "done_ms_ago": 70_000,
    });
    let fake = Fake::start(move |_| Reply::Body(409, problem.to_string())).await;
    let mut acquire = holdfast(&fake.url());
    acquire.args(["acquire", "db", "--once", "1m"]);
    for command in [lock(&fake, &["--once", "1m"], "exit 1"), acquire] {
        let message = stderr(&run(command).await);
        assert!(message.ends_with("; the next run is already due\n"), "{message}");
    }
}

#[tokio::test]
async fn strict_sends_the_whole_interval_and_minimum_hold() {
    let fake = agreeing(60_000).await;
    let options = ["--once", "2s", "--min-hold", "1m", "--strict"];
    assert!(run(lock(&fake, &options, "true")).await.status.success());
    let mut acquire = holdfast(&fake.url());
    acquire.args(["acquire", "db"]).args(options);
    assert!(run(acquire).await.status.success());
    for seen in fake.seen("acquire") {
        assert_eq!(seen.body["once"], json!({"period_ms": 2_000}));
        assert_eq!(seen.body["min_hold_ms"], 60_000);
    }
}

#[tokio::test]
async fn only_a_successful_command_marks_the_run_as_done() {
    for (script, done) in [("exit 0", json!(true)), ("exit 3", Value::Null), ("kill -TERM $$", Value::Null)] {
        let fake = agreeing(60_000).await;
        run(lock(&fake, &["--once", "1h"], script)).await;
        assert_eq!(fake.seen("release")[0].body["done"], done, "{script}");
    }
    let fake = agreeing(60_000).await;
    run(lock(&fake, &[], "exit 0")).await;
    assert_eq!(fake.seen("release")[0].body["done"], Value::Null);
}

#[tokio::test]
async fn hold_options_are_sent_and_invalid_combinations_are_rejected() {
    let fake = agreeing(60_000).await;
    let options = ["--delay", "5s", "--min-hold", "1m", "--max-hold", "2h"];
    assert!(run(lock(&fake, &options, "true")).await.status.success());
    let mut acquire = holdfast(&fake.url());
    acquire.args(["acquire", "db"]).args(options).args(["--token", TOKEN]);
    assert!(run(acquire).await.status.success());
    for seen in fake.seen("acquire") {
        let sent = [&seen.body["delay_ms"], &seen.body["min_hold_ms"], &seen.body["max_hold_ms"]];
        assert_eq!(sent, [&json!(5_000), &json!(45_000), &json!(7_200_000)]);
    }
    for flags in [&["--once-exit", "9"][..], &["--also", "other", "--once", "1h"], &["--once", "1"]] {
        let output = run(lock(&fake, flags, "true")).await;
        assert_eq!(output.status.code(), Some(64), "{flags:?}: {}", stderr(&output));
    }
}

#[tokio::test]
async fn a_minimum_hold_that_a_node_will_refuse_is_sent_as_it_was_typed() {
    for (max_hold, sent) in [("89s", 120_000), ("90s", 90_000)] {
        let fake = agreeing(60_000).await;
        run(lock(&fake, &["--min-hold", "2m", "--max-hold", max_hold], "true")).await;
        assert_eq!(fake.seen("acquire")[0].body["min_hold_ms"], sent);
    }
}

#[tokio::test]
async fn release_says_when_it_takes_effect_and_whether_it_counts() {
    let released = |more: &str| format!(r#"{{"name":"db","fence":7,"released":true{more}}}"#);
    for (more, flags, told) in [
        (
            r#","effective_in_ms":4000"#,
            &[][..],
            "released db (fence 7); it becomes available in 4s, after its minimum hold time",
        ),
        (
            r#","done":true"#,
            &["--done"],
            "released db (fence 7); the run is recorded as done for this period",
        ),
        (
            "",
            &["--done"],
            "released db (fence 7); the run is not recorded as done for later requests: the lock was acquired without --once, or the period is over",
        ),
    ] {
        let body = released(more);
        let fake = Fake::start(move |_| Reply::Body(200, body.clone())).await;
        let mut command = holdfast(&fake.url());
        command.args(["release", "db", "--token", TOKEN]).args(flags);
        let output = run(command).await;
        assert_eq!(String::from_utf8(output.stdout).unwrap(), format!("{told}\n"));
        assert_eq!(fake.seen("release")[0].body["done"] == true, !flags.is_empty());
    }
}

#[tokio::test]
async fn get_shows_a_delay_and_the_rest_of_the_maximum_hold() {
    let lock = json!({
        "name": "db", "state": "held", "queue": [], "queue_length": 0, "seq": 4, "delay_ms": 2_500,
        "holders": [{
            "owner": "a", "fence": 3, "ttl_ms": 30_000, "expires_in_ms": 5_000, "held_ms": 10_000, "metadata": {},
            "max_left_ms": 5_000,
        }, {
            "owner": "b", "fence": 4, "ttl_ms": 30_000, "expires_in_ms": 5_000, "held_ms": 10_000, "metadata": {},
            "max_left_ms": 5_000, "releasing": true,
        }],
    });
    let fake = Fake::start(move |_| Reply::Body(200, lock.to_string())).await;
    let mut command = holdfast(&fake.url());
    command.args(["get", "db"]);
    let text = String::from_utf8(run(command).await.stdout).unwrap();
    for part in ["blocked for 2.5s", "5s of 30s left, 5s at most", "released, 5s left of its minimum hold"] {
        assert!(text.contains(part), "{text}");
    }
}

#[tokio::test]
async fn a_lock_in_its_lock_delay_is_busy_and_says_why() {
    let held = json!({"code": "held", "detail": "The lock is held.", "queue_length": 0, "delay_ms": 3_000});
    let fake = Fake::start(move |_| Reply::Body(409, held.to_string())).await;
    let mut command = holdfast(&fake.url());
    command.args(["acquire", "db"]);
    for output in [run(command).await, run(lock(&fake, &["--no-wait"], "true")).await] {
        assert_eq!(output.status.code(), Some(75));
        assert!(
            stderr(&output).contains("blocked for 3s because its previous holder lost it"),
            "{}",
            stderr(&output)
        );
    }
}

/// The command is told to stop in time, as when the lease cannot be renewed.
#[tokio::test]
async fn a_command_is_stopped_before_the_maximum_hold_is_over() {
    let (since, max) = (Instant::now(), Duration::from_millis(1_500));
    let fake = Fake::start(move |seen| {
        let Reply::Body(status, body) = agree(seen, 60_000) else { panic!("it agrees") };
        let mut body: Value = serde_json::from_str(&body).unwrap();
        body["max_left_ms"] = u64::try_from(max.saturating_sub(since.elapsed()).as_millis()).unwrap().into();
        Reply::Body(status, body.to_string())
    })
    .await;
    let output = run(lock(&fake, &["--max-hold", "1500ms"], "exec sleep 60")).await;
    assert_eq!(output.status.code(), Some(76));
    assert!(since.elapsed() < max, "{:?}", since.elapsed());
    assert!(stderr(&output).contains("the maximum hold time is almost reached"), "{}", stderr(&output));
}
