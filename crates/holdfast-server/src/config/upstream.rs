//! The options of the old Redis that the Redis port forwards to. No error repeats the URL, which may have a password.

use std::path::PathBuf;

use holdfast_service::redis::upstream::UpstreamConfig;
use percent_encoding::percent_decode_str;

use super::address::check_host_port;
use super::{ConfigError, given};

const FORM: &str =
    "must be redis://HOST:PORT, or rediss://HOST:PORT for TLS, with USER@ before the host if needed";
const PORT_DEFAULT: u16 = 6379;

pub(super) fn resolve(
    url: Option<String>,
    password_file: Option<PathBuf>,
    ca_file: Option<PathBuf>,
    has_port: bool,
) -> Result<Option<UpstreamConfig>, ConfigError> {
    let Some(url) = given(url) else { return Ok(None) };
    let config = parse_url(url.trim()).map_err(|what| ConfigError::new("redis_upstream", what))?;
    if !has_port {
        return Err(ConfigError::new(
            "redis_listen",
            "is missing, and redis_upstream is given: only a Redis port can forward",
        ));
    }
    if config.user.is_some() && password_file.is_none() {
        return Err(ConfigError::new(
            "redis_upstream_password_file",
            "is missing, and redis_upstream names a user",
        ));
    }
    if ca_file.is_some() && !config.is_tls {
        return Err(ConfigError::new(
            "redis_upstream",
            "must begin with rediss://, because redis_upstream_ca_file is given",
        ));
    }
    Ok(Some(UpstreamConfig { password_file, ca_file, ..config }))
}

fn parse_url(url: &str) -> Result<UpstreamConfig, &'static str> {
    let (scheme, rest) = url.split_once("://").ok_or(FORM)?;
    let (user, place) = rest.rsplit_once('@').unwrap_or(("", rest));
    if rest.contains("://") || place.contains([',', ';', ' ']) {
        return Err("must be one Redis: several Redlock masters and Redis Cluster are not supported");
    }
    if user.contains(':') {
        return Err(
            "must have no password, because others can see it: put that into redis_upstream_password_file",
        );
    }
    let (host, path) = place.split_once('/').unwrap_or((place, ""));
    if !matches!(path, "" | "0") {
        return Err("must end with the port: each client selects its own database");
    }
    let has_port = host.contains(':') && !host.ends_with(']');
    let address = if has_port { host.to_owned() } else { format!("{host}:{PORT_DEFAULT}") };
    if !matches!(scheme, "redis" | "rediss") || check_host_port(&address).is_err() {
        return Err(FORM);
    }
    let user = given(Some(percent_decode_str(user).decode_utf8_lossy().into()));
    Ok(UpstreamConfig { address, is_tls: scheme == "rediss", user, ..UpstreamConfig::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_a_user_and_a_default_port() {
        let config = parse_url("rediss://a%40b@[fd00::1]/0").unwrap();
        assert_eq!(
            (config.address.as_str(), config.user.as_deref(), config.is_tls),
            ("[fd00::1]:6379", Some("a@b"), true)
        );
    }

    #[test]
    fn several_masters_and_a_password_are_refused_by_name() {
        for (url, cause) in [
            ("redis://a:1,redis://b:1", "Redlock"),
            ("redis://a:1,b:1", "Redlock"),
            ("redis://:se,c@ret@a:1", "redis_upstream_password_file"),
            ("redis://a:1/3", "database"),
            ("a:1", "redis://HOST:PORT"),
        ] {
            assert!(parse_url(url).unwrap_err().contains(cause), "{url}");
        }
    }
}
