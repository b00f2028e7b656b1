//! The client's futures are `Send`, so applications can spawn them. This file only has to compile.

use std::error::Error;
use std::time::Duration;

use holdfast_client::api::{self, Token};
use holdfast_client::*;
use serde_json::json;

const TTL: Duration = Duration::from_secs(30);

type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

#[expect(dead_code, reason = "it only has to compile")]
fn spawn_all(client: Client, join: api::JoinRequest) {
    tokio::spawn(async move { (guards(&client).await, calls(&client, &fresh_token(), &join).await) });
}

async fn guards(client: &Client) -> Outcome {
    let request: SessionRequest = client.session().ttl(TTL).owner("me");
    let mut session: Session = request.open().await?;
    let _: (&str, &Token, &str, Duration) = (session.id(), session.token(), session.owner(), session.ttl());
    let _: (bool, LeaseState, Option<LossReason>) =
        (session.is_alive(), session.state(), session.lost().await);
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
    let _: (WatchItem, Option<u64>) = (watch.next().await?, watch.seq());
    let mut backup: BackupStream = client.backup().await?;
    let _: Option<bytes::Bytes> = backup.chunk().await;
    Clock::from_fn(|| TTL).sleep_until(client.clock().now()).await;
    Ok(())
}

async fn calls(client: &Client, token: &Token, join: &api::JoinRequest) -> Outcome {
    let (fresh, session) = (Consistency::default(), SessionRef { id: "1".into(), token: token.clone() });
    client.release("a", token).await?;
    client.release_done("a", token).await?;
    client.acquire_many(&[("a", Share::Shared)], &Acquire::default()).await?;
    client.renew_many(token, Some(&["a"]), Some(TTL)).await?;
    client.release_many(token, None).await?;
    client.get("a", fresh).await?;
    client.get_after("a", Some(1), TTL).await?;
    client.list(&Page::default(), fresh).await?;
    client.look_up("a", token).await?;
    client.check_fence("a", 1).await?;
    client.history("a", Some(1), Some(1)).await?;
    client.why("a").await?;
    client.set_limit("a", 1).await?;
    client.force_release("a", 1, Some("me"), "why").await?;
    client.force_leave("a", "you", None, "why").await?;
    client.open_session(token, Some("me".into()), Some(TTL)).await?;
    client.renew_session(&session).await?;
    client.end_session(&session).await?;
    client.get_session("1", fresh).await?;
    client.list_sessions(&SessionPage::default(), fresh).await?;
    client.get_election("e", fresh).await?;
    client.proclaim("e", token, &json!(1)).await?;
    client.resign("e", token).await?;
    client.hand_over("e", token, "you").await?;
    client.cluster().await?;
    client.join_cluster(join).await?;
    client.remove_member(1).await?;
    client.force_remove_member(1).await?;
    client.transfer(Some(1)).await?;
    Ok(())
}
