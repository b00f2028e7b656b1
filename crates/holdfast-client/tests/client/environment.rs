//! A client from the environment, and its default owners.

use std::collections::HashSet;

use holdfast_client::{Acquire, AcquireError, Client, ClientBuilder};

use crate::fake::{Fake, Pki};
use crate::sessions::keep;
use crate::{LONG, agreeing, client};

/// Set in the child process of the test below, because a test cannot safely change its own environment.
const IS_CHILD: &str = "FROM_ENV_TEST_CHILD";

#[tokio::test]
async fn the_environment_sets_endpoints_credentials_and_owner() {
    if std::env::var_os(IS_CHILD).is_some() {
        let client = Client::from_env().unwrap();
        client.lock("db").acquire().await.unwrap().release().await.unwrap();
        client.session().open().await.unwrap().end().await.unwrap();
        client.acquire("single", &Acquire::default()).await.unwrap();
        return;
    }
    let mut numbers = HashSet::new();
    for owner in ["billing", ""] {
        let pki = Pki::new();
        let fake = Fake::start_tls(&pki, |seen| keep(seen, LONG)).await;
        let mut child = tokio::process::Command::new(std::env::current_exe().unwrap())
            .arg("the_environment_sets_endpoints_credentials_and_owner")
            .envs([(IS_CHILD, "1"), ("HOLDFAST_OWNER", owner), ("HOLDFAST_API_KEY", "hfk_test")])
            .env("HOLDFAST_ENDPOINTS", format!("{}, {},", fake.url().replace("https://", ""), fake.url()))
            .env("HOLDFAST_CERTS", pki.client_directory())
            .spawn()
            .unwrap();
        let process = format!("{}:{}", holdfast_os::host_name().unwrap(), child.id().unwrap());
        let label = if owner.is_empty() { process } else { owner.into() };
        assert!(child.wait().await.unwrap().success());
        let requests = fake.all();
        let mut owners: Vec<_> = requests.iter().filter_map(|seen| seen.body["owner"].as_str()).collect();
        owners.dedup();
        let number = |owner: &&str| owner.strip_prefix(&format!("{label}/")).unwrap().parse::<u32>().unwrap();
        numbers.extend(owners.iter().map(number));
        assert_eq!(requests[0].authorization.as_deref(), Some("Bearer hfk_test"));
    }
    assert_eq!(numbers.len(), 6, "each process numbers its three owners differently");
}

#[tokio::test]
async fn one_inner_lock_at_a_time_inherits_the_owner_of_a_scoped_job() {
    let fake = agreeing(LONG).await;
    let plain = client(&[&fake]);
    let lock = ClientBuilder::from_env().unwrap().endpoints([fake.url()]).build().unwrap().lock("db");
    let run = lock.run(async |outer| {
        assert_eq!(plain.lock("db").acquire().await?.owner(), "anonymous");
        assert_eq!(lock.clone().owner("explicit").acquire().await?.owner(), "explicit");
        let mut first = lock.acquire().await?;
        assert_eq!(first.owner(), outer.owner());
        assert_ne!(lock.acquire().await?.owner(), outer.owner());
        first.release().await.unwrap();
        assert_eq!(lock.acquire().await?.owner(), outer.owner());
        Ok::<_, AcquireError>(outer)
    });
    let outer = run.await.unwrap().unwrap();
    assert_ne!(lock.acquire().await.unwrap().owner(), outer.owner());
}
