//! Formats responses as text.

use holdfast_api::{
    Cluster, Election, Grant, GrantMany, GrantedLock, HandedOver, HeldBy, Holder, Leader, Leadership,
    LimitSet, Lock, LockList, LockState, Member, MemberRemoved, Mode, RedisStore, RedisWaiter, Released,
    ReleasedLock, ReleasedMany, Session, SessionEnded, SessionInfo, SessionList, Transferred, Waiter, Why,
};
use holdfast_core::format_bytes;
use serde_json::{Map, Value};

use super::duration::text;

const NO_TTL: &str = "no TTL";

pub(crate) fn grant(grant: &Grant) -> String {
    pairs(&[
        ("lock", grant.name.clone()),
        ("owner", grant.owner.clone()),
        ("fence", grant.fence.to_string()),
        ("slots", ranges(&grant.slots)),
        ("token", grant.token.expose().into()),
        ("ttl", text(grant.ttl_ms)),
        ("expires in", text(grant.expires_in_ms)),
        ("at most", max_left(grant)),
    ])
}

/// The rest of the maximum hold, or an empty string.
fn max_left(grant: &Grant) -> String {
    grant.max_left_ms.map(text).unwrap_or_default()
}

/// Omits the token, which the caller has.
pub(crate) fn renewed(grant: &Grant) -> String {
    pairs(&[
        ("lock", grant.name.clone()),
        ("fence", grant.fence.to_string()),
        ("slots", ranges(&grant.slots)),
        ("ttl", text(grant.ttl_ms)),
        ("expires in", text(grant.expires_in_ms)),
        ("at most", max_left(grant)),
    ])
}

pub(crate) fn released(released: &Released) -> String {
    let Some(fence) = released.fence else { return format!("left the queue of {}", released.name) };
    let when = match released.effective_in_ms {
        Some(ms) => format!("; it becomes available in {}, after its minimum hold time", text(ms)),
        None => String::new(),
    };
    format!("released {} (fence {fence}){when}", released.name)
}

/// The text of `release --done`.
pub(crate) fn released_done(outcome: &Released) -> String {
    let done = match outcome.done {
        true => "the run is recorded as done for this period",
        false => {
            "the run is not recorded as done for later requests: the lock was acquired without --once, or the period is over"
        }
    };
    format!("{}; {done}", released(outcome))
}

pub(crate) fn election(election: &Election) -> String {
    let stale = if election.stale { " (stale)" } else { "" };
    let leader = election.leader.as_ref().map_or_else(|| "nobody".into(), leader_line);
    let mut rows = vec![
        vec!["election".into(), election.name.clone()],
        vec!["leader".into(), format!("{leader}{stale}")],
    ];
    if election.candidate_count > 0 {
        rows.push(vec!["candidates".into(), election.candidate_count.to_string()]);
    }
    rows.extend(waiter_rows(&election.candidates));
    table(&rows)
}

fn leader_line(leader: &Leader) -> String {
    let Leader { owner, fence, value, expires_in_ms, .. } = leader;
    let owner = with_caller(owner, leader.caller.as_deref());
    format!("{owner}, fence {fence}, {} left{}", text(*expires_in_ms), metadata_text(value))
}

/// The holder that blocks an acquire.
pub(crate) fn held_by(HeldBy { owner, caller, fence, .. }: &HeldBy) -> String {
    let caller = caller.as_ref().map(|caller| format!("caller {caller}, ")).unwrap_or_default();
    format!("held by {owner:?} ({caller}fence {fence})")
}

pub(crate) fn proclaimed(lead: &Leadership) -> String {
    format!("set the value of {} to {} (fence {})", lead.name, lead.value, lead.fence)
}

pub(crate) fn resigned(released: &Released) -> String {
    match released.fence {
        Some(fence) => format!("resigned from {} (fence {fence})", released.name),
        None => format!("left the queue of {}", released.name),
    }
}

pub(crate) fn handed_over(handed: &HandedOver) -> String {
    format!("handed {} over to {} (fence {} has ended)", handed.name, handed.to, handed.fence)
}

pub(crate) fn grant_many(grant: &GrantMany) -> String {
    let mut rows = vec![("token", grant.token.expose().to_owned())];
    rows.extend(grants(grant));
    pairs(&rows)
}

pub(crate) fn renewed_many(grant: &GrantMany) -> String {
    pairs(&grants(grant))
}

fn grants(grant: &GrantMany) -> Vec<(&'static str, String)> {
    let mut rows = vec![("ttl", text(grant.ttl_ms)), ("expires in", text(grant.expires_in_ms))];
    let lock = |GrantedLock { name, fence, slots }: &GrantedLock| {
        ("lock", format!("{name}, fence {fence}{}", in_slots(slots)))
    };
    rows.extend(grant.grants.iter().map(lock));
    rows
}

pub(crate) fn released_many(released: &ReleasedMany) -> String {
    if released.locks.is_empty() {
        return "nothing was left to release".into();
    }
    let line = |lock: &ReleasedLock| match lock.fence {
        Some(fence) => format!("released {} (fence {fence})", lock.name),
        None => format!("left the queue of {}", lock.name),
    };
    released.locks.iter().map(line).collect::<Vec<_>>().join("\n")
}

pub(crate) fn limit(set: &LimitSet) -> String {
    format!("{} has {} {}", set.name, set.limit, if set.limit == 1 { "permit" } else { "permits" })
}

pub(crate) fn lock(lock: &Lock) -> String {
    let state = match lock.state {
        LockState::Held => "held",
        LockState::Free if lock.delay_ms.is_some() => "delayed",
        LockState::Free if lock.plain_key.is_some() => "blocked",
        LockState::Free => "free",
    };
    let stale = if lock.stale { " (stale)" } else { "" };
    let mut rows =
        vec![vec!["lock".into(), lock.name.clone()], vec!["state".into(), format!("{state}{stale}")]];
    if let (Some(limit), Some(out)) = (lock.limit, lock.permits_out) {
        rows.push(vec!["permits".into(), format!("{out} of {limit} in use")]);
    }
    if let Some(delay_ms) = lock.delay_ms {
        rows.push(vec!["delay".into(), format!("blocked for {}", text(delay_ms))]);
    }
    rows.extend(lock.holders.iter().map(|holder| vec!["holder".into(), holder_line(holder)]));
    if let Some(key) = lock.plain_key {
        let left = key.expires_in_ms.map_or_else(|| NO_TTL.into(), |ms| format!("{} left", text(ms)));
        rows.push(row(["key", &format!("a Redis key has this name, {left}")]));
    }
    let waiting = lock.queue_length + lock.redis_waiting;
    if waiting > 0 {
        rows.push(vec!["waiting".into(), waiting.to_string()]);
    }
    rows.extend(waiter_rows(&lock.queue));
    rows.extend(lock.redis_waiters.iter().map(redis_waiter_row));
    table(&rows)
}

/// Formats the explanation. If there are waiters, also lists holders and waiters with their times.
pub(crate) fn why(why: &Why) -> String {
    let sentence = format!("{}{}", why.why, if why.stale { " (stale)" } else { "" });
    if why.ahead.is_empty() && why.redis_waiters.is_empty() {
        return sentence;
    }
    let holders = why.holders.iter().map(|holder| vec!["holder".into(), holder_line(holder)]);
    let waiters = waiter_rows(&why.ahead).chain(why.redis_waiters.iter().map(redis_waiter_row));
    format!("{sentence}\n{}", table(&holders.chain(waiters).collect::<Vec<_>>()))
}

/// The slots of a hold as the end of a sentence, or an empty string.
pub(crate) fn in_slots(slots: &[u32]) -> String {
    match slots {
        [] => String::new(),
        [slot] => format!(", slot {slot}"),
        _ => format!(", slots {}", ranges(slots)),
    }
}

/// Ascending numbers as `0-2,5`.
fn ranges(numbers: &[u32]) -> String {
    let range = |run: &[u32]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    };
    numbers.chunk_by(|one, next| one + 1 == *next).map(range).collect::<Vec<_>>().join(",")
}

/// Says whether a `once` hold completed its run, after its cause.
pub(crate) fn run_result(done: Option<bool>) -> &'static str {
    match done {
        Some(true) => ", run completed",
        Some(false) => ", run incomplete",
        None => "",
    }
}

/// The operator who ended a hold, and the reason.
pub(crate) fn by_whom(by: Option<&str>, reason: Option<&str>) -> String {
    match (by, reason) {
        (Some(by), Some(reason)) => format!(", by {by}: {reason}"),
        _ => String::new(),
    }
}

/// The label that a client chose, followed by its authenticated name if it has one.
pub(crate) fn with_caller(owner: &str, caller: Option<&str>) -> String {
    caller.map_or_else(|| owner.into(), |caller| format!("{owner} (caller {caller})"))
}

fn holder_line(holder: &Holder) -> String {
    let Holder { owner, fence, held_ms, mode, permits, session, metadata, .. } = holder;
    let owner = with_caller(owner, holder.caller.as_deref());
    let share = match (mode, permits) {
        (Mode::Shared, _) => ", shared".to_owned(),
        (Mode::Exclusive, Some(1)) => ", 1 permit".to_owned(),
        (Mode::Exclusive, Some(permits)) => format!(", {permits} permits"),
        (Mode::Exclusive, None) => String::new(),
    };
    let slots = in_slots(&holder.slots);
    let session = session.as_ref().map(|id| format!(", in session {id}")).unwrap_or_default();
    let held = text(*held_ms);
    let (left, metadata) = (time_left(holder), metadata_text(metadata));
    format!("{owner}, fence {fence}{share}{slots}{session}, held for {held}, {left}{metadata}")
}

/// When a hold ends. After a release, only its minimum hold counts, which is unrelated to the TTL.
fn time_left(holder: &Holder) -> String {
    let left = text(holder.expires_in_ms);
    if holder.releasing {
        return format!("released, {left} left of its minimum hold");
    }
    let lease =
        if never_expires(holder) { NO_TTL.into() } else { format!("{left} of {} left", text(holder.ttl_ms)) };
    let at_most = holder.max_left_ms.map(|ms| format!(", {} at most", text(ms))).unwrap_or_default();
    format!("{lease}{at_most}")
}

/// The API has no lease without an end, so it gives the longest one to a Redis key without a TTL.
fn never_expires(holder: &Holder) -> bool {
    holder.metadata["via"] == "redis" && holder.metadata["expires"] == false
}

/// Empty for `{}` and null.
fn metadata_text(metadata: &Value) -> String {
    let is_nothing = metadata.is_null() || metadata.as_object().is_some_and(Map::is_empty);
    if is_nothing { String::new() } else { format!(", {metadata}") }
}

fn waiter_rows(queue: &[Waiter]) -> impl Iterator<Item = Vec<String>> {
    (1..).zip(queue).map(|(place, waiter)| vec![format!("  {place}"), waiter_line(waiter)])
}

fn redis_waiter_row(RedisWaiter { owner, method, waiting_ms }: &RedisWaiter) -> Vec<String> {
    row(["  -", &format!("{owner}, {method} for {}", text(*waiting_ms))])
}

fn waiter_line(waiter: &Waiter) -> String {
    format!(
        "{}, waiting for {}",
        with_caller(&waiter.owner, waiter.caller.as_deref()),
        text(waiter.waiting_ms)
    )
}

pub(crate) fn list(list: &LockList) -> String {
    let mut rows = vec![row(["NAME", "STATE", "OWNER", "FENCE", "LEFT", "WAITING"])];
    rows.extend(list.locks.iter().map(list_row));
    let more =
        list.next.as_ref().map(|next| format!("\nfor more, pass --after {next:?}")).unwrap_or_default();
    table(&rows) + &more
}

fn list_row(lock: &Lock) -> Vec<String> {
    let waiting = (lock.queue_length + lock.redis_waiting).to_string();
    match lock.holders.as_slice() {
        [] => match lock.delay_ms {
            Some(delay_ms) => row([&lock.name, "delayed", "-", "-", &text(delay_ms), &waiting]),
            None if lock.plain_key.is_some() => {
                row([&lock.name, "blocked", "a Redis key", "-", "-", &waiting])
            }
            None => row([&lock.name, "free", "-", "-", "-", &waiting]),
        },
        [holder, ..] => {
            let left = if never_expires(holder) { NO_TTL.into() } else { text(holder.expires_in_ms) };
            let mut owner = with_caller(&holder.owner, holder.caller.as_deref());
            if lock.holders.len() > 1 {
                owner += &format!(" and {} more", lock.holders.len() - 1);
            }
            row([&lock.name, "held", &owner, &holder.fence.to_string(), &left, &waiting])
        }
    }
}

pub(crate) fn session(session: &Session) -> String {
    pairs(&[
        ("session", session.id.clone()),
        ("owner", session.owner.clone()),
        ("token", session.token.expose().into()),
        ("ttl", text(session.ttl_ms)),
        ("expires in", text(session.expires_in_ms)),
    ])
}

/// Omits the token, which the caller has.
pub(crate) fn renewed_session(session: &Session) -> String {
    pairs(&[
        ("session", session.id.clone()),
        ("ttl", text(session.ttl_ms)),
        ("expires in", text(session.expires_in_ms)),
    ])
}

pub(crate) fn ended_session(ended: &SessionEnded) -> String {
    let locks = if ended.released == 1 { "lock" } else { "locks" };
    format!("ended session {}, which held {} {locks}", ended.id, ended.released)
}

pub(crate) fn session_info(info: &SessionInfo) -> String {
    let stale = if info.stale { " (stale)" } else { "" };
    let mut rows = vec![
        row(["session", &format!("{}{stale}", info.id)]),
        row(["owner", &with_caller(&info.owner, info.caller.as_deref())]),
        row(["left", &format!("{} of {}", text(info.expires_in_ms), text(info.ttl_ms))]),
    ];
    rows.extend(info.holds.iter().map(|name| row(["holds", name])));
    rows.extend(info.waits.iter().map(|name| row(["waits", name])));
    table(&rows)
}

pub(crate) fn sessions(list: &SessionList) -> String {
    let mut rows = vec![row(["ID", "OWNER", "LEFT", "HELD", "WAITING"])];
    rows.extend(list.sessions.iter().map(|session| {
        let (left, held) = (text(session.expires_in_ms), session.held.to_string());
        row([
            &session.id,
            &with_caller(&session.owner, session.caller.as_deref()),
            &left,
            &held,
            &session.waiting.to_string(),
        ])
    }));
    let more = list.next.as_ref().map(|next| format!("\nfor more, pass --after {next}")).unwrap_or_default();
    table(&rows) + &more
}

/// Whether a voter of a higher priority would lead, had no operator chosen the leader.
fn is_pinned_against_priorities(cluster: &Cluster) -> bool {
    let priority = |id: u64| cluster.leader_priorities.get(&id.to_string()).copied().unwrap_or(0);
    let highest = cluster.members.iter().filter(|member| member.voter).map(|voter| priority(voter.id)).max();
    cluster.leader_is_pinned && cluster.leader_id.is_some_and(|leader| Some(priority(leader)) < highest)
}

pub(crate) fn cluster(cluster: &Cluster) -> String {
    let none = || "none".to_owned();
    let has_priorities = !cluster.leader_priorities.is_empty();
    let pin = if is_pinned_against_priorities(cluster) { ", pinned by a transfer" } else { "" };
    // A node that cannot use the leader has no `leader_id`, but may still get the leader's report.
    let leading = cluster.members.iter().find(|member| member.role == "leader");
    let leader_id = cluster.leader_id.or(leading.map(|member| member.id));
    let head = pairs(&[
        ("cluster", cluster.cluster_id.clone().unwrap_or_else(none)),
        ("leader", leader_id.map_or_else(none, |id| format!("{id}{pin}"))),
        ("term", cluster.term.to_string()),
        ("lock table", table_memory(cluster).unwrap_or_default()),
        ("version", cluster_version(cluster)),
        ("Redis port", cluster.redis_store.map(redis_store).unwrap_or_default().into()),
        ("answered by", cluster.node_id.to_string()),
        (
            "health",
            std::iter::once(&cluster.health.status)
                .chain(&cluster.health.reasons)
                .cloned()
                .collect::<Vec<_>>()
                .join("; "),
        ),
        ("hints", cluster.hints.join("; ")),
    ]);
    let mut rows = vec![row([
        "ID",
        "ROLE",
        "VOTER",
        "PEERS",
        "CLIENTS",
        "VERSION",
        "SPEAKS",
        "APPLIED",
        "LAG",
        "LAST SEEN",
    ])];
    rows.extend(cluster.members.iter().map(member_row));
    if has_priorities {
        rows[0].push("PRIORITY".into());
        for (row, member) in rows[1..].iter_mut().zip(&cluster.members) {
            let priority = cluster.leader_priorities.get(&member.id.to_string()).unwrap_or(&0);
            row.push(if member.applied_index.is_some() { priority.to_string() } else { "-".into() });
        }
    }
    format!("{head}\n\n{}{}", table(&rows), plain_callers(cluster))
}

/// The lock table's size and its memory budget, if the node reports them.
pub(crate) fn table_memory(cluster: &Cluster) -> Option<String> {
    let bytes = cluster.table_bytes?;
    let size = format_bytes(bytes);
    Some(match cluster.table_bytes_max {
        Some(budget) => {
            format!("{size} of {} budget ({}%)", format_bytes(budget), bytes * 100 / budget.max(1))
        }
        None => format!("{size}, no budget"),
    })
}

/// Lists the clients that `tls = "only"` would reject.
fn plain_callers(cluster: &Cluster) -> String {
    if cluster.plain_callers.is_empty() {
        return String::new();
    }
    let mut rows = vec![row(["ADDRESS", "CALLER", "AT NODE", "LAST SEEN"])];
    rows.extend(cluster.plain_callers.iter().map(|plain| {
        let ago = format!("{} ago", text(plain.last_seen_ms));
        row([&plain.address, plain.caller.as_deref().unwrap_or("-"), &plain.node_id.to_string(), &ago])
    }));
    format!("\n\nclients that connected without TLS in the last 24 hours:\n{}", table(&rows))
}

/// The cluster version, and what blocks an upgrade.
fn cluster_version(cluster: &Cluster) -> String {
    let Some(upgrade) = &cluster.upgrade else { return cluster.cluster_version.to_string() };
    let waits_for = upgrade.waits_for.iter().map(|what| format!("; {what}")).collect::<String>();
    format!("{}, to be raised to {}{waits_for}", cluster.cluster_version, upgrade.to)
}

fn member_row(member: &Member) -> Vec<String> {
    let unknown = || "-".to_owned();
    vec![
        member.id.to_string(),
        member.role.clone(),
        if member.voter { "yes" } else { "no" }.into(),
        member.peer_addr.clone(),
        member.client_url.clone().unwrap_or_else(unknown),
        member.version.clone().unwrap_or_else(unknown),
        member.speaks.map_or_else(unknown, |speaks| match speaks.oldest == speaks.newest {
            true => speaks.newest.to_string(),
            false => format!("{}-{}", speaks.oldest, speaks.newest),
        }),
        member.applied_index.map_or_else(unknown, |index| index.to_string()),
        member.lag.map_or_else(unknown, |lag| lag.to_string()),
        member.last_seen_ms.map_or_else(unknown, |ms| format!("{} ago", text(ms))),
    ]
}

pub(crate) fn redis_store(store: RedisStore) -> &'static str {
    match store {
        RedisStore::Upstream => "forwarding to Redis",
        RedisStore::TakingOver => "paused for the take-over",
        RedisStore::Cluster => "answering by itself",
        RedisStore::Undecided => "waiting for the old Redis, and serving no keys",
        RedisStore::HandingBack => "paused for the hand-back",
    }
}

pub(crate) fn member_removed(removed: &MemberRemoved) -> String {
    format!("removed node {}", removed.id)
}

pub(crate) fn transferred(transferred: &Transferred) -> String {
    format!("node {} is now the leader", transferred.leader_id)
}

pub(crate) fn row<const N: usize>(cells: [&str; N]) -> Vec<String> {
    cells.map(String::from).to_vec()
}

/// One row for each pair that has a value.
pub(crate) fn pairs(pairs: &[(&str, String)]) -> String {
    let there = pairs.iter().filter(|(_, value)| !value.is_empty());
    table(&there.map(|(key, value)| vec![(*key).to_owned(), value.clone()]).collect::<Vec<_>>())
}

/// Aligns the columns two spaces apart, without trailing spaces. No cell is truncated.
pub(crate) fn table(rows: &[Vec<String>]) -> String {
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns).map(|at| column_width(rows, at)).collect();
    let line = |row: &Vec<String>| {
        let cells: Vec<String> =
            row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        cells.join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// The width of a column's widest cell. An unusually long cell is ignored, so that it shifts only its own row.
fn column_width(rows: &[Vec<String>], at: usize) -> usize {
    const ALWAYS_ALIGNED_MAX: usize = 80;
    let mut widths: Vec<_> =
        rows.iter().filter_map(|row| row.get(at)).map(|cell| cell.chars().count()).collect();
    widths.sort_unstable();
    let median = widths[(widths.len() - 1) / 2];
    widths.into_iter().rfind(|width| *width <= ALWAYS_ALIGNED_MAX.max(2 * median)).unwrap_or(median)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up_and_lines_have_no_spaces_at_their_end() {
        let rows = [row(["NAME", "OWNER"]), row(["größe", "a"]), row(["b", ""])];
        assert_eq!(table(&rows), "NAME   OWNER\ngröße  a\nb");
    }

    #[test]
    fn one_long_name_does_not_pad_the_other_rows() {
        let long = "x".repeat(512);
        let rows = [row(["NAME", "OWNER"]), row([&long, "a"]), row(["db", "b"])];
        assert_eq!(table(&rows), format!("NAME  OWNER\n{long}  a\ndb    b"));
        let all_long = [row(["NAME", "-"]), row([&long, "a"]), row([&long[..400], "b"])];
        assert!(table(&all_long).lines().all(|line| line.len() == 515));
    }

    #[test]
    fn a_pending_upgrade_is_shown_with_its_obstacles() {
        let json = r#"{"cluster_id":null,"node_id":1,"leader_id":1,"term":1,"cluster_version":1,"members":[],
            "upgrade":{"to":2,"waits_for":["node 3 supports version 1 only: upgrade it"]}}"#;
        let mut cluster: Cluster = serde_json::from_str(json).unwrap();
        assert_eq!(
            cluster_version(&cluster),
            "1, to be raised to 2; node 3 supports version 1 only: upgrade it"
        );
        cluster.upgrade = None;
        assert_eq!(cluster_version(&cluster), "1");
    }

    #[test]
    fn the_status_shows_the_table_and_its_budget_if_the_node_reports_them() {
        let json = r#"{"cluster_id":null,"node_id":1,"leader_id":1,"term":1,"members":[]}"#;
        let mut status: Cluster = serde_json::from_str(json).unwrap();
        assert!(!cluster(&status).contains("lock table"));
        status.table_bytes = Some(3 << 20);
        assert!(cluster(&status).contains("3.0 MiB, no budget"));
        status.table_bytes_max = Some(2 << 20);
        assert!(cluster(&status).contains("3.0 MiB of 2.0 MiB budget (150%)"));
    }

    #[test]
    fn a_minimum_hold_is_not_shown_as_a_part_of_the_ttl() {
        let json = r#"{"owner":"cron","fence":7,"ttl_ms":60000,"expires_in_ms":59000,"held_ms":1000,
            "mode":"exclusive","metadata":{},"max_left_ms":7199000}"#;
        let holder: Holder = serde_json::from_str(json).unwrap();
        assert_eq!(time_left(&holder), "59s of 1m left, 1h59m at most");
        let released = Holder { releasing: true, expires_in_ms: 3_599_000, ..holder };
        assert_eq!(time_left(&released), "released, 59m59s left of its minimum hold");
    }

    #[test]
    fn releasing_a_waiter_prints_that_it_left_the_queue() {
        let queued =
            Released { name: "db".into(), fence: None, released: true, effective_in_ms: None, done: false };
        assert_eq!(released(&queued), "left the queue of db");
    }
}
