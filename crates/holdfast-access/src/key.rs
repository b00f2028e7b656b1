//! API keys, their hashes, and the `Authorization` header that carries them.
//!
//! A key has 256 random bits, so one SHA-256 protects it. Only hashes are compared, so the time of a comparison reveals
//! nothing about a key.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use sha2::{Digest, Sha256};

const KEY_PREFIX: &str = "hfk_";
const HASH_PREFIX: &str = "sha256:";
const KEY_LEN_MAX: usize = 1024;
/// The prefix counts as the start of a key if this many letters and digits follow it.
const KEY_LIKE_LEN: usize = 32;

/// A new API key. `Debug` does not print it.
pub struct ApiKey(String);

impl ApiKey {
    /// The key for these random bytes: `hfk_` and 64 hexadecimal digits.
    pub fn from_random(bytes: [u8; 32]) -> Self {
        Self(format!("{KEY_PREFIX}{}", HEXLOWER.encode(&bytes)))
    }

    /// The secret.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// What the access policy stores.
    pub fn hash(&self) -> KeyHash {
        KeyHash::of(self.0.as_bytes())
    }
}

impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiKey(..)")
    }
}

/// The SHA-256 of a key, including its prefix. It is written as `sha256:` and 64 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct KeyHash([u8; 32]);

impl KeyHash {
    /// Hashes a secret. Returns `None` if it is not an API key.
    pub fn from_secret(secret: &[u8]) -> Option<Self> {
        let key = secret.trim_ascii();
        (key.starts_with(KEY_PREFIX.as_bytes()) && key.len() <= KEY_LEN_MAX).then(|| Self::of(key))
    }

    /// Reads the written form.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (prefix, digits) = text.split_at_checked(HASH_PREFIX.len())?;
        let hash = HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok()?.try_into().ok()?;
        prefix.eq_ignore_ascii_case(HASH_PREFIX).then_some(Self(hash))
    }

    fn of(key: &[u8]) -> Self {
        Self(Sha256::digest(key).into())
    }
}

/// The secret in the value of an `Authorization: Bearer` header.
pub fn bearer_secret(header: &[u8]) -> Option<&[u8]> {
    parameter(header, b"bearer")
}

/// The password in the value of an `Authorization: Basic` header.
pub fn basic_password(header: &[u8]) -> Option<Vec<u8>> {
    let decoded = STANDARD.decode(parameter(header, b"basic")?).ok()?;
    split_once(&decoded, b':').map(|(_user, password)| password.to_vec())
}

fn parameter<'a>(header: &'a [u8], wanted: &[u8]) -> Option<&'a [u8]> {
    let (scheme, parameter) = split_once(header.trim_ascii(), b' ')?;
    scheme.eq_ignore_ascii_case(wanted).then(|| parameter.trim_ascii())
}

impl fmt::Display for KeyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{HASH_PREFIX}{}", HEXLOWER.encode(&self.0))
    }
}

/// The offset of the first thing in a string that looks like a key.
pub(crate) fn find_key(text: &str) -> Option<usize> {
    text.match_indices(KEY_PREFIX).map(|(offset, _)| offset).find(|offset| {
        let rest = &text.as_bytes()[offset + KEY_PREFIX.len()..];
        rest.get(..KEY_LIKE_LEN).is_some_and(|start| start.iter().all(u8::is_ascii_alphanumeric))
    })
}

fn split_once(bytes: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let index = bytes.iter().position(|byte| *byte == separator)?;
    Some((&bytes[..index], &bytes[index + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_what_sha256sum_prints_for_the_key() {
        let key = ApiKey::from_random([0; 32]);
        let written = "sha256:9dd26fd138fe391518d159cd34f6b31ec9a7339f5ed3835e3582df6f451d1535";
        assert_eq!(key.hash().to_string(), written);
        assert_eq!(KeyHash::parse(&written.to_uppercase()), Some(key.hash()));
        assert!(!format!("{key:?}").contains("000"));
    }

    #[test]
    fn a_header_needs_a_scheme_and_a_key() {
        let key = ApiKey::from_random([7; 32]);
        let read = |header: &str| bearer_secret(header.as_bytes()).and_then(KeyHash::from_secret);
        assert_eq!(read(&format!("bEARER  {} ", key.expose())), Some(key.hash()));
        for header in ["", "Bearer", "Bearer ", "Basic !", key.expose(), &format!("Bearer {}", key.hash())] {
            assert_eq!(read(header), None, "{header}");
        }
    }
}
