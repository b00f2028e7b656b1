//! `HOLDFAST.FENCE`.

use holdfast_tests::{Attempt, Setup};

use super::{ask_until_served, start};
use crate::storage::backups::{back_up, error_of, json_output, list_of, restore_node, run};

const TAKE: &str = "return redis.call('set', KEYS[1], 't', 'NX') and redis.call('holdfast.fence', KEYS[1])";

#[tokio::test]
async fn a_script_gets_the_fence_that_http_shows() {
    let cluster = start(3).await;
    let (http, mut redis) = (cluster.retrying_client(0), cluster.node(2).redis().await);
    let earlier = http.acquire(&Attempt::at("native")).await.ok().fence();
    let fence = redis.call(&["EVAL", TAKE, "1", "job"]).await.number();
    assert!(fence.unsigned_abs() > earlier);
    assert_eq!(http.lock("job").await.ok().held_fence(), Some(fence.unsigned_abs()));
    assert_eq!(redis.call(&["EVAL", TAKE, "1", "job"]).await, "nil");
    assert_eq!(redis.ask("HOLDFAST.FENCE job").await.number(), fence);
    let replies =
        redis.pipeline(&["SET next t NX", "HOLDFAST.FENCE next", "DEL next", "HOLDFAST.FENCE next"]).await;
    assert_eq!(replies.to_string(), format!("[OK, {}, 1, nil]", fence + 1));
}

#[tokio::test]
async fn fences_keep_rising_after_a_restore() {
    let old = start(1).await;
    let file = old.directory().join("backup");
    json_output(&back_up(old.client(1).url(), &file));
    let last = old.node(1).redis().await.call(&["EVAL", TAKE, "1", "job"]).await.number();
    old.kill_all();

    let new = Setup::nodes(1).with_redis().make();
    restore_node(&file, &new, 1, &[]);
    new.start_all();
    new.ready().await;
    let mut redis = new.node(1).redis().await;
    assert_eq!(ask_until_served(&mut redis, "GET job").await, "nil");
    assert!(redis.call(&["EVAL", TAKE, "1", "job"]).await.number() > last);
}

#[tokio::test]
async fn a_restore_warns_of_counters() {
    let old = start(1).await;
    old.node(1).redis().await.pipeline(&["INCR job:fence", "SET held t NX PX 60000"]).await;
    let file = old.directory().join("backup");
    json_output(&back_up(old.client(1).url(), &file));
    let new = Setup::nodes(1).make();
    let directory = new.node(1).data_dir().to_str().unwrap();
    let args = [
        "restore",
        file.to_str().unwrap(),
        "--node-id=1",
        "--data-dir",
        directory,
        "--initial-cluster",
        &list_of(&new),
    ];
    let warning = error_of(&run(&args));
    assert!(warning.contains("job:fence") && !warning.contains("held"), "{warning}");
}
