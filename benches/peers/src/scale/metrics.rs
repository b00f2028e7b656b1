//! Reads a node's `/metrics`.

use holdfast_bench::TargetError;
use holdfast_bench::holdfast::get;

/// Returns the value of a series, or 0 if it is absent. `series` must include the labels exactly as the node prints them.
pub(super) async fn value(url: &str, series: &str) -> Result<f64, TargetError> {
    let response = get(url, "/metrics", &Default::default()).await?;
    let value = find(&String::from_utf8_lossy(&response), series);
    Ok(value.unwrap_or_default())
}

fn find(response: &str, series: &str) -> Option<f64> {
    let line = response.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '))?;
    line.split(' ').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_is_found_by_its_whole_name() {
        let response = "# TYPE a gauge\na_b 2\na 1\na_count{work=\"send\"} 3 123\n";
        assert_eq!(find(response, "a"), Some(1.0));
        assert_eq!(find(response, "a_count{work=\"send\"}"), Some(3.0));
        assert_eq!(find(response, "b"), None);
    }
}
