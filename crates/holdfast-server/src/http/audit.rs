//! Decides which calls get an audit line, and counts refusals by caller.

use holdfast_access::ANYBODY;
use holdfast_api::latest::ErrorCode;
use holdfast_core::LockName;
use serde_json::{Value, json};

use super::app::App;
use super::call::Call;
use crate::access::Priority;

const REFUSALS: [ErrorCode; 5] = [
    ErrorCode::Unauthenticated,
    ErrorCode::Forbidden,
    ErrorCode::QuotaFull,
    ErrorCode::RateLimited,
    ErrorCode::ForeignOrigin,
];

/// None if the client disconnected before the answer. The call may have taken effect then.
type Answer = Option<Result<(), ErrorCode>>;

/// Audits a call when it is dropped, so a client cannot avoid its line by disconnecting.
pub(super) struct AuditGuard<'a> {
    app: &'a App,
    call: &'a Call,
    answer: Answer,
}

impl<'a> AuditGuard<'a> {
    pub(super) fn new(app: &'a App, call: &'a Call) -> Self {
        Self { app, call, answer: None }
    }

    pub(super) fn answered(mut self, error: Option<ErrorCode>) {
        self.answer = Some(error.map_or(Ok(()), Err));
    }
}

impl Drop for AuditGuard<'_> {
    fn drop(&mut self) {
        self.app.audit_call(self.call, self.answer);
    }
}

impl App {
    /// Writes the line of a call if it was refused, would be refused, or needs `operate` or `admin`.
    pub(super) fn audit_call(&self, call: &Call, answer: Answer) {
        let (audit, notes) = (&self.access.audit, call.access.take_notes());
        let refused = answer.and_then(Result::err).filter(|code| REFUSALS.contains(code));
        let is_privileged = call.route.requires.is_privileged() || notes.is_privileged;
        let is_noteworthy = refused.is_some() || notes.would_refuse.is_some() || is_privileged;
        if !is_noteworthy || (audit.level.is_none() && self.access.active().is_none()) {
            return;
        }
        let revision = call.access.admitted_under.get().cloned().unwrap_or_else(|| self.access.current());
        let caller = revision.rules.identify(call.credentials()).name();
        let event = if let Some(code) = refused {
            self.refusals.refused.count(caller.unwrap_or(ANYBODY), code);
            "refused"
        } else if let Some(code) = notes.would_refuse {
            self.refusals.would_refuse.count(caller.unwrap_or(ANYBODY), code);
            "would be refused"
        } else {
            "privileged"
        };
        let line = || {
            let mut line = fields(call, caller, answer);
            let would_be = notes.would_refuse.map(|code| ("would_be".into(), code.as_str().into()));
            notes.fields.into_iter().chain(would_be).for_each(|(name, value)| line[name] = value);
            line
        };
        // A malformed request is answered before its caller is checked. Strangers can send any number of those.
        let is_unchecked =
            call.access.admitted_under.get().is_none() && matches!(answer, None | Some(Err(_)));
        if is_privileged && refused.is_none() && !is_unchecked {
            audit.write(event, Priority::High, line());
        } else {
            audit.write_refusal(event, call.connection.peer.map(|peer| peer.ip()), line);
        }
    }
}

fn fields(call: &Call, caller: Option<&str>, answer: Answer) -> Value {
    json!({
        "caller": caller,
        "proof": call.proof(),
        "certificate": call.connection.certificate().map(|certificate| &certificate.name),
        "address": call.connection.peer,
        "route": call.route.label,
        "lock": call.name.get().map(LockName::as_str),
        "fence": null,
        "answer": answer.map_or("disconnected", |answer| answer.err().map_or("ok", ErrorCode::as_str)),
        "status": answer.map(|answer| answer.err().map_or(200, ErrorCode::status)),
        "request_id": call.id.to_str().ok(),
    })
}
