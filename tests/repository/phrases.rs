//! Released scripts, clients and recipes match some phrases in our messages, so a rewording must keep them.
//!
//! An ordinary test does not protect such a phrase, because whoever rewords the message updates its test too. A copy of an
//! old script on an operator's machine is not updated.

use std::path::Path;

use crate::files;

/// What matches the phrase, the file that produces it, and the phrase. A quote marks the start or end of the message.
const MATCHED: &[(&str, &str, &str)] = &[
    ("applications", "guards/mysql.sql", "'stale fence"),
    ("applications", "guards/object-write", "\"stale fence"),
    ("applications", "guards/postgresql.sql", "'stale fence"),
    ("applications", "guards/sqlite.sql", "'stale fence"),
    ("applications", "crates/holdfast-redis/src/protocol/error_kind.rs", "\"HOLDFAST\""),
    ("applications", "crates/holdfast-server/src/redis/resp_connection.rs", "\"the outcome is unknown"),
    ("applications", "crates/holdfast-service/src/redis/errors.rs", "\"the outcome is unknown"),
    (
        "applications",
        "crates/holdfast-service/src/redis/upstream/forward/gate.rs",
        "\"the outcome is unknown",
    ),
    ("runbooks", "crates/holdfast-replica/src/membership/other_clusters.rs", "\"split brain"),
    ("test scripts", "crates/holdfast/src/commands/tools/check.rs", "\"clean: "),
    ("replace-volume", "crates/holdfast-replica/src/membership/members.rs", "is no member"),
    ("the command line", "crates/holdfast-replica/src/propose/error.rs", "low on memory"),
    ("top", "crates/holdfast-replica/src/requests/cluster_health.rs", "the others may still serve\""),
    ("the command line", "crates/holdfast-server/src/routes/router.rs", "\"There is nothing at this path"),
    ("the command line", "crates/holdfast-replica/src/runtime/directory_refusal.rs", "has diverged"),
    ("the command line", "crates/holdfast-replica/src/raft/leadership.rs", "cannot reach the leader"),
    ("the command line", "crates/holdfast-replica/src/propose/error.rs", "\"no leader is available: "),
    ("the command line", "crates/holdfast-server/src/routes.rs", "still opening"),
    ("the command line", "crates/holdfast-client/src/http/classify.rs", "from a proxy\""),
    ("the command line", "crates/holdfast-client/src/http/classify.rs", "\"no response within"),
    ("the command line", "crates/holdfast-client/src/http/classify.rs", "\"cannot resolve"),
    ("the command line", "crates/holdfast-client/src/http/diagnose.rs", "\"cannot connect: "),
    ("the command line", "crates/holdfast-client/src/http/diagnose.rs", "\"the response is not HTTP"),
    ("the command line", "crates/holdfast-client/src/http/diagnose.rs", "\"the connection was closed"),
    ("the command line", "crates/holdfast-client/src/calls/attempt.rs", "\"the node is not ready"),
    ("the command line", "crates/holdfast-service/src/checks/authorize.rs", "caught up with a leader"),
    ("rolling-restart", "crates/holdfast-server/src/routes/health.rs", "\"[+] "),
    ("rolling-restart", "crates/holdfast-server/src/routes/health.rs", "\"[-] "),
    ("rolling-restart", "crates/holdfast-server/src/routes/health.rs", "\"[!] {}: "),
    ("rolling-restart", "crates/holdfast-replica/src/requests/checks.rs", "\"certificates\""),
    (
        "rolling-restart",
        "crates/holdfast-replica/src/maintenance/comparison/ledger.rs",
        "the replicas differ at log index",
    ),
    ("rolling-restart", "crates/holdfast-server/src/tls.rs", "previous files stay in use"),
    ("rolling-restart", "crates/holdfast-tls/src/expiry.rs", "has expired"),
    ("upgrades.md", "crates/holdfast-replica/src/start/open.rs", "\"the data directory is of a cluster"),
    ("upgrades.md", "crates/holdfast-replica/src/network/compatibility.rs", ", but this program supports "),
    ("upgrades.md", "crates/holdfast-replica/src/network/admission.rs", "cannot talk to node"),
    ("upgrades.md", "crates/holdfast-replica/src/membership/members.rs", "cannot be let in: the cluster is"),
    ("upgrades.md", "crates/holdfast-replica/src/membership/members.rs", ", does not reach node "),
    ("upgrades.md", "crates/holdfast-replica/src/raft/state_machine.rs", "\"the node stops before entry "),
];

/// A source file without its comments and unit tests.
fn code(path: &str) -> String {
    let text = files::text(Path::new(path));
    let lines = text.lines().take_while(|line| *line != "mod tests {").map(str::trim_start);
    let code = lines.filter(|line| !["//", "--", "# "].iter().any(|comment| line.starts_with(comment)));
    code.collect::<Vec<_>>().join("\n").replace("\\\n", "")
}

#[test]
fn messages_keep_the_phrases_that_released_versions_match() {
    let lost = MATCHED.iter().filter(|(_, path, phrase)| !code(path).contains(phrase));
    let findings: Vec<_> =
        lost.map(|(reader, path, phrase)| format!("{path}: `{phrase}`, matched by {reader}")).collect();
    files::none(&findings, "phrases that must not be reworded");
}

/// Released versions of `rolling-restart` ignore the health reasons with this opening, and wait for all others to clear.
#[test]
fn only_redis_capacity_warnings_start_with_the_words_the_redis() {
    let count = |path| code(path).matches("\"the Redis ").count();
    assert_eq!(count("crates/holdfast-service/src/metrics/redis.rs"), 3);
    assert_eq!(count("crates/holdfast-service/src/redis/upstream/node/health.rs"), 0);
    assert_eq!(count("crates/holdfast-service/src/redis/upstream/node/direct_writes.rs"), 0);
}
