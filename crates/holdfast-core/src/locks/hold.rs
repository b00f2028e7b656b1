//! An attempt that holds a lock.

use serde::{Deserialize, Serialize};

use crate::commands::outcome::{Grant, HolderSummary};
use crate::events::cause::Cause;
use crate::locks::boxed_extras::{BoxedExtras, Extras};
use crate::locks::origins::{Origins, SoleOrigin};
use crate::locks::waiter::{Waiter, Waiting};
use crate::time::hold_options::HoldOptions;
use crate::time::lease::{Lease, LeaseRequest, LeaseSpan};
use crate::time::units::{ClusterTime, Ttl};
use crate::values::ids::{AttemptKey, Fence, Origin, Ticket};
use crate::values::owner::Owner;
use crate::values::share::Share;
use crate::values::slots::Slots;
use crate::values::text::Metadata;

/// An attempt that holds a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "HoldFormat", into = "HoldFormat")]
pub(crate) struct Hold {
    pub(crate) ticket: Ticket,
    pub(crate) key: AttemptKey,
    pub(crate) owner: Owner,
    pub(crate) fence: Fence,
    pub(crate) lease: Lease,
    /// The TTL of the acquire. Renewals do not change it.
    pub(crate) requested_ttl: Ttl,
    pub(crate) granted_at: ClusterTime,
    pub(crate) share: Share,
    /// The only call that can have delivered the grant. If that call is abandoned, the hold ends. None while the
    /// grant is unclaimed, and once several calls may have delivered it.
    pub(crate) delivered_to: SoleOrigin,
    pub(crate) extras: BoxedExtras<HoldExtras>,
}

/// The rarely used fields of a hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HoldExtras {
    /// Set from a grant out of the queue until a command proves that the client knows of it.
    pub(crate) unclaimed: Option<Unclaimed>,
    /// The holder's current metadata.
    pub(crate) metadata: Metadata,
    /// The metadata of the acquire, if the holder has replaced it.
    pub(crate) requested_metadata: Option<Metadata>,
    /// The options of the acquire, if it had any.
    pub(crate) options: Option<Box<OptionsState>>,
    /// The numbers of its permits. Snapshots encode them separately from the lock.
    pub(crate) slots: Slots,
}

impl Extras for HoldExtras {
    const NONE: &'static Self = &Self {
        unclaimed: None,
        metadata: Metadata::NONE,
        requested_metadata: None,
        options: None,
        slots: Slots::NONE,
    };
}

/// The options of a hold, and their state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OptionsState {
    pub(crate) options: HoldOptions,
    /// The hold was released before its minimum. It blocks the lock until then and cannot be renewed.
    pub(crate) is_releasing: bool,
}

/// The wait that an attempt resumes if its grant is not claimed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Unclaimed {
    pub(crate) waiting: Waiting,
    pub(crate) origins: Origins,
}

impl Hold {
    /// The origin of the attempt's request, if exactly one request can deliver the grant.
    pub(crate) fn origin(&self) -> Option<Origin> {
        let unclaimed = self.extras.unclaimed.as_ref();
        unclaimed.map_or(self.delivered_to.get(), |unclaimed| unclaimed.origins.sole())
    }

    /// Removes an abandoned call. Returns true if no other call has delivered the grant or can deliver it.
    pub(crate) fn abandon_call(&mut self, origin: Origin) -> bool {
        match self.unclaimed_mut() {
            Some(unclaimed) => unclaimed.origins.remove(origin),
            None => self.delivered_to.get() == Some(origin),
        }
    }

    pub(crate) fn unclaimed_mut(&mut self) -> Option<&mut Unclaimed> {
        self.extras.get_mut()?.unclaimed.as_mut()
    }

    /// Makes the grant final, and returns the wait that it would have resumed.
    pub(crate) fn take_unclaimed(&mut self) -> Option<Unclaimed> {
        self.extras.unclaimed.as_ref()?;
        self.extras.change(|extras| extras.unclaimed.take())
    }

    /// Records that the client knows of the grant. See [`Self::delivered_to`].
    pub(crate) fn mark_delivered(&mut self, delivered_to: Option<Origin>) {
        self.delivered_to = delivered_to.into();
        self.take_unclaimed();
    }

    /// The lease that the acquire requested.
    pub(crate) fn requested(&self) -> LeaseRequest {
        match self.lease {
            Lease::Own { .. } => LeaseRequest::Ttl(self.requested_ttl),
            Lease::Session(session) => LeaseRequest::Session(session),
        }
    }

    /// Whether a retried acquire matches this lease, with either the original TTL or the last renewal's TTL.
    pub(crate) fn matches_lease(&self, requested: LeaseRequest) -> bool {
        let renewed_to = match self.lease {
            Lease::Own { ttl, .. } => LeaseRequest::Ttl(ttl),
            Lease::Session(session) => LeaseRequest::Session(session),
        };
        requested == self.requested() || requested == renewed_to
    }

    /// The hold as reported to its holder, given the lease's `span`.
    pub(crate) fn grant(&self, span: LeaseSpan, now: ClusterTime) -> Grant {
        Grant {
            fence: self.fence,
            owner: self.owner.clone(),
            ttl: span.ttl,
            expires_in_ms: span.left_ms(now),
            metadata: self.extras.metadata.clone(),
            max_left_ms: self.max_left_ms(now),
            slots: self.extras.slots.clone(),
        }
    }

    pub(crate) fn set_slots(&mut self, slots: Slots) {
        if !slots.is_empty() {
            self.extras.change(|extras| extras.slots = slots);
        }
    }

    /// The original and the current metadata.
    pub(crate) fn known_metadata(&self) -> [&Metadata; 2] {
        let HoldExtras { metadata, requested_metadata, .. } = &*self.extras;
        [requested_metadata.as_ref().unwrap_or(metadata), metadata]
    }

    /// Replaces the metadata and keeps the original for repeated acquires.
    pub(crate) fn set_metadata(&mut self, metadata: Metadata) {
        self.extras.change(|extras| {
            let former = std::mem::replace(&mut extras.metadata, metadata);
            let requested = extras.requested_metadata.take().unwrap_or(former);
            extras.requested_metadata = Some(requested).filter(|requested| *requested != extras.metadata);
        });
    }

    /// The hold as reported to a blocked attempt, given the lease's `span`.
    pub(crate) fn summary(&self, span: LeaseSpan, now: ClusterTime) -> HolderSummary {
        HolderSummary { owner: self.owner.clone(), fence: self.fence, expires_in_ms: span.left_ms(now) }
    }

    /// The initial state of a hold's options.
    pub(crate) fn options_state(options: Option<HoldOptions>) -> Option<Box<OptionsState>> {
        options.map(|options| Box::new(OptionsState { options, is_releasing: false }))
    }

    pub(crate) fn options(&self) -> Option<HoldOptions> {
        self.extras.options.as_ref().map(|on| on.options)
    }

    pub(crate) fn is_releasing(&self) -> bool {
        self.extras.options.as_ref().is_some_and(|on| on.is_releasing)
    }

    /// The end of the maximum hold.
    fn latest_end(&self) -> Option<ClusterTime> {
        self.options()?.max_hold_ms().map(|ms| self.granted_at.after(ms))
    }

    pub(crate) fn max_left_ms(&self, now: ClusterTime) -> Option<u64> {
        self.latest_end().map(|end| end.since(now))
    }

    /// Whether its own lease already ends at the maximum hold, so that renewals no longer extend it.
    pub(crate) fn is_lease_capped(&self) -> bool {
        self.lease.own().zip(self.latest_end()).is_some_and(|(span, end)| span.deadline >= end)
    }

    /// Caps the lease's deadline at the maximum hold.
    pub(crate) fn within_max(&self, span: LeaseSpan) -> LeaseSpan {
        let latest = self.latest_end().unwrap_or(span.deadline);
        LeaseSpan { deadline: span.deadline.min(latest), ..span }
    }

    /// The deadline of the hold itself, apart from that of its session.
    pub(crate) fn own_deadline(&self) -> Option<ClusterTime> {
        self.lease.own().map(|span| span.deadline).or_else(|| self.latest_end())
    }

    /// The cause to report when the hold reaches its deadline.
    pub(crate) fn cause_at_deadline(&self) -> Cause {
        if self.is_releasing() { Cause::Released } else { Cause::Expired }
    }

    /// The waiter that this hold becomes again if its grant is not claimed.
    pub(crate) fn to_waiter(&self, waiting: Waiting, origins: Origins) -> Waiter {
        Waiter {
            ticket: self.ticket,
            key: self.key,
            owner: self.owner.clone(),
            requested: self.requested(),
            waiting,
            share: self.share,
            origins,
            metadata: self.extras.metadata.clone(),
            options: self.options().map(Box::new),
        }
    }
}

/// The encoding of a hold in snapshots. The order of the fields is fixed.
#[derive(Serialize, Deserialize)]
struct HoldFormat {
    ticket: Ticket,
    key: AttemptKey,
    owner: Owner,
    fence: Fence,
    lease: Lease,
    requested_ttl: Ttl,
    granted_at: ClusterTime,
    unclaimed: Option<Unclaimed>,
    share: Share,
    delivered_to: Option<Origin>,
    metadata: Metadata,
    requested_metadata: Option<Metadata>,
    options: Option<Box<OptionsState>>,
}

impl From<Hold> for HoldFormat {
    fn from(hold: Hold) -> Self {
        let Hold { ticket, key, owner, fence, lease, requested_ttl, granted_at, share, delivered_to, extras } =
            hold;
        let HoldExtras { unclaimed, metadata, requested_metadata, options, slots: _ } = extras.take();
        let delivered_to = delivered_to.get();
        Self {
            ticket,
            key,
            owner,
            fence,
            lease,
            requested_ttl,
            granted_at,
            unclaimed,
            share,
            delivered_to,
            metadata,
            requested_metadata,
            options,
        }
    }
}

impl From<HoldFormat> for Hold {
    fn from(format: HoldFormat) -> Self {
        let HoldFormat { ticket, key, owner, fence, lease, requested_ttl, granted_at, share, .. } = format;
        let HoldFormat { unclaimed, delivered_to, metadata, requested_metadata, options, .. } = format;
        let extras =
            HoldExtras { unclaimed, metadata, requested_metadata, options, slots: Slots::NONE }.into();
        Self {
            ticket,
            key,
            owner,
            fence,
            lease,
            requested_ttl,
            granted_at,
            share,
            delivered_to: delivered_to.into(),
            extras,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::locks::lock::Lock;

    /// With its reference count and the allocator's 8 bytes, a lock with one holder takes 128 bytes.
    #[test]
    fn a_typical_lock_uses_112_bytes_excluding_its_strings() {
        assert_eq!((size_of::<Hold>(), size_of::<Lock>()), (104, 112));
    }
}
