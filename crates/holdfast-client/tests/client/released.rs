//! A program that was written against version 0.1.0. It must compile and work unchanged, so do not edit it.

#![allow(deprecated, reason = "it uses the old names")]

mod paths;
mod shapes;

use std::error::Error;
use std::time::Duration;

use holdfast_client::Standing::{Held, Released};
use holdfast_client::api::{self, ErrorCode, RequestBody, Token};
use holdfast_client::*;
use serde_json::{Map, json};

use crate::fake::problem;

const TTL: Duration = Duration::from_secs(30);

type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

#[tokio::test]
async fn code_written_for_the_first_release_still_works() -> Outcome {
    let fake = crate::agreeing(TTL).await;
    let builder: ClientBuilder =
        Client::builder().endpoints([fake.url()]).timeout(TTL).clock(Clock::system());
    let built: Result<Client, EndpointError> = builder.build();
    let client = built?;
    let request: LockRequest = client.lock("db").ttl(TTL).wait(TTL).owner("me").metadata(Map::new());
    let mut guard: Guard = request.delay(TTL).min_hold(TTL).max_hold(TTL).once(TTL).acquire().await?;
    assert_eq!((guard.name(), guard.owner(), guard.fence(), guard.ttl()), ("db", "me", 7, TTL));
    assert_eq!(guard.grants(), [api::Fenced { name: "db".into(), fence: 7 }]);
    let Held { deadline } = guard.standing() else { panic!("it is not held") };
    assert!(guard.is_held() && deadline <= client.clock().now().after(TTL).before(safety_margin(TTL)));
    let (lost, changes) = (tokio::spawn(guard.lost()), guard.watch());
    guard.release_done().await?;
    assert_eq!(
        (lost.await?, *changes.borrow(), guard.deadline(), guard.latest()),
        (None, Released, None, None)
    );
    assert_eq!(status_of(&fake.url(), TTL).await?, 200);
    assert_eq!(text_of(&fake.url(), TTL).await?, "ready");

    let acquire = Acquire { terms: Terms { delay: Some(TTL), ..Terms::default() }, ..Acquire::default() };
    let Answer::<api::Grant> { value, json: _, sent } = client.acquire("db", &acquire).await?;
    assert!(sent.since(deadline) <= sent.since_boot());
    let codes: [ErrorCode; 31] = ErrorCode::ALL;
    for code in codes.into_iter().filter(|code| code.status() == 409) {
        fake.now(move |_| problem(409, code.as_str()));
        let error = client.renew("db", &value.token, None).await.unwrap_err();
        assert!(error.is_refused_with(code) && matches!(error, CallError::Refused(it) if it.is(code)));
    }
    Ok(())
}

#[test]
fn code_that_uses_the_wire_types_of_the_first_release_still_works() -> Outcome {
    let problem = api::Problem::new(ErrorCode::NoLeader, "try again");
    assert!(problem.code.had_no_effect() && problem.code.is_worth_repeating());
    let expected = json!({
        "type": "urn:holdfast:problem:no_leader", "title": problem.code.title(), "status": 503,
        "detail": "try again", "code": "no_leader",
    });
    assert_eq!(serde_json::to_value(&problem)?, expected);
    assert_eq!(serde_json::from_value::<api::Problem>(expected)?, problem);
    let request: api::AcquireRequest = api::read_body(br#"{"owner":"me","ttl_ms":1000}"#)?;
    assert_eq!((request.owner()?.as_str(), request.token()?, request.session()?), ("me", None, None));
    let _ = (request.ttl()?, request.wait()?, request.metadata()?, request.share()?, request.terms()?);
    assert!(api::AcquireRequest::FIELDS.iter().any(|field| field.name == "owner"));
    assert_eq!(Token::new("a".repeat(Token::LEN_MIN))?.expose().len(), 16);
    assert!(api::parse_session_id("17").is_some());
    assert_eq!((api::BODY_LEN_MAX, api::LIST_LIMIT_DEFAULT, api::LIST_LIMIT_MAX), (65_536, 100, 1_000));
    Ok(())
}

#[expect(dead_code, reason = "it only has to compile, with futures that are `Send`")]
fn all_other_methods(client: Client, join: api::JoinRequest) {
    tokio::spawn(async move { (guards(&client).await, calls(&client, &fresh_token(), &join).await) });
}

async fn guards(client: &Client) -> Outcome {
    let request: SessionRequest = client.session().ttl(TTL).owner("me");
    let mut session: Session = request.open().await?;
    let _: (&str, &Token, &str, Duration) = (session.id(), session.token(), session.owner(), session.ttl());
    let _: (bool, Standing, Option<LossReason>) =
        (session.is_alive(), session.standing(), session.lost().await);
    let many =
        client.lock_many(["a"]).also("b", Share::Shared).shared().permits(1, 2).share(Share::Exclusive);
    many.session(&session).wait_forever().acquire_until(async {}).await?.release().await?;
    let election: Election = client.election("e").ttl(TTL).wait(OBSERVE_EVERY).owner("me").session(&session);
    let mut lead: Leadership = election.campaign(json!(1)).await?;
    lead.proclaim(&json!(lead.token())).await?;
    let _: (Result<(), HandOverError>, Result<(), ReleaseError>) =
        (lead.hand_over("you").await, lead.resign().await);
    let _: Guard = election.campaign_until(json!(1), async {}).await?.into_guard();
    let mut observer: Observer = election.observe();
    let _: [Option<api::Leader>; 2] = [observer.next().await?, election.leader().await?];
    let mut watch: Watch = client.watch("", Some(session.end().await?));
    let _: (Watched, Option<u64>) = (watch.next().await?, watch.seq());
    let mut backup: BackupStream = client.backup().await?;
    let _: Option<bytes::Bytes> = backup.piece().await;
    Clock::from_fn(|| TTL).sleep_until(client.clock().now()).await;
    Ok(())
}

async fn calls(client: &Client, token: &Token, join: &api::JoinRequest) -> Outcome {
    let (fresh, session) = (Consistency::default(), SessionRef { id: "1".into(), token: token.clone() });
    let _: api::Released = client.release("a", token).await?.value;
    let _: api::Released = client.release_done("a", token).await?.value;
    let _: api::GrantMany = client.acquire_many(&[("a", Share::Shared)], &Acquire::default()).await?.value;
    let _: api::GrantMany = client.renew_many(token, Some(&["a"]), Some(TTL)).await?.value;
    let _: api::ReleasedMany = client.release_many(token, None).await?.value;
    let _: api::Lock = client.get("a", fresh).await?.value;
    let _: api::Lock = client.get_after("a", Some(1), TTL).await?.value;
    let _: api::LockList = client.list(&Page::default(), fresh).await?.value;
    let _: api::AttemptStatus = client.look_up("a", token).await?.value;
    let _: api::FenceCheck = client.check_fence("a", 1).await?.value;
    let _: api::PastHolds = client.history("a", Some(1), Some(1)).await?.value;
    let _: api::Why = client.why("a").await?.value;
    let _: api::LimitSet = client.set_limit("a", 1).await?.value;
    let _: api::ForceReleased = client.force_release("a", 1, Some("me"), "why").await?.value;
    let _: api::ForceLeft = client.force_leave("a", "you", None, "why").await?.value;
    let _: api::Session = client.open_session(token, Some("me".into()), Some(TTL)).await?.value;
    let _: api::Session = client.renew_session(&session).await?.value;
    let _: api::SessionEnded = client.end_session(&session).await?.value;
    let _: api::SessionInfo = client.get_session("1", fresh).await?.value;
    let _: api::SessionList = client.list_sessions(&SessionPage::default(), fresh).await?.value;
    let _: api::Election = client.get_election("e", fresh).await?.value;
    let _: api::Grant = client.proclaim("e", token, &json!(1)).await?.value.into();
    let _: api::Released = client.resign("e", token).await?.value;
    let _: api::HandedOver = client.hand_over("e", token, "you").await?.value;
    let _: api::Cluster = client.cluster().await?.value;
    let _: api::Joined = client.join_cluster(join).await?.value;
    let _: api::MemberRemoved = client.remove_member(1).await?.value;
    let _: api::MemberRemoved = client.force_remove_member(1).await?.value;
    let _: api::Transferred = client.transfer(Some(1)).await?.value;
    Ok(())
}
