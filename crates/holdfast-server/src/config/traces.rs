//! Where traces are sent, and how many.

use hyper::Uri;

use super::{ConfigError, given};

/// Sampling is configured in millionths, so that two configurations can be compared.
const MILLION: f64 = 1_000_000.0;

/// Where traces are sent, and how many.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceConfig {
    /// Base URL of a collector that takes OTLP over HTTP, without its last slash.
    pub endpoint: String,
    /// Of a million requests that do not belong to a trace already, how many are traced.
    pub sampled_in_a_million: u32,
}

impl TraceConfig {
    /// The part of the requests that is traced, 0 to 1.
    pub fn sample_ratio(&self) -> f64 {
        f64::from(self.sampled_in_a_million) / MILLION
    }

    /// Reads the base URL of a collector.
    ///
    /// # Errors
    /// Anything but `http://HOST:PORT` or `https://HOST:PORT`, with or without a path.
    pub fn endpoint(text: &str) -> Result<String, ConfigError> {
        let refused = |what: String| Err(ConfigError::new("otlp_endpoint", what));
        let url = text.parse::<Uri>().ok();
        match url.filter(|url| {
            matches!(url.scheme_str(), Some("http" | "https"))
                && url.host().is_some()
                && url.query().is_none()
        }) {
            Some(_) => Ok(text.trim_end_matches('/').into()),
            None => refused(format!("must be a URL like http://127.0.0.1:4318, got `{text}`")),
        }
    }

    pub(super) fn resolve(
        endpoint: Option<String>,
        ratio: Option<String>,
    ) -> Result<Option<Self>, ConfigError> {
        let sampled_in_a_million = sampled_in_a_million(ratio)?;
        let Some(endpoint) = given(endpoint) else { return Ok(None) };
        let endpoint = Self::endpoint(&endpoint)?;
        Ok(Some(Self { endpoint, sampled_in_a_million }))
    }
}

fn sampled_in_a_million(ratio: Option<String>) -> Result<u32, ConfigError> {
    let Some(text) = given(ratio) else { return Ok(1_000_000) };
    let ratio = text.parse::<f64>().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
    let ratio = ratio.ok_or_else(|| {
        ConfigError::new("trace_sample_ratio", format_args!("must be a number from 0 to 1, got `{text}`"))
    })?;
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is 0 to 1 000 000")]
    Ok((ratio * MILLION).round() as u32)
}
