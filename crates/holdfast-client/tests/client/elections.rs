//! Campaigns, leadership, hand-overs and observers.

use std::time::Duration;

use holdfast_client::api::ErrorCode;
use holdfast_client::{AcquireError, HandOverError, Leadership, LeaseState, LossReason, OBSERVE_EVERY};
use serde_json::{Value, json};

use crate::fake::{Fake, Reply, agree, handed_over, problem};
use crate::{LONG, agreeing, client};

async fn leads(fake: &Fake, ttl: Duration) -> Leadership {
    client(&[fake]).election("db").owner("tester").ttl(ttl).campaign(json!("http://me/")).await.unwrap()
}

/// A fake that gives `reply` to one action and accepts all others.
async fn responding(action: &'static str, reply: Reply) -> Fake {
    let ttl_ms = u64::try_from(LONG.as_millis()).unwrap();
    Fake::start(move |seen| if seen.action == action { reply.clone() } else { agree(seen, ttl_ms) }).await
}

#[tokio::test]
async fn a_campaign_waits_sends_its_value_and_renews_its_leadership() {
    let fake = agreeing(Duration::from_millis(900)).await;
    let mut lead = leads(&fake, Duration::from_millis(900)).await;
    let asked = &fake.seen("campaign")[0];
    assert_eq!((asked.path.as_str(), asked.wait_ms()), ("/v1/elections/db/campaign", 35_000));
    assert_eq!((&asked.body["value"], asked.body.get("metadata")), (&json!("http://me/"), None));
    assert_eq!((lead.fence(), lead.owner(), lead.token().expose()), (7, "tester", asked.token()));
    fake.until_seen("renew", 2).await;
    assert!(lead.is_held());
    lead.resign().await.unwrap();
    assert_eq!(lead.state(), LeaseState::Released);
}

#[tokio::test]
async fn a_campaign_without_a_wait_fails_while_there_is_a_leader() {
    let fake = responding("campaign", problem(409, "held")).await;
    let election = client(&[&fake]).election("db").wait(Duration::ZERO);
    assert!(matches!(election.campaign(Value::Null).await, Err(AcquireError::Busy { .. })));
    let asked = &fake.seen("campaign")[0];
    assert_eq!((asked.wait_ms(), asked.body.get("value")), (0, None));
}

#[tokio::test]
async fn a_stopped_campaign_releases_its_place_in_the_queue() {
    let fake = responding("campaign", Reply::Hang).await;
    let election = client(&[&fake]).election("db");
    let stopped = election.campaign_until(Value::Null, fake.until_seen("campaign", 1)).await;
    assert_eq!(stopped.err(), Some(AcquireError::Stopped));
    assert_eq!(fake.seen("release")[0].token(), fake.seen("campaign")[0].token());
}

#[tokio::test]
async fn a_proclamation_with_an_unknown_outcome_is_retried_at_the_next_endpoint() {
    let first = responding("proclaim", problem(504, "unknown_outcome")).await;
    let second = agreeing(LONG).await;
    let client = client(&[&first, &second]);
    let mut lead = client.election("db").ttl(LONG).campaign(Value::Null).await.unwrap();
    lead.proclaim(&json!([1])).await.unwrap();
    for fake in [&first, &second] {
        let asked = &fake.seen("proclaim")[0];
        assert_eq!((asked.token(), &asked.body["value"]), (lead.token().expose(), &json!([1])));
    }
    lead.resign().await.unwrap();
}

#[tokio::test]
async fn a_proclamation_rejected_as_expired_marks_the_leadership_lost() {
    let fake = responding("proclaim", problem(409, "lease_expired")).await;
    let lead = leads(&fake, LONG).await;
    assert!(lead.proclaim(&json!(1)).await.unwrap_err().is_refused_with(ErrorCode::LeaseExpired));
    assert_eq!(lead.lost().await, Some(LossReason::Expired));
}

/// A concurrent renewal could see the hand-over first and report a loss.
#[tokio::test]
async fn renewals_pause_during_a_hand_over() {
    let ttl = Duration::from_millis(1_500);
    let fake = agreeing(ttl).await;
    let mut lead = leads(&fake, ttl).await;
    let lost = lead.lost();
    fake.now(move |seen| match seen.action.as_str() {
        "hand-over" => handed_over(seen, 7).later(ttl / 2),
        _ => problem(409, "lease_released"),
    });
    lead.hand_over("other").await.unwrap();
    assert!(fake.seen("renew").iter().all(|renewal| renewal.at < fake.seen("hand-over")[0].at));
    assert_eq!(lost.await, None);
}

#[tokio::test]
async fn a_hand_over_without_a_response_fails_when_the_lease_runs_out() {
    let ttl = Duration::from_secs(1);
    let fake = responding("hand-over", Reply::Hang).await;
    let mut lead = leads(&fake, ttl).await;
    assert!(matches!(lead.hand_over("other").await, Err(HandOverError::NotConfirmed(_))));
    assert_eq!(lead.state(), LeaseState::Lost(LossReason::Deadline));
}

fn look(leader: &Value) -> Reply {
    let look = json!({"name": "db", "leader": leader, "candidates": [], "candidate_count": 0, "seq": 1});
    Reply::Body(200, look.to_string())
}

#[tokio::test]
async fn an_observer_reports_each_change_of_leader_or_value_once() {
    let leader = |fence: u64, value: u64, left: u64| {
        look(&json!({"owner": "a", "fence": fence, "value": value, "expires_in_ms": left}))
    };
    let fake = Fake::replying([
        look(&Value::Null),
        leader(1, 1, 900),
        leader(1, 1, 800),
        leader(1, 2, 700),
        look(&Value::Null),
        leader(2, 2, 900),
    ])
    .await;
    let election = client(&[&fake]).election("db");
    let mut observer = election.observe();
    let mut told = Vec::new();
    while told.len() < 5 {
        told.push(observer.next().await.unwrap().map(|leader| (leader.fence, leader.value)));
    }
    assert_eq!(told, [None, Some((1, json!(1))), Some((1, json!(2))), None, Some((2, json!(2)))]);
    assert_eq!(election.leader().await.unwrap().unwrap().owner, "a");
    let looks = fake.all();
    assert!(looks[..6].windows(2).all(|pair| pair[1].at - pair[0].at > OBSERVE_EVERY / 2));
}

#[tokio::test]
async fn an_observer_continues_after_an_error() {
    let fake = Fake::replying([problem(400, "invalid_argument"), look(&Value::Null)]).await;
    let mut observer = client(&[&fake]).election("db").observe();
    assert!(observer.next().await.unwrap_err().is_refused_with(ErrorCode::InvalidArgument));
    assert_eq!(observer.next().await.unwrap(), None);
}
