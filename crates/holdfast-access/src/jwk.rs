//! Parses the public key in a JSON Web Key, accepting common encodings that violate RFC 7518.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::DecodingKey;
use serde_json::Value;

use crate::token::elements;

/// The first byte of an uncompressed point on a curve.
const UNCOMPRESSED: u8 = 4;

/// The bytes of a public key, in the form that the cryptography library takes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PublicKey {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    Ec(Vec<u8>),
    Ed25519(Vec<u8>),
}

impl PublicKey {
    /// None for a shared secret, and for an unknown kind of key.
    pub(crate) fn parse(jwk: &Value) -> Option<Self> {
        match (jwk["kty"].as_str()?, jwk["crv"].as_str()) {
            ("RSA", _) => Self::from_rsa_numbers(jwk),
            ("EC", Some("P-256")) => Self::from_coordinates(jwk, 32),
            ("EC", Some("P-384")) => Self::from_coordinates(jwk, 48),
            ("OKP", Some("Ed25519")) => bytes(&jwk["x"]).map(Self::Ed25519),
            _ => None,
        }
        .or_else(|| Self::from_certificate(jwk))
    }

    pub(crate) fn decoding_key(&self) -> DecodingKey {
        match self {
            Self::Rsa { modulus, exponent } => DecodingKey::from_rsa_raw_components(modulus, exponent),
            Self::Ec(point) => DecodingKey::from_ec_der(point),
            Self::Ed25519(point) => DecodingKey::from_ed_der(point),
        }
    }

    fn from_rsa_numbers(jwk: &Value) -> Option<Self> {
        Some(Self::rsa(&bytes(&jwk["n"])?, &bytes(&jwk["e"])?))
    }

    fn from_coordinates(jwk: &Value, len: usize) -> Option<Self> {
        let mut point = vec![UNCOMPRESSED];
        for name in ["x", "y"] {
            let number = without_leading_zeros(&bytes(&jwk[name])?);
            point.extend(std::iter::repeat_n(0, len.checked_sub(number.len())?));
            point.extend(number);
        }
        Some(Self::Ec(point))
    }

    /// The certificate only carries the key. It is trusted because the issuer has published it.
    fn from_certificate(jwk: &Value) -> Option<Self> {
        use x509_parser::public_key::PublicKey::{EC, RSA};

        let der = bytes(elements(&jwk["x5c"]).first()?)?;
        let (_, certificate) = x509_parser::parse_x509_certificate(&der).ok()?;
        match certificate.public_key().parsed().ok()? {
            RSA(key) => Some(Self::rsa(key.modulus, key.exponent)),
            EC(point) => Some(Self::Ec(point.data().to_vec())),
            _ => None,
        }
    }

    fn rsa(modulus: &[u8], exponent: &[u8]) -> Self {
        Self::Rsa { modulus: without_leading_zeros(modulus), exponent: without_leading_zeros(exponent) }
    }
}

/// Decodes Base64 of either alphabet, with or without padding and line breaks.
fn bytes(field: &Value) -> Option<Vec<u8>> {
    let text = field.as_str()?.replace(['=', ' ', '\r', '\n'], "").replace('+', "-").replace('/', "_");
    URL_SAFE_NO_PAD.decode(text).ok().filter(|bytes| !bytes.is_empty())
}

/// Java's `BigInteger` puts a zero before a number whose first bit is set.
fn without_leading_zeros(number: &[u8]) -> Vec<u8> {
    number.iter().copied().skip_while(|byte| *byte == 0).collect()
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::{STANDARD, URL_SAFE};
    use rcgen::{CertificateParams, KeyPair, SigningKey as _};
    use serde_json::json;

    use super::*;
    use crate::{IdentityToken, IssuerKey};

    fn verifies(jwk: &Value, algorithm: &str, pair: &KeyPair) -> bool {
        let parts = [json!({"alg": algorithm}), json!({"exp": 1})];
        let message = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = URL_SAFE_NO_PAD.encode(pair.sign(message.as_bytes()).unwrap());
        let token = IdentityToken::parse(format!("{message}.{signature}").as_bytes()).unwrap();
        let keys = IssuerKey::parse_set(json!({"keys": [jwk]}).to_string().as_bytes()).unwrap();
        keys.iter().any(|key| key.has_signed(&token))
    }

    #[test]
    fn an_rsa_key_verifies_in_every_encoding() {
        let pair = KeyPair::generate_for(&rcgen::PKCS_RSA_SHA256).unwrap();
        let certificate = CertificateParams::default().self_signed(&pair).unwrap();
        let jwk = json!({"kty": "RSA", "x5c": [STANDARD.encode(certificate.der())]});
        assert!(verifies(&jwk, "RS256", &pair));
        let Some(PublicKey::Rsa { modulus, .. }) = PublicKey::parse(&jwk) else { panic!("{jwk}") };
        for (n, e) in [
            (URL_SAFE_NO_PAD.encode(&modulus), "AQAB"),
            (URL_SAFE_NO_PAD.encode([&[0], &modulus[..]].concat()), "AAEAAQ"),
            (URL_SAFE.encode(&modulus), "AAEAAQ=="),
            (STANDARD.encode(&modulus) + "\r\n", "AQAB"),
        ] {
            assert!(verifies(&json!({"kty": "RSA", "n": n, "e": e}), "RS256", &pair), "{n} {e}");
        }
    }

    #[test]
    fn an_ed25519_key_verifies_under_both_names_of_its_algorithm() {
        let pair = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
        for name in ["EdDSA", "Ed25519"] {
            let jwk = json!({"kty": "OKP", "crv": "Ed25519", "alg": name, "x": STANDARD.encode(pair.public_key_raw())});
            assert!(verifies(&jwk, "EdDSA", &pair), "{name}");
        }
    }

    #[test]
    fn an_ec_coordinate_is_padded_or_trimmed_to_the_length_of_its_curve() {
        let key = |zeros: usize, len: usize| {
            let number = STANDARD.encode([vec![0; zeros], vec![255; len]].concat());
            PublicKey::parse(&json!({"kty": "EC", "crv": "P-256", "x": number, "y": number}))
        };
        assert_eq!(key(0, 31).unwrap(), key(1, 31).unwrap());
        assert_eq!(key(1, 32).unwrap(), key(0, 32).unwrap());
        assert_eq!(key(0, 33), None);
    }
}
