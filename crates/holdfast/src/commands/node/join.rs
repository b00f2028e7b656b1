//! `holdfast serve --join`: asks a cluster to add this node.

use std::time::Duration;

use holdfast_client::api::ErrorCode;
use holdfast_client::{CallError, Client, Credentials};
use holdfast_server::Candidate;

/// How long the first round of asking all members may take. The time then doubles, so that a slow DNS lookup fits into a round.
const FIRST_ROUND: Duration = Duration::from_secs(10);
const ROUND_MAX: Duration = Duration::from_secs(80);
/// The timeout for checking that a directory with data belongs to the cluster.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(300);

/// Retries the join request until a member accepts it. A node with data is already a member, and only verifies the
/// cluster id.
pub(crate) async fn join(candidate: Candidate) -> Result<(), String> {
    if let Some(own) = &candidate.cluster {
        return check_cluster(&client(&candidate, CHECK_TIMEOUT)?, own).await;
    }
    let mut round = FIRST_ROUND;
    loop {
        let error = match client(&candidate, round)?.join_cluster(&candidate.request).await {
            Ok(_) => {
                tracing::info!(
                    node_id = candidate.request.id,
                    "joined the cluster as a learner; catching up"
                );
                return Ok(());
            }
            Err(error) => error,
        };
        match error {
            CallError::Refused(refusal) if refusal.code != Some(ErrorCode::ChangeInProgress) => {
                return Err(format!("the cluster rejected this node's join request: {}", refusal.detail));
            }
            error => tracing::warn!(%error, urls = ?candidate.urls, "cannot join the cluster yet; retrying"),
        }
        round = (round * 2).min(ROUND_MAX);
        tokio::time::sleep(PAUSE).await;
    }
}

fn client(candidate: &Candidate, timeout: Duration) -> Result<Client, String> {
    let builder = Client::builder().endpoints(candidate.urls.clone()).timeout(timeout);
    // The node's certificate authorizes the join. An API key from the environment would override it.
    let builder = match &candidate.certificates {
        Some(certificates) => builder.certificates(certificates.clone()),
        None => builder.credentials(Credentials::from_env().map_err(|error| format!("--join: {error}"))?),
    };
    builder.build().map_err(|error| format!("--join: {error}"))
}

async fn check_cluster(client: &Client, own: &str) -> Result<(), String> {
    let Ok(response) = client.cluster().await else { return Ok(()) }; // The peer handshake checks it too.
    match response.value.cluster_id {
        Some(theirs) if !own.is_empty() && theirs != own => Err(format!(
            "the data directory belongs to cluster {own}, but --join points to cluster {theirs}. To join that cluster, \
             use an empty data directory. To start the node in its current cluster, remove --join"
        )),
        _ => {
            tracing::info!("--join is ignored: the data directory already belongs to a cluster");
            Ok(())
        }
    }
}
