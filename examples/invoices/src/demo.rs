//! The demo: two instances at the same moment, then one that is paused beyond its lease.

mod pair;
mod paused;
mod table;

use demo_harness::{DemoError, Harness};

use self::pair::two_start_at_once;
use self::paused::one_is_paused_beyond_its_lease;

/// Runs the demo.
///
/// # Errors
/// A worker, the cluster or the database failed before the demo finished.
pub async fn run(harness: &mut Harness, endpoints: &[String], db: Option<&str>) -> Result<(), DemoError> {
    let client = harness.credentials.client(endpoints)?;
    let file = harness.directory().join("invoices.db").to_string_lossy().into_owned();
    let demo = Demo { client, endpoints: endpoints.join(","), db: db.unwrap_or(&file).to_owned() };
    two_start_at_once(harness, &demo).await?;
    one_is_paused_beyond_its_lease(harness, &demo).await
}

/// What both chapters share.
struct Demo {
    client: holdfast_client::Client,
    endpoints: String,
    db: String,
}
