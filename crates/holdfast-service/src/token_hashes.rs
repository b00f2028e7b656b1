//! Hashes tokens into the keys that identify attempts and sessions in the replicated state.
//!
//! Logs, snapshots and backups contain the keys, so their definition never changes. A key is the first 16 bytes of SHA-256 over
//! a domain and the token. The key of an attempt at one lock also covers the name and its length.

use holdfast_api::{Token, parse_session_id};
use holdfast_core::{AttemptKey, LockName, Rejection, SessionKey, SessionRef};
use sha2::{Digest, Sha256};

use crate::error::{ServiceError, ServiceResult};

const DOMAIN: &[u8] = b"holdfast attempt 1\n";
const DOMAIN_MANY: &[u8] = b"holdfast many 1\n";
const SESSION_DOMAIN: &[u8] = b"holdfast session 1\n";
const TERRAFORM_DOMAIN: &[u8] = b"holdfast terraform attempt 1\n";

/// [`attempt_key`] or [`terraform_key`].
pub(crate) type KeyFn = fn(&LockName, &Token) -> AttemptKey;

/// The key of the attempt that this token makes at this lock.
pub(crate) fn attempt_key(lock: &LockName, token: &Token) -> AttemptKey {
    let name = lock.as_str().as_bytes();
    let len = u32::try_from(name.len()).expect("a lock's name has at most 512 bytes");
    AttemptKey(hash(&[DOMAIN, &len.to_be_bytes(), name, token.expose().as_bytes()]))
}

/// The key of an authenticated caller's Terraform lock. Any reader can derive the token, so it must not work on other routes.
pub(crate) fn terraform_key(lock: &LockName, token: &Token) -> AttemptKey {
    AttemptKey(hash(&[TERRAFORM_DOMAIN, &attempt_key(lock, token).0]))
}

/// The key of an attempt at many locks. It also has an [`attempt_key`] at each of them.
pub(crate) fn many_key(token: &Token) -> AttemptKey {
    AttemptKey(hash(&[DOMAIN_MANY, token.expose().as_bytes()]))
}

pub(crate) fn session_key(token: &Token) -> SessionKey {
    SessionKey(hash(&[SESSION_DOMAIN, token.expose().as_bytes()]))
}

/// A malformed id is reported like an unknown one.
pub(crate) fn session_ref(id: &str, token: &Token) -> ServiceResult<SessionRef> {
    Ok(SessionRef { id: parse_session_id(id).ok_or(Rejection::SessionNotFound)?, key: session_key(token) })
}

/// The first 16 bytes of SHA-256.
pub(crate) fn hash(parts: &[&[u8]]) -> [u8; 16] {
    let mut hasher = Sha256::new();
    parts.iter().for_each(|part| hasher.update(part));
    *hasher.finalize().first_chunk().expect("the hash has 32 bytes")
}

/// The client's token, or a random one.
pub(crate) fn token_or_new(token: Option<Token>) -> ServiceResult<Token> {
    if let Some(token) = token {
        return Ok(token);
    }
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| {
        tracing::error!(%error, "cannot get random bytes from the operating system");
        ServiceError::bug()
    })?;
    Ok(Token::from_random(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Computed with `sha256sum`; logs and snapshots depend on it.
    #[test]
    fn the_key_of_a_session_never_changes() {
        let key = session_key(&Token::new("0123456789abcdef").unwrap()).0;
        assert_eq!(key, 0x117419df25cb4d7389eda627b39119fc_u128.to_be_bytes());
    }

    fn key(lock: &str, token: &str) -> [u8; 16] {
        attempt_key(&LockName::new(lock).unwrap(), &Token::new(token).unwrap()).0
    }

    /// Computed with `sha256sum`; logs and snapshots depend on it.
    #[test]
    fn the_key_of_an_attempt_never_changes() {
        assert_eq!(
            key("invoices/2024", "0123456789abcdef"),
            0x354272652165e30b0d937048f8b5dcb7_u128.to_be_bytes()
        );
    }

    #[test]
    fn the_key_of_an_attempt_at_many_locks_never_changes() {
        let key = many_key(&Token::new("0123456789abcdef").unwrap()).0;
        assert_eq!(key, 0xbd2d97dab7ee21b6df2e01d315b6e75d_u128.to_be_bytes());
    }

    #[test]
    fn moving_a_byte_between_name_and_token_changes_the_key() {
        assert_ne!(key("ab", "c123456789abcdef"), key("a", "bc123456789abcdef"));
    }

    #[test]
    fn one_token_makes_different_keys_at_different_locks() {
        assert_ne!(key("a", "0123456789abcdef"), key("b", "0123456789abcdef"));
    }
}
