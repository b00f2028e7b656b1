//! Certificates and keys in every client command, and the exit statuses of access control.

use std::process::Output;

use crate::certificate_cases::check_all;
use crate::fake::{Fake, Pki, Reply, agree, problem};
use crate::processes::{Notes, agreeing, holdfast, run, stderr, until};

/// One command for each way in which the program connects.
const COMMANDS: [&str; 9] = [
    "lock db -- true",
    "elect db -- true",
    "get db",
    "watch",
    "cluster status",
    "cluster backup @backup",
    "top --once",
    "bench single --seconds 1 --warm-up-seconds 0 --repetitions 1",
    "chaos --seconds 2 --clients 2 --history @history",
];

/// Omits the endpoint's scheme, so each command must choose TLS because of the certificates.
async fn run_secured(fake: &Fake, pki: &Pki, line: &str) -> Output {
    let (notes, mut command) = (Notes::new(), holdfast(&fake.url().replace("https://", "")));
    command.args(notes.script(line).split(' '));
    command.env("HOLDFAST_CERTS", pki.client_directory()).env("HOLDFAST_API_KEY", "hfk_secret");
    command.env("HOLDFAST_LOG_LEVEL", "trace");
    let output = run(command).await;
    assert!(!format!("{output:?}").contains("hfk_secret"), "{output:?}");
    output
}

fn assert_all_had_credentials(fake: &Fake) {
    for seen in fake.all().iter().filter(|seen| seen.path != "/readyz") {
        assert_eq!(seen.certificate.as_deref(), Some("billing"), "{seen:?}");
        assert_eq!(seen.authorization.as_deref(), Some("Bearer hfk_secret"), "{seen:?}");
    }
}

#[tokio::test]
async fn every_command_gives_77_for_a_missing_permission_or_a_bad_certificate() {
    let (ours, theirs) = (Pki::new(), Pki::new());
    let fake = Fake::start_tls(&ours, |_| problem(403, "forbidden")).await;
    for line in COMMANDS {
        for (pki, cause) in [(&ours, "(forbidden)"), (&theirs, "not issued by a trusted CA")] {
            let output = run_secured(&fake, pki, line).await;
            assert!(
                output.status.code() == Some(77) && stderr(&output).contains(cause),
                "{line}: {output:?}"
            );
        }
    }
    assert_all_had_credentials(&fake);
}

#[tokio::test]
async fn no_command_sends_a_key_in_the_clear_to_an_address_without_a_scheme() {
    let (fake, notes) = (agreeing(30_000).await, Notes::new());
    // Linux connects 0.0.0.0 to this machine, although it is not a loopback address.
    let endpoint = fake.url().replace("http://127.0.0.1", "0.0.0.0");
    for line in COMMANDS {
        let mut command = holdfast(&endpoint);
        command.args(notes.script(line).split(' ')).env("HOLDFAST_API_KEY", "hfk_secret");
        let output = run(command).await;
        assert!(!output.status.success() && stderr(&output).contains("http://"), "{line}: {output:?}");
    }
    assert!(fake.all().is_empty(), "{:?}", fake.all());
}

#[tokio::test]
async fn the_load_generators_use_the_credentials_on_their_own_connections() {
    let pki = Pki::new();
    for line in &COMMANDS[7..] {
        let fake = Fake::start_tls(&pki, |seen| agree(seen, 30_000)).await;
        let output = run_secured(&fake, &pki, line).await;
        assert!(output.status.success() && fake.all().len() > 1, "{line}: {output:?}");
        assert_all_had_credentials(&fake);
    }
}

#[tokio::test]
async fn a_health_check_verifies_the_node_only_if_it_has_credentials() {
    let pki = Pki::new();
    let fake = Fake::start_tls(&pki, |_| Reply::Body(200, String::new())).await;
    let line = format!("healthcheck --url {}/readyz", fake.url());
    assert!(run_secured(&fake, &pki, &line).await.status.success());
    assert_eq!(run_secured(&fake, &Pki::new(), &line).await.status.code(), Some(1));
    let mut plain = holdfast(&fake.url());
    plain.args(line.split(' '));
    assert!(run(plain).await.status.success());
}

#[tokio::test]
async fn a_key_file_overrides_the_variable_and_a_missing_one_is_a_usage_error() {
    let (fake, notes) = (agreeing(30_000).await, Notes::new());
    std::fs::write(notes.path("key"), "hfk_file\r\n").unwrap();
    for (file, status) in [("key", 0), ("missing", 64)] {
        let mut command = holdfast(&fake.url());
        command
            .args(["acquire", "db", "--api-key-file"])
            .arg(notes.path(file))
            .env("HOLDFAST_API_KEY", "hfk_variable");
        assert_eq!(run(command).await.status.code(), Some(status));
    }
    assert_eq!(fake.all()[0].authorization.as_deref(), Some("Bearer hfk_file"));
}

#[tokio::test]
async fn a_used_up_quota_exits_with_75_and_is_never_hidden_like_a_busy_lock() {
    for (status, code) in [(409, "quota_full"), (429, "rate_limited")] {
        let body = format!(r#"{{"code":"{code}","limit":3,"retry_after_ms":60000}}"#);
        let fake = Fake::replying([Reply::Body(status, body)]).await;
        let output =
            run(crate::processes::lock(&fake, &["--no-wait", "--quiet", "--busy-exit", "0"], "true")).await;
        assert_eq!(output.status.code(), Some(75));
        assert!(stderr(&output).contains(code) && !stderr(&output).contains("--any-limit"), "{output:?}");
    }
}

#[tokio::test]
async fn plain_http_ignores_proxy_variables_and_needs_no_ca_files() {
    let (fake, proxy, notes) = (agreeing(30_000).await, agreeing(30_000).await, Notes::new());
    let mut command = holdfast(&fake.url());
    command
        .args(["acquire", "db"])
        .envs(["http_proxy", "HTTP_PROXY", "ALL_PROXY"].map(|name| (name, proxy.url())));
    command.envs(["SSL_CERT_FILE", "SSL_CERT_DIR"].map(|name| (name, notes.path("missing"))));
    assert!(run(command).await.status.success());
    assert!(proxy.all().is_empty());
}

#[tokio::test]
async fn the_proven_caller_is_printed_beside_the_owner() {
    let (notes, mut dev) = (Notes::new(), holdfast(""));
    dev.args(["dev", "--secure", "--nodes", "1", "--base-port", "0", "--data-dir"]).arg(notes.path("data"));
    let _dev = dev.stdout(std::fs::File::create(notes.path("out")).unwrap()).spawn().unwrap();
    let printed = until("a ready node", || notes.read("out").filter(|text| text.contains("ready\n"))).await;
    let variables = printed.split_whitespace().filter_map(|word| word.split_once('='));
    let output_of = async |line: &str| {
        let mut command = holdfast("");
        command
            .args(line.split(' '))
            .envs(variables.clone().map(|(name, value)| (name, value.trim_matches('\''))));
        format!("{:?}", run(command).await)
    };
    output_of("acquire db --ttl 1h --owner me").await;
    output_of("session open --ttl 1h").await;
    for line in ["get db", "list", "session list", "acquire db", "lock db --no-wait -- true", "top --once"] {
        let output = output_of(line).await;
        assert!(output.contains(" (caller "), "{line}: {output}");
    }
}

#[tokio::test]
async fn the_cli_accepts_or_rejects_each_shared_certificate_directory_as_expected() {
    check_all(async |case| {
        let mut command = holdfast(&case.endpoint);
        command.args(["list", "--timeout", "60s", "--certs"]).arg(&case.certs);
        let output = run(command).await;
        match output.status.code() {
            Some(0) => Ok(()),
            Some(64 | 77) => Err(stderr(&output)),
            _ => panic!("{}: {output:?}", case.name),
        }
    })
    .await;
}

#[tokio::test]
async fn a_password_in_an_endpoint_is_accepted_by_every_command_and_never_printed() {
    let fake = Fake::start(|_| problem(403, "forbidden")).await;
    for line in COMMANDS.into_iter().chain(["cluster add 4", "list --help"]) {
        let (notes, mut command) = (Notes::new(), holdfast(&fake.url().replace("://", "://me:s3cret@")));
        command.args(notes.script(line).split(' ')).env("HOLDFAST_LOG_LEVEL", "trace");
        let output = run(command).await;
        assert_eq!(output.status.code(), Some(if line.ends_with("--help") { 0 } else { 77 }), "{output:?}");
        assert!(!format!("{output:?}").contains("s3cret"), "{line}: {output:?}");
    }
}
