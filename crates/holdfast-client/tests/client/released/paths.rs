//! A released method keeps taking and returning its types under each path that named them.
//!
//! If this does not compile, a copy of a type has taken over one of its paths. "Released API types" in
//! `docs/design/compatibility.md` says how such a type grows.

use std::time::Duration;

use holdfast_client::api::{self, latest, upstream};
use holdfast_client::{
    Acquire, CallError, Client, Consistency, Election, Guard, Hold, HoldOptions, Page, Refusal, RunError,
    Search, Watch,
};

macro_rules! one_type_under_both_paths {
    ($($name:ident),*) => {$(
        const _: fn(api::$name) -> latest::$name = |value| value;
    )*};
}

// The arguments and results of the methods, and their parts.
one_type_under_both_paths! {
    AccessApplied, AccessText, AttemptState, ClusterHealth, ClusterPrefixes, DoneRun, Durations, EventReset,
    FenceCheck, Fenced, ForceLeft, ForceReleaseAllRequest, ForceReleased, HandBackRequest, HandedOver,
    HoldSummary, JoinRequest, Joined, Leadership, LimitSet, LockState, LostHold, Member, MemberRemoved, Mode,
    NodeList, NodeReport, OwnerHold, OwnerReleased, OwnerWait, ReadyWarning, RedisNode, RedisStatus,
    RedisStore, RedisSwitched, Released, ReleasedLock, ReleasedMany, Session, SessionEnded,
    SetPrefixesRequest, TakeOverRequest, Timeline, TimelineStep, Token, Transferred, Upgrade, VersionRange,
    WhoAmI
}

#[expect(dead_code, reason = "it only has to compile")]
async fn reads_added_until_0_4(client: &Client, refusal: &Refusal) -> Result<(), CallError> {
    let page = Page::default();
    let search = Search::default();
    let _: api::LockList = client.search(&page, &search, Consistency::Stale).await?.value;
    let overview = client.overview(&page, &search, "name", Consistency::Stale).await?;
    let _: Vec<api::HostSummary> = overview.parse::<latest::Overview>()?.hosts;
    let _: api::Overview = overview.value;
    let holds = client.holds_of("me", None).await?;
    let _: u64 = holds.parse::<latest::OwnerHolds>()?.redis_takers;
    let _: Vec<api::OwnerHold> = holds.parse::<latest::OwnerHolds>()?.holds;
    let _: api::OwnerHolds = holds.value;
    let _: api::NodeList = client.nodes().await?.value;
    let _: api::WhoAmI = client.whoami().await?.value;
    let _: api::AccessText = client.access_text().await?.value;
    let _: api::ClusterPrefixes = client.prefixes("").await?.value;
    let _: api::RedisStatus = client.redis_status().await?.value;
    let _: Option<latest::ErrorCode> = refusal.latest_code();
    Ok(())
}

#[expect(dead_code, reason = "it only has to compile")]
async fn writes_added_until_0_4(
    client: &Client,
    release_all: &api::ForceReleaseAllRequest,
    prefixes: &api::SetPrefixesRequest,
    take_over: &api::TakeOverRequest,
    hand_back: &api::HandBackRequest,
) -> Result<(), CallError> {
    let _: api::Grant = client.acquire_strict("a", &Acquire::default()).await?.value;
    let _: api::AccessApplied = client.apply_access("", 1).await?.value;
    let _: api::OwnerReleased = client.force_release_all(release_all).await?.value;
    let _: api::SessionEnded = client.force_end_session("1", None, "why").await?.value;
    let _: api::ClusterPrefixes = client.set_prefixes(prefixes).await?.value;
    let _: api::RedisSwitched = client.take_over_redis(take_over).await?.value;
    let _: api::RedisSwitched = client.hand_back_redis(hand_back).await?.value;
    let _: api::RedisStatus = client.forget_redis_traffic().await?.value;
    Ok(())
}

#[expect(dead_code, reason = "it only has to compile")]
async fn calls_added_until_0_7(
    client: &Client,
    member: &api::Member,
    take_over: &upstream::TakeOverRequest,
    hand_back: &upstream::HandBackRequest,
) -> Result<(), CallError> {
    let _: upstream::RedisSwitched = client.take_over_redis_with(take_over).await?.value;
    let _: upstream::RedisSwitched = client.hand_back_redis_with(hand_back).await?.value;
    let _: latest::LockList = client.read("/v1/locks", &[("prefix", None)], Consistency::Stale).await?.value;
    let _: Result<String, String> = client.member_metrics(member, Duration::ZERO).await;
    let _: Option<bytes::Bytes> = client.backup().await?.chunk().await;
    let _: Watch = client.watch_lock("a", Some(1));
    Ok(())
}

#[expect(dead_code, reason = "it only has to compile")]
async fn guards_added_until_0_7(client: &Client, guard: Guard) -> Result<(), RunError> {
    let lock = client.lock("a").any_limit().strict().hold_options(HoldOptions::default()).on_wait(drop);
    let job = |hold: Hold| async move { Ok(hold.slots_of("a").to_vec()) };
    let _: Result<Vec<u32>, ()> = lock.run(job).await?;
    let _: Option<Result<Vec<u32>, ()>> = lock.run_until(async {}, job).await?;
    let _: &[u32] = guard.slots_of("a");
    let _: Guard = guard.release_on_drop();
    let _: Election = client.election("e").retry_for(Duration::ZERO).on_wait(drop);
    Ok(())
}

#[expect(dead_code, reason = "it only has to compile")]
async fn calls_added_in_0_8(client: &Client) -> Result<(), CallError> {
    let list: latest::RunList = client.read("/v1/runs", &[], Consistency::Stale).await?.value;
    let _: (&[latest::CompletedRun], bool) = (&list.runs, list.stale);
    let latest::CompletedRun { name, owner, fence, next_in_ms, done_ms_ago, .. } = list.runs[0].clone();
    let _: [u64; 2] = [next_in_ms, done_ms_ago];
    let one = latest::ClearRunRequest { fence, reason: String::new(), by: None };
    let cleared: latest::RunCleared =
        client.clear_run(&name, one.fence, one.by.as_deref(), &one.reason).await?.value;
    let _: (String, u64) = (cleared.name, cleared.fence);
    let many = latest::ClearRunsRequest {
        max_fence: list.last_fence,
        reason: one.reason,
        prefix: Some(name),
        owner: Some(owner),
        after: list.next,
        by: one.by,
    };
    let cleared: latest::RunsCleared = client.clear_runs(&many).await?.value;
    let _: (u64, Option<String>) = (cleared.cleared, cleared.next);
    Ok(())
}
