//! Short sequences of related actions, for outcomes that independent random actions almost never reach.
//!
//! A sequence starts from whatever state the script has built, and random actions come between its steps. It therefore
//! makes its outcome likely, but not certain.

use holdfast_core::{NODE_HEARTBEAT_MS, Origin, Share};
use proptest::prelude::*;

use super::retry::{Retry, retries};
use super::strategies::durations;
use super::{Action, LOCKS, ManyTarget, PEOPLE, SessionUse, Step, Target, WAITS, When};

/// The lock that every person requests exclusively.
const PLAIN: usize = LOCKS.len() - 1;
const LONGEST_WAIT: usize = WAITS.len() - 1;

/// The random choices of a sequence.
struct Choices {
    /// All people, in a random order.
    people: Vec<usize>,
    /// Any lock other than [`PLAIN`].
    lock: usize,
    /// Whether the waiter needs a second lock.
    is_multi_lock: bool,
    origin: Origin,
    retry: Retry,
    /// How long ago the calls of a take-over began.
    durations: [u64; 3],
}

pub(super) fn sequences() -> impl Strategy<Value = Vec<Step>> {
    const KINDS: [fn(&Choices) -> Vec<Step>; 9] = [
        Choices::cleared_run,
        Choices::slow_run,
        Choices::take_over,
        Choices::revoked_session_hold,
        Choices::hand_over,
        Choices::deadlock,
        Choices::cycle_through_campaign,
        Choices::unclaimed_grant,
        Choices::retry_after_node_failure,
    ];
    let people = Just(Vec::from_iter(0..PEOPLE.len())).prop_shuffle();
    (
        0..KINDS.len(),
        people,
        0..PLAIN,
        any::<bool>(),
        1..=3_u64,
        retries(),
        [durations(), durations(), durations()],
    )
        .prop_map(|(kind, people, lock, is_multi_lock, node, retry, durations)| {
            let origin = Origin { node, boot: 1, call: 1 };
            KINDS[kind](&Choices { people, lock, is_multi_lock, origin, retry, durations })
        })
}

impl Choices {
    fn cleared_run(&self) -> Vec<Step> {
        let [first, second] = self.targets(self.lock, |who| who.options(0).period_ms().is_some());
        in_quick_succession([
            self.acquire(first, None),
            Action::Release { who: first, done: true },
            self.acquire(second, None),
            Action::ClearRun { lock: self.lock, back: 0 },
            self.acquire(second, None),
        ])
    }

    /// The standby keeps waiting while the run outlasts its period, and then retries.
    fn slow_run(&self) -> Vec<Step> {
        let can_be_slow = |who: &Target| who.options(0).period_ms().is_some_and(|period| period < who.ttl());
        let [holder] = self.targets(PLAIN, can_be_slow);
        let is_standby = |who: &Target| who.person != holder.person && who.options(0).period_ms().is_some();
        let [standby] = self.targets(PLAIN, is_standby);
        let mut steps = in_quick_succession([self.acquire(holder, None), self.acquire(standby, None)]);
        let completion = vec![Action::Release { who: holder, done: true }];
        steps.push(Step { when: When::After(holder.options(0).period_ms().unwrap()), actions: completion });
        steps.extend(in_quick_succession([self.acquire(standby, None), self.wait(standby, self.lock)]));
        steps
    }

    /// The first holder fails, and a standby completes the run. A third call arrives around the end of the period.
    fn take_over(&self) -> Vec<Step> {
        // With the options of the next person, the first attempt has the same period as the second.
        let [first, second, third] = [1, 2, 4].map(|person| Target { lock: 1, person });
        let timed = |at: usize, who, conflict| {
            let origin = self.origin;
            let acquire = Action::Acquire {
                who,
                session: None,
                with_options: true,
                wait: LONGEST_WAIT,
                origin,
                conflict,
            };
            Action::Timed(self.durations[at], Box::new(acquire))
        };
        let after = |ms, actions| Step { when: When::After(ms), actions };
        vec![
            after(0, vec![Action::SetEpoch { unix_ms: 3_000 }, timed(0, first, 5)]),
            after(90, vec![Action::Release { who: first, done: false }]),
            after(110, vec![timed(1, second, 0)]),
            after(90, vec![Action::Release { who: second, done: true }]),
            after(1_300, vec![timed(2, third, 0)]),
        ]
    }

    fn revoked_session_hold(&self) -> Vec<Step> {
        let [who] = self.targets(self.lock, |_| true);
        let session = SessionUse { of: who.person, by: who.person };
        in_quick_succession([
            Action::OpenSession { person: who.person, conflict: false },
            self.acquire(who, Some(session)),
            Action::ForceRelease { lock: self.lock, back: 0 },
            Action::RenewSession(session),
        ])
    }

    fn hand_over(&self) -> Vec<Step> {
        let [leader, skipped, successor] = self.targets(PLAIN, |_| true);
        in_quick_succession([
            self.acquire(leader, None),
            self.wait(skipped, self.lock),
            self.acquire(successor, None),
            Action::HandOver { who: leader, to: successor.person },
        ])
    }

    /// Two writers request locks 0 and [`PLAIN`] in opposite orders.
    fn deadlock(&self) -> Vec<Step> {
        let [first, second] = self.targets(0, |who| who.share() == Share::Exclusive);
        in_quick_succession([
            self.acquire(first, None),
            self.acquire(Target { lock: PLAIN, ..second }, None),
            self.acquire(Target { lock: PLAIN, ..first }, None),
            self.wait(second, 1),
        ])
    }

    /// As in [`Self::deadlock`], but the first or the second wait is a campaign.
    fn cycle_through_campaign(&self) -> Vec<Step> {
        let mut steps = self.deadlock();
        let actions = &mut steps[2 + self.lock % 2].actions;
        *actions = actions.drain(..).map(|action| Action::AsCampaign(Box::new(action))).collect();
        steps
    }

    fn unclaimed_grant(&self) -> Vec<Step> {
        let [holder, waiter] = self.targets(PLAIN, |who| who.options(0).min_hold_ms() == 0);
        in_quick_succession([
            self.acquire(holder, None),
            self.wait(waiter, self.lock),
            Action::Release { who: holder, done: false },
            Action::Unclaim { lock: PLAIN, back: 0 },
        ])
    }

    fn retry_after_node_failure(&self) -> Vec<Step> {
        let [holder] = self.targets(PLAIN, |who| who.ttl() > NODE_HEARTBEAT_MS);
        let [waiter] = self.targets(PLAIN, |who| who.person != holder.person);
        let survivors = (1..=3).filter(|node| *node != self.origin.node);
        let heartbeats = survivors.map(|node| Action::NodeHeartbeat { node, boot: 1 });
        let mut steps = in_quick_succession([self.acquire(holder, None), self.wait(waiter, self.lock)]);
        steps.push(Step { when: When::After(NODE_HEARTBEAT_MS), actions: heartbeats.collect() });
        steps.extend(in_quick_succession([Action::Retry(self.retry.clone())]));
        steps
    }

    /// The attempts of different people at one lock, each of which meets the condition.
    fn targets<const N: usize>(&self, lock: usize, condition: impl Fn(&Target) -> bool) -> [Target; N] {
        let mut targets = self.people.iter().map(|&person| Target { lock, person }).filter(condition);
        std::array::from_fn(|_| targets.next().expect("enough people meet the condition"))
    }

    fn acquire(&self, who: Target, session: Option<SessionUse>) -> Action {
        let origin = self.origin;
        Action::Acquire { who, session, with_options: true, wait: LONGEST_WAIT, origin, conflict: 0 }
    }

    /// Requests a lock that is probably busy, either alone or together with `second_lock`.
    fn wait(&self, who: Target, second_lock: usize) -> Action {
        if !self.is_multi_lock {
            return self.acquire(who, None);
        }
        let targets = ManyTarget { locks: vec![who.lock, second_lock], person: who.person };
        Action::AcquireMany { targets, wait: LONGEST_WAIT, origin: self.origin, conflict: 0 }
    }
}

/// One step for each action, all within the shortest TTL.
fn in_quick_succession(actions: impl IntoIterator<Item = Action>) -> Vec<Step> {
    actions.into_iter().map(|action| Step { when: When::After(10), actions: vec![action] }).collect()
}
