//! Requests that cover several locks.

use holdfast_core::{LockName, MANY_MAX, Owner, Share, Ttl, Wait};

use crate::body::{FieldKind, FieldValue, InvalidArgument, RequestBody};
use crate::declare::{Spec, request_body};
use crate::fields::{LIMIT, MODE, NAME, NAMES, OWNER, TOKEN, TTL, WAIT, check_lock_count, parse_lock_name};
use crate::request::parse_share;
use crate::response::Mode;
use crate::token::Token;
use crate::validate::Validate;

const LOCKS: Spec =
    Spec::of(FieldKind::Objects("1 to 64 objects, each with the `name` of a lock", LockItem::FIELDS))
        .len(1, MANY_MAX)
        .schema::<LockItem>();

request_body! {
    /// One lock of a multi-lock request.
    #[derive(Default, Eq)]
    LockItem {
        required {
            /// The lock.
            name: String = NAME,
        }
        optional {
            /// `exclusive` or `shared`. Default `exclusive`.
            mode: Option<Mode> = MODE,
            /// The lock's number of permits. All clients must use the same limit. Default: no permits.
            limit: Option<u64> = LIMIT,
            /// How many permits to take. At most `limit`. Default 1.
            permits: Option<u64> = LIMIT,
        }
    }

    /// Body of `POST /v1/acquire`.
    #[derive(Default)]
    AcquireManyRequest {
        required {
            /// 1 to 64 different locks: objects with `name` and optionally `mode`, `limit` and `permits`.
            locks: Vec<LockItem> = LOCKS,
        }
        optional {
            /// Public label. Default `anonymous`.
            owner: Option<String> = OWNER => owner: Owner,
            /// The attempt's secret token. Default: the node generates one.
            token: Option<String> = TOKEN => token: Option<Token>,
            /// The length of the lease. Default 30000.
            ttl_ms: Option<u64> = TTL => ttl: Ttl,
            /// How long to wait in the queue. Default 0: try once.
            wait_ms: Option<u64> = WAIT => wait: Wait,
        }
    }

    /// Body of `POST /v1/renew`.
    RenewManyRequest: Validate {
        required {
            /// The attempt's secret token.
            token: String = TOKEN => token: Token,
        }
        optional {
            /// The locks to renew, 1 to 64. Default: all that the attempt holds.
            names: Option<Vec<String>> = NAMES => names: Option<Vec<LockName>>,
            /// A new TTL. Default: the current one.
            ttl_ms: Option<u64> = TTL => ttl: Option<Ttl>,
        }
    }

    /// Body of `POST /v1/release`.
    ReleaseManyRequest: Validate {
        required {
            /// The attempt's secret token.
            token: String = TOKEN => token: Token,
        }
        optional {
            /// The locks to release, 1 to 64. Default: all that the attempt holds or waits for.
            names: Option<Vec<String>> = NAMES => names: Option<Vec<LockName>>,
        }
    }
}

impl FieldValue for Vec<LockItem> {}

impl Validate for AcquireManyRequest {
    type Valid = (Vec<(LockName, Share)>, Option<Token>, Owner, Ttl, Wait);

    fn validate(self) -> Result<Self::Valid, InvalidArgument> {
        Ok((self.locks()?, self.token()?, self.owner()?, self.ttl()?, self.wait()?))
    }
}

impl AcquireManyRequest {
    /// The validated locks and shares. Duplicates are not detected here.
    pub fn locks(&self) -> Result<Vec<(LockName, Share)>, InvalidArgument> {
        check_lock_count("locks", self.locks.len())?;
        let item = |(at, item): (usize, &LockItem)| {
            let inside = |error: InvalidArgument| InvalidArgument {
                field: format!("locks[{at}].{}", error.field).into(),
                what: error.what,
            };
            let name = parse_lock_name("name", &item.name).map_err(inside)?;
            Ok((name, parse_share(item.mode, item.limit, item.permits).map_err(inside)?))
        };
        self.locks.iter().enumerate().map(item).collect()
    }
}
