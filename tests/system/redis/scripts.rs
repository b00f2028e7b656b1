//! Scripts across nodes, and scripts that run away.

use futures_util::future::join_all;
use holdfast_tests::RedisReply;

use super::{RELEASE, ask_until_served, connect_to_each, start};

const NO_SCRIPT: &str = "-NOSCRIPT No matching script. Please use EVAL.";

#[tokio::test]
async fn a_script_that_one_node_has_seen_runs_at_every_node_until_a_flush() {
    let cluster = start(3).await;
    let [mut first, mut second, mut third] = connect_to_each(&cluster).await;
    let sha = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";
    assert_eq!(second.ask(&format!("EVALSHA {sha} 0")).await, NO_SCRIPT);
    assert_eq!(first.call(&["EVAL", "return 1", "0"]).await, "1");
    assert_eq!(third.ask(&format!("SCRIPT EXISTS {sha} {}", "0".repeat(40))).await, "[1, 0]");
    assert_eq!(second.ask(&format!("EVALSHA {} 0", sha.to_uppercase())).await, "1");
    assert_eq!(third.ask("SCRIPT FLUSH").await, "OK");
    assert_eq!(first.ask(&format!("EVALSHA {sha} 0")).await, NO_SCRIPT);
}

#[tokio::test]
async fn a_loaded_script_outlives_the_node_that_loaded_it() {
    let cluster = start(3).await;
    let sha = cluster.node(1).redis().await.call(&["SCRIPT", "LOAD", "return 7"]).await;
    cluster.node(1).kill();
    let evalsha = format!("EVALSHA {sha} 0");
    assert_eq!(ask_until_served(&mut cluster.node(2).redis().await, &evalsha).await, "7");
    cluster.node(1).start();
    cluster.ready().await;
    assert_eq!(ask_until_served(&mut cluster.node(1).redis().await, &evalsha).await, "7");
}

#[tokio::test]
async fn runaway_scripts_fail_without_blocking_other_clients_renewals() {
    let cluster = start(3).await;
    let leader = cluster.node(cluster.leader().await);
    let mut holder = leader.redis().await;
    assert_eq!(holder.ask("SET job token NX PX 60000").await, "OK");
    let runaways = [
        "redis.call('del', KEYS[1]) while true do end",
        "redis.call('del', KEYS[1]) while true do pcall(function() while true do end end) end",
        "redis.call('del', KEYS[1]) local s = 'x' while true do s = s .. s end",
    ];
    let run_away =
        join_all(runaways.map(async |script| leader.redis().await.call(&["EVAL", script, "1", "job"]).await));
    let renew = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('pexpire', KEYS[1], 60000)";
    let mut renewals = 0;
    let renewing = async {
        while holder.call(&["EVAL", renew, "1", "job", "token"]).await == "1" {
            renewals += 1;
        }
    };
    tokio::select! {
        replies = run_away => assert!(replies.iter().all(|reply| matches!(reply, RedisReply::Error(_)))),
        () = renewing => panic!("a renewal has failed"),
    }
    assert!(renewals > runaways.len(), "only {renewals} renewals got through");
    assert_eq!(leader.redis().await.call(&["EVAL", RELEASE, "1", "job", "token"]).await, "1");
}
