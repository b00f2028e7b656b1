//! Compares all observable state of the table and the model after each step.

use std::fmt::Debug;

use holdfast_core::keys::Key;
use holdfast_core::{
    AttemptState, ClusterTime, DoneView, EventKind, HolderView, LockName, LockTable, LockView, Lookup,
    SessionDetail, SessionView, Share, Slots, WaiterView,
};
use proptest::test_runner::TestCaseError;

use crate::rules::{Model, State};
use crate::tests::drafts::plain;
use crate::tests::invariants::Invariants;
use crate::tests::script::{CALLERS, LOCKS, Script, all_attempts, lock_name};

pub(crate) fn run(script: &Script) -> Result<(), TestCaseError> {
    let (mut table, mut model) = script.start();
    let mut invariants = Invariants::default();
    for (number, step) in script.steps.iter().enumerate() {
        let batch = step.batch(&model);
        let applied = table.apply(&batch);
        let at = format!("step {number}, cluster time {}", table.now().0);
        model
            .expect(&batch, &applied.outcomes, &applied.events)
            .map_err(|difference| fail(&at, &difference))?;
        same_state(&at, &table, &model)?;
        invariants.check(&batch, &applied, &table).map_err(|broken| fail(&at, &broken))?;
    }
    Ok(())
}

fn same_state(at: &str, table: &LockTable, model: &Model) -> Result<(), TestCaseError> {
    let numbers = (table.now().0, table.last_fence(), table.seq(), table.cluster());
    same(at, "(time, fence, seq, cluster)", &numbers, &(model.now, model.fence, model.seq, model.cluster))?;
    same(at, "cluster version", &table.version(), &model.version)?;
    if !model.has_waiter_behind_key() {
        same(at, "next deadline", &table.next_due().map(|due| due.0), &model.next_due())?;
    }
    for key in (0..LOCKS.len()).map(|lock| Key::of_lock(&lock_name(lock))) {
        let value = plain(table.draft(table.now(), 0).peek(&key));
        same(at, "values", &value.as_ref(), &model.keys.get(&key).map(|stored| &stored.value))?;
    }
    same(at, "(held, waiting)", &table.counts(), &model.counts())?;
    same(at, "epoch", &table.key_epoch().map(|epoch| epoch.at(table.now())), &model.epoch_at(model.now))?;
    same(at, "access policy", table.access(), &model.access)?;
    same(at, "prefixes", table.prefixes(), &model.prefixes)?;
    for caller in CALLERS {
        same(at, "usage", &table.usage(caller), &model.usage(caller))?;
    }
    for node in 1..=3 {
        same(at, "folder", &table.storage_of(node), &model.directory(node))?;
    }
    let kept: Vec<_> = table.event_history().after(0).into_iter().flatten().cloned().collect();
    same(at, "event history", &kept, &model.history)?;
    for (lock, key) in all_attempts() {
        same(at, "look-up", &table.look_up(&lock, &key, table.now()), &lookup(model, &lock, &key))?;
        same(at, "attempt_state", &table.attempt_state(&lock, &key), &attempt_state(model, &key))?;
    }
    // A leader's clock is a little ahead of the table's.
    for now in [0, model.now, model.now + 70] {
        let views: Vec<_> =
            (0..LOCKS.len()).map(lock_name).map(|name| view(model, &name, now.max(model.now))).collect();
        for expected in &views {
            same(at, "view", &table.view(&expected.name, ClusterTime(now)), expected)?;
        }
        same_sessions(at, table, model, now)?;
        let runs = table.completed_runs("", None, 100, ClusterTime(now)).runs;
        same(at, "completed runs", &runs, &completed_runs(model, now.max(model.now)))?;
        let listed = table.list("", None, 100, ClusterTime(now)).locks;
        let is_listed =
            |view: &LockView| !view.holders.is_empty() || view.queue_length > 0 || view.delay_ms.is_some();
        let used = views.into_iter().filter(is_listed);
        let present: Vec<_> = listed.into_iter().filter(is_listed).collect();
        same(at, "list", &present, &used.collect::<Vec<_>>())?;
    }
    Ok(())
}

fn same_sessions(at: &str, table: &LockTable, model: &Model, now: u64) -> Result<(), TestCaseError> {
    let mut views = Vec::new();
    for session in model.sessions.iter().filter(|session| session.lives()) {
        let (holds, waits) = (model.kept_by(session.id, true), model.kept_by(session.id, false));
        let view = SessionView {
            id: session.id,
            owner: session.owner.clone(),
            ttl: session.ttl,
            expires_in_ms: session.deadline.saturating_sub(now.max(model.now)),
            held: holds.len() as u64,
            waiting: waits.len() as u64,
        };
        let detail = SessionDetail { session: view.clone(), holds, waits, seq: model.seq };
        same(at, "session", &table.session(session.id, ClusterTime(now)), &Some(detail))?;
        views.push(view);
    }
    same(at, "sessions", &table.list_sessions(None, 100, ClusterTime(now)).sessions, &views)
}

fn completed_runs(model: &Model, now: u64) -> Vec<(LockName, DoneView)> {
    let run_of = |name: LockName| {
        let done = model.done_of(&name).filter(|done| done.until > now)?;
        let (owner, fence) = (done.owner.clone(), holdfast_core::Fence(done.fence));
        Some((
            name,
            DoneView {
                owner,
                fence,
                next_in_ms: done.next_in_ms(now, model.unix_ms_at(now)),
                done_ms_ago: now - done.at,
            },
        ))
    };
    (0..LOCKS.len()).map(lock_name).filter_map(run_of).collect()
}

fn attempt_state(model: &Model, key: &holdfast_core::AttemptKey) -> AttemptState {
    let Some(attempt) = model.attempt(key) else { return AttemptState::Unknown };
    match &attempt.state {
        State::Waits { .. } => AttemptState::Queued,
        State::Holds(hold) if hold.is_releasing => AttemptState::Ended(holdfast_core::Cause::Released),
        State::Holds(_) => AttemptState::Held(attempt.grant(model.now)),
        State::Ended { cause, .. } => AttemptState::Ended(*cause),
    }
}

fn lookup(model: &Model, lock: &LockName, key: &holdfast_core::AttemptKey) -> Lookup {
    let Some(attempt) = model.attempt(key) else { return past_wait(model, lock, key) };
    match &attempt.state {
        State::Waits { .. } => {
            let ahead = model.waiters(lock).take_while(|(_, waiter)| waiter.number < attempt.number);
            Lookup::Queued { place: ahead.count() as u64 + 1 }
        }
        State::Holds(hold) if hold.is_releasing => Lookup::Ended {
            cause: holdfast_core::Cause::Released,
            fence: Some(holdfast_core::Fence(hold.fence)),
            ago_ms: 0,
        },
        State::Holds(hold) => {
            let expires_in_ms = hold.deadline - model.now;
            Lookup::Held { fence: holdfast_core::Fence(hold.fence), expires_in_ms, slots: hold.slots.clone() }
        }
        State::Ended { cause, fence, at, .. } => {
            Lookup::Ended { cause: *cause, fence: *fence, ago_ms: model.now - at }
        }
    }
}

fn past_wait(model: &Model, lock: &LockName, key: &holdfast_core::AttemptKey) -> Lookup {
    let last = model.history.iter().rfind(|event| event.lock == *lock && event.key == *key);
    match last.map(|event| (&event.what, event.at)) {
        Some((EventKind::Left(cause), at)) => {
            Lookup::Ended { cause: *cause, fence: None, ago_ms: model.now - at.0 }
        }
        _ => Lookup::Unknown,
    }
}

fn view(model: &Model, name: &LockName, now: u64) -> LockView {
    let all = model.holders(name);
    let holders = all.iter().map(|(holder, hold)| HolderView {
        owner: holder.asked.owner.clone(),
        fence: holdfast_core::Fence(hold.fence),
        ttl: hold.ttl,
        expires_in_ms: hold.deadline.saturating_sub(now),
        held_ms: now - hold.granted_at,
        share: holder.share,
        slots: hold.slots.clone(),
        session: holder.session,
        metadata: hold.metadata.clone(),
        max_left_ms: holder.max_left_ms(now),
        is_releasing: hold.is_releasing,
    });
    let waiters = model.present_waiters(name).into_iter();
    let queue: Vec<_> = waiters
        .map(|(waiter, since)| WaiterView { owner: waiter.asked.owner.clone(), waiting_ms: now - since })
        .collect();
    let queue_length = queue.len() as u64;
    let limit = model.is_used(name).then(|| model.limit(name)).flatten();
    let delay_ms = model.delay_of(name).map(|until| until.saturating_sub(now)).filter(|left| *left > 0);
    let (name, holders, seq) =
        (name.clone(), holders.chain(redis_lock_view(model, name, now)).collect(), model.seq);
    LockView { name, holders, limit, queue, queue_length, seq, delay_ms }
}

fn redis_lock_view(model: &Model, name: &LockName, now: u64) -> Option<HolderView> {
    let stored = model.key_of(name)?;
    let redis_lock = stored.redis_lock.as_ref()?;
    Some(HolderView {
        owner: redis_lock.author.owner.clone(),
        fence: redis_lock.fence,
        ttl: stored.ttl(),
        expires_in_ms: stored.summary(now).expires_in_ms,
        held_ms: now - redis_lock.granted_at,
        share: Share::Exclusive,
        slots: Slots::NONE,
        session: None,
        metadata: stored.metadata(),
        max_left_ms: None,
        is_releasing: false,
    })
}

fn same<T: PartialEq + Debug>(at: &str, what: &str, table: &T, model: &T) -> Result<(), TestCaseError> {
    if table == model {
        return Ok(());
    }
    Err(fail(at, &format!("{what} differ\n  table: {table:?}\n  model: {model:?}")))
}

fn fail(at: &str, what: &str) -> TestCaseError {
    TestCaseError::fail(format!("{at}: {what}"))
}
