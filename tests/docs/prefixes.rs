//! Follows the manual's steps for moving a prefix, with a fresh cluster and a completed run.

use holdfast_tests::Cluster;

use crate::terminal::Terminal;
use crate::{block_of, text};

const PAGE: &str = "docs/operate/several-clusters.md";

#[tokio::test]
async fn a_prefix_with_a_completed_run_moves_to_a_fresh_cluster_as_the_page_shows() {
    let (main, billing) = (Cluster::start(1).await, Cluster::start(1).await);
    let mut terminal = Terminal::new(main.client(1).url().to_owned());
    terminal.replace("$MAIN", main.client(1).url());
    terminal.replace("$BILLING", billing.client(1).url());
    // The move fails instead of waiting if the earlier steps have left anything in its way.
    terminal.replace("--wait 10m", "");
    let job = "holdfast lock jobs/nightly --once 24h -- echo ran";
    terminal.run(job, "ran\n").unwrap();

    terminal.play(&text(PAGE)).unwrap();
    let job = format!("HOLDFAST_ENDPOINTS=$BILLING {job}");
    terminal.run(&format!("{job} || test $? = 78 && echo foreign"), "foreign\n").unwrap();

    terminal.run(&block_of(PAGE, "sh", "--fences-above"), "").unwrap();
    terminal.run(&job, "ran\n").unwrap();
}
