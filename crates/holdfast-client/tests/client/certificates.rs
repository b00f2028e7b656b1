//! The certificate directories that all clients share, and directories that change while a client runs.

use std::time::Duration;

use holdfast_client::api::Token;
use holdfast_client::{CallError, Certificates, Client, Consistency, Page};

use crate::certificate_cases::check_all;
use crate::fake::{Fake, Pki, Reply, agree};
use crate::hold;

fn secured(fake: &Fake, pki: &Pki) -> Client {
    let certificates = Certificates::open(&pki.client_directory()).unwrap();
    Client::builder().endpoints([fake.url()]).certificates(certificates).build().unwrap()
}

#[tokio::test]
async fn the_client_accepts_or_rejects_each_shared_certificate_directory_as_expected() {
    check_all(async |case| {
        let certificates = Certificates::open(&case.certs).map_err(|error| error.to_string())?;
        let client = Client::builder().endpoints([&case.endpoint]).certificates(certificates);
        let client = client.timeout(Duration::from_secs(60)).build().unwrap();
        match client.list(&Page::default(), Consistency::Linearizable).await {
            Ok(_) => Ok(()),
            Err(CallError::Refused(refusal)) => Err(refusal.to_string()),
            Err(error) => panic!("{}: {error}", case.name),
        }
    })
    .await;
}

#[tokio::test]
async fn a_holder_reconnects_to_use_a_renewed_certificate() {
    let pki = Pki::new();
    let fake = Fake::start_tls(&pki, |seen| agree(seen, 3_000)).await;
    let _guard = hold(&secured(&fake, &pki), Duration::from_secs(3)).await;
    pki.renew_client_as("renewed");
    let count = fake.seen("renew").len() + 2;
    fake.until_seen("renew", count).await;
    assert_eq!(fake.seen("renew")[count - 1].certificate.as_deref(), Some("renewed"));
}

#[tokio::test]
async fn a_waiter_retries_its_request_with_a_renewed_certificate() {
    let pki = Pki::new();
    let fake =
        Fake::start_tls(&pki, |seen| if seen.action == "acquire" { Reply::Hang } else { agree(seen, 0) })
            .await;
    let client = secured(&fake, &pki);
    let _waiter = tokio::spawn(async move { client.lock("db").wait_forever().acquire().await });
    fake.until_seen("acquire", 1).await;
    pki.renew_client_as("renewed");
    // `until_seen` times out after 20 s, so the regular long-poll replacement cannot satisfy it.
    fake.until_seen("acquire", 2).await;
    let seen = fake.seen("acquire");
    assert_eq!((seen[1].token(), seen[1].certificate.as_deref()), (seen[0].token(), Some("renewed")));
}

#[tokio::test]
async fn a_retry_and_a_renewal_wait_for_a_slow_handshake() {
    let pki = Pki::new();
    let fake = Fake::start_tls(&pki, |seen| agree(seen, 60_000)).await;
    fake.delay_handshakes(Duration::from_millis(3_500));
    let certificates = Certificates::open(&pki.client_directory()).unwrap();
    let client = Client::builder().endpoints([fake.url()]).certificates(certificates);
    let client = client.timeout(Duration::from_secs(30)).build().unwrap();
    let token = Token::new("0123456789abcdef").unwrap();
    let (backup, renewal) = tokio::join!(client.backup(), client.renew("db", &token, None));
    backup.unwrap();
    renewal.unwrap();
}

#[tokio::test]
async fn a_holder_keeps_the_connection_of_a_slow_handshake() {
    let pki = Pki::new();
    let fake = Fake::start_tls(&pki, |seen| agree(seen, 9_000)).await;
    let frozen = [Fake::start_tls(&pki, |_| Reply::Hang).await, Fake::start_tls(&pki, |_| Reply::Hang).await];
    let certificates = Certificates::open(&pki.client_directory()).unwrap();
    let client = Client::builder().endpoints([fake.url(), frozen[0].url(), frozen[1].url()]);
    let client = client.certificates(certificates).build().unwrap();
    let _guard = hold(&client, Duration::from_secs(9)).await;
    fake.delay_handshakes(Duration::from_millis(1_500));
    fake.until_seen("renew", 1).await;
    fake.delay_handshakes(Duration::from_secs(600));
    fake.until_seen("renew", 2).await;
}

#[tokio::test]
async fn a_transfer_gets_past_two_nodes_that_never_finish_a_handshake() {
    let pki = Pki::new();
    let fake = Fake::start_tls(&pki, |_| Reply::Hang).await;
    let frozen = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let [first, second] = frozen.each_ref().map(|socket| format!("https://{}", socket.local_addr().unwrap()));
    let certificates = Certificates::open(&pki.client_directory()).unwrap();
    let client = Client::builder().endpoints([first, second, fake.url()]).certificates(certificates);
    let client = client.timeout(Duration::from_secs(30)).build().unwrap();
    tokio::select! {
        result = client.transfer(None) => panic!("{result:?}"),
        _ = fake.until_seen("transfer", 1) => {}
    }
}
