//! TLS, API keys, and the refusals of access control.

use std::time::{Duration, Instant};

use holdfast_client::{AcquireError, ApiKey, CallError, Certificates, Client, LossReason, fresh_token};

use crate::fake::{Fake, Pki, Reply, agree, problem};
use crate::{LONG, client, hold, request};

/// A call that retried until this timeout would fail the test.
const NEVER: Duration = Duration::from_secs(3_600);

fn secured(urls: &[String], pki: &Pki) -> Client {
    let certificates = Certificates::open(&pki.client_directory()).unwrap();
    Client::builder().endpoints(urls).certificates(certificates).timeout(NEVER).build().unwrap()
}

fn rate_limited(retry_after_ms: u64) -> Reply {
    Reply::Body(429, format!(r#"{{"code":"rate_limited","retry_after_ms":{retry_after_ms}}}"#))
}

#[tokio::test]
async fn a_node_with_a_bad_certificate_is_skipped() {
    let (ours, theirs) = (Pki::new(), Pki::new());
    let (bad, good) = (
        Fake::start_tls(&theirs, |_| Reply::Hang).await,
        Fake::start_tls(&ours, |seen| agree(seen, 6_000)).await,
    );
    hold(&secured(&[bad.url(), good.url()], &ours), LONG).await.release().await.unwrap();
    assert!(bad.all().is_empty());
    assert!(good.all().iter().all(|seen| seen.certificate.as_deref() == Some("billing")));
}

#[tokio::test]
async fn a_refused_tls_handshake_ends_any_call_and_names_the_certificate() {
    let (ours, theirs, trusting) = (Pki::new(), Pki::new(), Pki::new());
    let ca = |pki: &Pki| std::fs::read_to_string(pki.client_directory().join("ca.crt")).unwrap();
    std::fs::write(trusting.client_directory().join("ca.crt"), ca(&trusting) + &ca(&ours)).unwrap();
    let node = Fake::start_tls(&ours, |_| Reply::Hang).await;
    let gone = Fake::start_tls(&ours, |_| Reply::Hang).await.url();
    for (pki, whose) in [(&theirs, "other side's certificate"), (&trusting, "rejected our certificate")] {
        let client = secured(&[node.url(), gone.clone()], pki);
        let Err(AcquireError::Refused(refusal)) = client.lock("db").wait_forever().acquire().await else {
            panic!("{whose}")
        };
        assert!(refusal.is_access_denied(), "{refusal}");
        assert!(
            [whose, &node.url(), "same CA"].iter().all(|part| refusal.detail.contains(part)),
            "{refusal}"
        );
        let expected = CallError::Refused(refusal);
        assert_eq!(client.cluster().await.unwrap_err(), expected);
        assert_eq!(client.watch("", None).next().await.unwrap_err(), expected);
    }
}

#[tokio::test]
async fn a_key_is_sent_in_the_header_and_never_printed_or_redirected() {
    let elsewhere = Fake::start(|_| Reply::Hang).await;
    let fake = Fake::replying([Reply::Redirect(elsewhere.url())]).await;
    let builder =
        Client::builder().endpoints([fake.url()]).api_key(ApiKey::new("\u{feff}hfk_secret\r\n").unwrap());
    let client = builder.clone().build().unwrap();
    let error = client.release("db", &fresh_token()).await.unwrap_err();
    assert!(matches!(error, CallError::Protocol(_)) && elsewhere.all().is_empty(), "{error}");
    assert_eq!(fake.all()[0].authorization.as_deref(), Some("Bearer hfk_secret"));
    assert!(!format!("{builder:?} {client:?} {error:?}").contains("secret"));
}

#[tokio::test]
async fn a_password_in_an_endpoint_is_accepted_and_never_sent_or_printed() {
    let fake = Fake::replying([problem(409, "held"), Reply::HangUp]).await;
    let builder = Client::builder().endpoints([fake.url().replace("://", "://me:secret@")]);
    let client = builder.clone().timeout(Duration::from_secs(2)).build().unwrap();
    assert!(matches!(client.cluster().await, Err(CallError::Refused(_))));
    let error = client.cluster().await.unwrap_err();
    assert_eq!(fake.all()[0].authorization, None);
    assert!(error.to_string().contains(&fake.url()), "{error}");
    assert!(!format!("{builder:?} {client:?} {error:?}").contains("secret"));
}

#[tokio::test]
async fn a_holder_renews_with_a_replaced_key_file() {
    let (fake, file) =
        (Fake::start(|seen| agree(seen, 3_000)).await, tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, "hfk_old").unwrap();
    let client = Client::builder().endpoints([fake.url()]).api_key(ApiKey::from_file(file.path()).unwrap());
    let _guard = hold(&client.build().unwrap(), Duration::from_secs(3)).await;
    std::fs::write(&file, "hfk_new").unwrap();
    fake.until_seen("renew", 2).await;
    assert_eq!(fake.seen("renew")[1].authorization.as_deref(), Some("Bearer hfk_new"));
}

#[test]
fn a_malformed_api_key_is_explained_without_revealing_it() {
    for (text, cause) in
        [("\n", "empty"), ("secret", "begin"), ("sha256:secret", "hash"), ("hfk_secret\nx", "extra text")]
    {
        let error = ApiKey::new(text).unwrap_err().to_string();
        assert!(error.contains(cause) && !error.contains("secret"), "{error}");
    }
    assert!(!ApiKey::from_file("hfk_secret".as_ref()).unwrap_err().to_string().contains("secret"));
}

#[test]
fn a_key_file_must_be_utf_8() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "\u{feff}hfk_key\r\n").unwrap();
    assert_eq!(ApiKey::from_file(file.path()).unwrap().expose(), "hfk_key");
    std::fs::write(&file, b"\xff\xfeh\0f\0").unwrap();
    let error = ApiKey::from_file(file.path()).unwrap_err().to_string();
    assert!(error.ends_with("is not UTF-8. Save it as UTF-8"), "{error}");
}

#[tokio::test]
async fn a_rate_limited_call_pauses_and_stays_at_its_node() {
    let limited = Fake::replying([rate_limited(300), problem(409, "held")]).await;
    let other = Fake::start(|_| Reply::Hang).await;
    let error = request(&client(&[&limited, &other]), LONG).wait(NEVER).acquire().await.unwrap_err();
    assert_eq!(error, AcquireError::WaitTimeout);
    let seen = limited.seen("acquire");
    assert!(seen[1].at - seen[0].at >= Duration::from_millis(300) && other.all().is_empty());
}

#[tokio::test]
async fn a_retry_after_beyond_the_deadline_is_a_refusal_unless_the_outcome_is_unknown() {
    let fake = Fake::replying([rate_limited(60_000)]).await;
    let error = client(&[&fake]).cluster().await.unwrap_err();
    assert!(matches!(error, CallError::Refused(refusal) if refusal.status == 429));

    let fake = Fake::replying([Reply::HangUp, rate_limited(60_000)]).await;
    let client = Client::builder().endpoints([fake.url()]).timeout(Duration::from_secs(1)).build().unwrap();
    let error = client.lock("db").acquire().await.unwrap_err();
    assert!(matches!(error, AcquireError::Unreachable(unanswered) if unanswered.may_have_happened));
}

#[tokio::test]
async fn a_forbidden_renewal_is_retried_rarely_until_the_deadline() {
    let fake =
        Fake::start(|seen| if seen.action == "renew" { problem(403, "forbidden") } else { agree(seen, 0) })
            .await;
    let (ttl, started) = (Duration::from_secs(3), Instant::now());
    let guard = hold(&client(&[&fake]), ttl).await;
    assert_eq!(guard.lost().await, Some(LossReason::Deadline));
    assert!(started.elapsed() >= ttl - holdfast_client::safety_margin(ttl));
    assert!(fake.seen("renew").len() <= 8, "{:?}", fake.all());
}
