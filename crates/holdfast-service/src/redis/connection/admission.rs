//! Authentication, and the checks that run before a command.

use std::sync::Arc;

use holdfast_access::RequiredPermission;
use holdfast_api::ErrorCode;
use holdfast_core::ClusterVersion;
use holdfast_core::keys::Key;
use holdfast_redis::{Access, ErrorKind, Kind, Reply};
use holdfast_replica::requests::{COMMIT_TIME_MIN, KeyCall, KeyQuota};
use tokio::time::Instant;

use super::caller::{RedisCaller, Request};
use super::login::Login;
use crate::checks::CommandCheck;
use crate::context::{Authorization, RequestContext};
use crate::error::ServiceError;
use crate::operation::{Operation, Scope};
use crate::redis::errors::{NO_AUTH, WRONG_PASSWORD, reply_of, too_late, within};
use crate::redis::state::{RedisService, is_warning_due};

impl RedisService {
    /// Returns the caller with new credentials. A cluster that enforces no access policy does not reject an ordinary
    /// password here, because programs that move from Redis have one in their URL.
    pub(crate) async fn with_credentials(
        &self,
        caller: &RedisCaller,
        user: Option<&[u8]>,
        password: &[u8],
    ) -> Result<RedisCaller, Reply> {
        let mut candidate = caller.clone();
        candidate.client.authorization = Authorization::from_secret(password);
        let is_enforced = self.service.access.current().rules.enforces_text();
        if !is_enforced && matches!(candidate.client.authorization, Authorization::Malformed) {
            candidate.client.authorization = Authorization::Absent;
        }
        let context = self.context(&candidate, "auth");
        match context.finish(self.service.admit(&context, Operation::Connect, &Scope::Any).await) {
            Err(error) if error.code() == ErrorCode::Unauthenticated => {
                return Err(wrong_password(&candidate, &error));
            }
            result => result.map_err(|error| reply_of(&error))?,
        }
        // Only a node with an old Redis ever needs the password again.
        if self.other_store.get().is_some() {
            candidate.login = Arc::new(Login::new(user.into_iter().chain([password])));
        }
        Ok(candidate)
    }

    /// Handles the credentials of `AUTH` or `HELLO` without asking the old Redis, as the Sentinel port does.
    pub async fn authenticate(&self, caller: &mut RedisCaller, password: &[u8]) -> Result<(), Reply> {
        *caller = self.with_credentials(caller, None, password).await?;
        Ok(())
    }

    /// Warns, once, that a password was accepted without being checked.
    pub(crate) fn note_unchecked_password(&self) {
        if !self.service.access.current().rules.enforces_text() && self.password_logged.set(()).is_ok() {
            tracing::warn!(
                "a Redis client has sent a password: no access policy is enforced, so any is accepted"
            );
        }
    }

    /// Requires a known caller, for a command that touches no key.
    pub async fn admit(&self, caller: &RedisCaller, command: &str) -> Result<(), Reply> {
        self.admit_as(caller, Operation::Connect, command).await.map(drop)
    }

    /// Requires `admin`, for a command that concerns other clients. It is audited.
    pub async fn admit_admin(&self, caller: &RedisCaller, command: &str) -> Result<(), Reply> {
        self.admit_as(caller, Operation::ManageClients, command).await.map(drop)
    }

    /// Whether [`Self::admit`] would succeed. Nothing is audited.
    pub fn is_known(&self, caller: &RedisCaller) -> bool {
        self.service.may(&self.context(caller, ""), RequiredPermission::Known)
    }

    /// Checks the keys of a command that `MULTI` queues, so that a transaction does not run in part.
    pub async fn check_declared_keys(&self, caller: &RedisCaller, request: &Request) -> Result<(), Reply> {
        let access = match request.command.kind {
            Kind::Write => Access::Write,
            Kind::Read | Kind::Script => Access::Read,
            Kind::Connection => return Ok(()),
        };
        self.admit_as(caller, Operation::RunCommands, request.command.name).await?;
        let Some(check) = self.command_check(caller, request.command.name) else { return Ok(()) };
        let checked = request.command.keys(&request.args).try_for_each(|key| check.require(access, key));
        check.finish(None);
        checked.map_err(|error| reply_of(&error))
    }

    /// Records a connection without TLS, so that the cluster status reports it.
    pub fn record_plain_call(&self, caller: &RedisCaller) {
        self.service.record_plain_call(&self.context(caller, ""));
    }

    /// Logs and audits an HTTP request, which a web page may have made a browser send.
    pub fn refuse_browser(&self, caller: &RedisCaller) {
        self.context(caller, "http").refuse(None, ErrorCode::ForeignOrigin);
        if is_warning_due(&self.browser_logged) {
            tracing::warn!(
                client = caller.client.address.map(|address| address.to_string()),
                "rejected an HTTP request on the Redis port: a client may have the wrong address, or a web page may be attacking the port"
            );
        }
    }

    /// Audits lock attempts that were rejected because another cluster owns the name.
    pub(crate) fn audit_foreign_acquires(
        &self,
        caller: &RedisCaller,
        requests: &[Request],
        replies: &[Reply],
    ) {
        for (request, reply) in requests.iter().zip(replies) {
            if reply.error_kind() == Some(ErrorKind::WrongCluster) {
                let context = self.context(caller, request.command.name);
                let mut names = request.command.keys(&request.args);
                if let (Some(name), None) = (names.next(), names.next())
                    && let Ok(key) = Key::new(caller.db, name)
                {
                    context.audit_field("lock", key.display_name().as_str());
                }
                context.refuse(None, ErrorCode::WrongCluster);
            }
        }
    }

    /// Checks the caller, and returns the identity, quotas and timeout for its commands.
    pub(crate) async fn admit_as(
        &self,
        caller: &RedisCaller,
        operation: Operation,
        command: &str,
    ) -> Result<KeyCall, Reply> {
        let deadline = caller.deadline();
        let mut call = KeyCall::new(caller.owner.clone(), caller.connection);
        call.bytes_max = self.options.key_bytes_max;
        let is_open = self.service.replica.has_recovered() && self.service.access.active().is_none();
        if !is_open || operation.requires().is_privileged() {
            let context = self.context(caller, command);
            let admitted =
                Box::pin(within(deadline, self.service.admit(&context, operation, &Scope::Any))).await?;
            context.finish(admitted).map_err(|error| match error.code() {
                ErrorCode::Unauthenticated => unauthenticated(ErrorKind::NoAuth, NO_AUTH, caller, &error),
                _ => reply_of(&error),
            })?;
            call.caller = context.caller();
            // A caller with a hold quota must not be able to block other callers' locks by filling the key space.
            let quotas = context.quotas();
            let explicit = quotas.key_bytes.map(|bytes| KeyQuota::Explicit(bytes.into()));
            call.key_quota = explicit.or(quotas.holds.map(|_| KeyQuota::Default));
        }
        if operation == Operation::RunCommands {
            let upgraded =
                within(deadline, self.service.replica.require_version(ClusterVersion::THIRD)).await?;
            upgraded.map_err(|request_error| reply_of(&request_error.into()))?;
            call.timeout = deadline.saturating_duration_since(Instant::now());
            if call.timeout < COMMIT_TIME_MIN {
                return Err(too_late());
            }
        }
        Ok(call)
    }

    /// Creates the access check for a command. Returns `None` if access control is not active.
    pub(crate) fn command_check(&self, caller: &RedisCaller, command: &str) -> Option<Arc<CommandCheck>> {
        let revision = self.service.access.active()?;
        Some(Arc::new(CommandCheck::new(self.context(caller, command), revision)))
    }

    fn context(&self, caller: &RedisCaller, command: &str) -> RequestContext {
        let label = ["redis ", command].concat().into();
        self.service.context(caller.client.clone(), caller.request_id.clone(), Some(label))
    }
}

/// Explains what to send instead of an ordinary password, which may well be correct for the old Redis.
fn wrong_password(caller: &RedisCaller, error: &ServiceError) -> Reply {
    let advice = match (&caller.client.authorization, &caller.client.certificate) {
        (Authorization::Absent, None) => {
            "This node needs a client certificate, or an API key as the password."
        }
        // With an enforced policy, a certificate does not make up for the password.
        (Authorization::Malformed, _) => {
            "This node needs an API key as the password, or a client certificate and no password."
        }
        _ => return unauthenticated(ErrorKind::WrongPassword, WRONG_PASSWORD, caller, error),
    };
    Reply::failure(ErrorKind::WrongPassword, format_args!("{WRONG_PASSWORD} {advice}"))
}

/// Uses Redis' own error text, which clients match. For an identity token, the cause is appended.
fn unauthenticated(kind: ErrorKind, line: &str, caller: &RedisCaller, error: &ServiceError) -> Reply {
    match caller.client.token() {
        Some(_) => Reply::failure(kind, format_args!("{line} {}", error.0.detail)),
        None => Reply::failure(kind, line),
    }
}
