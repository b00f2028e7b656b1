//! Reads the API key of a request.

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use holdfast_access::{KeyHash, Schemes, is_foreign_password};
use holdfast_service::Authorization;

/// Hashes the key and removes its header, so that no other code sees the secret.
pub(super) fn take_authorization(headers: &mut HeaderMap, schemes: Schemes) -> Authorization {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let authorization = match (values.next(), values.next()) {
        (None, _) => return Authorization::Absent,
        (Some(value), None) if is_foreign_password(value.as_bytes()) => Authorization::Absent,
        (Some(value), None) => KeyHash::from_header(value.as_bytes(), schemes)
            .map_or(Authorization::Malformed, Authorization::Key),
        (Some(_), Some(_)) => Authorization::Malformed,
    };
    headers.remove(AUTHORIZATION);
    authorization
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(values: &[&str], schemes: Schemes) -> Authorization {
        let mut headers =
            HeaderMap::from_iter(values.iter().map(|value| (AUTHORIZATION, value.parse().unwrap())));
        let authorization = take_authorization(&mut headers, schemes);
        assert!(headers.is_empty());
        authorization
    }

    #[test]
    fn two_keys_prove_nothing() {
        assert_eq!(taken(&["Bearer hfk_1", "Bearer hfk_2"], Schemes::Bearer), Authorization::Malformed);
    }

    #[test]
    fn a_basic_password_that_is_no_api_key_is_ignored() {
        let (password, key) = ("Basic dXNlcjpzZWNyZXQ=", "Basic dXNlcjpoZmtfMQ=="); // user:secret, user:hfk_1
        assert_eq!(taken(&[password], Schemes::BearerOrBasic), Authorization::Absent);
        assert_eq!(taken(&[password], Schemes::Bearer), Authorization::Absent);
        assert!(matches!(taken(&[key], Schemes::BearerOrBasic), Authorization::Key(_)));
        assert_eq!(taken(&[key], Schemes::Bearer), Authorization::Malformed);
    }
}
