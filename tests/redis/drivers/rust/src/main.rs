//! Drives rslock over redis-rs. `tests/redis/libraries/drivers.py` has the protocol.
#![allow(clippy::print_stdout, reason = "the answers go there")]

use std::time::Duration;

use rslock::LockManager;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [variant, _, address, name, ttl_s, _] = &arguments[..] else { panic!("six arguments are needed") };
    let protocol = variant.trim_start_matches("rslock/");
    let ttl = Duration::from_secs(ttl_s.parse().expect("the TTL is a number"));
    let mut manager = LockManager::new(vec![format!("redis://{address}/?protocol={protocol}")]);
    manager.set_retry(1, Duration::from_millis(10));
    let mut held = None;
    for line in std::io::stdin().lines() {
        let is_done = match (line.expect("the input is text").as_str(), &held) {
            ("take", _) => {
                held = manager.lock(name.as_str(), ttl).await.ok();
                held.is_some()
            }
            ("wait", _) => {
                held = manager.acquire_no_guard(name.as_str(), ttl).await.ok();
                held.is_some()
            }
            ("extend", Some(lock)) => manager.extend(lock, ttl).await.is_ok(),
            ("release", Some(lock)) => {
                manager.unlock(lock).await;
                true
            }
            (other, _) => panic!("`{other}` is not possible now"),
        };
        println!("{is_done}");
    }
}
