//! Key space clients. They set keys with the same names as the locks, and increment one counter.

use std::future::ready;
use std::sync::atomic::{AtomicBool, Ordering};

use holdfast_core::keys::{Change, Draft, Effect, End, Expiry, Found, Key, TimeLeft, Value};
use holdfast_core::{ClusterVersion, Owner};
use holdfast_replica::requests::{CallFailure, KeyCall, RequestError, TransactFailure};

use super::{CALL_TIMEOUT, Client, NoReply, caller_of, pause_ms, pick};
use crate::executor::{self, Nanos, below, now, one_in};
use crate::history::{label, name};
use crate::key_history::{Deadline, KeyAction, KeyHistory, KeyRecord, KeyResult};
use crate::wall_clocks;

/// The tolerance for the cluster's Unix time. A simulated leader's clock runs up to 2.5 % fast.
const TIME_ERROR_MAX_MS: u64 = 750;

impl Client {
    /// Runs the workload until `until`, then reads the increments again and waits for the cluster's Unix time to be correct.
    pub(crate) async fn use_keys(mut self, history: KeyHistory, locks: u64, until: Nanos) {
        while now() < until {
            let (lock, token) = (below(locks), label(&self.new_attempt()));
            match below(8) {
                0 => drop(self.call_keys(&history, KeyAction::ReadIncrements).await),
                1 => drop(self.call_keys(&history, KeyAction::Get { lock }).await),
                2..5 => {
                    let counted = self.call_keys(&history, KeyAction::Increment { token }).await;
                    // A successful increment proves that the cluster is at version 3 or later.
                    match matches!(counted, KeyResult::Count(_)).then(|| below(10)) {
                        Some(0) => self.administer(lock).await,
                        Some(1..4) => drop(self.call_keys(&history, KeyAction::ReadTime).await),
                        _ => {}
                    }
                }
                _ => self.hold_key(&history, lock, token).await,
            }
            pause_ms(below(30)).await;
        }
        while !matches!(self.call_keys(&history, KeyAction::ReadIncrements).await, KeyResult::Increments(_)) {
            pause_ms(100).await;
        }
        while self.call_keys(&history, KeyAction::CheckTime).await != KeyResult::Done(true) {
            pause_ms(1_000).await;
        }
        history.lock().expect("one thread").unfinished -= 1;
    }

    /// Takes a key and holds it for a while. One holder in six lets it expire.
    async fn hold_key(&self, history: &KeyHistory, lock: u64, token: String) {
        let ttl_ms = pick(&[1, 150, 600, 1_500]);
        let deadline = match below(8) {
            0 => Deadline::ByClusterTime,
            1 if !wall_clocks::are_all_ahead() => {
                Deadline::ByOwnClock(wall_clocks::correct_ms() + ttl_ms + TIME_ERROR_MAX_MS)
            }
            _ => Deadline::Relative,
        };
        let taken =
            self.call_keys(history, KeyAction::Take { lock, token: token.clone(), ttl_ms, deadline }).await;
        if matches!(taken, KeyResult::Done(false) | KeyResult::NotDone) {
            return;
        }
        for _ in 0..below(3) {
            pause_ms(below(200)).await;
            let extend = KeyAction::Extend { lock, token: token.clone(), ttl_ms };
            self.call_keys(history, if one_in(2) { extend } else { KeyAction::Get { lock } }).await;
        }
        if !one_in(6) {
            self.call_keys(history, KeyAction::Release { lock, token }).await;
        }
    }

    async fn call_keys(&self, history: &KeyHistory, action: KeyAction) -> KeyResult {
        let (invoked, call) = (now(), self.unrecorded_call(CALL_TIMEOUT));
        let owner = match &action {
            KeyAction::Take { token, .. } => Owner::new(token).expect("a short label"),
            _ => Owner::default(),
        };
        let client = KeyCall { caller: caller_of(self.id), ..KeyCall::new(owner, self.id) };
        let at = {
            let records = &mut history.lock().expect("one thread").records;
            records.push(KeyRecord {
                action: action.clone(),
                invoked,
                returned: Nanos::MAX,
                result: KeyResult::Unknown,
            });
            records.len() - 1
        };
        // A connection delivers each command once, so a duplicate from the simulated network is ignored.
        let (asked, has_arrived) = (action.clone(), AtomicBool::new(false));
        let ask = move |replica: super::SimReplica| {
            let (client, action, is_copy) =
                (client.clone(), asked.clone(), has_arrived.swap(true, Ordering::Relaxed));
            async move {
                let run = |mut draft| {
                    let result = run(&mut draft, &action);
                    ready((draft, result))
                };
                if is_copy { Ok(KeyResult::NotDone) } else { replica.transact(&client, run).await }
            }
        };
        let result = match self.ask(&call, CALL_TIMEOUT, ask).await {
            Ok(Ok(result)) => result,
            Ok(Err(TransactFailure::Failed(CallFailure::RequestError(RequestError::UnknownOutcome(_)))))
            | Err(NoReply::Lost) => return KeyResult::Unknown,
            Ok(Err(_)) | Err(NoReply::NotConnected) => KeyResult::NotDone,
        };
        executor::trace(|| {
            format!("client {} at node {}: {action:?} => {:.80}", self.id, call.node, format!("{result:?}"))
        });
        // The node does not know that the network has copied a forwarded call. That copy may still be committed.
        let is_doubled = self.network.with(|links| links.doubled.last().is_some_and(|at| *at >= invoked));
        if result == KeyResult::NotDone && is_doubled {
            return result; // The recorded outcome stays unknown.
        }
        let record = &mut history.lock().expect("one thread").records[at];
        (record.returned, record.result) = (now(), result.clone());
        result
    }
}

fn run(draft: &mut Draft, action: &KeyAction) -> KeyResult {
    let key_of = |lock: &u64| Key::of_lock(&name(*lock));
    let write = |draft: &mut Draft, key, change| draft.apply(Effect::Write(key, change)).is_ok();
    let (counter, list) =
        (Key::new(0, b"counter").expect("short"), Key::new(1, b"increments").expect("short"));
    match action {
        KeyAction::Take { lock, token, ttl_ms, deadline } => {
            let set = Change::Set(token.as_str().into(), expiry(draft, *ttl_ms, *deadline));
            KeyResult::Done(draft.get(&key_of(lock)) == Found::Absent && write(draft, key_of(lock), set))
        }
        KeyAction::Extend { lock, token, ttl_ms } => {
            let is_mine = text(draft, &key_of(lock)).as_ref() == Some(token);
            KeyResult::Done(match draft.time_left(&key_of(lock)) {
                TimeLeft::Ms(left_ms) if is_mine => {
                    write(draft, key_of(lock), Change::Expire(Expiry::AfterMs(left_ms + ttl_ms)))
                }
                _ => false,
            })
        }
        KeyAction::Release { lock, token } => {
            let is_mine = text(draft, &key_of(lock)).as_ref() == Some(token);
            KeyResult::Done(is_mine && write(draft, key_of(lock), Change::Delete))
        }
        KeyAction::Get { lock } => KeyResult::Token(text(draft, &key_of(lock))),
        KeyAction::Increment { token } => {
            let count = 1 + text(draft, &counter).map_or(0, |count| count.parse().expect("a number"));
            write(draft, counter, Change::SetCounter(count.to_string().as_str().into()));
            write(draft, list, Change::ListPush(End::Back, token.as_str().into()));
            KeyResult::Count(count)
        }
        KeyAction::ReadTime => KeyResult::UnixMs(draft.now_unix_ms()),
        KeyAction::CheckTime if draft.version() < ClusterVersion::QUORUM_TIME => KeyResult::Done(true),
        KeyAction::CheckTime => {
            KeyResult::Done(draft.now_unix_ms().abs_diff(wall_clocks::correct_ms()) <= TIME_ERROR_MAX_MS)
        }
        KeyAction::ReadIncrements => KeyResult::Increments(match draft.get(&list) {
            Found::Value(Value::List(list)) => {
                list.iter().map(|token| String::from_utf8_lossy(token).into()).collect()
            }
            _ => Vec::new(),
        }),
    }
}

fn expiry(draft: &mut Draft, ttl_ms: u64, deadline: Deadline) -> Expiry {
    let has_deadlines = draft.version() >= ClusterVersion::ABSOLUTE_EXPIRY;
    let unix_ms = match deadline {
        Deadline::ByClusterTime if has_deadlines => draft.now_unix_ms() + ttl_ms,
        // All clocks may have been set ahead since the client chose this deadline.
        Deadline::ByOwnClock(unix_ms) if has_deadlines && !wall_clocks::are_all_ahead() => unix_ms,
        _ => return Expiry::AfterMs(ttl_ms),
    };
    Expiry::At { after_ms: unix_ms.saturating_sub(draft.earlier_clock_ms(wall_clocks::shown_ms())), unix_ms }
}

fn text(draft: &mut Draft, key: &Key) -> Option<String> {
    match draft.get(key) {
        Found::Value(Value::String(bytes)) => Some(String::from_utf8_lossy(&bytes).into()),
        _ => None,
    }
}
