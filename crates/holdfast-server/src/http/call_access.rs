//! What access control keeps of one request.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::SystemTime;

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use holdfast_access::{Certificate, Credentials, KeyHash, Role, Schemes};
use holdfast_api::latest::ErrorCode;
use holdfast_core::LockName;
use holdfast_tls::Identity;
use serde_json::{Map, Value};

use crate::access::Revision;

/// The part of a request's context that belongs to access control.
#[derive(Debug)]
pub(super) struct CallAccess {
    authorization: Authorization,
    /// The rules under which the call began. The audit line takes the caller's name from them, even if its key has
    /// been removed since.
    pub(super) admitted_under: OnceLock<Arc<Revision>>,
    pub(super) scope: OnceLock<Scope>,
    notes: Mutex<Option<Box<AuditNotes>>>,
}

/// The locks of a call whose path names none.
#[derive(Debug)]
pub(super) enum Scope {
    Prefix(Box<str>),
    Locks(Box<[LockName]>),
}

/// What the checks and the handler add to the audit line.
#[derive(Debug, Default)]
pub(super) struct AuditNotes {
    /// The error that `enforce = false` has spared the call.
    pub(super) would_refuse: Option<ErrorCode>,
    /// The handler has required `operate`, although the route does not.
    pub(super) is_privileged: bool,
    pub(super) fields: Map<String, Value>,
}

#[derive(Debug)]
enum Authorization {
    Absent,
    Key(KeyHash),
    Malformed,
}

impl CallAccess {
    /// Hashes the key and removes its header, so that no other code sees the secret.
    pub(super) fn take_from(headers: &mut HeaderMap, schemes: Schemes) -> Self {
        let mut values = headers.get_all(AUTHORIZATION).iter();
        let authorization = match (values.next(), values.next()) {
            (None, _) => Authorization::Absent,
            (Some(value), second) => {
                let hash = KeyHash::from_header(value.as_bytes(), schemes).filter(|_| second.is_none());
                headers.remove(AUTHORIZATION);
                hash.map_or(Authorization::Malformed, Authorization::Key)
            }
        };
        Self {
            authorization,
            admitted_under: OnceLock::new(),
            scope: OnceLock::new(),
            notes: Mutex::default(),
        }
    }

    pub(super) fn has_authorization(&self) -> bool {
        !matches!(self.authorization, Authorization::Absent)
    }

    /// A key takes precedence over the connection's certificate, which may be that of a proxy.
    pub(super) fn credentials<'a>(&self, certificate: Option<&'a Identity>) -> Credentials<'a> {
        match self.authorization {
            Authorization::Key(hash) => Credentials::Key(hash),
            Authorization::Malformed => Credentials::Invalid,
            Authorization::Absent => certificate.map_or(Credentials::None, credentials_of),
        }
    }

    pub(super) fn note(&self, change: impl FnOnce(&mut AuditNotes)) {
        change(self.notes.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_default());
    }

    pub(super) fn take_notes(&self) -> AuditNotes {
        self.notes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take()
            .map(|notes| *notes)
            .unwrap_or_default()
    }
}

fn credentials_of(identity: &Identity) -> Credentials<'_> {
    let role = match identity.role {
        holdfast_tls::Role::Node => Role::Node,
        holdfast_tls::Role::Client => Role::Client,
        // No text can revoke an operator, so an open connection must not outlive the certificate.
        holdfast_tls::Role::Operator if identity.expires < SystemTime::now() => return Credentials::Invalid,
        holdfast_tls::Role::Operator => Role::Operator,
    };
    Credentials::Certificate(Certificate { role, name: &identity.name, names: &identity.names })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operator_whose_certificate_has_expired_proves_nothing() {
        let identity = Identity {
            role: holdfast_tls::Role::Operator,
            name: "olga".into(),
            names: Vec::new(),
            expires: SystemTime::UNIX_EPOCH,
        };
        assert!(matches!(credentials_of(&identity), Credentials::Invalid));
    }

    #[test]
    fn two_keys_prove_nothing_and_are_removed_from_the_request() {
        let mut headers = HeaderMap::from_iter(
            ["Bearer hfk_1", "Bearer hfk_2"].map(|value| (AUTHORIZATION, value.parse().unwrap())),
        );
        let access = CallAccess::take_from(&mut headers, Schemes::Bearer);
        assert!(matches!(access.credentials(None), Credentials::Invalid) && headers.is_empty());
    }
}
