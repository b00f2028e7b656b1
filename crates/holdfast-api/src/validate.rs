//! Reads request bodies into validated values.
//!
//! The fields of the request structs are plain strings and numbers, because programs build them by hand. The server does not
//! see those fields: [`Validate::read`] gives it only types that are valid by construction.

use holdfast_core::{
    Fence, HoldOptions, Intervention, Limit, LockName, Metadata, Owner, Run, Share, StorageId, Ttl, Wait,
};

use crate::body::{InvalidArgument, RequestBody, read_body};
use crate::election::{CampaignRequest, HandOverRequest, ProclaimRequest, ResignRequest};
use crate::force::{
    ForceEndSessionRequest, ForceLeaveRequest, ForceReleaseAllRequest, ForceReleaseRequest, intervention,
};
use crate::inspect::{AttemptRequest, CheckRequest};
use crate::many::{AcquireManyRequest, ReleaseManyRequest, RenewManyRequest};
use crate::membership::{JoinRequest, RemoveMemberRequest, TransferRequest};
use crate::request::{AcquireRequest, ReleaseRequest, RenewRequest, SetLimitRequest};
use crate::session::{OpenSessionRequest, SessionTokenRequest};
use crate::token::Token;

/// A request body that is validated as it is read.
pub trait Validate: RequestBody {
    /// Its validated values.
    type Valid;

    /// Checks every field once, and applies the defaults.
    fn validate(self) -> Result<Self::Valid, InvalidArgument>;

    /// Parses and validates JSON. The error names the field and its limit.
    fn read(json: &[u8]) -> Result<Self::Valid, InvalidArgument> {
        read_body::<Self>(json)?.validate()
    }
}

/// The validated values of an acquire or a campaign.
#[derive(Debug)]
pub struct Acquisition {
    /// How long to wait for the lock.
    pub wait: Wait,
    /// None if the server is to generate it.
    pub token: Option<Token>,
    /// The id and the token of the session that keeps the hold.
    pub session: Option<(String, Token)>,
    /// The holder's public label.
    pub owner: Owner,
    /// The length of the lease.
    pub ttl: Ttl,
    /// The holder's metadata, or the leader's value.
    pub metadata: Metadata,
    /// Exclusive, shared or a number of permits.
    pub share: Share,
    /// Delay, minimum and maximum hold, period.
    pub options: HoldOptions,
}

macro_rules! validate {
    ($($request:ty => $valid:ty, |$r:ident| $values:expr;)*) => {$(
        impl Validate for $request {
            type Valid = $valid;

            fn validate(self) -> Result<$valid, InvalidArgument> {
                let $r = self;
                let values = $values;
                Ok(values)
            }
        }
    )*};
}

validate! {
    AcquireRequest => Acquisition, |r| Acquisition {
        metadata: r.metadata()?,
        wait: r.wait()?,
        token: r.token()?,
        session: r.session()?.map(|(id, token)| (id.to_owned(), token)),
        owner: r.owner()?,
        ttl: r.ttl()?,
        share: r.share()?,
        options: r.terms()?,
    };
    RenewRequest => (Token, Option<Ttl>), |r| (r.token()?, r.ttl()?);
    ReleaseRequest => (Token, Run), |r| (r.token()?, r.run());
    AttemptRequest => Token, |r| r.token()?;
    CheckRequest => Fence, |r| r.fence()?;

    AcquireManyRequest => (Vec<(LockName, Share)>, Option<Token>, Owner, Ttl, Wait),
        |r| (r.locks()?, r.token()?, r.owner()?, r.ttl()?, r.wait()?);
    RenewManyRequest => (Token, Option<Ttl>, Option<Vec<LockName>>), |r| (r.token()?, r.ttl()?, r.names()?);
    ReleaseManyRequest => (Token, Option<Vec<LockName>>), |r| (r.token()?, r.names()?);

    OpenSessionRequest => (Option<Token>, Owner, Ttl), |r| (r.token()?, r.owner()?, r.ttl()?);
    SessionTokenRequest => Token, |r| r.token()?;

    CampaignRequest => Acquisition, |r| {
        let (request, metadata) = r.into_acquire()?;
        Acquisition { metadata, ..request.validate()? }
    };
    ProclaimRequest => (Token, Metadata), |r| (r.token()?, r.value()?);
    ResignRequest => Token, |r| r.token()?;
    HandOverRequest => (Token, Owner), |r| (r.token()?, r.to()?);

    SetLimitRequest => Limit, |r| r.limit()?;
    ForceReleaseRequest => (Fence, Intervention), |r| (r.fence()?, r.intervention()?);
    ForceLeaveRequest => (Owner, Intervention), |r| (r.owner()?, r.intervention()?);
    ForceReleaseAllRequest => (Owner, String, Option<Fence>, Intervention),
        |r| (r.owner()?, r.prefix()?, r.max_fence()?, intervention(&r.by, &r.reason)?);
    ForceEndSessionRequest => Intervention, |r| intervention(&r.by, &r.reason)?;

    JoinRequest => (u64, String, StorageId), |r| (r.id()?, r.peer_addr()?.to_owned(), StorageId(r.storage()?));
    RemoveMemberRequest => bool, |r| r.force;
    TransferRequest => Option<u64>, |r| r.to()?;
}
