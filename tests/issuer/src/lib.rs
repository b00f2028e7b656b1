//! Signs identity tokens, for tests.

use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::{Value, json};

/// A new key for ES256.
pub struct SigningKey {
    id: String,
    key: EncodingKey,
}

impl SigningKey {
    /// A random key with this key id.
    pub fn new(id: &str) -> Self {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
            .expect("the system has random numbers");
        Self { id: id.into(), key: EncodingKey::from_ec_der(pair.serialized_der()) }
    }

    /// The public key, as a JSON Web Key.
    pub fn public(&self) -> Value {
        let mut jwk = Jwk::from_encoding_key(&self.key, Algorithm::ES256).expect("it is a key for ES256");
        jwk.common.key_id = Some(self.id.clone());
        json!(jwk)
    }

    /// A token with exactly these claims.
    pub fn sign(&self, claims: &Value) -> String {
        let header = Header { kid: Some(self.id.clone()), ..Header::new(Algorithm::ES256) };
        jsonwebtoken::encode(&header, claims, &self.key).expect("it is a key for ES256")
    }

    /// A token for the audience `holdfast` that expires in this many seconds.
    pub fn token(&self, issuer: &str, subject: &str, valid_s: i64) -> String {
        let expires = jsonwebtoken::get_current_timestamp().saturating_add_signed(valid_s);
        self.sign(&json!({"iss": issuer, "sub": subject, "aud": "holdfast", "exp": expires}))
    }
}

/// The JSON Web Key Set of these keys.
pub fn key_set(keys: &[&SigningKey]) -> String {
    json!({"keys": keys.iter().map(|key| key.public()).collect::<Vec<_>>()}).to_string()
}

/// The access policy line that accepts tokens from [`SigningKey::token`].
pub fn tokens_line(issuer: &str, subject: &str) -> String {
    format!("tokens = [{{ issuer = '{issuer}', audience = 'holdfast', claims.sub = '{subject}' }}]\n")
}
