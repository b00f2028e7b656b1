//! Decides which calls get an audit line, and counts refusals by caller.

use std::sync::atomic::Ordering::Relaxed;

use holdfast_access::ANYBODY;
use holdfast_api::ErrorCode;
use holdfast_core::LockName;
use serde_json::{Map, Value, json};

use super::{PresentedToken, Request, RequestContext, Verdict};
use crate::access::{AccessControl, AuditLevel, Priority};
use crate::error::{ServiceError, ServiceResult};
use crate::operation::{Operation, Requires};

const REFUSALS: [ErrorCode; 6] = [
    ErrorCode::Unauthenticated,
    ErrorCode::Forbidden,
    ErrorCode::QuotaFull,
    ErrorCode::RateLimited,
    ErrorCode::ForeignOrigin,
    ErrorCode::WrongCluster,
];

/// A request's outcome, or `None` if the client disconnected first. The request may still have taken effect.
type AuditOutcome = Option<Result<(), ErrorCode>>;

/// What the checks and the operation add to the audit line.
#[derive(Debug, Default)]
pub(crate) struct AuditNotes {
    /// The error that the request would have received without `enforce = false`.
    pub(crate) would_refuse: Option<ErrorCode>,
    /// The call needs `operate` or `admin`.
    pub(crate) is_privileged: bool,
    /// The call needs `hold`, and has an identity token. Events name only the caller, not the subject.
    holds_by_token: bool,
    fields: Map<String, Value>,
}

impl RequestContext {
    /// Audits an error from the protocol layer. Does nothing if the request has already been audited.
    pub fn refuse(&self, operation: Option<Operation>, code: ErrorCode) {
        operation.into_iter().for_each(|operation| self.note_operation(operation));
        self.0.audit_once(Some(Err(code)));
    }

    /// Audits the result of an operation.
    pub(crate) fn finish<T>(&self, result: ServiceResult<T>) -> ServiceResult<T> {
        self.0.audit_once(Some(result.as_ref().map(drop).map_err(ServiceError::code)));
        result
    }

    /// Audits the end of a stream that has lost its permission. Its start was audited before.
    pub(crate) fn audit_revocation(&self, error: &ServiceError) {
        self.0.audit(Some(Err(error.code())));
    }

    /// Audits the first call that this node sees with an identity token.
    pub(crate) fn audit_token(&self, caller: &str) {
        let audit = &self.0.access.audit;
        let Some(token) = self.valid_token().map(|presented| &presented.token) else { return };
        if audit.is_new((caller, token.issuer(), token.subject(), token.expires_s())) {
            let mut line = self.0.fields(Some(caller), None);
            (line["answer"], line["expires"]) = (Value::Null, token.expires_s().into());
            audit.write("authenticated", Priority::Low, line);
        }
    }

    /// Adds a field to the call's audit line, if it gets one.
    pub(crate) fn audit_field(&self, name: &str, value: impl Into<Value>) {
        self.note(|notes| drop(notes.fields.insert(name.into(), value.into())));
    }

    pub(crate) fn note_operation(&self, operation: Operation) {
        if operation.requires().is_privileged() {
            self.note(|notes| notes.is_privileged = true);
        } else if operation.requires() == Requires::Hold && self.0.client.token().is_some() {
            self.note(|notes| notes.holds_by_token = true);
        }
    }

    pub(crate) fn note(&self, change: impl FnOnce(&mut AuditNotes)) {
        change(self.0.notes.lock().get_or_insert_default());
    }
}

/// Ensures that a request is audited even if its client disconnects.
impl Drop for Request {
    fn drop(&mut self) {
        self.audit_once(None);
    }
}

impl Request {
    fn audit_once(&self, response: AuditOutcome) {
        if !self.is_audited.swap(true, Relaxed) {
            self.audit(response);
        }
    }

    /// Writes the line of a call if it was refused, would be refused, or needs `operate` or `admin`.
    fn audit(&self, response: AuditOutcome) {
        let notes = self.notes.lock().take();
        let AuditNotes { would_refuse, is_privileged, holds_by_token, fields } =
            notes.map(|notes| *notes).unwrap_or_default();
        let refused = response.and_then(Result::err).filter(|code| REFUSALS.contains(code));
        let AccessControl { audit, refusals, .. } = &*self.access;
        let is_hold_by_token = holds_by_token
            && audit.level == Some(AuditLevel::All)
            && response == Some(Ok(()))
            && self.verdict.get() == Some(&Verdict::Valid);
        let is_noteworthy = refused.is_some() || would_refuse.is_some() || is_privileged || is_hold_by_token;
        if !is_noteworthy || (audit.level.is_none() && self.access.active().is_none()) {
            return;
        }
        let revision = self.admitted_under.get().cloned().unwrap_or_else(|| self.access.current());
        let caller = revision.rules.identify(self.credentials()).name();
        let event = if let Some(code) = refused {
            refusals.refused.count(caller.unwrap_or(ANYBODY), code);
            "refused"
        } else if let Some(code) = would_refuse {
            refusals.would_refuse.count(caller.unwrap_or(ANYBODY), code);
            "would be refused"
        } else if is_privileged {
            "privileged"
        } else {
            "allowed"
        };
        let line = || {
            let mut line = self.fields(caller, response);
            let would_be = would_refuse.map(|code| ("would_be".into(), code.as_str().into()));
            fields.into_iter().chain(would_be).for_each(|(name, value)| line[name] = value);
            line
        };
        // Malformed requests are rejected before authentication, so their audit lines must be rate-limited.
        let is_unchecked = self.admitted_under.get().is_none() && matches!(response, None | Some(Err(_)));
        if is_privileged && refused.is_none() && !is_unchecked {
            audit.write(event, Priority::High, line());
        } else if is_hold_by_token {
            audit.write(event, Priority::Low, line());
        } else {
            audit.write_refusal(event, self.client.address.map(|address| address.ip()), line);
        }
    }

    fn fields(&self, caller: Option<&str>, response: AuditOutcome) -> Value {
        let mut line = json!({
            "caller": caller,
            "proof": self.proof(),
            "certificate": self.client.certificate.as_ref().map(|certificate| &certificate.name),
            "address": self.client.address,
            "route": self.label.as_deref(),
            "lock": self.lock.get().map(LockName::as_str),
            "fence": null,
            "answer": response.map_or("disconnected", |response| response.err().map_or("ok", ErrorCode::as_str)),
            "status": response.map(|response| response.err().map_or(200, ErrorCode::status)),
            "request_id": self.id,
        });
        if let Some(token) = self.client.token().and_then(PresentedToken::verified) {
            (line["issuer"], line["subject"]) = (token.issuer().into(), token.subject().into());
        }
        line
    }
}
