//! What the middleware knows about a route, and the check of a URL against it.

use std::borrow::Cow;
use std::sync::Arc;

use axum::http::Uri;
use holdfast_api::{BODY_LEN_MAX, InvalidArgument, parse_lock_name};
use holdfast_core::LockName;
use holdfast_service::Operation;
use percent_encoding::percent_decode_str;

use super::credentials::Schemes;

/// The maximum number of characters of an unknown parameter's name to include in an error.
const NAME_SHOWN_MAX: usize = 64;

/// One route, or a fallback.
#[derive(Debug)]
pub(crate) struct Route {
    /// Its name in metrics, logs and traces. None for unknown paths.
    pub(crate) label: Option<Arc<str>>,
    /// None for a fallback, which ignores the query and the body.
    pub(crate) parameters: Option<Parameters>,
    /// None if the route does not call the service.
    pub(crate) operation: Option<Operation>,
    pub(crate) schemes: Schemes,
    pub(crate) body_len_max: usize,
    /// Whether it serves a file of the console.
    pub(crate) is_console_file: bool,
}

impl Route {
    /// A fallback only says which paths and methods exist, so it is open to all.
    pub(crate) fn fallback(label: Option<String>) -> Self {
        Self {
            label: label.map(Into::into),
            parameters: None,
            operation: None,
            schemes: Schemes::Bearer,
            body_len_max: BODY_LEN_MAX,
            is_console_file: false,
        }
    }
}

/// The parameters that the description of a route declares.
#[derive(Debug)]
pub(crate) struct Parameters {
    query: Vec<String>,
    /// Index of the path segment `{name}`.
    name_segment: Option<usize>,
}

impl Parameters {
    pub(crate) fn new(path: &str, query: Vec<String>) -> Self {
        Self { query, name_segment: path.split('/').position(|segment| segment == "{name}") }
    }

    /// Whether the route accepts a `prefix` parameter.
    pub(super) fn has_prefix(&self) -> bool {
        self.query.iter().any(|name| name == "prefix")
    }

    /// Checks the query. Returns the lock's name if the route has one.
    pub(super) fn check(&self, uri: &Uri) -> Result<Option<LockName>, InvalidArgument> {
        let in_query = uri.query().map(|query| self.check_query(query)).transpose()?.flatten();
        let Some(segment) = self.name_segment.and_then(|at| uri.path().split('/').nth(at)) else {
            return Ok(None);
        };
        let in_path = parse_lock_name("name", &decode("name", segment)?)?;
        in_query.map_or(Ok(in_path), |name| parse_lock_name("name", &name)).map(Some)
    }

    /// Rejects unknown, repeated and badly encoded parameters. Returns the value of `name`.
    fn check_query(&self, query: &str) -> Result<Option<String>, InvalidArgument> {
        let query = query.replace('+', " ");
        let (mut seen, mut name) = (Vec::new(), None);
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            let key = decode("query", key)?;
            if !self.query.iter().any(|known| *known == key) {
                return Err(self.unknown(&key));
            }
            if seen.contains(&key) {
                return Err(InvalidArgument::new(key.into_owned(), "is specified more than once"));
            }
            let value = decode(&key, value)?;
            if key == "name" {
                name = Some(value.into_owned());
            }
            seen.push(key);
        }
        Ok(name)
    }

    fn unknown(&self, key: &str) -> InvalidArgument {
        let known = if self.query.is_empty() { "none".into() } else { self.query.join(", ") };
        let shown: String = key.chars().take(NAME_SHOWN_MAX).collect();
        InvalidArgument::new(
            shown,
            format!("is not a query parameter of this request, which accepts {known}"),
        )
    }
}

/// Percent-decodes strictly. A lenient decoder would map different malformed names to the same lock.
fn decode<'a>(field: &str, raw: &'a str) -> Result<Cow<'a, str>, InvalidArgument> {
    let invalid = |what| InvalidArgument::new(field.to_owned(), what);
    let is_escape =
        |rest: &str| rest.as_bytes().get(..2).is_some_and(|two| two.iter().all(u8::is_ascii_hexdigit));
    if !raw.split('%').skip(1).all(is_escape) {
        return Err(invalid(
            "has a '%' that is not followed by two hexadecimal digits; encode a literal percent sign as %25",
        ));
    }
    percent_decode_str(raw).decode_utf8().map_err(|_| invalid("is not valid UTF-8 after percent-decoding"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(target: &str) -> Result<String, InvalidArgument> {
        let parameters = Parameters::new("/{name}", vec!["name".into(), "limit".into()]);
        Ok(parameters.check(&target.parse().unwrap())?.unwrap().to_string())
    }

    #[test]
    fn a_name_is_decoded_exactly_once_from_the_path_or_the_query() {
        for (target, expected) in [
            ("/a%252Fb", "a%2Fb"),
            ("/a+%C3%a9", "a+é"),
            ("/-", "-"),
            ("/-?name=..", ".."),
            ("/_?limit=1&name=a+b%2Bc/%2541", "a b+c/%41"),
            ("/other?name=a/b", "a/b"),
        ] {
            assert_eq!(name(target).unwrap(), expected, "{target}");
        }
    }

    #[test]
    fn a_malformed_name_is_refused() {
        for target in ["/%", "/%2", "/%zz", "/%ff", "/", "/-?name=", "/-?name=%C3", "/-?name=a&name=a"] {
            assert_eq!(name(target).unwrap_err().field, "name", "{target}");
        }
    }
}
