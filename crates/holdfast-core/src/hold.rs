//! An attempt that holds a lock.

use serde::{Deserialize, Serialize};

use crate::ids::{AttemptKey, Fence, Origin};
use crate::lease::{Asked, Lease, Term};
use crate::lock::{Ticket, Waiting};
use crate::name::{Metadata, Owner};
use crate::origins::{Origins, SoleOrigin};
use crate::outcome::{Grant, HolderSummary};
use crate::seldom::{Extras, Seldom};
use crate::share::Share;
use crate::terms::OnTerms;
use crate::time::{ClusterTime, Ttl};

/// An attempt that holds a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "HoldFormat", into = "HoldFormat")]
pub(crate) struct Hold {
    pub(crate) ticket: Ticket,
    pub(crate) key: AttemptKey,
    pub(crate) owner: Owner,
    pub(crate) fence: Fence,
    pub(crate) lease: Lease,
    /// Of a lease of its own: as the attempt asked for it, whatever renewals said since.
    pub(crate) asked_ttl: Ttl,
    pub(crate) granted_at: ClusterTime,
    pub(crate) share: Share,
    /// The only call that can have been told of the grant: if its client has gone before, the grant is given up. None
    /// while it is unclaimed, and once there may be several.
    pub(crate) told: SoleOrigin,
    pub(crate) extras: Seldom<HoldExtras>,
}

/// What few holds have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HoldExtras {
    /// What goes on if nobody claims the grant. None if it did not wait, and once a call with its token was told of the
    /// grant.
    pub(crate) unclaimed: Option<Unclaimed>,
    /// What the holder says about itself.
    pub(crate) metadata: Metadata,
    /// As the attempt asked for it, if the holder has proclaimed something else since.
    pub(crate) asked_metadata: Option<Metadata>,
    /// What it was asked for beside the TTL, if anything was.
    pub(crate) on_terms: Option<Box<OnTerms>>,
}

impl Extras for HoldExtras {
    const NONE: &'static Self =
        &Self { unclaimed: None, metadata: Metadata::NONE, asked_metadata: None, on_terms: None };
}

/// What an attempt goes back to if nobody claims its grant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Unclaimed {
    pub(crate) waiting: Waiting,
    pub(crate) origins: Origins,
}

impl Hold {
    /// Where the attempt's client is connected, if there can be only one.
    pub(crate) fn origin(&self) -> Option<Origin> {
        let unclaimed = self.extras.unclaimed.as_ref();
        unclaimed.map_or(self.told.get(), |unclaimed| unclaimed.origins.sole())
    }

    /// The client of a call has gone. True if nobody can have been told of the grant, nor will be.
    pub(crate) fn is_given_up_by(&mut self, origin: Origin) -> bool {
        match self.unclaimed_mut() {
            Some(unclaimed) => unclaimed.origins.remove(origin),
            None => self.told.get() == Some(origin),
        }
    }

    pub(crate) fn unclaimed_mut(&mut self) -> Option<&mut Unclaimed> {
        self.extras.get_mut()?.unclaimed.as_mut()
    }

    /// From now on nobody takes the grant back. What there was to go back to, if anybody could have.
    pub(crate) fn take_unclaimed(&mut self) -> Option<Unclaimed> {
        self.extras.unclaimed.as_ref()?;
        self.extras.change(|extras| extras.unclaimed.take())
    }

    /// Somebody was told of the grant. `told`: see [`Self::told`].
    pub(crate) fn note_told(&mut self, told: Option<Origin>) {
        self.told = told.into();
        self.take_unclaimed();
    }

    /// How the attempt asked for its hold to be kept.
    pub(crate) fn asked(&self) -> Asked {
        match self.lease {
            Lease::Own { .. } => Asked::Ttl(self.asked_ttl),
            Lease::Session(session) => Asked::Session(session),
        }
    }

    /// Whether a repeated attempt asks for what it has. One that was renewed with another TTL may name either.
    pub(crate) fn is_kept_as(&self, asked: Asked) -> bool {
        let renewed_to = match self.lease {
            Lease::Own { ttl, .. } => Asked::Ttl(ttl),
            Lease::Session(session) => Asked::Session(session),
        };
        asked == self.asked() || asked == renewed_to
    }

    /// `term`: of the hold's lease.
    pub(crate) fn grant(&self, term: Term, now: ClusterTime) -> Grant {
        Grant {
            fence: self.fence,
            owner: self.owner.clone(),
            ttl: term.ttl,
            expires_in_ms: term.left_ms(now),
            metadata: self.extras.metadata.clone(),
            max_left_ms: self.max_left_ms(now),
        }
    }

    /// What the attempt asked to say, and what it says now.
    pub(crate) fn said(&self) -> [&Metadata; 2] {
        let HoldExtras { metadata, asked_metadata, .. } = &*self.extras;
        [asked_metadata.as_ref().unwrap_or(metadata), metadata]
    }

    /// Says something else from now on.
    pub(crate) fn say(&mut self, metadata: Metadata) {
        self.extras.change(|extras| {
            let former = std::mem::replace(&mut extras.metadata, metadata);
            let asked = extras.asked_metadata.take().unwrap_or(former);
            extras.asked_metadata = Some(asked).filter(|asked| *asked != extras.metadata);
        });
    }

    /// `term`: of the hold's lease.
    pub(crate) fn summary(&self, term: Term, now: ClusterTime) -> HolderSummary {
        HolderSummary { owner: self.owner.clone(), fence: self.fence, expires_in_ms: term.left_ms(now) }
    }
}

/// How a hold lies in snapshots. The order of the fields is the encoding.
#[derive(Serialize, Deserialize)]
struct HoldFormat {
    ticket: Ticket,
    key: AttemptKey,
    owner: Owner,
    fence: Fence,
    lease: Lease,
    asked_ttl: Ttl,
    granted_at: ClusterTime,
    unclaimed: Option<Unclaimed>,
    share: Share,
    told: Option<Origin>,
    metadata: Metadata,
    asked_metadata: Option<Metadata>,
    on_terms: Option<Box<OnTerms>>,
}

impl From<Hold> for HoldFormat {
    fn from(hold: Hold) -> Self {
        let Hold { ticket, key, owner, fence, lease, asked_ttl, granted_at, share, told, extras } = hold;
        let HoldExtras { unclaimed, metadata, asked_metadata, on_terms } = extras.take();
        let told = told.get();
        Self {
            ticket,
            key,
            owner,
            fence,
            lease,
            asked_ttl,
            granted_at,
            unclaimed,
            share,
            told,
            metadata,
            asked_metadata,
            on_terms,
        }
    }
}

impl From<HoldFormat> for Hold {
    fn from(format: HoldFormat) -> Self {
        let HoldFormat { ticket, key, owner, fence, lease, asked_ttl, granted_at, share, .. } = format;
        let HoldFormat { unclaimed, told, metadata, asked_metadata, on_terms, .. } = format;
        let extras = HoldExtras { unclaimed, metadata, asked_metadata, on_terms }.into();
        Self { ticket, key, owner, fence, lease, asked_ttl, granted_at, share, told: told.into(), extras }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lock::Lock;

    /// With its counter and the allocator's own eight bytes the record of a lock that one attempt holds takes 128.
    #[test]
    fn nearly_every_lock_takes_112_bytes_beside_its_texts() {
        assert_eq!((size_of::<Hold>(), size_of::<Lock>()), (104, 112));
    }
}
