//! More waiters than the process has file descriptors.

use std::collections::HashSet;
use std::process::Command;
use std::time::Duration;

use holdfast_client::{AcquireError, Client};

use crate::fake::{Fake, Reply, agree, problem};
use crate::rerun;

const HOUR: Duration = Duration::from_secs(3_600);

#[test]
fn the_tests_with_many_waiters_pass_with_256_file_descriptors() {
    let mut wrapper = Command::new("sh");
    wrapper.args(["-c", r#"ulimit -n 256 && exec "$@""#, "sh"]);
    rerun::assert_passes(wrapper, &["descriptor_limit::", "--ignored", "--test-threads=1"], 2);
}

fn patient_client(fake: &Fake) -> Client {
    Client::builder().endpoints([fake.url()]).timeout(Duration::from_secs(60)).build().unwrap()
}

#[tokio::test]
#[ignore = "another test starts it with few descriptors"]
async fn every_waiter_gets_its_turn() {
    let fake = Fake::start(|seen| agree(seen, 3_600_000)).await;
    let request = patient_client(&fake).lock("db").ttl(HOUR).wait_forever();
    let turns = (0..500).map(|_| async { request.acquire().await.unwrap().release().await.unwrap() });
    futures_util::future::join_all(turns).await;
    let released: HashSet<_> = fake.seen("release").iter().map(|seen| seen.token().to_owned()).collect();
    assert_eq!(released.len(), 500);
}

#[tokio::test]
#[ignore = "another test starts it with few descriptors"]
async fn a_waiter_without_a_connection_polls_until_its_grant_or_the_end_of_its_wait() {
    let mut polls = 0;
    let fake = Fake::start(move |seen| match seen.action.as_str() {
        "acquire" if seen.wait_ms() > 0 => Reply::Hang,
        "acquire" if seen.path.contains("busy") => problem(409, "held"),
        "acquire" if polls < 2 => {
            polls += 1;
            problem(409, "held")
        }
        _ => agree(seen, 3_600_000),
    })
    .await;
    let client = patient_client(&fake);
    let mut crowd = tokio::task::JoinSet::new();
    for number in 0..32 {
        let request = client.lock(format!("busy/{number}")).wait_forever();
        crowd.spawn(async move { request.acquire().await });
    }
    fake.until_seen("acquire", 32).await;

    let timed_out = client.lock("busy").wait(Duration::from_millis(50)).acquire().await;
    assert_eq!(timed_out.unwrap_err(), AcquireError::WaitTimeout);
    client
        .lock("db")
        .ttl(HOUR)
        .wait(Duration::from_secs(60))
        .acquire()
        .await
        .unwrap()
        .release()
        .await
        .unwrap();
}
