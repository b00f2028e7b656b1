//! The message for a call that no node has answered: the cause, the effect, what to do, and then the details.

use holdfast_client::Unanswered;

pub(super) const CHECK_ENDPOINTS: &str =
    "Is the cluster up, and do --endpoints (HOLDFAST_ENDPOINTS) name its nodes?";
const CHECK_STATUS: &str = "`holdfast cluster status` shows which nodes answer.";
/// The text of a failed connection, before the operating system's reason.
const NOT_CONNECTED: &str = "tcp connect error: ";

/// `alternative` is what still works while one node runs.
pub(crate) fn message(unanswered: &Unanswered, alternative: Option<&str>) -> String {
    let effect = match unanswered.may_have_happened {
        true => "It may have been done; repeating it is safe, with the same token if it has one",
        false => "Nothing was done",
    };
    with_effect(unanswered, effect, alternative)
}

/// Like [`message`], for a caller that knows better what has happened.
pub(crate) fn with_effect(unanswered: &Unanswered, effect: &str, alternative: Option<&str>) -> String {
    let failures = || unanswered.said.iter().map(|(_, failure)| failure.as_str());
    let (cause, advice, alternative) = if failures().any(is_left_out)
        && failures().filter(|it| is_no_leader(it)).all(is_left_out)
    {
        let advice = "`holdfast cluster status` shows the cause, and which nodes are ready.";
        ("the nodes that responded cannot use the cluster's leader", advice, None)
    } else if failures().any(is_no_leader) {
        let cause = "the cluster has no leader; it needs a majority of its nodes to run and reach each other";
        (cause, CHECK_STATUS, alternative)
    } else if failures().any(|failure| failure.starts_with("no answer within")) {
        let cause =
            "no node answered in time; the cluster may have lost its majority, or be overloaded or cut off";
        (cause, CHECK_STATUS, alternative)
    } else if !unanswered.said.is_empty() && failures().all(|failure| failure.contains(NOT_CONNECTED)) {
        ("no node can be reached", CHECK_ENDPOINTS, None)
    } else {
        return format!("{unanswered}. {CHECK_ENDPOINTS}");
    };
    let alternative = alternative.map(|text| format!(" {text}.")).unwrap_or_default();
    let details: Vec<_> =
        unanswered.said.iter().map(|(url, failure)| format!("{url}: {}", shortened(failure))).collect();
    format!("{cause}. {effect}. {advice}{alternative} ({})", details.join("; "))
}

/// Whether no program listens at the endpoints. Any other failure may be that of the network.
pub(crate) fn is_refused(unanswered: &Unanswered) -> bool {
    unanswered.said.iter().all(|(_, failure)| shortened(failure).starts_with("Connection refused"))
}

fn is_no_leader(failure: &str) -> bool {
    failure.ends_with("(no_leader)")
}

/// Whether the node rejects requests although the cluster may have a leader.
fn is_left_out(failure: &str) -> bool {
    failure.contains("has diverged") || failure.contains("cannot reach the leader")
}

fn shortened(failure: &str) -> &str {
    failure.split_once(NOT_CONNECTED).map_or(failure, |(_, reason)| reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEAD: &str = "client error (Connect): tcp connect error: Connection refused";

    fn of(failures: &[&str]) -> String {
        let said = failures.iter().zip(["a", "b"]).map(|(failure, url)| (url.into(), (*failure).into()));
        message(&Unanswered { may_have_happened: false, said: said.collect() }, Some("Try --stale"))
    }

    #[test]
    fn the_cause_comes_first_and_the_endpoints_last() {
        for (failure, cause) in [
            ("No leader (no_leader)", "the cluster has no leader"),
            ("no answer within 9 ms", "no node answered"),
        ] {
            let text = of(&[DEAD, failure]);
            let end = format!(
                "Nothing was done. {CHECK_STATUS} Try --stale. (a: Connection refused; b: {failure})"
            );
            assert!(text.starts_with(cause) && text.ends_with(&end), "{text}");
        }
    }

    #[test]
    fn a_node_that_is_left_out_is_not_reported_as_a_cluster_without_a_leader() {
        for failure in ["this node has diverged (no_leader)", "this node cannot reach the leader (no_leader)"]
        {
            assert!(of(&[DEAD, failure]).starts_with("the nodes that responded cannot use"));
        }
    }

    #[test]
    fn no_alternative_is_offered_when_no_node_runs() {
        let expected =
            format!("no node can be reached. Nothing was done. {CHECK_ENDPOINTS} (a: Connection refused)");
        assert_eq!(of(&[DEAD]), expected);
    }
}
