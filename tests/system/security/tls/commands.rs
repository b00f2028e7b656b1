//! `holdfast certs`, and other commands with certificates.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::time::Duration;

use holdfast_tests::Setup;
use holdfast_tls::{Authority, Subject, Validity};
use tokio::io::{AsyncBufReadExt, BufReader};

use super::{Certs, https, stdout_of};

#[test]
fn certs_overwrites_no_foreign_file_and_explains_errors() {
    let certs = Certs::new();
    for key in ["ca.key", "node/tls.key", "olga/tls.key"] {
        assert_eq!(fs::metadata(certs.path(key)).unwrap().permissions().mode() & 0o777, 0o600, "{key}");
    }
    certs.fails("certs ca", 1, "already exists");
    certs.fails("certs operator billing", 1, "--out");
    certs.fails("certs node n1 --out .", 1, "--out");
    certs.fails("certs client a --ca billing", 1, "holdfast certs ca");
    certs.fails("certs client ../a", 64, "1 to 64 letters");
    certs.fails("certs node n1 --host n1:7101", 64, "without scheme and port");
    certs.fails("certs client a --valid-for 99999999d", 64, "1s to 36500d");
    certs.fails("serve --node-id 1 --data-dir data --certs billing", 64, "not of a node");
}

#[test]
fn renew_replaces_what_expires_within_30_days_unless_it_is_revoked() {
    let certs = Certs::new();
    certs.ok("certs node soon --host a.example --valid-for 29d");
    certs.ok("certs client later --valid-for 31d");
    certs.ok("certs revoke olga");
    let read = || ["soon", "later", "olga"].map(|name| fs::read(certs.path(name).join("tls.key")).unwrap());
    let before = read();
    assert!(certs.ok("certs renew .").contains("for a.example, soon, localhost"));
    let changed: Vec<_> = read().iter().zip(&before).map(|(now, before)| now != before).collect();
    assert_eq!(changed, [true, false, false]);
}

#[test]
fn renew_warns_about_an_unusable_key_with_a_command_that_replaces_it() {
    let certs = Certs::new();
    certs.ok("certs client shop --out shop's");
    let warnings = |line| {
        let output = certs.command(line).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    for (key, line, problem) in [
        (Vec::new(), "certs renew", "tls.key is empty"),
        (fs::read(certs.path("node/tls.key")).unwrap(), "certs renew --scheduled", "tls.key does not match"),
    ] {
        fs::write(certs.path("shop's/tls.key"), key).unwrap();
        let warning = warnings(line);
        assert!(warning.contains(problem), "{warning}");
        let repair = warning.split('`').nth(1).unwrap().replacen("holdfast", "\"$0\"", 1);
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &repair]).arg(holdfast_tests::holdfast()).current_dir(certs.path("."));
        assert!(shell.status().unwrap().success(), "{repair}");
        assert_eq!(warnings(line), "");
    }
}

#[test]
fn a_scheduled_renewal_keeps_client_lifetimes_and_skips_short_ones() {
    let hours = |count: u64| Duration::from_secs(count * 3_600);
    let certs = Certs::new();
    let ca = Authority::open(&certs.path(".")).unwrap();
    let fresh = Validity::days(2);
    let aged = Validity { from: fresh.from - hours(24), until: fresh.until - hours(24) };
    ca.issue(&Subject::client("due").unwrap(), aged, &certs.path("due")).unwrap();
    certs.ok("certs client guest --valid-for 47h");
    certs.ok("certs operator oncall --valid-for 2h");
    certs.ok("certs node brief --valid-for 2h");

    let report = certs.ok("certs renew --scheduled");
    for (name, outcome, lifetime) in [
        ("due", "client", 48),
        ("guest", "skipped", 47),
        ("oncall", "skipped", 2),
        ("brief", "node", 365 * 24),
    ] {
        assert!(report.contains(&format!("{name}: {outcome}")), "{report}");
        assert_eq!(ca.inspect(&certs.path(name)).unwrap().lifetime(), hours(lifetime), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dev_secure_prints_the_clients_variables() {
    let certs = Certs::new();
    let mut dev = tokio::process::Command::from(certs.command("dev --secure --base-port 0 --data-dir dev"));
    let mut dev = dev.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let (mut lines, mut acquire) =
        (BufReader::new(dev.stdout.take().unwrap()).lines(), certs.command("acquire db"));
    while let Some(line) = lines.next_line().await.unwrap().filter(|line| line != "ready") {
        acquire.envs(line.strip_prefix("export ").and_then(|line| line.split_once('=')));
    }
    assert_eq!(acquire.get_envs().count(), 2);
    stdout_of(acquire.output().unwrap());
    assert!(!acquire.env("HOLDFAST_CERTS", "olga").output().unwrap().status.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn join_works_over_tls_and_recover_detects_a_tls_peer() {
    let certs = Certs::new();
    let cluster = certs.start(Setup::nodes(1)).await;
    let joiner =
        cluster.newcomer(2, [vec!["--join".into(), https(cluster.node(1))], certs.args("only")].concat());
    joiner.start();
    certs.ok(&format!("cluster add 2 --certs olga --endpoints {}", https(cluster.node(1))));
    cluster.node(1).kill();
    let recover = format!("recover --yes --node-id 1 --data-dir {}", cluster.node(1).data_dir().display());
    certs.fails(&recover, 1, "node 2 responds");
}
