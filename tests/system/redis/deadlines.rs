//! Absolute deadlines and `TIME`. The simulation covers skewed wall clocks.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use holdfast_tests::{RedisConnection, let_pass};

use super::{ask_until_served, start};

/// `TIME` may differ this much from the wall clocks, and a busy machine adds to it.
const TOLERANCE_MS: i64 = 1_500;

fn wall_clock_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis().try_into().unwrap()
}

async fn time_ms(redis: &mut RedisConnection) -> i64 {
    let time = ask_until_served(redis, "TIME").await;
    let part = |at: usize| time.parts()[at].to_string().parse::<i64>().unwrap();
    part(0) * 1_000 + part(1) / 1_000
}

#[tokio::test]
async fn after_an_outage_a_deadline_by_either_clock_is_neither_early_nor_late() {
    let cluster = start(3).await;
    time_ms(&mut cluster.node(1).redis().await).await;
    cluster.kill_all();
    let_pass(Duration::from_secs(3)).await;
    cluster.start_all();
    cluster.ready().await;

    let mut redis = cluster.node(2).redis().await;
    let own_ms = wall_clock_ms();
    let told_ms = time_ms(&mut redis).await;
    assert!(told_ms > own_ms - TOLERANCE_MS, "TIME lags by {} ms", own_ms - told_ms);
    for deadline in [own_ms + 60_000, told_ms + 60_000] {
        let direct = format!("SET job t NX PXAT {deadline}");
        let scripted = format!("EVAL return(redis.call('set','job','t','nx','pxat',ARGV[1])) 0 {deadline}");
        for take in [direct, scripted] {
            assert_eq!(redis.pipeline(&[&take, &take]).await, "[OK, nil]");
            assert_eq!(redis.ask("PEXPIRETIME job").await.number(), deadline);
            let left_ms = redis.ask("PTTL job").await.number();
            assert!(wall_clock_ms() + left_ms >= deadline - 10, "{take} ends early");
            assert!(left_ms < 60_000 + TOLERANCE_MS, "{take} lasts {left_ms} ms");
            redis.ask("DEL job").await;
        }
    }
}
