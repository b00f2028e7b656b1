//! `MULTI` and `WATCH`, across nodes.

use holdfast_tests::{PATIENCE, eventually};

use super::{connect_to_each, start};

#[tokio::test]
async fn a_transaction_runs_whole_or_not_at_all() {
    let cluster = start(1).await;
    let mut redis = cluster.node(1).redis().await;
    let commands = ["MULTI", "INCR n", "CLIENT SETNAME me", "SELECT 2", "SET n 7", "EXEC", "GET n"];
    assert_eq!(redis.pipeline(&commands).await, "[OK, QUEUED, QUEUED, QUEUED, QUEUED, [1, OK, OK, OK], 7]");
    redis.pipeline(&["MULTI", "INCR n", "GET", "EXEC"]).await.has("-EXECABORT");
    assert_eq!(redis.pipeline(&["MULTI", "INCR n", "DISCARD", "GET n"]).await, "[OK, QUEUED, OK, 7]");
    redis
        .pipeline(&["MULTI", "LPOP n", "INCR n", "BLPOP empty 0", "EXEC"])
        .await
        .has("kind of value, 8, nil]");
    assert_eq!(redis.ask("EXEC").await, "-ERR EXEC without MULTI");
}

#[tokio::test]
async fn any_change_of_a_watched_key_at_another_node_aborts_the_transaction() {
    let cluster = start(3).await;
    let [mut watcher, mut writer, _] = connect_to_each(&cluster).await;
    let changes: [(&[&str], &str); 5] = [
        (&["SET k 1"], "nil"),
        (&["SET k 1"], "nil"),
        (&["DEL k"], "nil"),
        (&["SET k 1", "DEL k"], "nil"),
        (&["SET other 1", "DEL k", "GET k"], "[OK]"),
    ];
    for (commands, result) in changes {
        assert_eq!(watcher.ask("WATCH k").await, "OK");
        writer.pipeline(commands).await;
        assert_eq!(
            watcher.pipeline(&["MULTI", "SET done 1", "EXEC"]).await.parts()[2],
            result,
            "{commands:?}"
        );
    }
}

#[tokio::test]
async fn the_expiry_of_a_watched_key_aborts_the_transaction() {
    let cluster = start(1).await;
    let mut redis = cluster.node(1).redis().await;
    assert_eq!(redis.pipeline(&["SET k 1", "WATCH k", "PEXPIRE k 50"]).await, "[OK, OK, 1]");
    eventually(PATIENCE, "the key expires", async || (redis.ask("EXISTS k").await == "0").then_some(()))
        .await;
    assert_eq!(redis.pipeline(&["MULTI", "SET k 2", "EXEC"]).await, "[OK, QUEUED, nil]");
    assert_eq!(
        redis.pipeline(&["MULTI", "SET k 2", "EXEC"]).await,
        "[OK, QUEUED, [OK]]",
        "EXEC ends the watch"
    );
}
