//! Explains a request that got no usable response: the cause, the effect, what to do, and then the details.
//!
//! The cause is chosen by matching messages from `holdfast-client` and the server, so change them together.

use holdfast_client::Unanswered;

pub(crate) const CHECK_ENDPOINTS: &str =
    "Check that the cluster is running and that --endpoints (HOLDFAST_ENDPOINTS) lists its nodes.";
const CHECK_STATUS: &str = "`holdfast cluster status` shows which nodes are reachable.";
const CHECK_READINESS: &str = "`holdfast cluster status` shows the cause, and which nodes are ready.";
const FREE_MEMORY: &str = "Release locks that have leaked, or give the nodes more memory. `holdfast cluster status` shows what uses the memory, \
    and docs/operate/memory.md has the steps.";
const CHECK_DISK: &str = "Try again. If the error persists, check the node's log for a full or slow disk.";
/// How the client library begins the description of a failed connection.
const NOT_CONNECTED: &str = "cannot connect: ";

/// The start of a failure's description, its cause and the advice, for the failures that a wrong endpoint produces.
const CONNECTION_FAILURES: [(&str, &str, &str); 4] = [
    (
        "the response is not HTTP",
        "the server does not speak HTTP",
        "Check that --endpoints (HOLDFAST_ENDPOINTS) has the client port (7101 by default), not the Redis or Sentinel port.",
    ),
    (
        "the connection was closed",
        "the server closed the connection",
        "Check that --endpoints (HOLDFAST_ENDPOINTS) has the client port (7101 by default), not the peer port (7201). \
         If it does, check the node's log and any proxy in front of the node.",
    ),
    (NOT_CONNECTED, "no node can be reached", CHECK_ENDPOINTS),
    (
        "cannot resolve",
        "no node can be reached, because the DNS lookup failed",
        "Check the host names in --endpoints (HOLDFAST_ENDPOINTS), and this machine's name servers.",
    ),
];

/// `alternative` is what still works while one node runs.
pub(crate) fn message(unanswered: &Unanswered, alternative: Option<&str>) -> String {
    let effect = match unanswered.may_have_happened {
        true => "The request may have been applied. It is safe to retry, with the same token if it has one",
        false => "Nothing was changed",
    };
    with_effect(unanswered, effect, alternative)
}

/// Like [`message`], for a caller that knows better what has happened.
pub(crate) fn with_effect(unanswered: &Unanswered, effect: &str, alternative: Option<&str>) -> String {
    let failures = || unanswered.said.iter().map(|(_, failure)| failure.as_str());
    let node_error = node_error(unanswered);
    let (cause, advice, alternative) = if let Some((reason, "no_space")) = &node_error {
        (
            reason.as_str(),
            if reason.contains("low on memory") { FREE_MEMORY } else { advice_for("no_space") },
            None,
        )
    } else if failures().any(is_left_out) && failures().filter(|it| is_no_leader(it)).all(is_left_out) {
        ("the nodes that responded cannot use the cluster's leader", CHECK_READINESS, None)
    } else if failures().any(is_no_leader) {
        let cause = "the cluster has no leader; it needs a majority of its nodes to run and reach each other";
        (cause, CHECK_STATUS, alternative)
    } else if let Some((reason, code)) = &node_error {
        // `cluster status` cannot help with a node that is still starting.
        let advice = if reason.contains("still opening") { CHECK_DISK } else { advice_for(code) };
        (reason.as_str(), advice, None)
    } else if failures().any(|failure| failure.starts_with("no response within")) {
        let cause = "no node responded in time; the cluster may have lost its majority, or be overloaded or unreachable";
        (cause, CHECK_STATUS, alternative)
    } else if failures().any(|failure| failure.starts_with("the node is not ready")) {
        ("no node is ready", CHECK_STATUS, alternative)
    } else if failures().any(|failure| failure.ends_with("from a proxy")) {
        let advice = "Check that the nodes behind the proxy are running, and read the proxy's log.";
        ("a proxy returned an error instead of a node's response", advice, None)
    } else if let Some((cause, advice)) = connection_failure(unanswered) {
        let default_port = "A URL without a port uses 80 or 443, but nodes listen on 7101 by default";
        (cause, advice, unanswered.said.iter().any(|(url, _)| !has_port(url)).then_some(default_port))
    } else if unanswered.said.is_empty() {
        return format!("the timeout expired before any node responded. {effect}. Set a longer --timeout");
    } else {
        ("no endpoint returned a usable response", CHECK_ENDPOINTS, None)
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

/// Whether advice about a lost quorum can apply. It would mislead if only connections have failed, or a disk is full.
pub(crate) fn may_lack_quorum(unanswered: &Unanswered) -> bool {
    connection_failure(unanswered).is_none() && !matches!(node_error(unanswered), Some((_, "no_space")))
}

/// The reason and code of an error that a node returned. A full disk takes precedence, because it can cause the others.
fn node_error(unanswered: &Unanswered) -> Option<(String, &str)> {
    let errors = unanswered.said.iter().filter_map(|(_, failure)| split_code(failure));
    let (detail, code) = errors.min_by_key(|(_, code)| *code != "no_space")?;
    let sentence = detail.split(". ").next().unwrap_or_default().trim_end_matches('.');
    let mut letters = sentence.strip_prefix("No leader is available: ").unwrap_or(sentence).chars();
    let first = letters.next()?.to_lowercase();
    Some((format!("{first}{} ({code})", letters.as_str()), code))
}

/// Splits a node's error, which the client library describes as `DETAIL (CODE)`.
fn split_code(failure: &str) -> Option<(&str, &str)> {
    let (detail, code) = failure.strip_suffix(')')?.rsplit_once(" (")?;
    let is_code = code.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    is_code.then_some((detail, code))
}

fn advice_for(code: &str) -> &'static str {
    match code {
        "no_space" => {
            "Free some space on the nodes' data disks, or enlarge them. `holdfast cluster status` shows which nodes are affected."
        }
        "queue_full" | "rate_limited" => "Try again later.",
        "request_timeout" => "Check the network and any proxy between this machine and the node.",
        "internal" => "The node's log has the details.",
        _ => "Try again. If the error persists, check `holdfast cluster status` and the node's log.",
    }
}

/// The cause and the advice, if the connection has failed at every endpoint.
fn connection_failure(unanswered: &Unanswered) -> Option<(&'static str, &'static str)> {
    let row_of =
        |failure: &str| CONNECTION_FAILURES.iter().position(|(start, ..)| failure.starts_with(start));
    let rows: Option<Vec<_>> = unanswered.said.iter().map(|(_, failure)| row_of(failure)).collect();
    let (_, cause, advice) = CONNECTION_FAILURES[rows?.into_iter().min()?];
    Some((cause, advice))
}

fn has_port(url: &str) -> bool {
    let authority = url.split('/').nth(2).unwrap_or(url);
    authority.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
}

/// The code alone does not tell, because a node also returns it for other reasons, such as overload or a split brain.
fn is_no_leader(failure: &str) -> bool {
    let is_about_leader = |detail: &str| detail.contains("leader") && !detail.contains("split brain");
    failure.strip_suffix("(no_leader)").is_some_and(|detail| is_about_leader(detail) || is_left_out(detail))
}

/// Whether the node rejects requests although the cluster may have a leader.
fn is_left_out(failure: &str) -> bool {
    failure.contains("has diverged") || failure.contains("cannot reach the leader")
}

fn shortened(failure: &str) -> &str {
    failure.strip_prefix(NOT_CONNECTED).unwrap_or(failure)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEAD: &str = "cannot connect: Connection refused";

    fn of(failures: &[&str]) -> String {
        let said = failures.iter().zip(["a:1", "b:1"]).map(|(failure, url)| (url.into(), (*failure).into()));
        message(&Unanswered { may_have_happened: false, said: said.collect() }, Some("Try --stale"))
    }

    #[test]
    fn the_cause_comes_first_and_the_endpoints_last() {
        for (failure, cause) in [
            ("No leader (no_leader)", "the cluster has no leader"),
            ("no response within 9ms", "no node responded"),
        ] {
            let text = of(&[DEAD, failure]);
            let end = format!(
                "Nothing was changed. {CHECK_STATUS} Try --stale. (a:1: Connection refused; b:1: {failure})"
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
    fn the_reason_of_a_node_that_responded_comes_first() {
        for (failure, start) in [
            (
                "This node is overloaded: it is busy (no_leader)",
                "this node is overloaded: it is busy (no_leader). ",
            ),
            (
                "No leader is available: split brain: stop one (no_leader)",
                "split brain: stop one (no_leader). ",
            ),
            ("The outcome is unknown: timed out (unknown_outcome)", "the outcome is unknown: timed out (unk"),
            (
                "The request failed because of a bug (internal)",
                "the request failed because of a bug (internal). ",
            ),
            ("The request's body did not arrive (request_timeout)", "the request's body did not arrive (req"),
            ("The lock's queue is full. Try later. (queue_full)", "the lock's queue is full (queue_full). "),
            ("Something is new (of_the_future)", "something is new (of_the_future). "),
            ("status 502 from a proxy", "a proxy returned an error"),
        ] {
            let text = of(&["cannot connect: Connection refused (os error 111)", failure]);
            assert!(text.starts_with(start) && !text.contains("--endpoints"), "{text}");
        }
    }

    #[test]
    fn a_full_disk_is_the_cause_whatever_the_other_nodes_return() {
        let full = "This cluster is low on disk space: node 1 has almost no free space (no_space)";
        for other in [full, DEAD, "No leader (no_leader)", "no response within 9ms", "Cut (unknown_outcome)"]
        {
            let text = of(&[other, full]);
            assert!(text.starts_with("this cluster is low on disk space: node 1"), "{text}");
            assert!(text.contains("Free some space") && !text.contains("--endpoints"), "{text}");
        }
        let said = vec![("a:1".into(), full.into())];
        assert!(!may_lack_quorum(&Unanswered { may_have_happened: false, said }));
    }

    #[test]
    fn the_advice_for_a_node_that_is_still_starting_points_to_its_disk() {
        let text =
            of(&[DEAD, "This node is still opening its data directory. Try another node. (no_leader)"]);
        assert!(text.contains("full or slow disk") && !text.contains("cluster status"), "{text}");
    }

    #[test]
    fn a_failed_lookup_is_the_cause_only_if_it_affects_every_endpoint() {
        let unknown = "cannot resolve the host name: not known";
        assert!(of(&[unknown]).contains("DNS"));
        assert!(!of(&[unknown, DEAD]).contains("DNS"));
    }

    #[test]
    fn a_missing_port_is_pointed_out() {
        for (url, is_missing) in [("http://a", true), ("http://[::1]", true), ("http://a:1/locks", false)] {
            let unanswered = Unanswered { may_have_happened: false, said: vec![(url.into(), DEAD.into())] };
            assert_eq!(message(&unanswered, None).contains("without a port"), is_missing, "{url}");
        }
    }

    #[test]
    fn no_alternative_is_offered_when_no_node_runs() {
        let expected = format!(
            "no node can be reached. Nothing was changed. {CHECK_ENDPOINTS} (a:1: Connection refused)"
        );
        assert_eq!(of(&[DEAD]), expected);
    }
}
