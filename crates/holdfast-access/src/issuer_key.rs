//! The public keys of an issuer, and the check of a signature. The crate `jsonwebtoken` does the cryptography.

use jsonwebtoken::{Algorithm, Validation};
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::jwk::PublicKey;
use crate::token::IdentityToken;

/// The maximum number of keys per issuer. A token without a key id is checked against all of them.
const KEYS_MAX: usize = 100;

/// A public key with which an issuer signs tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuerKey {
    id: Option<String>,
    /// The only algorithm that the key is for, if the issuer names one.
    algorithm: Option<Algorithm>,
    key: PublicKey,
}

/// Why a document is not a valid key set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeySetError {
    /// It is something else, such as an error page or a PEM file.
    #[error(r#"is not a JSON Web Key Set in UTF-8, which looks like {{"keys": […]}}"#)]
    Malformed,
    /// It has too many keys.
    #[error("has more than {KEYS_MAX} keys")]
    TooMany,
}

impl IssuerKey {
    /// Reads a JSON Web Key Set. It skips shared secrets, keys for encryption, and unknown kinds of keys.
    ///
    /// # Errors
    /// The document is not a valid key set.
    pub fn parse_set(document: &[u8]) -> Result<Vec<Self>, KeySetError> {
        let json = document.strip_prefix("\u{feff}".as_bytes()).unwrap_or(document);
        let set: Value = serde_json::from_slice(json).map_err(|_| KeySetError::Malformed)?;
        match set["keys"].as_array() {
            None => Err(KeySetError::Malformed),
            Some(keys) if keys.len() > KEYS_MAX => Err(KeySetError::TooMany),
            Some(keys) => Ok(keys.iter().filter_map(Self::parse).collect()),
        }
    }

    fn parse(json: &Value) -> Option<Self> {
        let text = |name: &str| json[name].as_str().filter(|text| !text.is_empty());
        let algorithm = match text("alg") {
            // Some issuers name the kind of key here.
            None | Some("RSA" | "EC" | "Ed25519") => None,
            Some(name) => Some(name.parse().ok()?),
        };
        // SPIFFE marks signing keys with `jwt-svid`.
        let is_for_signatures = matches!(text("use"), None | Some("sig" | "jwt-svid"));
        let key = PublicKey::parse(json).filter(|_| is_for_signatures)?;
        Some(Self { id: text("kid").map(Into::into), algorithm, key })
    }

    /// Whether the token has a valid signature of this key. Its claims are not checked.
    pub fn has_signed(&self, token: &IdentityToken) -> bool {
        let Some(header) = &token.header else { return false };
        let ids = header.kid.as_ref().zip(self.id.as_ref());
        let key = self.key.decoding_key();
        let is_candidate = ids.is_none_or(|(wanted, own)| wanted == own)
            && self.algorithm.is_none_or(|algorithm| algorithm == header.alg)
            && key.family() == header.alg.family();
        if !is_candidate {
            return false;
        }
        let mut signature_only = Validation::new(header.alg);
        (signature_only.validate_exp, signature_only.validate_aud) = (false, false);
        jsonwebtoken::decode::<IgnoredAny>(&token.text, &key, &signature_only).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use test_issuer::SigningKey;

    use super::*;

    fn verifies(jwk: &Value, token: &str) -> bool {
        let keys = IssuerKey::parse_set(json!({"keys": [jwk]}).to_string().as_bytes()).unwrap();
        let token = IdentityToken::parse(token.as_bytes()).unwrap();
        keys.iter().any(|key| key.has_signed(&token))
    }

    #[test]
    fn only_the_key_that_signed_a_token_verifies_it() {
        let (key, claims) = (SigningKey::new("1"), json!({"exp": 1}));
        assert!(verifies(&key.public(), &key.sign(&claims)));
        assert!(!verifies(&SigningKey::new("1").public(), &key.sign(&claims)));
        for (field, value) in [("kid", "2"), ("alg", "ES384"), ("use", "enc")] {
            let mut changed = key.public();
            changed[field] = value.into();
            assert!(!verifies(&changed, &key.sign(&claims)), "{field}");
        }
    }

    #[test]
    fn unusual_optional_fields_do_not_hide_a_key() {
        let key = SigningKey::new("1");
        for (field, value) in [
            ("alg", json!("")),
            ("alg", json!("EC")),
            ("use", json!("")),
            ("use", json!("jwt-svid")),
            ("kid", json!(1)),
            ("x5c", json!("")),
            ("key_ops", json!("verify")),
        ] {
            let mut changed = key.public();
            changed[field] = value;
            assert!(verifies(&changed, &key.sign(&json!({"exp": 1}))), "{changed}");
        }
    }

    #[test]
    fn a_key_set_skips_symmetric_and_unknown_keys_and_keeps_the_public_ones() {
        let keys = json!({"keys": [{"kty": "oct", "k": "c2VjcmV0"}, {"kty": "new"}, 7, SigningKey::new("1").public()]});
        assert_eq!(IssuerKey::parse_set(format!("\u{feff}{keys:#}\r\n").as_bytes()).unwrap().len(), 1);
        for document in ["", "{}", "<html>", "-----BEGIN PUBLIC KEY-----"] {
            assert_eq!(IssuerKey::parse_set(document.as_bytes()), Err(KeySetError::Malformed));
        }
        let many = json!({"keys": vec![0; KEYS_MAX + 1]});
        assert_eq!(IssuerKey::parse_set(many.to_string().as_bytes()), Err(KeySetError::TooMany));
    }
}
