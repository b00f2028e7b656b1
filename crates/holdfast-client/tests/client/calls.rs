//! Single requests: failing endpoints, malformed responses and unusual lock names.

use std::time::{Duration, Instant};

use holdfast_client::api::ErrorCode;
use holdfast_client::{Acquire, CallError, Client, Consistency, fresh_token};
use tokio::io::AsyncWriteExt;

use crate::fake::{Fake, Reply, problem};
use crate::{agreeing, client};

#[tokio::test]
async fn a_call_fails_over_to_the_next_endpoint_and_stays_there() {
    let gone = Fake::start(|_| Reply::Hang).await.url();
    let fake = agreeing(crate::LONG).await;
    let client = Client::builder().endpoints([gone, fake.url()]).build().unwrap();
    client.acquire("db", &Acquire::default()).await.unwrap();
    let began = Instant::now();
    client.acquire("db", &Acquire::default()).await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(1));
    assert_eq!(fake.seen("acquire").len(), 2);
}

#[tokio::test]
async fn a_frozen_node_delays_a_call_by_about_a_second() {
    let frozen = Fake::start(|_| Reply::Hang).await;
    let fake = agreeing(crate::LONG).await;
    let began = Instant::now();
    client(&[&frozen, &fake]).acquire("db", &Acquire::default()).await.unwrap();
    assert!(began.elapsed() < Duration::from_millis(2_500), "{:?}", began.elapsed());
}

#[tokio::test]
async fn an_endpoint_that_responds_with_garbage_causes_a_failover() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let garbage_url = format!("http://{}", listener.local_addr().unwrap());
    let garbage = tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            // Ignore write errors, because the client may already have disconnected.
            let _ = stream.write_all(b"\x00\xffSSH-2.0 not HTTP at all\r\n\r\n").await;
        }
    });
    let fake = agreeing(crate::LONG).await;
    let client = Client::builder().endpoints([garbage_url, fake.url()]).build().unwrap();
    client.acquire("db", &Acquire::default()).await.unwrap();
    garbage.abort();
}

#[tokio::test]
async fn an_endpoint_that_serves_a_web_page_fails_with_its_url_instead_of_retrying_forever() {
    let site = Fake::start(|_| Reply::Body(200, "<html>Welcome</html>".into())).await;
    let began = Instant::now();
    let error = client(&[&site]).get("db", Consistency::Linearizable).await.unwrap_err();
    assert!(matches!(&error, CallError::Protocol(what) if what.contains(&site.url())), "{error}");
    assert!(began.elapsed() < Duration::from_secs(2));
}

#[tokio::test]
async fn a_call_to_an_unreachable_cluster_times_out_without_effect() {
    let gone = Fake::start(|_| Reply::Hang).await.url();
    let client = Client::builder().endpoints([gone]).timeout(Duration::from_millis(300)).build().unwrap();
    let began = Instant::now();
    let error = client.renew("db", &fresh_token(), None).await.unwrap_err();
    let CallError::Unanswered(unanswered) = error else { panic!("{error}") };
    assert!(!unanswered.may_have_happened, "{unanswered}");
    assert!(began.elapsed() < Duration::from_secs(3));
}

#[tokio::test]
async fn a_call_that_times_out_reports_each_endpoint_and_its_outcome_once() {
    let detail = "no leader is elected. Nothing was done; it is safe to repeat.";
    let problem = format!(r#"{{"code":"no_leader","detail":"{detail}"}}"#);
    let leaderless = Fake::start(move |_| Reply::Body(503, problem.clone())).await;
    let gone = Fake::start(|_| Reply::Hang).await.url();
    let endpoints = [leaderless.url(), gone.clone()];
    let client = Client::builder().endpoints(endpoints).timeout(Duration::from_millis(300)).build().unwrap();
    let told = client.renew("db", &fresh_token(), None).await.unwrap_err().to_string();
    assert!(told.contains(&format!("{}: no leader is elected (no_leader)", leaderless.url())), "{told}");
    assert!(told.contains(&gone) && told.matches("othing was ").count() == 1, "{told}");
}

#[tokio::test]
async fn an_acquire_that_does_not_wait_takes_no_longer_than_its_timeout() {
    let frozen = Fake::start(|_| Reply::Hang).await;
    let timeout = Duration::from_millis(1_200);
    let client = Client::builder().endpoints([frozen.url()]).timeout(timeout).build().unwrap();
    let began = Instant::now();
    client.acquire("db", &Acquire::default()).await.unwrap_err();
    // The second request would have been given 2 s more.
    assert!(began.elapsed() < Duration::from_millis(2_500), "{:?}", began.elapsed());
}

#[tokio::test]
async fn a_connection_closed_after_the_request_was_sent_gives_an_unknown_outcome() {
    let fake = Fake::start(|_| Reply::HangUp).await;
    let client =
        Client::builder().endpoints([fake.url()]).timeout(Duration::from_millis(300)).build().unwrap();
    let error = client.release("db", &fresh_token()).await.unwrap_err();
    assert!(matches!(error, CallError::Unanswered(unanswered) if unanswered.may_have_happened));
}

#[tokio::test]
async fn each_refusal_keeps_its_own_code() {
    for (status, code) in [
        (400, ErrorCode::InvalidArgument),
        (409, ErrorCode::Held),
        (409, ErrorCode::WaitTimeout),
        (409, ErrorCode::LeaseExpired),
        (409, ErrorCode::LeaseReleased),
        (409, ErrorCode::LeaseForced),
        (409, ErrorCode::NotHolder),
        (409, ErrorCode::TokenConflict),
    ] {
        let fake = Fake::start(move |_| problem(status, code.as_str())).await;
        let error = client(&[&fake]).renew("db", &fresh_token(), None).await.unwrap_err();
        assert!(error.is_refused_with(code), "{error}");
        assert_eq!(fake.all().len(), 1, "a refusal is not asked for twice");
    }
}

#[tokio::test]
async fn every_name_reaches_its_own_path_as_one_segment() {
    let fake = Fake::start(|_| problem(404, "not_found")).await;
    let client = client(&[&fake]);
    for (name, target) in [
        ("-", "-?"),
        ("/a//b/", "%2Fa%2F%2Fb%2F?"),
        ("../a", "..%2Fa?"),
        ("%2E", "%252E?"),
        ("...", "...?"),
        ("a b+ü?#\\", "a%20b%2B%C3%BC%3F%23%5C?"),
        (".", "-?name=.&"),
        ("..", "-?name=..&"),
    ] {
        client.get(name, Consistency::Stale).await.unwrap_err();
        let seen = fake.all().pop().unwrap();
        assert_eq!(
            format!("{}?{}", seen.path, seen.query.unwrap()),
            format!("/v1/locks/{target}consistency=stale")
        );
    }
}

#[tokio::test]
async fn a_name_outside_the_limits_is_refused_before_anything_is_sent() {
    let fake = agreeing(crate::LONG).await;
    for name in ["", "a\nb", &"x".repeat(513)] {
        let error = client(&[&fake]).acquire(name, &Acquire::default()).await.unwrap_err();
        assert!(error.is_refused_with(ErrorCode::InvalidArgument), "{error}");
    }
    assert!(fake.all().is_empty());
}

#[tokio::test]
async fn a_response_keeps_the_json_that_the_service_sent() {
    let json =
        r#"{ "name":"db", "state":"free","holders":[],"queue":[],"queue_length":0,"seq":3,"new":1.50 }"#;
    let fake = Fake::start(move |_| Reply::Body(200, json.into())).await;
    let response = client(&[&fake]).get("db", Consistency::Linearizable).await.unwrap();
    assert_eq!(response.json, json);
}
