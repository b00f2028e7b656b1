//! Reads the API key or the identity token of a request.

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use holdfast_access::{KeyHash, basic_password, bearer_secret};
use holdfast_service::Authorization;

/// The authentication schemes that a route accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Schemes {
    /// `Bearer SECRET`.
    Bearer,
    /// Also `Basic`, with any user name and the secret as the password.
    BearerOrBasic,
}

/// Reads the header and removes it, so that no other code sees the secret.
pub(super) fn take_authorization(headers: &mut HeaderMap, schemes: Schemes) -> Authorization {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let authorization = match (values.next(), values.next()) {
        (None, _) => return Authorization::Absent,
        (Some(value), None) => read(value.as_bytes(), schemes),
        (Some(_), Some(_)) => Authorization::Malformed,
    };
    headers.remove(AUTHORIZATION);
    authorization
}

fn read(header: &[u8], schemes: Schemes) -> Authorization {
    match (basic_password(header), schemes) {
        (None, _) => bearer_secret(header).map_or(Authorization::Malformed, Authorization::from_secret),
        (Some(password), Schemes::BearerOrBasic) => Authorization::from_shared_password(&password),
        (Some(password), Schemes::Bearer) if KeyHash::from_secret(&password).is_some() => {
            Authorization::Malformed
        }
        // Other Basic credentials are probably meant for a proxy.
        (Some(_), Schemes::Bearer) => Authorization::Absent,
    }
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
    fn two_authorization_headers_are_malformed() {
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
