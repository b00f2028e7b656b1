//! Builders of commands for several locks.

use holdfast_core::{
    AcquireMany, AttemptKey, AttemptRef, Item, LockList, LockName, Op, Origin, Owner, Permits, Share, Ttl,
    Wait,
};

use crate::action::{Person, key_of};

#[derive(Clone, Debug)]
enum What {
    Acquire { wait_ms: u64, shares: Vec<Share> },
    Renew,
    Release,
}

/// Builds a client's command for several locks.
#[derive(Clone, Debug)]
pub(crate) struct ManyAction {
    who: Person,
    locks: Vec<String>,
    ttl_ms: Option<u64>,
    node: u64,
    what: What,
}

pub(crate) fn acquire_many(who: Person, locks: &[&str]) -> ManyAction {
    let shares = vec![Share::Exclusive; locks.len()];
    ManyAction::new(who, What::Acquire { wait_ms: 0, shares }).named(locks)
}

/// Renews all of the attempt's locks, unless specific ones are listed.
pub(crate) fn renew_many(who: Person) -> ManyAction {
    ManyAction::new(who, What::Renew)
}

/// Releases all of the attempt's holds or waits, unless specific ones are listed.
pub(crate) fn release_many(who: Person) -> ManyAction {
    ManyAction::new(who, What::Release)
}

impl ManyAction {
    fn new(who: Person, what: What) -> Self {
        Self { who, locks: Vec::new(), ttl_ms: None, node: who.node, what }
    }

    pub(crate) fn named(mut self, locks: &[&str]) -> Self {
        self.locks = locks.iter().map(ToString::to_string).collect();
        self
    }

    pub(crate) fn ttl_ms(mut self, ms: u64) -> Self {
        self.ttl_ms = Some(ms);
        self
    }

    pub(crate) fn wait_ms(mut self, ms: u64) -> Self {
        let What::Acquire { wait_ms, .. } = &mut self.what else { panic!("only an acquire waits") };
        *wait_ms = ms;
        self
    }

    /// Takes all locks in shared mode.
    pub(crate) fn shared(mut self) -> Self {
        let What::Acquire { shares, .. } = &mut self.what else { panic!("only an acquire has shares") };
        shares.fill(Share::Shared);
        self
    }

    pub(crate) fn permits_of(mut self, lock: &str, taken: u64, limit: u64) -> Self {
        let at = self.locks.iter().position(|known| known == lock).expect("one of the locks");
        let What::Acquire { shares, .. } = &mut self.what else { panic!("only an acquire has shares") };
        shares[at] = Share::Permits(Permits::new(limit, taken).unwrap());
        self
    }

    pub(crate) fn through(mut self, node: u64) -> Self {
        self.node = node;
        self
    }

    pub(crate) fn node(&self) -> u64 {
        self.node
    }

    /// The keys of the attempt at its locks.
    pub(crate) fn keys(&self) -> Vec<AttemptKey> {
        self.parts().into_iter().map(|part| part.key).collect()
    }

    pub(crate) fn is_acquire(&self) -> bool {
        matches!(self.what, What::Acquire { .. })
    }

    fn parts(&self) -> Vec<AttemptRef> {
        let part = |lock: &String| AttemptRef {
            lock: LockName::new(lock).unwrap(),
            key: key_of(lock, self.who.name),
        };
        self.locks.iter().map(part).collect()
    }

    /// The command, made by the call `origin`.
    pub(crate) fn op(&self, origin: Origin) -> Op {
        // No lock has such a name.
        let key = key_of("\n", self.who.name);
        let ttl = self.ttl_ms.map(|ms| Ttl::from_ms(ms).unwrap());
        let named = (!self.locks.is_empty()).then(|| LockList::new(self.parts()).unwrap());
        match &self.what {
            What::Acquire { wait_ms, shares } => {
                let items = self.parts().into_iter().zip(shares);
                let items = items.map(|(part, share)| Item { part, share: *share }).collect();
                Op::AcquireMany(AcquireMany {
                    key,
                    items: LockList::new(items).unwrap(),
                    owner: Owner::new(self.who.name).unwrap(),
                    ttl: ttl.unwrap_or_default(),
                    wait: Wait::from_ms(*wait_ms).unwrap(),
                    origin,
                })
            }
            What::Renew => Op::RenewMany { key, named, ttl },
            What::Release => Op::ReleaseMany { key, named },
        }
    }
}
