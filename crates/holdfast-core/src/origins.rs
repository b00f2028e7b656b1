//! The calls of one attempt whose clients may still be there.

use std::num::NonZeroU32;

use serde::{Deserialize, Serialize};

use crate::ids::{NodeId, Origin};

/// Of an attempt that is repeated again and again the oldest calls are forgotten.
const HOMES_MAX: usize = 8;

/// One call, or none, in the room that one call takes: the starts of a node are counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SoleOrigin {
    node: NodeId,
    boot: Option<NonZeroU32>,
    call: u32,
}

impl SoleOrigin {
    pub(crate) const NONE: Self = Self { node: NodeId(0), boot: None, call: 0 };

    pub(crate) fn get(self) -> Option<Origin> {
        self.boot.map(|boot| Origin { node: self.node, boot: boot.get(), call: self.call })
    }
}

impl From<Option<Origin>> for SoleOrigin {
    fn from(origin: Option<Origin>) -> Self {
        let of = |Origin { node, boot, call }| Some(Self { node, boot: Some(NonZeroU32::new(boot)?), call });
        origin.and_then(of).unwrap_or(Self::NONE)
    }
}

/// Where the calls with an attempt's token have come in, oldest first.
///
/// A client that repeats its call elsewhere has two of them for a while, and the network may bring them in any order. So
/// the newest is no better than the others, and an attempt is given up only when all of them are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Origins(Vec<Origin>);

impl Origins {
    pub(crate) fn of(origin: Origin) -> Self {
        Self(vec![origin])
    }

    /// None of the calls that there were can come to anything any more.
    pub(crate) fn none() -> Self {
        Self(Vec::new())
    }

    /// One more call, unless it is known: a node may propose a call twice.
    pub(crate) fn add(&mut self, origin: Origin) {
        if self.0.contains(&origin) {
            return;
        }
        if self.0.len() == HOMES_MAX {
            self.0.remove(0);
        }
        self.0.push(origin);
    }

    /// The call's client has gone. True if it was the last one.
    pub(crate) fn remove(&mut self, origin: Origin) -> bool {
        let before = self.0.len();
        self.0.retain(|known| *known != origin);
        self.0.len() < before && self.0.is_empty()
    }

    /// The call, if there is only one.
    pub(crate) fn sole(&self) -> Option<Origin> {
        match self.0[..] {
            [origin] => Some(origin),
            _ => None,
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Origin> {
        self.0.iter().copied()
    }
}
