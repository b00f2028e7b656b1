//! What `scripts/rolling-restart` restarts, and when it continues, with mocks of the cluster and the clock.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use tempfile::TempDir;

pub(super) const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/rolling-restart");
const MOCKS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/system/cluster/rolling_restart_mocks.sh");
/// All modes share the decision, so most cases run only in this one, which is the fastest.
const KUBERNETES: &[&str] = &["--kubernetes", "holdfast"];
const ALL_MODES: &[&[&str]] = &[&["--command", "record_restart"], &["--compose"], KUBERNETES];

/// The status that a node reports about a healthy cluster, whose members have these versions.
fn status(node: u64, versions: &[&str], matches: Option<&str>) -> String {
    let members = (1..).zip(versions).map(|(id, version)| {
        format!(
            r#"{{"id":{id},"peer_addr":"n{id}:7201","voter":true,"client_url":"n{id}","version":"{version}","speaks":{{"newest":6}},"lag":0}}"#
        )
    });
    let members = Vec::from_iter(members).join(",");
    let matches = matches.map(|matches| format!(r#","replica_matches":{{{matches}}}"#)).unwrap_or_default();
    format!(r#"{{"node_id":{node},"leader_id":2,"members":[{members}],"health":{{"reasons":[]}}{matches}}}"#)
}

fn compared(matches: &str) -> String {
    status(1, &["0.10.0", "0.8.0", "0.7.0"], Some(matches))
}

#[derive(Clone, Copy)]
enum Outcome {
    Continues,
    Stops,
}

/// Runs the script with the mocks, whose files are in `directory`.
fn run_script(mode: &[&str], directory: &Path) -> Output {
    let mut script = Command::new(SCRIPT);
    script.args(mode).current_dir(directory);
    script.envs([("BASH_ENV", MOCKS), ("HOLDFAST_BIN", "holdfast"), ("HOLDFAST_ENDPOINTS", "n2")]);
    script.output().unwrap()
}

/// Restarts two nodes. The first one gives these responses after its restart, and the other always reports a match.
#[track_caller]
fn assert_outcome(modes: &[&[&str]], responses: &[String], outcome: Outcome, message: &str) {
    for &mode in modes {
        let directory = TempDir::new().unwrap();
        let path = |name| directory.path().join(name);
        fs::write(path("leader"), status(2, &["0.9.0"; 2], Some(r#""1":true"#))).unwrap();
        fs::write(path("responses"), responses.join("\n")).unwrap();
        let output = run_script(mode, directory.path());
        let restarts = fs::read_to_string(path("restarts")).unwrap_or_default().lines().count();
        let (expected, text) = match outcome {
            Outcome::Continues => ((Some(0), 2), &output.stdout),
            Outcome::Stops => ((Some(1), 1), &output.stderr),
        };
        assert_eq!((output.status.code(), restarts), expected, "{mode:?}: {output:?}");
        assert!(String::from_utf8_lossy(text).contains(message), "{mode:?}: {output:?}");
    }
}

#[test]
fn it_continues_once_the_restarted_node_reports_a_match() {
    assert_outcome(
        ALL_MODES,
        &[compared(""), String::new(), compared(r#""2":true"#)],
        Outcome::Continues,
        "matches",
    );
}

#[test]
fn it_stops_on_a_mismatch_with_any_member() {
    assert_outcome(
        &[KUBERNETES],
        &[compared(""), compared(r#""2":true,"3":false"#)],
        Outcome::Stops,
        "the replicas differ",
    );
}

#[test]
fn it_gives_up_if_the_node_falls_silent_during_the_wait() {
    assert_outcome(&[KUBERNETES], &[compared("")], Outcome::Stops, "no match within 180 s");
}

#[test]
fn it_does_not_wait_for_a_node_that_cannot_report_a_match() {
    assert_outcome(ALL_MODES, &[], Outcome::Continues, "cannot be queried");
    for (response, why) in [
        (status(1, &["0.9.0"], Some("")), "is the only member"),
        (status(1, &["0.8.0", "0.9.0"], None), "is older than 0.9.0"),
        (status(1, &["0.9.0", "0.7.0"], Some("")), "peers that are older than 0.8.0"),
    ] {
        assert_outcome(&[KUBERNETES], &[response], Outcome::Continues, why);
    }
}

#[test]
fn one_failed_or_incomplete_query_does_not_decide_whether_it_waits() {
    assert_outcome(
        &[KUBERNETES],
        &[String::new(), compared(r#""2":false"#)],
        Outcome::Stops,
        "the replicas differ",
    );
    let responses = ["unknown", "0.7.0"].map(|peer| status(1, &["0.9.0", peer], Some("")));
    assert_outcome(&[KUBERNETES], &responses, Outcome::Continues, "older than 0.8.0");
}

#[test]
fn a_member_without_a_compose_service_of_its_name_is_restarted_and_queried_at_its_peer_host() {
    let directory = TempDir::new().unwrap();
    let path = |name| directory.path().join(name);
    let leader = status(2, &["0.9.0"; 2], Some(r#""4":true"#))
        .replace(r#""id":1,"#, r#""id":4,"#)
        .replace("n2:7201", "10.0.0.2:7201");
    fs::write(path("leader"), leader).unwrap();
    fs::write(path("responses"), status(4, &["0.9.0"; 2], Some(r#""2":true"#))).unwrap();
    let output = run_script(&["--compose"], directory.path());
    assert!(output.status.success(), "{output:?}");
    assert_eq!(fs::read_to_string(path("restarts")).unwrap(), "docker compose n1\ndocker compose n2\n");
    assert!(String::from_utf8_lossy(&output.stdout).contains("node 4 matches"), "{output:?}");
}

#[test]
fn a_command_gets_the_id_and_the_peer_host_of_each_member() {
    // Node 4 has replaced node 1, so its id does not name its machine.
    let leader = status(2, &["0.9.0"; 2], None)
        .replace(r#""id":1,"#, r#""id":4,"#)
        .replace("n2:7201", "[fd00::2]:7201");
    for (command, restarts) in [
        ("record_restart {id} {host} root@{host}", "4 n1 root@n1\n2 fd00::2 root@fd00::2\n"),
        ("host=own-{id}; record_restart ${host} {host}", "own-4 n1\nown-2 fd00::2\n"),
    ] {
        let directory = TempDir::new().unwrap();
        fs::write(directory.path().join("leader"), &leader).unwrap();
        let output = run_script(&["--command", command, "--skip-comparison"], directory.path());
        assert!(output.status.success(), "{output:?}");
        assert_eq!(fs::read_to_string(directory.path().join("restarts")).unwrap(), restarts);
    }
}

/// Runs `--compose` on a cluster with this status, and returns the tool and the service of each restart.
fn compose_restarts(directory: &Path, leader: &str) -> String {
    fs::write(directory.join("leader"), leader).unwrap();
    let output = run_script(&["--compose", "--skip-comparison"], directory);
    assert!(output.status.success(), "{output:?}");
    fs::read_to_string(directory.join("restarts")).unwrap()
}

#[test]
fn a_member_is_restarted_at_its_peer_host_even_if_another_service_is_named_after_its_id() {
    let directory = TempDir::new().unwrap();
    // Node 2 has replaced node 1 in the service n1, and the service n2 was added later for node 3.
    let leader = status(2, &["0.9.0"; 2], None)
        .replace(r#""id":2,"#, r#""id":3,"#)
        .replace(r#""id":1,"#, r#""id":2,"#);
    assert_eq!(compose_restarts(directory.path(), &leader), "docker compose n2\ndocker compose n1\n");
}

#[test]
fn it_uses_docker_compose_with_a_hyphen_only_if_the_plugin_is_missing() {
    let leader = status(2, &["0.9.0"; 2], None);
    let directory = TempDir::new().unwrap();
    assert_eq!(compose_restarts(directory.path(), &leader), "docker compose n1\ndocker compose n2\n");

    let directory = TempDir::new().unwrap();
    fs::write(directory.path().join("without-plugin"), "").unwrap();
    assert_eq!(compose_restarts(directory.path(), &leader), "docker-compose n1\ndocker-compose n2\n");
}
