//! `holdfast` inside the command of `holdfast lock`: a self-deadlock is reported.

use std::time::Duration;

use serde_json::json;
use tokio::process::Command;

use crate::fake::{Fake, Reply, agree, grant, released};
use crate::processes::{Notes, holdfast, run, stderr};

/// Grants the first attempt with fence 7, and lets all others wait. `holder` has extra fields for the holder's JSON.
async fn held_by_the_first(holder: serde_json::Value) -> Fake {
    let mut attempts = 0;
    Fake::start(move |seen| match (seen.path.as_str(), seen.action.as_str()) {
        (_, "acquire" | "campaign") => {
            attempts += 1;
            if attempts == 1 { agree(seen, 60_000) } else { Reply::Hang }
        }
        (_, "release" | "renew") => agree(seen, 60_000),
        (path, name) if path.starts_with("/v1/locks/") => {
            let mut shown = json!({
                "owner": "outer", "fence": 7, "ttl_ms": 60_000, "expires_in_ms": 60_000, "held_ms": 1, "metadata": {},
            });
            shown.as_object_mut().unwrap().extend(holder.as_object().unwrap().clone());
            let lock = json!({
                "name": name, "state": "held", "holders": [shown], "queue": [], "queue_length": 0, "seq": 4,
            });
            Reply::Body(200, lock.to_string())
        }
        _ => Reply::Body(200, "ready".into()),
    })
    .await
}

/// Builds a command that runs `holdfast` with the arguments `inner` inside `holdfast` with the arguments `outer`.
fn nested(fake: &Fake, outer: &str, inner: &str) -> Command {
    let mut command = holdfast(&fake.url());
    let script = format!("exec {} {inner}", env!("CARGO_BIN_EXE_holdfast"));
    command.args(outer.split(' ')).args(["--", "sh", "-c", &script]);
    command
}

#[tokio::test]
async fn a_command_that_waits_for_its_own_outer_lock_fails_immediately() {
    for (outer, inner) in [
        ("lock db", "lock db -- echo inner"),
        ("lock db", "lock db --wait 1h -- echo inner"),
        ("elect db", "elect db -- echo inner"),
        ("lock db", "lock other --also db -- echo inner"),
        ("lock db", "acquire db --wait 1h"),
    ] {
        let fake = held_by_the_first(json!({})).await;
        let output = run(nested(&fake, outer, inner)).await;
        let told = stderr(&output);
        assert_eq!((output.status.code(), output.stdout.as_slice()), (Some(75), &b""[..]), "{inner}: {told}");
        assert!(told.contains("already runs under \"db\""), "{inner}: {told}");
    }
}

#[tokio::test]
async fn a_deadlock_is_found_through_two_levels_of_nesting() {
    let fake = held_by_the_first(json!({})).await;
    let holdfast = env!("CARGO_BIN_EXE_holdfast");
    let inner = format!("lock middle --no-wait -- {holdfast} lock db -- echo inner");
    let mut attempts = 0;
    fake.now(move |seen| match seen.action.as_str() {
        "acquire" => {
            attempts += 1;
            if attempts < 3 { grant(seen, 6 + attempts) } else { Reply::Hang }
        }
        "release" => released(7),
        _ => {
            let holder = json!({
                "owner": "outer", "fence": 7, "ttl_ms": 60_000, "expires_in_ms": 60_000, "held_ms": 1, "metadata": {},
            });
            let lock = json!({
                "name": "db", "state": "held", "holders": [holder], "queue": [], "queue_length": 0, "seq": 4,
            });
            Reply::Body(200, lock.to_string())
        }
    });
    let output = run(nested(&fake, "lock db", &inner)).await;
    assert_eq!(output.status.code(), Some(75), "{}", stderr(&output));
}

#[tokio::test]
async fn a_nested_lock_that_is_compatible_with_the_outer_one_may_wait() {
    let fake = held_by_the_first(json!({"mode": "shared"})).await;
    let output =
        run(nested(&fake, "lock db --shared", "lock db --shared --wait 1s --timeout 1s -- echo inner")).await;
    assert_eq!(output.status.code(), Some(69), "{}", stderr(&output));
    let fake = held_by_the_first(json!({"releasing": true})).await;
    let output = run(nested(&fake, "lock db", "lock db --wait 1s --timeout 1s -- echo inner")).await;
    assert_eq!(output.status.code(), Some(69), "{}", stderr(&output));
}

#[tokio::test]
async fn a_nested_command_does_not_inherit_numbered_variables_of_outer_locks() {
    let (fake, notes) = (Fake::start(|seen| agree(seen, 60_000)).await, Notes::new());
    let inner =
        notes.script("lock c -- sh -c 'echo $HOLDFAST_LOCK:$HOLDFAST_LOCK_2:$HOLDFAST_FENCE_2 > @own'");
    let output = run(nested(&fake, "lock a --also b", &inner)).await;
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    assert_eq!(
        tokio::time::timeout(Duration::from_secs(20), notes.line("own")).await.unwrap(),
        "db::",
        "as the fake calls every lock"
    );
}

#[tokio::test]
async fn the_job_of_lock_but_not_of_elect_loses_the_variables_that_describe_the_hold() {
    let kept = "HOLDFAST_TTL=1m HOLDFAST_WAIT=1m HOLDFAST_QUIET=1";
    for hidden in [
        "HOLDFAST_ONCE=1h HOLDFAST_STRICT=1 HOLDFAST_ONCE_EXIT=9 HOLDFAST_MIN_HOLD=1m HOLDFAST_SHARED=1",
        "HOLDFAST_LIMIT=3 HOLDFAST_PERMITS=2 HOLDFAST_ANY_LIMIT=1",
        "HOLDFAST_ALSO=other",
    ] {
        let given = format!("{kept} {hidden}");
        for (subcommand, expected) in [("lock", kept), ("elect", given.as_str())] {
            let fake = Fake::start(|seen| agree(seen, 60_000)).await;
            let mut command = holdfast(&fake.url());
            command.envs(given.split(' ').filter_map(|variable| variable.split_once('=')));
            command.args([subcommand, "db", "--", "env"]);
            let printed = String::from_utf8(run(command).await.stdout).unwrap();
            let inherited: Vec<_> =
                given.split(' ').filter(|it| printed.lines().any(|line| line == *it)).collect();
            assert_eq!(inherited.join(" "), expected, "{subcommand}");
        }
    }
}
