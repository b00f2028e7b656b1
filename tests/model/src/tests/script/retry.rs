//! A client that retries its acquire at another node.
//!
//! A retry repeats every parameter of its attempt, so two independent random requests almost never form one.

use holdfast_core::{
    Acquire, AcquireMany, AcquireWithOptions, AttemptRef, ClusterVersion, Item, LockList, Op, Origin, Owner,
    SessionRef, Wait,
};
use proptest::prelude::*;

use super::WAITS;
use crate::rules::{Model, State};

#[derive(Clone, Debug)]
pub(crate) struct Retry {
    /// Selects one of the waiters, or one of the holders if there is no waiter.
    choice: usize,
    /// Selects one of the two nodes that did not get the attempt's last request.
    other_node: u64,
    wait_ms: u64,
}

pub(super) fn retries() -> impl Strategy<Value = Retry> {
    (0..60_usize, 0..2_u64, prop_oneof![Just(60_000), prop::sample::select(&WAITS[..])])
        .prop_map(|(choice, other_node, wait_ms)| Retry { choice, other_node, wait_ms })
}

impl Retry {
    pub(super) fn op(&self, model: &Model) -> Op {
        let waiter = model.choose(self.choice, |attempt| matches!(attempt.state, State::Waits { .. }));
        let Some(at) = waiter.or_else(|| model.choose(self.choice, |attempt| attempt.holds())) else {
            return Op::NodeHeartbeat { node: 1 + self.other_node, boot: 1 };
        };
        let attempt = &model.attempts[at];
        let last = attempt.origins.last().unwrap_or(&attempt.asked.origin);
        let node = 1 + (last.node + self.other_node) % 3;
        let boot = model.nodes.iter().find(|known| known.id == node).map_or(1, |known| known.boot);
        let acquire = Acquire {
            // A request carries only the label, without the caller.
            owner: Owner::new(attempt.asked.owner.as_str()).unwrap(),
            wait: Wait::from_ms(self.wait_ms).unwrap(),
            origin: Origin { node, boot, call: last.call },
            ..attempt.asked.clone()
        };
        match attempt.many {
            Some(key) if model.has_faulty_retry(key) => {
                Op::RaiseVersion { to: ClusterVersion::CONSISTENT_GRANT_ORDER }
            }
            Some(key) => {
                let Acquire { owner, ttl, wait, origin, .. } = acquire;
                Op::AcquireMany(AcquireMany { key, items: items_of(model, at), owner, ttl, wait, origin })
            }
            None => Op::AcquireWithOptions(Box::new(AcquireWithOptions {
                acquire,
                share: attempt.share,
                session: attempt.session.map(|id| SessionRef { id, key: model.session(id).unwrap().key }),
                options: attempt.options,
            })),
        }
    }
}

fn items_of(model: &Model, at: usize) -> LockList<Item> {
    let items = model.parts_of(at).into_iter().map(|part| &model.attempts[part]).map(|part| Item {
        part: AttemptRef { lock: part.asked.lock.clone(), key: part.asked.key },
        share: part.share,
    });
    LockList::new(items.collect()).unwrap()
}
